/* Inside node/sites/links/client only. */
#ifndef WARREN_NODE_LINKS_CLIENT_CLIENT_INTERNAL_H
#define WARREN_NODE_LINKS_CLIENT_CLIENT_INTERNAL_H

#include "base/mem.h"
#include "base/ring.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/amqp/link_extension.h"
#include "node/formats/message/table.h"
#include "node/sites/links/client/block_queue.h"
#include "node/sites/links/client/client.h"

/*   START -> TUNE -> OPEN_OK -> RUNNING -> CLOSE_OK -> OVER
 *
 * Each names what the server is to send next. Any phase may go to OVER. */
enum client_phase {
    CLIENT_PHASE_START,
    CLIENT_PHASE_TUNE,
    CLIENT_PHASE_OPEN_OK,
    CLIENT_PHASE_RUNNING,
    CLIENT_PHASE_CLOSE_OK,
    CLIENT_PHASE_OVER,
};

struct client_request {
    unsigned method; /* amqp_method_number of the request */
    uint64_t token;
};

enum client_content { CLIENT_CONTENT_NONE, CLIENT_CONTENT_HEADER, CLIENT_CONTENT_BODY };

struct client_channel {
    bool closing;                    /* we sent channel.close: everything but its answer is passed over */
    struct client_request *requests; /* unanswered, oldest first, from `request_head` */
    size_t request_head, request_count, request_capacity;
    uint64_t published; /* since confirm.select */
    bool confirms;
    uint8_t content; /* enum client_content */
    struct buf head; /* the payload of deliver, return or get-ok, while its content is awaited */
    struct buf properties;
    uint64_t body_size;
    struct block_queue body_start; /* what comes before `body` */
    struct buf body;
};

enum { CLIENT_REASON_SIZE = 256 + 64 };

struct client {
    struct client10 *amqp10; /* NULL: the client speaks AMQP 0-9-1. */
    client_event_cb event;
    void *self;
    char *user, *password, *name;
    struct buf vhost;
    uint64_t link_id;
    unsigned mechanisms;
    int heartbeat_wanted_s;
    uint16_t channel_max;
    uint32_t frame_max;
    uint16_t heartbeat_s;
    uint32_t beat_ms; /* between two heartbeats that we send; 0: none */
    uint8_t phase;    /* enum client_phase */
    bool paused, blocked, local, unprivileged, link_extension;
    bool can_park, was_full;
    size_t buffer_bytes; /* client_limit_buffers() */
    bool in_input;
    uint64_t now_ms, deadline_ms; /* deadline: of the handshake or of close-ok */
    uint64_t received_ms, sent_ms;
    uint64_t transmitted;
    size_t unused;         /* bytes of the last input, which come again */
    struct buf oversized;  /* the part that has come of a header frame above frame_max */
    size_t oversized_size; /* of that whole frame; 0: there is none */
    struct block_store *store; /* may be NULL */
    struct buf sending;        /* These three go to the server in this order. Only large messages use the first two. */
    struct block_queue unsent;
    struct buf output;
    bool has_lost_blocks;
    uint64_t missing_space; /* See client_missing_space(). */
    struct buf server_properties;
    struct client_channel **channels; /* by number; NULL: not open */
    size_t channel_capacity;
    char reason[CLIENT_REASON_SIZE];
};

static inline uint64_t client_unsent_bytes(const struct client *c)
{
    return c->sending.size + c->unsent.size + c->output.size;
}

/* connection.c */
void client_put(struct client *c, uint16_t channel, const struct amqp_method *m);
void client_fail(struct client *c, uint16_t reply_code, const char *format, ...) __attribute__((format(printf, 3, 4)));
void client_connection_method(struct client *c, const struct amqp_method *m);
void client_on_running(struct client *c);
void client_on_over(struct client *c, uint16_t reply_code, struct slice text);

/* large_message.c */
/* Returns false, and fails the connection, if headers of this size do not fit. */
bool client_admit_headers(struct client *c, uint64_t size);
/* Moves the whole blocks of an unfinished message from `tail` to `blocks`. Fails the connection if they do not fit. */
void client_keep_blocks(struct client *c, struct block_queue *blocks, struct buf *tail);
/* Moves a finished message out of `blocks` and `tail`. One that has no blocks stays in `tail`. */
struct block_queue client_finish_blocks(struct client *c, struct block_queue *blocks, struct buf *tail);
/* Sends `body` in body frames, behind the present output. */
void client_put_blocks(struct client *c, uint16_t channel, const struct block_queue *body);
/* Ends the connection after a block of its output was unreadable. */
void client_lose_blocks(struct client *c);

/* handshake.c */
void client_put_sasl_response(struct buf *b, const struct client *c, const char *mechanism);
void client_on_start(struct client *c, const struct amqp_connection_start *start);
void client_on_tune(struct client *c, const struct amqp_connection_tune *tune);

/* channel.c */
struct client_channel *client_channel_find(const struct client *c, uint16_t channel);
void client_channel_method(struct client *c, uint16_t channel, const struct amqp_method *m, struct slice payload);
void client_channel_header(struct client *c, uint16_t channel, struct slice payload);
void client_channel_body(struct client *c, uint16_t channel, struct slice payload);
void client_channel_forget(struct client *c, uint16_t channel);

/* The counterparts of client.h for AMQP 1.0, in amqp10_*.c. */
void client10_init(struct client *c, const struct client_amqp10 *settings);
void client10_destroy(struct client10 *a);
size_t client10_take(struct client *c, struct slice input); /* Takes one frame and returns its size, or 0. */
void client10_put_heartbeat(struct client *c);
void client10_close(struct client *c, uint16_t reply_code, const char *text);
void client10_attach(struct client *c, uint16_t channel, uint64_t token);
bool client10_has_link(const struct client *c, uint16_t channel);
/* Keeps a copy of what it cannot send yet. The client is then full, and nothing more may be published. */
uint64_t client10_publish(struct client *c, uint16_t channel, struct slice start, const struct block_queue *rest);
void client10_continue(struct client *c);         /* Refills the output with more of a large message. */
bool client10_is_blocked(const struct client *c); /* A published message waits for credit or for the window. */
bool client10_is_full(const struct client *c);    /* The next one would have to wait. */
bool client10_is_receiving_blocks(const struct client *c);
bool client10_holds_files(const struct client *c);
void client10_accept(struct client *c, uint64_t tag, bool multiple);
void client10_park(struct client *c, const struct amqp_basic_park *park);

#endif
