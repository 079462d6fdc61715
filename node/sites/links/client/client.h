/* A client of an AMQP 0-9-1 broker, sans I/O: bytes in and out, events out.
 *
 * One connection with its channels. Requests may be pipelined: a channel's answers come in the order of its requests,
 * each with the token that was given to its request.
 *
 * The client also speaks AMQP 1.0, in one direction. A channel is then a link:
 * opening it attaches, CLIENT_EVENT_ANSWERED without a method reports the attach, and a detach closes it. A message is
 * its encoded sections in `body`, without `properties`. Only the outcome `accepted` is a positive confirm, and an ack
 * sends that outcome. client_send() does nothing, and client_channel_close() and client_nack() must not be used.
 *
 * Thread:   its owner's. Lifetime: client_create() .. client_destroy(), the latter never from inside an event.
 * Sources:  AMQP 0-9-1; RabbitMQ's extensions (confirms, nack, blocked, consumer cancel). */
#ifndef WARREN_NODE_LINKS_CLIENT_CLIENT_H
#define WARREN_NODE_LINKS_CLIENT_CLIENT_H

#include "base/buf.h"
#include "node/formats/amqp/method.h"
#include "node/sites/links/client/uri.h"

struct block_queue;
struct block_store;
struct client;

enum {
    CLIENT_FRAME_MAX = 131072,      /* what we ask for when the server has no limit of its own */
    CLIENT_BODY_MAX = 512 << 20,    /* bytes of a message that a server may send us */
    CLIENT_HEADER_MAX = 128 << 20,  /* bytes of its properties; brokers deliver them whatever frame_max is */
    CLIENT_CLOSE_TIMEOUT_MS = 5000, /* for the server's close-ok */
    CLIENT_OUTPUT_HIGH = 1 << 20,   /* bytes waiting for the socket above which client_is_full() */
    CLIENT_BUFFER_MIN = 32 << 10,   /* the least that client_limit_buffers() makes of that */
    CLIENT_HEARTBEAT_S = 10,        /* what is asked for when the URI does not say; the lower of both sides counts */
};

struct client_amqp10 {
    const char *address;          /* of client_channel_open(); NULL: the client speaks AMQP 0-9-1. */
    const struct client_uri *uri; /* after client_uri_adapt_to_amqp10() */
    bool receives;                /* from the address; otherwise it sends to it */
    bool settled;                 /* Messages travel without outcomes. */
};

struct client_settings { /* strings are copied */
    const char *user, *password;
    struct slice vhost;
    unsigned mechanisms; /* of enum client_mechanism: the first that the server offers in the order EXTERNAL, PLAIN,
                            AMQPLAIN */
    int heartbeat_s;     /* CLIENT_URI_UNSET or seconds */
    uint16_t channel_max;
    uint32_t timeout_ms; /* for the handshake */
    const char *name;    /* connection_name */
    uint64_t link_id;    /* node/formats/amqp/link_extension.h; 0: the client is no link */
    bool local;          /* The server is this very node. */
    bool unprivileged;   /* AMQP_LINK_UNPRIVILEGED */
    struct client_amqp10 amqp10;
};

enum client_state {
    CLIENT_OPENING,
    CLIENT_OPEN,
    CLIENT_CLOSING, /* we asked; waiting for close-ok */
    CLIENT_CLOSED,  /* write what is in the output, then close the socket */
};

enum client_event_kind {
    CLIENT_EVENT_OPENED,  /* the handshake is over */
    CLIENT_EVENT_CLOSED,  /* once, whoever closed: reply_code (0: no reason was given) and text */
    CLIENT_EVENT_BLOCKED, /* text: the server's reason */
    CLIENT_EVENT_UNBLOCKED,
    CLIENT_EVENT_CHANNEL_CLOSED, /* by the server: reply_code, text, class and method in `method->close` */
    CLIENT_EVENT_ANSWERED,       /* method: the answer; token: of the request. get-ok brings content */
    CLIENT_EVENT_DELIVERED,      /* method: basic.deliver; content */
    CLIENT_EVENT_RETURNED,       /* method: basic.return; content */
    CLIENT_EVENT_CONFIRMED,      /* number, multiple, ok; reply_code and text if this one message is unacceptable */
    CLIENT_EVENT_CANCELLED,      /* method: basic.cancel, sent by the server */
    CLIENT_EVENT_WRITABLE,       /* the output was full of publishes and is not any more */
    CLIENT_EVENT_AVAILABLE,      /* AMQP 1.0; number: the messages that are ready at the address */
};

/* All slices are borrowed for the call. */
struct client_event {
    uint8_t kind; /* enum client_event_kind */
    uint16_t channel;
    uint64_t token;
    const struct amqp_method *method;
    struct slice properties, body;
    struct block_queue *blocks; /* In place of a large body, if the client has a store. They may be changed or moved. */
    uint64_t number; /* of the publish */
    bool multiple, ok;
    uint16_t reply_code;
    struct slice text;
};
typedef void (*client_event_cb)(void *self, const struct client_event *event);

/* Returns true if the event's text contains `word`. */
static inline bool client_event_mentions(const struct client_event *e, const char *word)
{
    return e->text.size && memmem(e->text.data, e->text.size, word, strlen(word));
}

/* Returns true if a reply of "not found" is RabbitMQ's for a queue whose node is restarting. */
static inline bool client_event_is_only_unavailable(const struct client_event *e)
{
    return client_event_mentions(e, "is down or inaccessible") || client_event_mentions(e, "stopped by supervisor") ||
           client_event_mentions(e, "due to timeout");
}

/* Returns the settings that follow from a URI. They borrow from it. */
struct client_settings client_settings_of(const struct client_uri *uri);

