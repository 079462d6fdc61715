/* The functions that a protocol implements. Each does for its sessions what session.h says of session_NAME().
 *
 * A protocol is a codec and a session (docs/internals/adding-a-protocol.md). The session's struct begins with `struct session`, and
 * the protocol's own function creates it when a client sends its first byte. */
#ifndef WARREN_NODE_PROTOCOL_PROTOCOL_H
#define WARREN_NODE_PROTOCOL_PROTOCOL_H

#include "node/protocols/common/session.h"

struct session {
    const struct session_protocol *protocol;
};

struct session_protocol {
    /* Required of every session. */
    void (*reply)(struct session *s, uint16_t channel, const struct backend_reply *reply);
    void (*close)(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms);
    void (*registry_changed)(struct session *s, uint64_t now_ms);
    void (*info)(const struct session *s, struct session_info *info);

    /* Required of a session that has a socket. */
    void (*destroy)(struct session *s);
    void (*set_tls)(struct session *s, const struct session_tls *tls);
    void (*abandon)(struct session *s);
    size_t (*input)(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms);
    struct buf *(*output)(struct session *s);
    void (*written)(struct session *s, uint64_t now_ms);
    bool (*stalled)(const struct session *s);
    uint64_t (*deadline_ms)(const struct session *s);
    void (*tick)(struct session *s, uint64_t now_ms);
    enum session_state (*state)(const struct session *s);

    /* The rest may be NULL. A missing function ignores its event, returns false, or lists nothing. */
    void (*turn_end)(struct session *s, uint64_t now_ms);
    bool (*resume)(struct session *s, uint64_t now_ms); /* For a session that buffers its input. */
    void (*parted)(struct session *s, uint16_t channel);
    void (*trust)(struct session *s, struct slice owner);

    /* For protocols that publish. */
    void (*confirm)(struct session *s, uint16_t channel, uint64_t tag, bool ok);
    void (*block)(struct session *s, const char *reason);
    bool (*reads_large)(const struct session *s);

    /* For protocols that consume from queues (deliver, credit, is_holding) or read streams (piece, activate). */
    void (*deliver)(struct session *s, uint16_t channel, const struct session_delivery *delivery);
    void (*credit)(struct session *s, uint16_t channel, const struct session_credit *state);
    bool (*is_holding)(const struct session *s, uint16_t channel);
    void (*piece)(struct session *s, uint16_t channel, uint32_t reader, struct part piece, uint64_t next);
    void (*activate)(struct session *s, uint16_t channel, uint32_t reader, bool active);
    bool (*wants_deliveries)(const struct session *s); /* NULL: always. */
    void (*drained)(struct session *s, uint64_t now_ms);
    void (*consumer_cancelled)(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms);
    void (*cancel_consumers)(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg);
    void (*queues_deleted)(struct session *s);

    /* For listings and metrics. */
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
