/* Reads the ready messages of a queue for a client of any protocol, and leaves them there. A browser passes over the queue
 * once, from the highest priority down. It holds one page, and requests the next when that one is used up.
 *
 * Thread: the session's. A browser belongs to a stream reader, which receives its pages and destroys it. */
#ifndef WARREN_NODE_PROTOCOL_QUEUE_BROWSER_H
#define WARREN_NODE_PROTOCOL_QUEUE_BROWSER_H

#include "node/protocols/rules/publish.h"

struct queue_browser;

/* Creates a browser for the messages that match `selector`, which is borrowed and may be empty. Returns NULL and fills
 * `refusal` if the selector is invalid, the queue is a stream, or the cluster cannot serve browsers yet. */
struct queue_browser *queue_browser_create(const struct publisher *publisher, const struct queue_record *queue,
                                           struct slice selector, struct refusal *refusal);
/* NULL is allowed. The owner calls the backend's read_end(), unless the channel closes. */
void queue_browser_destroy(struct queue_browser *b);

/* Gives the browser the reader ID `id`. The backend replies once the queue has all that the channel has published. */
void queue_browser_start(struct queue_browser *b, uint32_t id);
/* Takes the page from session_piece(). */
void queue_browser_receive(struct queue_browser *b, struct part page);

/* Returns the next message, which is valid until the next call. Its group is 0, so settling it has no effect. Returns false
 * if the browser has to wait for a page, or has ended. Call it only after the reply to queue_browser_start(). */
bool queue_browser_next(struct queue_browser *b, struct session_delivery *d);
bool queue_browser_has_ended(const struct queue_browser *b);
/* The last message has been sent, so a finished page gives its read budget back. */
void queue_browser_pause(struct queue_browser *b);
/* Frees a page of which nothing was sent, to read it again later. A large message has a page to itself. */
bool queue_browser_drop_page(struct queue_browser *b);

#endif
