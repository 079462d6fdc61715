/* What a protocol implements: each function does for its sessions what session.h says of session_NAME().
 *
 * A protocol is a codec and a session. Its session's structure begins with `struct session`, and a function of its own
 * creates it; the shard calls that one for the first byte of a client, and knows nothing else about the protocol. */
#ifndef WARREN_NODE_PROTOCOL_PROTOCOL_H
#define WARREN_NODE_PROTOCOL_PROTOCOL_H

#include "node/protocol/session.h"

struct session {
    const struct session_protocol *protocol;
};

struct session_protocol {
    void (*set_tls)(struct session *s, const struct session_tls *tls);
    void (*destroy)(struct session *s);
    void (*abandon)(struct session *s);
    void (*trust)(struct session *s);
    size_t (*input)(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms);
    bool (*reads_large)(const struct session *s); /* NULL: it has no large messages */
    bool (*stalled)(const struct session *s);
    struct buf *(*output)(struct session *s);
    void (*written)(struct session *s, uint64_t now_ms);
    void (*turn_end)(struct session *s, uint64_t now_ms);
    uint64_t (*deadline_ms)(const struct session *s);
    void (*tick)(struct session *s, uint64_t now_ms);
    enum session_state (*state)(const struct session *s);
    bool (*wants_deliveries)(const struct session *s);
    void (*drained)(struct session *s, uint64_t now_ms);
    void (*reply)(struct session *s, uint16_t channel, const struct backend_reply *reply);
    void (*parted)(struct session *s, uint16_t channel);
    void (*confirm)(struct session *s, uint16_t channel, uint64_t tag, bool ok);
    void (*deliver)(struct session *s, uint16_t channel, const struct session_delivery *delivery);
    void (*piece)(struct session *s, uint16_t channel, uint32_t reader, struct part piece, uint64_t next);
    void (*activate)(struct session *s, uint16_t channel, uint32_t reader, bool active); /* NULL: it has no teams */
    bool (*is_holding)(const struct session *s, uint16_t channel);
    void (*consumer_cancelled)(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms);
    void (*cancel_consumers)(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg);
    void (*block)(struct session *s, const char *reason);
    void (*registry_changed)(struct session *s, uint64_t now_ms);
    void (*close)(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms);
    void (*info)(const struct session *s, struct session_info *info);
    bool (*next_channel)(const struct session *s, uint64_t *cursor, struct session_channel_info *info);
    bool (*next_exchange)(const struct session *s, uint64_t *cursor, struct session_exchange_info *info);
    bool (*next_channel_exchange)(const struct session *s, uint16_t channel, size_t *cursor,
                                  struct session_exchange_info *info);
    bool (*next_channel_queue)(const struct session *s, uint16_t channel, size_t *cursor,
                               struct session_queue_counts *counts);
    bool (*next_consumer)(const struct session *s, uint16_t channel, size_t *cursor,
                          struct session_consumer_info *info);
};

#endif
