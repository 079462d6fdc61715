/* The connection of a publisher, consumer or operator to a random node of its site. It reconnects after any error. */
#ifndef WARREN_TESTS_SIM_LINKS_APPLICATION_H
#define WARREN_TESTS_SIM_LINKS_APPLICATION_H

#include "node/runtime/link_runner/transport.h"
#include "tests/sim/links/run.h"

enum { APPLICATION_CHANNEL = 1 };

struct application {
    struct site *site;
    client_event_cb on_event; /* CLIENT_EVENT_OPENED comes with the channel opened, and begins each connection */
    void *owner;
    struct client_uri uri;
    struct client *client; /* NULL: not connected */
    struct transport *transport;
    bool is_open, has_failed, has_moved;
    uint64_t retry_ms;
};

void application_init(struct application *a, struct site *site, client_event_cb on_event, void *owner);
void application_disconnect(struct application *a);
/* Connects if necessary, and writes what the owner has sent. */
void application_tick(struct application *a);
void application_send(struct application *a, const struct amqp_method *method, uint64_t token);

/* Appends the URI of a node. */
void application_put_uri(struct buf *out, struct address node, unsigned heartbeat_s);

/* The body of a message is its ID and a filler that depends on the ID. */
void application_put_body(struct buf *out, const struct tracked *message);
/* Returns the message with exactly this body, or NULL. */
struct tracked *application_read_body(const struct model *model, struct slice body);

#endif
