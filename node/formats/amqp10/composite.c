/* The fields of every composite type, in the order of the standard. */
#include "node/formats/amqp10/composite.h"

#define FIELD(type, member, kind)                                             \
    {                                                                         \
        offsetof(struct amqp10_##type, member), AMQP10_FIELD_##kind, false, 0 \
    }
#define MANDATORY(type, member, kind)                                        \
    {                                                                        \
        offsetof(struct amqp10_##type, member), AMQP10_FIELD_##kind, true, 0 \
    }
#define DEFAULT(type, member, kind, value)                                        \
    {                                                                             \
        offsetof(struct amqp10_##type, member), AMQP10_FIELD_##kind, false, value \
    }
#define COMPOSITE(code, name, fields)                                         \
    {                                                                         \
        code, "amqp:" name ":list", fields, sizeof(fields) / sizeof *(fields) \
    }

static const struct amqp10_field open_fields[] = {
    MANDATORY(open, container_id, STRING),          FIELD(open, hostname, STRING),
    DEFAULT(open, max_frame_size, U32, UINT32_MAX), DEFAULT(open, channel_max, U16, UINT16_MAX),
    FIELD(open, idle_time_out, OPTIONAL_U32),       FIELD(open, outgoing_locales, ENCODED),
    FIELD(open, incoming_locales, ENCODED),         FIELD(open, offered_capabilities, ENCODED),
    FIELD(open, desired_capabilities, ENCODED),     FIELD(open, properties, MAP),
};

static const struct amqp10_field begin_fields[] = {
    FIELD(begin, remote_channel, OPTIONAL_U16),  MANDATORY(begin, next_outgoing_id, U32),
    MANDATORY(begin, incoming_window, U32),      MANDATORY(begin, outgoing_window, U32),
    DEFAULT(begin, handle_max, U32, UINT32_MAX), FIELD(begin, offered_capabilities, ENCODED),
    FIELD(begin, desired_capabilities, ENCODED), FIELD(begin, properties, MAP),
};

static const struct amqp10_field attach_fields[] = {
    MANDATORY(attach, name, STRING),
    MANDATORY(attach, handle, U32),
    MANDATORY(attach, is_receiver, BOOLEAN),
    DEFAULT(attach, snd_settle_mode, U8, AMQP10_SEND_MIXED),
    FIELD(attach, rcv_settle_mode, U8),
    FIELD(attach, source, ENCODED),
    FIELD(attach, target, ENCODED),
    FIELD(attach, unsettled, MAP),
    FIELD(attach, incomplete_unsettled, BOOLEAN),
    FIELD(attach, initial_delivery_count, OPTIONAL_U32),
    FIELD(attach, max_message_size, U64),
    FIELD(attach, offered_capabilities, ENCODED),
    FIELD(attach, desired_capabilities, ENCODED),
    FIELD(attach, properties, MAP),
};

static const struct amqp10_field flow_fields[] = {
    FIELD(flow, next_incoming_id, OPTIONAL_U32),
    MANDATORY(flow, incoming_window, U32),
    MANDATORY(flow, next_outgoing_id, U32),
    MANDATORY(flow, outgoing_window, U32),
    FIELD(flow, handle, OPTIONAL_U32),
    FIELD(flow, delivery_count, OPTIONAL_U32),
    FIELD(flow, link_credit, OPTIONAL_U32),
    FIELD(flow, available, OPTIONAL_U32),
    FIELD(flow, drain, BOOLEAN),
    FIELD(flow, echo, BOOLEAN),
    FIELD(flow, properties, MAP),
};

static const struct amqp10_field transfer_fields[] = {
    MANDATORY(transfer, handle, U32),
    FIELD(transfer, delivery_id, OPTIONAL_U32),
    FIELD(transfer, delivery_tag, BINARY),
    FIELD(transfer, message_format, OPTIONAL_U32),
    FIELD(transfer, settled, BOOLEAN),
    FIELD(transfer, more, BOOLEAN),
    FIELD(transfer, rcv_settle_mode, OPTIONAL_U8),
    FIELD(transfer, state, ENCODED),
    FIELD(transfer, resume, BOOLEAN),
    FIELD(transfer, aborted, BOOLEAN),
    FIELD(transfer, batchable, BOOLEAN),
};

static const struct amqp10_field disposition_fields[] = {
    MANDATORY(disposition, is_receiver, BOOLEAN), MANDATORY(disposition, first, U32),
    FIELD(disposition, last, OPTIONAL_U32),       FIELD(disposition, settled, BOOLEAN),
    FIELD(disposition, state, ENCODED),           FIELD(disposition, batchable, BOOLEAN),
};

static const struct amqp10_field detach_fields[] = {
    MANDATORY(detach, handle, U32),
    FIELD(detach, closed, BOOLEAN),
    FIELD(detach, error, ENCODED),
};

static const struct amqp10_field end_fields[] = {
    FIELD(end, error, ENCODED),
};

static const struct amqp10_field close_fields[] = {
    FIELD(end, error, ENCODED),
};

static const struct amqp10_field sasl_mechanisms_fields[] = {
    MANDATORY(sasl, mechanisms, ENCODED),
};

static const struct amqp10_field sasl_init_fields[] = {
    MANDATORY(sasl, mechanism, SYMBOL),
    FIELD(sasl, data, BINARY),
    FIELD(sasl, hostname, STRING),
};

static const struct amqp10_field sasl_challenge_fields[] = {
    MANDATORY(sasl, data, BINARY),
};

static const struct amqp10_field sasl_response_fields[] = {
    MANDATORY(sasl, data, BINARY),
};

static const struct amqp10_field sasl_outcome_fields[] = {
    MANDATORY(sasl, outcome, U8),
    FIELD(sasl, data, BINARY),
};

static const struct amqp10_field source_fields[] = {
    FIELD(terminus, address, STRING),           FIELD(terminus, durable, U32),
    FIELD(terminus, expiry_policy, SYMBOL),     FIELD(terminus, timeout, U32),
    FIELD(terminus, dynamic, BOOLEAN),          FIELD(terminus, dynamic_node_properties, MAP),
    FIELD(terminus, distribution_mode, SYMBOL), FIELD(terminus, filter, MAP),
    FIELD(terminus, default_outcome, ENCODED),  FIELD(terminus, outcomes, ENCODED),
    FIELD(terminus, capabilities, ENCODED),
};

static const struct amqp10_field target_fields[] = {
    FIELD(terminus, address, STRING),       FIELD(terminus, durable, U32),
    FIELD(terminus, expiry_policy, SYMBOL), FIELD(terminus, timeout, U32),
    FIELD(terminus, dynamic, BOOLEAN),      FIELD(terminus, dynamic_node_properties, MAP),
    FIELD(terminus, capabilities, ENCODED),
};

static const struct amqp10_field coordinator_fields[] = {
    FIELD(terminus, capabilities, ENCODED),
};

static const struct amqp10_field error_fields[] = {
    MANDATORY(error, condition, SYMBOL),
    FIELD(error, description, STRING),
    FIELD(error, info, MAP),
};

static const struct amqp10_field received_fields[] = {
    MANDATORY(state, section_number, U32),
    MANDATORY(state, section_offset, U64),
};

static const struct amqp10_field rejected_fields[] = {
    FIELD(state, error, ENCODED),
};

static const struct amqp10_field modified_fields[] = {
    FIELD(state, delivery_failed, BOOLEAN),
    FIELD(state, undeliverable_here, BOOLEAN),
    FIELD(state, message_annotations, MAP),
};

static const struct amqp10_field declare_fields[] = {
    FIELD(state, global_id, ENCODED),
};

static const struct amqp10_field discharge_fields[] = {
    MANDATORY(state, txn_id, BINARY),
    FIELD(state, fail, BOOLEAN),
};

static const struct amqp10_field declared_fields[] = {
    MANDATORY(state, txn_id, BINARY),
};

static const struct amqp10_field transactional_state_fields[] = {
    MANDATORY(state, txn_id, BINARY),
    FIELD(state, outcome, ENCODED),
};

const struct amqp10_composite amqp10_performatives[] = {
    COMPOSITE(AMQP10_OPEN, "open", open_fields),
    COMPOSITE(AMQP10_BEGIN, "begin", begin_fields),
    COMPOSITE(AMQP10_ATTACH, "attach", attach_fields),
    COMPOSITE(AMQP10_FLOW, "flow", flow_fields),
    COMPOSITE(AMQP10_TRANSFER, "transfer", transfer_fields),
    COMPOSITE(AMQP10_DISPOSITION, "disposition", disposition_fields),
    COMPOSITE(AMQP10_DETACH, "detach", detach_fields),
    COMPOSITE(AMQP10_END, "end", end_fields),
    COMPOSITE(AMQP10_CLOSE, "close", close_fields),
    COMPOSITE(AMQP10_SASL_MECHANISMS, "sasl-mechanisms", sasl_mechanisms_fields),
    COMPOSITE(AMQP10_SASL_INIT, "sasl-init", sasl_init_fields),
    COMPOSITE(AMQP10_SASL_CHALLENGE, "sasl-challenge", sasl_challenge_fields),
    COMPOSITE(AMQP10_SASL_RESPONSE, "sasl-response", sasl_response_fields),
    COMPOSITE(AMQP10_SASL_OUTCOME, "sasl-outcome", sasl_outcome_fields),
    {0},
};

const struct amqp10_composite amqp10_termini[] = {
    COMPOSITE(AMQP10_SOURCE, "source", source_fields),
    COMPOSITE(AMQP10_TARGET, "target", target_fields),
    COMPOSITE(AMQP10_COORDINATOR, "coordinator", coordinator_fields),
    {0},
};

const struct amqp10_composite amqp10_errors[] = {
    COMPOSITE(AMQP10_ERROR, "error", error_fields),
    {0},
};

const struct amqp10_composite amqp10_states[] = {
    {AMQP10_ACCEPTED, "amqp:accepted:list", NULL, 0},
    COMPOSITE(AMQP10_RECEIVED_STATE, "received", received_fields),
    COMPOSITE(AMQP10_REJECTED, "rejected", rejected_fields),
    {AMQP10_RELEASED, "amqp:released:list", NULL, 0},
    COMPOSITE(AMQP10_MODIFIED, "modified", modified_fields),
    COMPOSITE(AMQP10_DECLARE, "declare", declare_fields),
    COMPOSITE(AMQP10_DISCHARGE, "discharge", discharge_fields),
    COMPOSITE(AMQP10_DECLARED, "declared", declared_fields),
    COMPOSITE(AMQP10_TRANSACTIONAL_STATE, "transactional-state", transactional_state_fields),
    {0},
};
