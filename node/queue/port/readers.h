/* The registry of a shard's readers of stored messages, and the one way in which they ask replicas for them.
 *
 * Readers are no part of any group's state. Each has at most one request, which is repeated until its reply arrives, so
 * whoever serves it (node/queue/leader/reads.h) may fail at any time. Every reply has to fit the read budget.
 * While small messages are being published, a connection's large reads are throttled, so that confirms stay fast. What it
 * reads only to keep up with the growth of its streams is exempt.
 *
 * A kind of reader embeds struct client_reader as its first member. Thread: the channel's shard. */
#ifndef WARREN_NODE_QUEUE_PORT_READERS_H
#define WARREN_NODE_QUEUE_PORT_READERS_H

#include "node/queue/mail/post.h"
#include "node/queue/port/read_budget.h"

struct backend_channel;
struct client_reader;

typedef void (*reader_visit)(void *arg, uint64_t queue, uint64_t next_offset);

struct reader_kind {
    size_t size;
    /* Returns the request, or NULL if there is nothing to send. These two may close any reader. */
    struct mail *(*request)(struct client_reader *r);
    void (*reply)(struct client_reader *r, const struct mail *m);
    /* The other functions may be NULL. */
    bool (*drop)(void *r); /* See struct read_claim. */
    void (*list)(struct client_reader *r, reader_visit visit, void *arg);
    void (*close)(struct client_reader *r);
    bool reads_pages;        /* Its requests take turns, and their retries back off. */
    bool is_part_of_request; /* See struct read_claim. */
};

struct client_reader {
    const struct reader_kind *kind;
    struct backend_channel *channel;
    uint64_t id;          /* within its channel */
    uint64_t key, serial; /* of its mail. Like a port's ID, the key leads back to this shard. */
    uint32_t group;
    uint64_t followed_queue; /* The consumer is cancelled when this queue is deleted; 0: none. */
    uint64_t barrier_port, barrier;
    uint64_t posted_ms;
    uint64_t resume_ms; /* The throttle holds its requests back until then. */
    uint64_t grown_offsets, grown_ms; /* The growth of its streams that it has yet to read, and when that was noted. */
    uint32_t retry_ms;
    bool was_posted; /* The current request has been sent before. */
    bool takes_turns; /* Only a few such requests are under way at once. */
    bool is_counted, is_cancelled;
    struct read_claim claim;
    struct list link, request_link; /* The second is in no list without a request, and while it waits for the budget. */
};

/* Registers a zeroed reader of `kind->size` bytes, in the place of any other with this ID. */
void *reader_open(struct backend_channel *c, const struct reader_kind *kind, uint64_t id, uint32_t group);
void reader_close(struct client_reader *r);
/* Makes the reader a consumer of the queue, whose deletion cancels it. */
void reader_follow(struct client_reader *r, uint64_t queue);
/* Returns NULL unless the channel has a reader of this kind with that ID. */
void *reader_find(const struct backend_channel *c, const struct reader_kind *kind, uint64_t id);

/* Sends a new request with the next flush, and again every `retry_ms`. */
void reader_ask(struct client_reader *r, uint32_t retry_ms);
/* Holds that request back until the group's leader has proved that it has applied all earlier commits. */
void reader_await_commit(struct client_reader *r);
/* Withdraws the request, so that its reply is ignored. */
void reader_withdraw(struct client_reader *r);
/* Notes that the reader's streams have grown by so many offsets since the last call. */
void reader_note_growth(struct client_reader *r, uint64_t offsets);
/* Notes that the client gets so many bytes, which advance it by `offsets` in its streams. The throttle may then delay the
 * next request. */
void reader_note_sent(struct client_reader *r, uint64_t bytes, uint64_t offsets);
/* Returns whether a reply of this size may be used, and then notes it as sent. Otherwise the request is repeated when the
 * budget has room. */
bool reader_admit(struct client_reader *r, uint64_t bytes, uint64_t offsets);
/* Closes the reader, and tells its client that the consumer is cancelled. */
void reader_cancel(struct client_reader *r);

/* Calls `visit` for each stream that each client of the shard is reading. */
void readers_list(struct broker *b, reader_visit visit, void *arg);
/* Calls `visit` for each reader that follows a queue. The version changes whenever these readers do. */
void readers_visit_followed(const struct broker *b, void (*visit)(void *arg, uint64_t queue), void *arg);
uint64_t readers_followers_version(const struct broker *b);

void readers_open(struct broker *b);
void readers_close(struct broker *b);
void readers_close_channel(struct backend_channel *c);
bool readers_have_work(const struct broker *b);
/* Returns when a throttled request is due, or UINT64_MAX. */
uint64_t readers_deadline_ms(const struct broker *b);
void readers_flush(struct broker *b);
void readers_tick(struct broker *b);
void readers_leader_changed(struct broker *b, uint32_t group);
/* The group has been recreated, so the offsets of its readers mean nothing any more. */
void readers_cancel_group(struct broker *b, uint32_t group);

#endif
