/* Bounds the memory that the clients of a shard hold for reads of stored messages.
 *
 * The size of a large result is known only when it arrives. If it does not fit, its owner drops it, and asks again when
 * room has been reserved. Its bodies then move to the shard's pool (node/queue/client/output_pool.h), where equal ones
 * count once. While others need room, consumers drop their results, and unread bodies move to files. If that is not
 * possible, connections that do not read are closed.
 *
 * Consumers of small messages never wait. The more there are, the less output each gets, and the oldest ranges are
 * dropped to make room for new ones. A Kafka request cannot drop its parts, so all but the smallest of them count.
 *
 * Retained MQTT messages have a budget of their own, because devices on slow networks hold them for minutes.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_PORT_READ_BUDGET_H
#define WARREN_NODE_PORT_READ_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct blob;
struct broker;
struct broker_connection;

/* Part of a reader, which sets the last six members. It must be released before the connection closes. */
struct read_claim {
    struct read_hold *hold;
    uint64_t ticket; /* Its place among those that wait, or 0. It is kept until a large result is admitted. */
    unsigned expired_reservations;
    void (*ask_again)(void *arg);
    bool (*drop)(void *arg); /* Frees the result early, or returns false. It may be NULL. */
    void *arg;
    bool is_part_of_request; /* The connection keeps the results of such claims until all have arrived. */
    bool is_retained;
    bool has_large_bodies; /* The result that is being admitted would add to the pool. */
};

void read_budget_open(struct broker *b);
void read_budget_close(struct broker *b);
/* Derives the budget from the node's memory watermark in bytes. 0 means that there is none. */
void read_budget_set_watermark(struct broker *b, uint64_t watermark);
/* For simulations, whose messages are small: counts every range above `small_bytes` towards `bytes_max`. */
void read_budget_set_bounds(struct broker *b, uint64_t small_bytes, uint64_t bytes_max);
/* Frees the room of finished reads, and reserves it for waiting ones in the order of their arrival. */
void read_budget_flush(struct broker *b);
/* Takes room back from consumers that keep others waiting, and closes connections that do not read. */
void read_budget_tick(struct broker *b);
/* `acked_bytes` gets the argument of broker_connection_attach(), and returns how much the client has received in all. */
void read_budget_watch(struct broker_connection *c, uint64_t (*acked_bytes)(void *arg));
/* Frees the room of a connection that is being destroyed. */
void read_budget_forget(struct broker_connection *c);

/* Returns the shard's pool, which the budget owns. */
struct output_pool *read_budget_pool(const struct broker *b);
/* Divides the output for small messages among so many channels. */
void read_budget_set_readers(struct broker *b, uint64_t channels);
/* Returns the bytes that each of so many simultaneous reads should ask for. */
uint64_t read_budget_share(const struct broker *b, uint64_t reads);
/* Returns true if the client has received more than a socket takes unread, and has no large body left to read. */
bool read_budget_is_working(const struct broker_connection *c);

/* Returns the size above which a result needs a reservation, or 0 if the claim has one or needs none. */
uint32_t read_claim_limit(const struct read_claim *claim, const struct broker_connection *c);
/* Asks for that reservation. `ask_again` is called when it has been made. */
void read_claim_reserve(struct read_claim *claim, struct broker_connection *c, uint64_t bytes);
/* Notes that the owner keeps an admitted range, and `own_bytes` beside it, until `drop` or read_claim_release(). */
void read_claim_keep(struct read_claim *claim, struct broker_connection *c, struct blob *range, uint64_t own_bytes);
/* Returns true if the owner may use a result of this size. Otherwise `ask_again` is called later. */
bool read_claim_admit(struct read_claim *claim, struct broker_connection *c, uint64_t bytes);
/* The owner has finished with its results, or no longer waits. It may be repeated. */
void read_claim_release(struct read_claim *claim);
/* Admits a reply that goes to the output at once. After false, the client has to ask again. */
bool read_budget_admit_reply(struct broker_connection *c, uint64_t bytes);

#endif
