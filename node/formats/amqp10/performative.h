/* The performatives of AMQP 1.0 and the composite types in them, as structs with the fields of the standard.
 *
 * A slice whose data is NULL is an absent field. Fields marked "encoded" hold one whole AMQP value, which has been
 * checked to be well formed: pass it to the matching read function below, or make it with the matching put function.
 * Reading fills in the standard's defaults, and fails if a field has the wrong type or a mandatory one is absent.
 *
 * Pure; any thread. Decoded structs borrow from the input. Source: OASIS AMQP 1.0, parts 2.7, 3.4, 3.5, 4.5 and 5.3. */
#ifndef WARREN_NODE_AMQP10_PERFORMATIVE_H
#define WARREN_NODE_AMQP10_PERFORMATIVE_H

#include "node/formats/amqp10/types.h"

/* Descriptors. */
enum amqp10_code {
    AMQP10_EMPTY = 0, /* A frame without a body, or an absent terminus or delivery state. */
    AMQP10_OPEN = 0x10,
    AMQP10_BEGIN,
    AMQP10_ATTACH,
    AMQP10_FLOW,
    AMQP10_TRANSFER,
    AMQP10_DISPOSITION,
    AMQP10_DETACH,
    AMQP10_END,
    AMQP10_CLOSE,
    AMQP10_ERROR = 0x1d,
    AMQP10_RECEIVED_STATE = 0x23,
    AMQP10_ACCEPTED,
    AMQP10_REJECTED,
    AMQP10_RELEASED,
    AMQP10_MODIFIED,
    AMQP10_SOURCE,
    AMQP10_TARGET,
    AMQP10_DELETE_ON_CLOSE = 0x2b,
    AMQP10_COORDINATOR = 0x30,
    AMQP10_DECLARE,
    AMQP10_DISCHARGE,
    AMQP10_DECLARED,
    AMQP10_TRANSACTIONAL_STATE,
    AMQP10_SASL_MECHANISMS = 0x40,
    AMQP10_SASL_INIT,
    AMQP10_SASL_CHALLENGE,
    AMQP10_SASL_RESPONSE,
    AMQP10_SASL_OUTCOME,
};

enum amqp10_sender_mode { AMQP10_SEND_UNSETTLED, AMQP10_SEND_SETTLED, AMQP10_SEND_MIXED };
enum amqp10_receiver_mode { AMQP10_RECEIVE_FIRST, AMQP10_RECEIVE_SECOND };
enum amqp10_sasl_code { AMQP10_SASL_OK, AMQP10_SASL_AUTH, AMQP10_SASL_SYS, AMQP10_SASL_SYS_PERM, AMQP10_SASL_SYS_TEMP };

/* A number that may be absent and has no default. */
struct amqp10_optional {
    bool present;
    uint32_t value;
};

static inline struct amqp10_optional amqp10_some(uint32_t value)
{
    return (struct amqp10_optional){true, value};
}

struct amqp10_open {
    struct slice container_id, hostname;
    uint32_t max_frame_size;
    uint16_t channel_max;
    struct amqp10_optional idle_time_out;
    struct slice outgoing_locales, incoming_locales, offered_capabilities, desired_capabilities; /* encoded */
    struct slice properties;                                                                     /* encoded */
};

struct amqp10_begin {
    struct amqp10_optional remote_channel;
    uint32_t next_outgoing_id, incoming_window, outgoing_window, handle_max;
    struct slice offered_capabilities, desired_capabilities, properties; /* encoded */
};

struct amqp10_attach {
    struct slice name;
    uint32_t handle;
    bool is_receiver; /* The role of the peer that sends the frame. */
    uint8_t snd_settle_mode, rcv_settle_mode;
    struct slice source, target, unsettled; /* encoded */
    bool incomplete_unsettled;
    struct amqp10_optional initial_delivery_count;
    uint64_t max_message_size;                                           /* 0: no limit. */
    struct slice offered_capabilities, desired_capabilities, properties; /* encoded */
};

struct amqp10_flow {
    struct amqp10_optional next_incoming_id;
    uint32_t incoming_window, next_outgoing_id, outgoing_window;
    struct amqp10_optional handle, delivery_count, link_credit, available;
    bool drain, echo;
    struct slice properties; /* encoded */
};

