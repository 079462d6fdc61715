/* The publishers and readers of a client that speaks the stream protocol, for listings.
 *
 * Thread: the shard's. Of a session with another protocol there are none. */
#ifndef WARREN_NODE_STREAM_LISTING_H
#define WARREN_NODE_STREAM_LISTING_H

#include "node/queue/client/session.h"

struct stream_publisher_info {
    uint8_t id;
    uint64_t queue;
    struct slice reference; /* borrowed until the session's next call; empty: it has none */
    uint64_t published, confirmed, errored;
};
struct stream_reader_info {
    uint8_t id;
    uint64_t queue;
    uint64_t next; /* offset of the message that the client gets next */
    uint64_t consumed;
    uint64_t credit;         /* chunks */
    struct slice properties; /* as an AMQP field table; borrowed until the session's next call */
    bool in_team, waits;     /* it shares its name with others; another one of them is active */
};

/* In the order of their ids; false at the end. Start with *cursor = 0. */
bool stream_next_publisher(const struct session *s, size_t *cursor, struct stream_publisher_info *info);
bool stream_next_reader(const struct session *s, size_t *cursor, struct stream_reader_info *info);

#endif
