/* The functions that a protocol implements. Each does for its sessions what session.h says of session_NAME().
 *
 * A session with a socket provides them as part of a struct conn_protocol (connection/conn.h). */
#ifndef WARREN_NODE_PROTOCOL_PROTOCOL_H
#define WARREN_NODE_PROTOCOL_PROTOCOL_H

#include "node/queue/client/output_pool.h"
#include "node/queue/client/session.h"

struct session {
    const struct session_protocol *protocol;
    struct output_account account;
    bool has_new_range; /* It arrived after the session's last turn, so the session has had no chance to use it. */
};

struct session_protocol {
    /* Required of every session. */
    void (*reply)(struct session *s, uint16_t channel, const struct backend_reply *reply);
    void (*close)(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms);
    void (*registry_changed)(struct session *s, uint64_t now_ms);
    void (*info)(const struct session *s, struct session_info *info);

    /* The rest may be NULL. A missing function ignores its event, returns false, or lists nothing. */
    void (*parted)(struct session *s, uint16_t channel);
    void (*close_progressed)(struct session *s, uint16_t channel, uint64_t now_ms);

    /* For sessions with a socket, which get them from CONN_SESSION_FUNCTIONS. */
    bool (*is_closing)(const struct session *s);
    size_t (*output_bytes)(struct session *s);
    void (*pause_input)(struct session *s, uint64_t until_ms);
    bool (*drop_range)(struct session *s, uint16_t channel, uint32_t reader, uint64_t *offset);

    /* For protocols that publish. */
    void (*confirm)(struct session *s, uint16_t channel, uint64_t tag, bool ok);
    bool (*reads_large)(const struct session *s);

    /* For protocols that consume from queues (deliver, credit, is_holding) or read streams (the next three). */
    void (*deliver)(struct session *s, uint16_t channel, const struct session_delivery *delivery);
    void (*credit)(struct session *s, uint16_t channel, const struct session_credit *state);
    bool (*is_holding)(const struct session *s, uint16_t channel);
    void (*piece)(struct session *s, uint16_t channel, uint32_t reader, struct part piece, uint64_t next);
    struct stream_reader *(*idle_reader)(struct session *s, uint16_t channel, uint32_t reader);
    void (*activate)(struct session *s, uint16_t channel, uint32_t reader, bool active);
    void (*appended)(struct session *s, uint64_t tag, const struct partition_result *result);
    bool (*wants_deliveries)(const struct session *s); /* NULL: always. */
    void (*consumer_cancelled)(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms);
    void (*cancel_consumers)(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg);
    void (*queues_deleted)(struct session *s);

    /* For listings and metrics. */
    bool (*next_channel)(const struct session *s, uint64_t *cursor, struct session_channel_info *info);
    /* NULL if channel 1 is the only one. */
    bool (*next_exchange)(const struct session *s, uint64_t *cursor, struct session_exchange_info *info);
    const struct counts *(*channel_counts)(const struct session *s, uint16_t channel); /* NULL: no such channel */
    bool (*next_consumer)(const struct session *s, uint16_t channel, size_t *cursor,
                          struct session_consumer_info *info);
};

#endif