struct amqp10_transfer {
    uint32_t handle;
    struct amqp10_optional delivery_id;
    struct slice delivery_tag;
    struct amqp10_optional message_format;
    bool settled, more;
    struct amqp10_optional rcv_settle_mode;
    struct slice state; /* encoded */
    bool resume, aborted, batchable;
};

struct amqp10_disposition {
    bool is_receiver;
    uint32_t first;
    struct amqp10_optional last;
    bool settled;
    struct slice state; /* encoded */
    bool batchable;
};

struct amqp10_detach {
    uint32_t handle;
    bool closed;
    struct slice error; /* encoded */
};

/* Also the fields of close. */
struct amqp10_end {
    struct slice error; /* encoded */
};

/* The fields of all five SASL frames. */
struct amqp10_sasl {
    struct slice mechanisms;          /* sasl-mechanisms; encoded */
    struct slice mechanism, hostname; /* sasl-init */
    struct slice data;                /* The initial response, challenge, response or additional data. */
    uint8_t outcome;                  /* enum amqp10_sasl_code */
};

struct amqp10_performative {
    uint8_t code; /* enum amqp10_code */
    union {
        struct amqp10_open open;
        struct amqp10_begin begin;
        struct amqp10_attach attach;
        struct amqp10_flow flow;
        struct amqp10_transfer transfer;
        struct amqp10_disposition disposition;
        struct amqp10_detach detach;
        struct amqp10_end end, close;
        struct amqp10_sasl sasl;
    };
};

/* A source, a target or a transaction coordinator. */
struct amqp10_terminus {
    uint8_t code; /* AMQP10_SOURCE, AMQP10_TARGET, AMQP10_COORDINATOR or AMQP10_EMPTY */
    struct slice address;
    uint32_t durable;
    struct slice expiry_policy;
    uint32_t timeout;
    bool dynamic;
    struct slice dynamic_node_properties;           /* encoded */
    struct slice distribution_mode;                 /* Of a source. */
    struct slice filter, default_outcome, outcomes; /* Of a source; encoded. */
    struct slice capabilities;                      /* encoded */
};

struct amqp10_error {
    struct slice condition, description;
    struct slice info; /* encoded */
};

/* A delivery state, or the body of a message to a transaction coordinator. */
struct amqp10_state {
    uint8_t code;                             /* enum amqp10_code */
    struct slice error;                       /* rejected; encoded */
    bool delivery_failed, undeliverable_here; /* modified */
    struct slice message_annotations;         /* modified; encoded */
    struct slice global_id;                   /* declare; encoded */
    struct slice txn_id;                      /* discharge, declared and transactional-state */
    bool fail;                                /* discharge */
    struct slice outcome;                     /* transactional-state; encoded */
    uint32_t section_number;                  /* received */
    uint64_t section_offset;                  /* received */
};

/* Decodes the performative at the start of `bytes`, and leaves what follows it there. Returns false if it is invalid. */
bool amqp10_performative_read(struct slice *bytes, struct amqp10_performative *performative);
void amqp10_performative_put(struct buf *out, const struct amqp10_performative *performative);

/* Each read function returns false if `encoded` is not of its type. An absent value gives a zeroed struct. */
bool amqp10_terminus_read(struct slice encoded, struct amqp10_terminus *terminus);
void amqp10_terminus_put(struct buf *out, const struct amqp10_terminus *terminus);
bool amqp10_error_read(struct slice encoded, struct amqp10_error *error);
void amqp10_error_put(struct buf *out, const struct amqp10_error *error);
bool amqp10_state_read(struct slice encoded, struct amqp10_state *state);
void amqp10_state_put(struct buf *out, const struct amqp10_state *state);

/* Returns true if `encoded`, which is a symbol or an array of symbols, has `name`. */
bool amqp10_symbols_have(struct slice encoded, const char *name);
/* Appends an array of short symbols. `names` ends with NULL. */
void amqp10_symbols_put(struct buf *out, const char *const *names);
/* Looks up the string or symbol `key` in an encoded map. Returns false if it is not there, or `encoded` is no map. */
bool amqp10_fields_find(struct slice encoded, const char *key, struct amqp10_value *value);

#endif
