/* A planned close of a client's connection, after which a client that repeats its unconfirmed messages sends no duplicates.
 *
 * The session first takes what the kernel has received, and then the socket is no longer read. When every request that the
 * session has taken is answered, and those replies are written, it is closed as usual, a publisher's a moment later.
 * It is the same for all protocols, except that a Kafka session may first be served a while longer (kafka/session/session.h).
 *
 * Thread: the shard's. The struct begins zeroed. The connection that embeds it passes its own socket and session. */
#ifndef WARREN_NODE_SHARD_GRACEFUL_CLOSE_H
#define WARREN_NODE_SHARD_GRACEFUL_CLOSE_H

#include "node/queue/client/session.h"
#include "node/system/net/net.h"

struct graceful_close {
    char *reason;           /* For the client. NULL: no close is under way. */
    uint64_t input_end;     /* The count of received bytes at which the reading stops ... */
    uint64_t reads_until_ms; /* ... unless this time comes first. */
    uint64_t replies_end;   /* The position in the output that follows the last reply; 0: not known yet. */
    uint64_t closes_at_ms;  /* A publisher has had the time to read that reply then; 0: it is not written yet. */
    uint64_t until_ms;      /* The session is closed then in any case. 0: it has not begun. */
    bool pauses_input;      /* The connection must not read its socket. */
    uint64_t quiet_end;     /* The output has this end as long as the client gets nothing; UINT64_MAX: it has had output. */
    bool has_requests;      /* The client had requests under way, or may have had. */
    bool awaits_silence;    /* The reading goes on beyond `reads_until_ms` while the client is in a dialogue. */
    bool lacks_access;      /* The protocol has its own error for that. */
    bool has_confirms;      /* It is a publisher that has been sent replies, so it must get the time to read them. */
};

enum graceful_close_result {
    GRACEFUL_CLOSE_WAITS,
    GRACEFUL_CLOSE_DONE,     /* The session has been closed, or had ended by itself. */
    GRACEFUL_CLOSE_TIMED_OUT /* It has been closed although replies were missing. */
};

/* Begins the close, unless that has happened before. Copies `reason`. Call graceful_close_continue() next. */
void graceful_close_begin(struct graceful_close *g, struct net_socket *socket, struct session *session,
                          const char *reason, uint64_t now_ms, uint64_t until_ms);

/* Call it after each of the connection's turns while `reason` is set, and at `until_ms`. It may change `pauses_input`. */
enum graceful_close_result graceful_close_continue(struct graceful_close *g, struct net_socket *socket,
                                                   struct session *session, uint64_t now_ms);

/* Returns true until the session is closed and has dealt with the client's requests, and beyond that if it `has_confirms`. */
bool graceful_close_is_awaited(const struct graceful_close *g, const struct session *session);

/* Frees the reason, and ends the close if it is under way. */
void graceful_close_end(struct graceful_close *g);

#endif