struct client *client_create(const struct client_settings *settings, client_event_cb event, void *self,
                             uint64_t now_ms);
void client_destroy(struct client *c);
/* From here on nobody is told anything: for a client that only has to say goodbye. */
void client_mute(struct client *c);

/* --- bytes --- */
/* Takes whole frames and returns how many bytes were taken; give the rest again in front of what comes next. */
size_t client_input(struct client *c, const uint8_t *data, size_t size, uint64_t now_ms);
/* Returns the next bytes to write; more may follow them. buf_consume() what was written, then client_written(). */
struct buf *client_output(struct client *c);
void client_written(struct client *c, uint64_t now_ms);
/* Bytes have arrived that client_input() cannot be given yet, such as a part of a TLS record. */
void client_heard(struct client *c, uint64_t now_ms);
/* How many bytes of this connection the server's machine has acknowledged. Whoever has the socket keeps it current. */
void client_set_transmitted(struct client *c, uint64_t bytes);
uint64_t client_transmitted(const struct client *c);
void client_lost(struct client *c, const char *why); /* the socket broke */
/* A paused client takes no input: the server's deliveries wait in sockets, and it cannot tell a silent server. Whoever
 * has the socket watches it meanwhile, with client_patience_ms(). */
void client_pause(struct client *c, bool paused);
bool client_is_paused(const struct client *c);
bool client_is_full(const struct client *c); /* above CLIENT_OUTPUT_HIGH, or blocked by the server: publish later */
/* Sets the bytes of output at which the client is full. Its transport also reads no more than that at once. */
void client_limit_buffers(struct client *c, uint64_t bytes);
size_t client_buffer_bytes(const struct client *c);
bool client_is_blocked(const struct client *c);
/* The most bytes of properties that the server accepts in a publish. */
size_t client_properties_max(const struct client *c);
uint64_t client_message_max(const struct client *c); /* The most bytes of a body; UINT64_MAX: not known. */

/* --- time --- */
uint64_t client_now_ms(const struct client *c);      /* the time that it was given last */
uint64_t client_deadline_ms(const struct client *c); /* UINT64_MAX: never */
void client_tick(struct client *c, uint64_t now_ms);
uint64_t client_patience_ms(const struct client *c); /* silence that ends it: two heartbeats; UINT64_MAX: none does */

enum client_state client_state(const struct client *c);
const char *client_reason(const struct client *c);             /* why it closed; "" before */
struct slice client_server_properties(const struct client *c); /* a field table; empty before connection.start */
bool client_has_link_extension(const struct client *c); /* node/formats/amqp/link_extension.h; known once it is open */
bool client_server_is_warren(const struct client *c);

/* --- channels: numbers from 1, chosen by the caller; CHECKed to be free, within client_channel_max() --- */
uint16_t client_channel_max(const struct client *c);
void client_channel_open(struct client *c, uint16_t channel, uint64_t token);
void client_channel_close(struct client *c, uint16_t channel);
bool client_channel_is_open(const struct client *c, uint16_t channel);

/* Sends a method on a channel that is open (else nothing happens: its end is on its way). A synchronous one without
 * no-wait is answered by CLIENT_EVENT_ANSWERED, or the channel closes. */
void client_send(struct client *c, uint16_t channel, const struct amqp_method *m, uint64_t token);
/* Returns the number that CLIENT_EVENT_CONFIRMED will name (counts from 1 after confirm.select); 0 without confirms. */
uint64_t client_publish(struct client *c, uint16_t channel, const struct amqp_method *publish, struct slice properties,
                        struct slice body);
void client_ack(struct client *c, uint16_t channel, uint64_t delivery_tag, bool multiple);
void client_nack(struct client *c, uint16_t channel, uint64_t delivery_tag, bool requeue);
/* Returns true if the server parks a delivery of an ordinary queue on request. It is known once the client is open. */
bool client_can_park(const struct client *c);
/* Makes that request, in either protocol. `destination` is ASCII text for people, and is shortened to fit. */
void client_park(struct client *c, uint16_t channel, uint64_t delivery_tag, bool is_unroutable, struct slice destination);

/* --- large messages (block_queue.h) --- */
/* Lets the client receive large messages as blocks of `store`, which must outlive it, or may be NULL. */
void client_use_store(struct client *c, struct block_store *store);
/* Is like client_publish() for a body that consists of `start` and then `rest`, whose blocks the client shares. If one
 * of them turns out to be unreadable, the connection ends before the message is complete. */
uint64_t client_publish_blocks(struct client *c, uint16_t channel, const struct amqp_method *publish,
                               struct slice properties, struct slice start, const struct block_queue *rest);
bool client_is_receiving_blocks(const struct client *c); /* It has blocks of a message that is still arriving. */
bool client_holds_files(const struct client *c);         /* Some of its blocks are in files. */
bool client_has_lost_blocks(const struct client *c);     /* It has closed because a block was unreadable. */
/* If it has closed because a message did not fit, returns the least space in files that the message needs, or
 * UINT64_MAX if no space would help. Otherwise returns 0. */
uint64_t client_missing_space(const struct client *c);

/* --- AMQP 1.0 only --- */
bool client_is_amqp10(const struct client *c);
/* Makes links that are attached later read a stream from `offset` on. */
void client_start_at_offset(struct client *c, uint64_t offset);
/* Raises a receiving link's credit to `credit` if at most half of that is left. It never lowers the credit. */
void client_grant(struct client *c, uint16_t channel, uint32_t credit);
/* Asks for CLIENT_EVENT_AVAILABLE. Not every server answers. */
void client_ask_available(struct client *c, uint16_t channel);

void client_close(struct client *c, uint16_t reply_code, const char *text);

#endif
