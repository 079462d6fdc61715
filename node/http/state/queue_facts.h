/* What shards know of queues, copied out so that JSON is made on the request's thread and not on theirs.
 *
 * Thread: the request's. Counts come from this node's replica; read_barrier_wait() makes them current. */
#ifndef WARREN_NODE_HTTP_STATE_QUEUE_FACTS_H
#define WARREN_NODE_HTTP_STATE_QUEUE_FACTS_H

#include "node/http/request/listing.h"
#include "node/queue/machine/ages.h"
#include "node/queue/port/quota.h"

struct queue_facts {
    uint64_t id;
    uint32_t group;
    uint8_t leader; /* node; 0: unknown */
    bool durable, exclusive, auto_delete;
    uint8_t paused; /* enum queue_pause */
    bool here;      /* the group has a replica on this node: `stat` is known */
    struct queue_stat stat;
    struct queue_ages ages;
    bool has_ledger; /* `stat.ledger` is the same on all replicas: from feature level 5 on */
    bool is_log;
    bool is_compacted;          /* It is known only here. */
    const char *waiting_reason; /* queue_machine_waiting_reason() */
    struct quota_usage quota;   /* of its vhost */
    struct queue_log_ends ends; /* of a log, if it is here */
    json_t *offset_gaps;        /* owned; NULL if it has none */
    json_t *unreadable;         /* likewise; from log_unreadable_json() */
    uint64_t head_timestamp;    /* queue_machine_head_timestamp() */
    uint64_t *priorities;       /* ready messages of each, owned; NULL: it has no priorities */
    unsigned priority_count;
    uint64_t owner;                                     /* exclusive: whose connection */
    char *policy, *operator_policy;                     /* names, owned; NULL: none fits */
    json_t *combined_policies;                          /* names, owned; NULL: none */
    char *creator;                                      /* the declaring user, owned; NULL: unknown */
    json_t *exclusive_tag, *single_active_tag;          /* of such a consumer, owned; NULL: there is none */
    int64_t delivery_limit;                             /* QUEUE_NO_LIMIT: none, or not known here */
    json_t *fair_keys;                                  /* owned; NULL: it has no fair-key */
    json_t *definition;                                 /* effective, owned; NULL: empty */
    uint8_t replicas[GROUP_MEMBERS_MAX], replica_count; /* members of the group's configuration, where it is known */
    uint64_t synchronised; /* bits of nodes: the leader knows who has (nearly) everything, others only who is voting */
    uint64_t in_sync;      /* The same for a stream. On its leader, it is what Kafka's clients are told. */
    size_t vhost_at, name_at, arguments_at, end; /* in queue_list.texts, back to back */
};

struct queue_list {
    struct queue_facts *items;
    size_t count, capacity;
    struct buf texts;
};

/* Opens a list that has this queue, if it exists. */
void queue_list_open(struct queue_list *l, struct http *h, struct slice vhost, struct slice name);
/* Gets a few queues at a time, and borrows them. */
typedef void queue_list_visitor(void *arg, const struct queue_list *part);
/* Visits all queues, or those of a vhost, that the listing wants; it may be NULL. Returns how many there are before
 * their names are looked at. */
size_t queue_list_each(struct http *h, struct slice vhost, const struct listing *listing, queue_list_visitor *visit,
                       void *arg);
/* Opens a list of those queues with these IDs that still exist, in any order. */
void queue_list_open_ids(struct queue_list *l, struct http *h, const uint64_t *ids, size_t count);
void queue_list_close(struct queue_list *l);
struct slice queue_vhost(const struct queue_list *l, const struct queue_facts *q);
struct slice queue_name(const struct queue_list *l, const struct queue_facts *q);
struct slice queue_arguments_of(const struct queue_list *l, const struct queue_facts *q);

struct shard;
/* Returns the ages of a queue's messages at this moment. Call it on the shard that has the group's replica. */
struct queue_ages queue_ages_now(struct shard *s, uint32_t group, uint64_t queue);
/* Returns a new number of seconds, or null for AGE_UNKNOWN. */
json_t *age_json(uint64_t ms);

/* Returns a new object that describes the quota of a vhost. */
json_t *quota_json(const struct quota_usage *quota);

#endif
