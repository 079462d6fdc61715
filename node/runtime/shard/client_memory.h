/* Applies two memory budgets to a node's client connections: that of their objects (object_budget.h), and that of the
 * large messages that they send (input_pool.h).
 *
 * A connection whose message has no reservation is not read. The reservation lasts until flow control bounds the
 * message. While others wait, a slow client moves to a pool that counts only what has arrived, and a client that has
 * stopped in the middle of its message is disconnected. Smaller messages take turns instead (input_turns.h).
 *
 * A connection is also not read while its unread replies exceed the allowance of the memory account (base/memory_account.h).
 * Deliveries do not count, because their window bounds them, and their client must be able to acknowledge.
 *
 * Thread: the shard's, unless stated. */
#ifndef WARREN_NODE_SHARD_CLIENT_MEMORY_H
#define WARREN_NODE_SHARD_CLIENT_MEMORY_H

#include "node/protocols/rules/object_budget.h"
#include "node/runtime/shard/input_turns.h"
#include "node/runtime/shard/node.h"

struct client_budgets;

/* A connection's part. A zeroed one is exempt from both budgets. */
struct client_memory {
    struct shard *shard;
    struct session *session;
    struct broker_connection *broker;
    struct object_account account;
    struct reservation *reservation; /* NULL: no large message is arriving. */
    struct input_client input;
    struct list active_link;
    uint64_t reply_bytes;  /* of the output that its input has caused, and that is still in the node */
    uint64_t replies_from; /* the position up to which the output had left when they were counted */
    bool has_many_replies, has_logged_replies;
    bool has_sent_large;
    bool interleaves; /* Several messages can arrive at once, and the session checks the size of each. */
};

/* On the main thread, before the shards open and after they have closed. */
struct client_budgets *client_budgets_create(const struct node_settings *settings);
void client_budgets_destroy(struct client_budgets *b);
/* In node.c. Any thread. */
struct client_budgets *node_client_budgets(struct node *n);
/* Follows a change of the memory watermark. Any thread. */
void client_budgets_set_watermark(struct client_budgets *b, uint64_t watermark);
/* Returns the node's sums. Any thread. */
const struct object_totals *client_budgets_totals(const struct client_budgets *b);
/* Returns the sums that the account of another thread must join. Any thread. */
struct memory_totals *client_budgets_memory(struct client_budgets *b);
/* Returns the sums of its temporary files (node/queue/port/unread_files.h). Any thread. */
struct unread_totals *client_budgets_unread(struct client_budgets *b);
/* Returns the number of connections that wait to send a large message. Any thread. */
unsigned client_budgets_waiting(const struct client_budgets *b);
/* Returns the budget for the accounts of this shard. */
struct object_budget *shard_object_budget(struct shard *s);
/* Returns the number of the shard's connections that are not read because of their unread replies. */
unsigned shard_connections_over_allowance(struct shard *s);
/* Returns the bytes that one of the shard's Raft groups has logged since its last checkpoint. */
uint64_t shard_unsaved_bytes(struct shard *s, uint32_t group);

/* `m` must be zeroed, and stay in place until it is closed. */
void client_memory_open(struct client_memory *m, struct shard *s, struct session *session,
                        struct broker_connection *broker, bool interleaves);
/* For a local link: its objects do not count, it takes no turns, and it is not disconnected when it stalls. */
void client_memory_exempt_objects(struct client_memory *m);
void client_memory_close(struct client_memory *m);
/* Notes that so many new bytes have been offered to the session. */
void client_memory_note_input(struct client_memory *m, size_t bytes);
/* Counts the output from the position `from` on as replies. Call it after the session has worked on its input. */
void client_memory_note_replies(struct client_memory *m, uint64_t from);
/* Returns how many bytes, up to `max`, may be read from a readable socket. With 0, it has called
 * connection_await_input(). `m` may still be zeroed. */
size_t client_memory_read_size(struct client_memory *m, struct shard *s, size_t max);
/* Updates the reservation, and returns false while the socket must not be read. The shard is woken when that changes.
 * Closes the session if its message could never fit. Do not call it from within the session. */
bool client_memory_may_read(struct client_memory *m);
/* Call it in every turn, after the ports have sent their chunks. Returns true while connections wait for their turn; it
 * must then be called again within INPUT_STUCK_MS. */
bool client_memory_turn(struct shard *s);
/* Reduces the shard's budgets for messages if the kernel's buffers of the whole node hold so many `bytes`. */
void client_memory_follow_sockets(struct shard *s, uint64_t bytes);
/* Call it once a second on every shard. */
void client_memory_second(struct shard *s);

/* In connection.c: closes the connection that `m` belongs to. */
void connection_close_for_memory(struct client_memory *m, uint16_t code, const char *reason);
/* In connection.c: net_socket_await() and net_socket_unread_bytes() for that connection. */
void connection_await_input(struct client_memory *m, size_t bytes);
size_t connection_unread_bytes(struct client_memory *m);

#endif
