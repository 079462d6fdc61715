/* Every command of the protocol, in one table. */
#include "node/protocols/stream/frame_internal.h"

#define AT(member) offsetof(struct stream_frame, member)
#define U8(member)                 \
    {                              \
        FIELD_U8, 0, 0, AT(member) \
    }
#define U16(member)                 \
    {                               \
        FIELD_U16, 0, 0, AT(member) \
    }
#define U32(member)                 \
    {                               \
        FIELD_U32, 0, 0, AT(member) \
    }
#define U64(member)                 \
    {                               \
        FIELD_U64, 0, 0, AT(member) \
    }
#define U64_SINCE_2(member)         \
    {                               \
        FIELD_U64, 0, 2, AT(member) \
    }
#define TEXT(member)                 \
    {                                \
        FIELD_TEXT, 0, 0, AT(member) \
    }
#define BYTES(member)                 \
    {                                 \
        FIELD_BYTES, 0, 0, AT(member) \
    }
#define REST(member)                 \
    {                                \
        FIELD_REST, 0, 0, AT(member) \
    }
#define OFFSET(member)                 \
    {                                  \
        FIELD_OFFSET, 0, 0, AT(member) \
    }
#define OFFSET_PADDED(member)                 \
    {                                         \
        FIELD_OFFSET_PADDED, 0, 0, AT(member) \
    }
#define LIST_LAST(shape, member)              \
    {                                         \
        FIELD_LIST_LAST, shape, 0, AT(member) \
    }
#define LIST(shape, member)              \
    {                                    \
        FIELD_LIST, shape, 0, AT(member) \
    }
#define LIST_MAYBE(shape, member)              \
    {                                          \
        FIELD_LIST_MAYBE, shape, 0, AT(member) \
    }

enum { BOTH = COMMAND_ASKED | COMMAND_ANSWERED, ONE_WAY = COMMAND_ASKED | COMMAND_UNCORRELATED };

