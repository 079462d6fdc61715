/* Lets a swarm client use a STOMP session. It translates the client's AMQP 0-9-1 frames to STOMP, and the session's
 * frames back, so that the same clients and the same model judge both protocols. A zeroed struct is closed. */
#ifndef WARREN_TESTS_SIM_SWARM_STOMP_GATEWAY_H
#define WARREN_TESTS_SIM_SWARM_STOMP_GATEWAY_H

#include "node/queue/client/session.h"

struct stomp_gateway {
    struct session *session;
    struct buf to_session, from_session; /* STOMP */
    struct buf to_client;                /* AMQP 0-9-1 */
    struct buf session_id;
    uint64_t publishes, deliveries, body_left;
    uint16_t prefetch;
    bool is_transactional;
    bool is_exclusive; /* It subscribes as one of ActiveMQ's exclusive consumers. */
};

/* Creates the session, which the caller destroys, and begins the login. confirm.select-ok reports its success. */
struct session *stomp_gateway_open(struct stomp_gateway *g, const struct session_settings *settings,
                                   const struct backend *backend, const char *peer, const char *vhost, uint64_t now_ms);
void stomp_gateway_close(struct stomp_gateway *g);

/* Takes all of the client's frames, and lets the session work. */
void stomp_gateway_input(struct stomp_gateway *g, struct buf *frames, uint64_t now_ms);

/* Returns the translated output of the session. The caller consumes what it has read. */
struct buf *stomp_gateway_output(struct stomp_gateway *g);

#endif
