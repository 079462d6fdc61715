/* The part of node/sites/standby that the engine drives. standby.h has what others use.
 *
 * Thread: the shard's. Lifetime: standby_create() .. standby_destroy() within the log's. */
#ifndef WARREN_NODE_STANDBY_STANDBY_SHARD_H
#define WARREN_NODE_STANDBY_STANDBY_SHARD_H

#include "node/cluster/broker/broker.h"
#include "node/sites/standby/standby.h"

struct standby_io {
    void *self;
    void (*send_to_site)(void *self, uint32_t connection, struct part message);
    /* The replica has stopped at a base copy. The owner calls standby_adoption_begin() when the replica is idle. */
    void (*adopts)(void *self, uint32_t group);
    void (*applied_source)(void *self, uint32_t group, uint32_t timeline, const struct entry *e);
};

struct standby_params {
    struct broker *broker;
    struct log *log;
    struct fs *fs;
    struct executor *write_executor, *read_executor;
    const char *data_dir;
    uint32_t spare_count;
    const bool *saves_space; /* A disk is near its limit. */
    uint64_t wal_bytes;      /* of the shard's log that are kept for a standby, at most; 0: the default */
    uint64_t staged_bytes;   /* beyond which a standby's group fetches only what the next cut needs; 0: the default */
    struct standby_io io;
};

struct standby *standby_create(const struct standby_params *params); /* blocks */
void standby_stop(struct standby *s);                                /* It starts no more disk work. */
bool standby_idle(const struct standby *s);                          /* No job is running. */
void standby_leave_broker(struct standby *s); /* Fails open calls. Only standby_detach() and the next one may follow. */
void standby_destroy(struct standby *s);      /* It must be idle, and have no replicas. */

/* Puts the wrapper around the machine of a replica that is about to open, and completes `params`. */
void standby_wrap(struct standby *s, struct queue_machine *queues, struct meta_machine *meta,
                  struct group_params *params);
/* Call it when the replica is open, and the broker knows it. */
void standby_attach(struct standby *s, struct group *group, struct store *store);
/* Undoes both. Call it after the group is closed, and before its machine and store are. */
void standby_detach(struct standby *s, uint32_t group);

void standby_turn(struct standby *s); /* after the broker's */
bool standby_has_work(const struct standby *s);
uint64_t standby_deadline_ms(const struct standby *s);

/* --- replacing a replica's files with a base copy --- */

struct standby_adoption;
/* Call it before the replica is closed. Returns NULL while the folder of the base copy is in use. */
struct standby_adoption *standby_adoption_begin(struct standby *s, uint32_t group);
/* Blocks; any thread. The replica must be closed. */
int standby_adoption_run(struct standby_adoption *a, const char *directory, struct err *err);
/* Frees `a`. After a success, it sets `index` and `term` to those of the new manifest. */
void standby_adoption_end(struct standby_adoption *a, int code, uint64_t *index, uint64_t *term);

#endif