static const struct stream_command commands[STREAM_KEY_MAX + 1] = {
    [STREAM_DECLARE_PUBLISHER] = {"declare_publisher", BOTH, 1, {U8(id), TEXT(text), TEXT(stream)}},
    [STREAM_PUBLISH] = {"publish", ONE_WAY, 2, {U8(id), U32(count), REST(bytes)}},
    [STREAM_PUBLISH_CONFIRM] = {"publish_confirm", ONE_WAY, 1, {U8(id), LIST(STREAM_NUMBERS, list)}},
    [STREAM_PUBLISH_ERROR] = {"publish_error", ONE_WAY, 1, {U8(id), LIST(STREAM_FAILURES, list)}},
    [STREAM_QUERY_PUBLISHER_SEQUENCE] =
        {"query_publisher_sequence", BOTH | COMMAND_ALWAYS_FIELDS, 1, {TEXT(text), TEXT(stream)}, {U64(number)}},
    [STREAM_DELETE_PUBLISHER] = {"delete_publisher", BOTH, 1, {U8(id)}},
    [STREAM_SUBSCRIBE] = {"subscribe",
                          BOTH,
                          1,
                          {U8(id), TEXT(stream), OFFSET(offset), U16(credit), LIST_MAYBE(STREAM_PAIRS, properties)}},
    [STREAM_DELIVER] = {"deliver", ONE_WAY, 2, {U8(id), U64_SINCE_2(number), REST(bytes)}},
    [STREAM_CREDIT] =
        {"credit", BOTH | COMMAND_UNCORRELATED | COMMAND_BARE_ANSWER, 1, {U8(id), U16(credit)}, {U16(code), U8(id)}},
    [STREAM_STORE_OFFSET] = {"store_offset", ONE_WAY, 1, {TEXT(text), TEXT(stream), U64(number)}},
    [STREAM_QUERY_OFFSET] =
        {"query_offset", BOTH | COMMAND_ALWAYS_FIELDS, 1, {TEXT(text), TEXT(stream)}, {U64(number)}},
    [STREAM_UNSUBSCRIBE] = {"unsubscribe", BOTH, 1, {U8(id)}},
    [STREAM_CREATE] = {"create", BOTH, 1, {TEXT(stream), LIST_LAST(STREAM_PAIRS, properties)}},
    [STREAM_DELETE] = {"delete", BOTH, 1, {TEXT(stream)}},
    [STREAM_METADATA] = {"metadata",
                         BOTH | COMMAND_CODELESS,
                         1,
                         {LIST_LAST(STREAM_TEXTS, list)},
                         {LIST(STREAM_BROKERS, list), LIST(STREAM_STREAMS, more)}},
    [STREAM_METADATA_UPDATE] = {"metadata_update", ONE_WAY, 1, {U16(code), TEXT(stream)}},
    [STREAM_PEER_PROPERTIES] =
        {"peer_properties", BOTH, 1, {LIST_LAST(STREAM_PAIRS, properties)}, {LIST(STREAM_PAIRS, properties)}},
    [STREAM_SASL_HANDSHAKE] = {"sasl_handshake", BOTH, 1, {{0}}, {LIST(STREAM_TEXTS, list)}},
    [STREAM_SASL_AUTHENTICATE] = {"sasl_authenticate", BOTH, 1, {TEXT(text), BYTES(bytes)}},
    [STREAM_TUNE] = {"tune",
                     BOTH | COMMAND_UNCORRELATED | COMMAND_BARE_ANSWER,
                     1,
                     {U32(frame_max), U32(heartbeat_s)},
                     {U32(frame_max), U32(heartbeat_s)}},
    [STREAM_OPEN] = {"open", BOTH, 1, {TEXT(text)}, {LIST(STREAM_PAIRS, properties)}},
    [STREAM_CLOSE] = {"close", BOTH, 1, {U16(code), TEXT(text)}},
    [STREAM_HEARTBEAT] = {"heartbeat", ONE_WAY, 1},
    [STREAM_ROUTE] = {"route", BOTH | COMMAND_ALWAYS_FIELDS, 1, {TEXT(text), TEXT(stream)}, {LIST(STREAM_TEXTS, list)}},
    [STREAM_PARTITIONS] = {"partitions", BOTH | COMMAND_ALWAYS_FIELDS, 1, {TEXT(stream)}, {LIST(STREAM_TEXTS, list)}},
    [STREAM_CONSUMER_UPDATE] =
        {"consumer_update", BOTH | COMMAND_ALWAYS_FIELDS, 1, {U8(id), U8(active)}, {OFFSET_PADDED(offset)}},
    [STREAM_EXCHANGE_COMMAND_VERSIONS] =
        {"exchange_command_versions", BOTH, 1, {LIST_LAST(STREAM_VERSIONS, list)}, {LIST(STREAM_VERSIONS, list)}},
    [STREAM_STATS] = {"stream_stats", BOTH | COMMAND_ALWAYS_FIELDS, 1, {TEXT(stream)}, {LIST(STREAM_FIGURES, list)}},
    [STREAM_CREATE_SUPER_STREAM] = {"create_super_stream",
                                    BOTH,
                                    1,
                                    {TEXT(stream), LIST(STREAM_TEXTS, list), LIST(STREAM_TEXTS, more),
                                     LIST_LAST(STREAM_PAIRS, properties)}},
    [STREAM_DELETE_SUPER_STREAM] = {"delete_super_stream", BOTH, 1, {TEXT(stream)}},
    [STREAM_RESOLVE_OFFSET_SPEC] = {"resolve_offset_spec",
                                    BOTH | COMMAND_ALWAYS_FIELDS,
                                    1,
                                    {TEXT(stream), OFFSET(offset), LIST_MAYBE(STREAM_PAIRS, properties)},
                                    {OFFSET(offset)}},
};

const struct stream_command *stream_command_describe(uint16_t key)
{
    return key >= 1 && key <= STREAM_KEY_MAX ? &commands[key] : NULL;
}

const char *stream_key_name(uint16_t key)
{
    const struct stream_command *c = stream_command_describe(key);
    return c ? c->name : "unknown";
}

uint16_t stream_key_version(uint16_t key)
{
    const struct stream_command *c = stream_command_describe(key);
    return c ? c->version : 0;
}
