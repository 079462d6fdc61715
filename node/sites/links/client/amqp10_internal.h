/* The AMQP 1.0 side of a client: one session, with one link for each channel of client.h. */
#ifndef WARREN_NODE_LINKS_CLIENT_AMQP10_INTERNAL_H
#define WARREN_NODE_LINKS_CLIENT_AMQP10_INTERNAL_H

#include "node/formats/amqp10/frame.h"
#include "node/sites/links/client/client_internal.h"

enum {
    CLIENT10_LINKS = 7,
    CLIENT10_WINDOW = 65535, /* transfer frames; the link's credit and the socket are the real limits */
};

/* What the server is to send next. */
enum client10_step {
    CLIENT10_SASL_HEADER,
    CLIENT10_MECHANISMS,
    CLIENT10_OUTCOME,
    CLIENT10_AMQP_HEADER,
    CLIENT10_OPEN,
    CLIENT10_BEGIN,
    CLIENT10_RUNNING,
};

enum client10_link_state {
    CLIENT10_UNUSED,
    CLIENT10_ATTACHING,
    CLIENT10_REFUSED, /* The server's detach, with the reason, is still to come. */
    CLIENT10_ATTACHED,
};

/* Our handle for a link is its index, and its channel is the index plus one. */
struct client10_link {
    uint8_t state; /* enum client10_link_state */
    uint32_t remote_handle;
    uint32_t delivery_count, credit;
    uint64_t token;
    uint64_t published;
    uint64_t tag; /* of the message that is being received */
    /* A message that is being received, or the part of a published message that waits for credit or for the window. */
    struct buf partial;
    struct block_queue blocks; /* of that message: the received ones before `partial`, or the unsent ones after it */
    size_t partial_sent;       /* bytes of the message, which are no longer in `partial` */
    bool has_partial;
    bool foreign_format; /* The message that is being received is not in the standard's format. */
};

/* A transfer that waits for its outcome. */
struct client10_unsettled {
    uint64_t number;
    uint16_t channel; /* 0: it waits no more. */
};

struct client10 {
    uint8_t step; /* enum client10_step */
    bool receives, settled, end_sent, close_sent;
    char *address, *hostname, *container_id;
    uint32_t incoming_frame_max;
    uint64_t message_max;
    struct buf filter; /* Of the source; encoded. */

    uint32_t next_outgoing_id, remote_window;
    uint32_t next_incoming_id, received_since_flow;
    struct client10_link *links;

    /* A ring of our deliveries `unsettled_first` .. `next_delivery` - 1. Their low 32 bits are the delivery IDs. */
    struct client10_unsettled *unsettled;
    size_t unsettled_capacity;
    uint64_t unsettled_first, next_delivery;

    /* The server's deliveries. A tag is the delivery ID, extended to 64 bits so that it never wraps and is never 0. */
    uint64_t last_tag, first_unacked_tag;
};

/* amqp10_connection.c */
void client10_put(struct client *c, const struct amqp10_performative *performative);
/* Ends the session once no published message waits. The close follows the reply, which proves that the server has read
 * everything: RabbitMQ drops what a session has not processed when its connection closes. */
void client10_finish_close(struct client *c);
/* Returns true if `error` says that one message is unacceptable, rather than all of them. */
bool client10_blames_message(const struct amqp10_error *error);
/* Writes the condition and the description of `error` as printable text, or `fallback` if there is no error. */
struct slice client10_describe(const struct amqp10_error *error, const char *fallback,
                               char text[static CLIENT_REASON_SIZE]);

/* amqp10_link.c */
/* Sends the session's state and, unless `link` is NULL, that link's. */
void client10_put_flow(struct client *c, const struct client10_link *link, bool drain, bool echo);
void client10_link_frame(struct client *c, const struct amqp10_frame *frame);

/* amqp10_transfer.c */
void client10_send_waiting(struct client *c);
bool client10_has_unsent(const struct client *c); /* A published message is not wholly in the output yet. */
void client10_on_transfer(struct client *c, struct client10_link *link, const struct amqp10_frame *frame);
void client10_on_disposition(struct client *c, const struct amqp10_disposition *disposition);
/* Outcomes that still arrive for the transfers of `channel` are ignored. */
void client10_forget_transfers(struct client *c, uint16_t channel);

static inline uint16_t client10_channel_of(const struct client *c, const struct client10_link *link)
{
    return (uint16_t)(link - c->amqp10->links + 1);
}

#endif
