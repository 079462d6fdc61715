/* A consumer of any protocol that asks for all messages at once and never acknowledges. It sends its whole handshake
 * without waiting, and only counts the bytes that it reads, so it holds no memory of its own. It can also send a large
 * message that it never finishes. */
#ifndef WARREN_TESTS_SIM_SWARM_GREEDY_CLIENT_H
#define WARREN_TESTS_SIM_SWARM_GREEDY_CLIENT_H

#include "node/runtime/shard/client_memory.h"
#include "tests/sim/swarm/socket.h"

#define GREEDY_TOPIC "overload" /* the name of the stream, and the routing key in amq.topic */

/* Parts of AMQP 0-9-1 frames. */
#define GREEDY_COMMIT_OK slice_of("\0\x5a\0\x15\xce", 5)
#define GREEDY_NACK slice_of("\x0d\0\x3c\0\x78", 5)

enum { GREEDY_MQTT_SUBSCRIBED_BYTES = 9 }; /* CONNACK and SUBACK */
enum { GREEDY_VHOST = 0, GREEDY_PROTOCOLS = 6, GREEDY_MESSAGE_BYTES = 3 << 20, GREEDY_MEDIUM_BYTES = 240000 };

struct greedy_client {
    const struct greedy_protocol *protocol;
    char name[sizeof "greedy-4294967295"]; /* of its queue or its MQTT session */
    struct client_socket socket;
    bool is_stuck; /* It does not read. */
    bool without_acks; /* It subscribes with automatic acknowledgement. Only for AMQP 0-9-1 and STOMP. */
    bool only_connects; /* It does not subscribe. */
    bool has_own_topic; /* Its name takes the place of GREEDY_TOPIC. */
    bool has_prefetch;  /* It sets a high prefetch count instead of none. */
    bool has_seen;      /* the bytes `awaited` in one read */
    struct slice awaited;
    bool is_subscribed; /* It has read the reply to its stream subscription. */
    /* It expects a body of so many consecutive 64-bit numbers. */
    uint64_t first_word, words, received_words, last_bytes;
    unsigned closures; /* by the broker */
    uint64_t received_bytes, uploaded_bytes;
    struct shard *host; /* If set, its memory budgets apply (client_host.h). */
    struct client_memory memory;
    bool takes_turns;     /* Its input stands for the kernel's buffer, and its message has GREEDY_MEDIUM_BYTES. */
    size_t awaited_bytes; /* See connection_await_input(). */
};

struct greedy_protocol {
    const char *name;
    enum { GREEDY_QUEUE, GREEDY_STREAM, GREEDY_SESSION } source;
    struct session *(*subscribe)(struct greedy_client *c, const struct backend *backend);
    void (*upload)(struct buf *out, uint32_t announced, struct slice piece); /* The first announces the body's size. */
    void (*poll)(struct greedy_client *c); /* NULL if the broker pushes the messages */
};

extern const struct greedy_protocol greedy_protocols[GREEDY_PROTOCOLS]; /* The first is AMQP 0-9-1. */

/* Appends the AMQP 0-9-1 frames that declare and bind its queue or stream on channel 1. */
void greedy_client_put_source(const struct greedy_client *c, struct buf *out);
/* Queues an AMQP 0-9-1 method whose fields are empty. */
void greedy_client_send(struct greedy_client *c, unsigned method);
/* Connects to `shard` if necessary, and exchanges bytes with the session. */
void greedy_client_tick(struct greedy_client *c, struct swarm *s, const struct sim_shard *shard);
/* Queues more of its large message if the broker has read the rest, but never the end. */
void greedy_client_upload(struct greedy_client *c);
/* Breaks the connection, if there is one. */
void greedy_client_disconnect(struct greedy_client *c);

#endif
