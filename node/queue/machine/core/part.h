/* The interface that every part of the queue machine implements.
 *
 * The core applies entries, writes and restores manifests, and lists, counts and discards messages by looping over the
 * parts. It knows nothing about their state.
 *
 * Thread: the machine's. In all operations, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_CORE_PART_H
#define WARREN_NODE_QUEUE_CORE_PART_H

#include "node/queue/machine/core/stored.h"
#include "node/queue/machine/discard.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/topology_sync.h"

struct machine_port;
struct pending_message;

/* The blocks of a manifest and of a digest, in their order (docs/internals/formats/manifest.md). Each belongs to exactly
 * one part. Add new ones at the end, with a section number. */
enum block_id {
    BLOCK_TIME,
    BLOCK_PENDING_NUMBER,
    BLOCK_QUEUES,
    BLOCK_PENDING,
    BLOCK_HISTORIES,
    BLOCK_HALVES,
    BLOCK_STREAMS,
    BLOCK_CONSUMER_GROUPS,
    BLOCK_ACCOUNTING,
    BLOCK_INBOXES,
    BLOCK_QUEUE_ACCOUNTS,
    BLOCK_OUTBOX,
    BLOCK_FORK,
    BLOCK_FORK_IDS,
    BLOCK_FORWARD_TAG,
    BLOCK_CLIENTS,
    BLOCK_TRACES,
    BLOCK_ANNOTATIONS,
    BLOCK_MQTT,
    BLOCK_RETAINED_MARK,
    BLOCK_RESTART_POINTS,
    BLOCK_MQTT_FENCES,
    BLOCK_SELECTORS,
    BLOCK_PARTITIONS,
    BLOCK_KAFKA_GROUPS,
    BLOCK_WINDOWS,
    BLOCK_PACING,
    BLOCK_OUTAGE,
    BLOCK_NOTICES,
    BLOCK_DELAYED_RUNS,
    BLOCK_SPILL_FLOORS,
    BLOCK_PAGED_KEYS,
    BLOCK_LARGEST,
    BLOCK_TRANSACTIONS,
    BLOCK_COMPACTION,
    BLOCK_STATE_LIMITS,
    BLOCK_FORMER_HISTORIES,
    BLOCK_KAFKA_TRANSACTIONS,
    BLOCK_STREAM_TRANSACTIONS,
    BLOCK_HANDOVERS,
    BLOCK_AWAITED,
    BLOCK_AGES,
    BLOCK_SCHEDULE_KEYS,
    BLOCK_COUNT
};

/* The numbers that introduce the optional sections of a manifest. */
enum section {
    SECTION_HALVES = 1,
    SECTION_LOGS = 2,
    SECTION_TEAMS = 3,
    SECTION_ACCOUNTING = 4,
    SECTION_FORK = 5,
    SECTION_FORK_IDS = 6,
    SECTION_CLIENTS = 7,
    SECTION_TRACES = 8,
    SECTION_ANNOTATIONS = 9,
    SECTION_MQTT = 10,
    SECTION_RETAINED_MARK = 11,
    SECTION_RESTART_POINTS = 20,
    SECTION_FORWARD_TAG = 21,
    SECTION_MQTT_FENCES = 30,
    SECTION_SELECTORS = 31,
    SECTION_PARTITIONS = 45,
    SECTION_KAFKA_GROUPS = 46,
    SECTION_WINDOWS = 47,
    SECTION_PACING = 48,
    SECTION_OUTAGE = 52,
    SECTION_NOTICES = 53,
    SECTION_DELAYED_RUNS = 55,
    SECTION_SPILL_FLOORS = 56,
    SECTION_PAGED_KEYS = 60,
    SECTION_LARGEST = 70,
    SECTION_TRANSACTIONS = 74,
    SECTION_COMPACTION = 75,
    SECTION_STATE_LIMITS = 80,
    SECTION_FORMER_HISTORIES = 85,
    SECTION_KAFKA_TRANSACTIONS = 100,
    SECTION_STREAM_TRANSACTIONS = 101,
    SECTION_HANDOVERS = 110,
    SECTION_AWAITED = 130,
    SECTION_AGES = 131,
    SECTION_SCHEDULE_KEYS = 135,
};

struct state_block {
    /* A block with a section number is written only if it `exists`. Any other block continues the one before it. */
    enum section section;
    bool (*exists)(const struct queue_machine *m);
    /* Appends the block to the manifest. NULL if the manifest has the bytes of `digest`. */
    void (*encode)(struct queue_machine *m, struct checkpoint *c);
    /* Reads the block into an empty part, after all earlier blocks. Fails `r` if the bytes are damaged. */
    void (*restore)(struct queue_machine *m, struct reader *r);
    /* Appends what all replicas must agree on. That must not depend on where contents are stored, or on which pages are
 * in memory: a checkpoint can change both while the fiber pauses. */
    void (*digest)(const struct queue_machine *m, struct buf *b, struct fiber *f);
    bool is_always_digested; /* even if its section does not exist */
};

/* A stored message that is in no queue or stream. Everything is borrowed until the next entry is applied. */
struct visited_message {
    struct content_name name;
    struct stored content;
    struct slice bytes;           /* instead of `content`, if the manifest itself has the message */
    struct slice vhost, exchange; /* Their data is NULL if the part does not know them. */
    struct slice routing_key, user;
    uint64_t owner;                        /* the ID of the exchange or the vhost */
    bool is_internal;                      /* The broker has made it, so it is neither counted nor exported. */
    const struct pending_message *pending; /* NULL unless it is being forwarded or delayed */
};
typedef void message_visitor(void *arg, const struct visited_message *message);

struct machine_part {
    /* --- Every part has these. queue_machine_create() checks that. --- */

    /* Creates the empty state. */
    void (*open)(struct queue_machine *m);
    /* Frees the state, which may be only partly restored. The parts before this one are closed already. */
    void (*close)(struct queue_machine *m);
    /* Returns whether the part has never stored anything that a reset would lose. */
    bool (*is_pristine)(const struct queue_machine *m);
    /* Applies a command of `port`, or of the system if that is NULL. Returns false if it is not for this part. */
    bool (*apply)(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects);
    /* Returns the elapsed time at which the part needs an entry, or UINT64_MAX. */
    uint64_t (*next_deadline_ms)(const struct queue_machine *m);
    /* Handles what is due. It is called before and after an entry's commands, if the deadline has come. */
    void (*run_timers)(struct queue_machine *m, struct effects *effects);
    /* Encodes, restores and digests the state. */
    struct state_block blocks[BLOCK_COUNT];
    /* Returns false and fills `err` if an invariant is broken. */
    bool (*check)(struct queue_machine *m, struct err *err);
    /* Visits its messages, in any order. Queues and streams can have billions, so they are read by position instead.
     * Runs of delayed or spilled messages are left out too (forwarding/delayed.h). */
    void (*visit_messages)(const struct queue_machine *m, message_visitor *visit, void *arg);
    /* Removes those of the named messages that it stores, and returns their number. */
    uint64_t (*discard)(struct queue_machine *m, const struct command_discard *c, struct effects *effects);
    /* Continues from another cluster's state. That cluster's ports are closed already. */
    void (*promote)(struct queue_machine *m, const struct promotion *p);

    /* --- These may be NULL. --- */

    /* Derives what the manifest omits, once all parts are restored and checked. */
    void (*restored)(struct queue_machine *m);
    /* Ends the running checkpoint. */
    void (*checkpoint_done)(struct queue_machine *m, bool durable, struct fiber *f);
    /* Restarts the timers that wait for clients, because the clients could not reach the group. */
    void (*restart_leases)(struct queue_machine *m);
    /* Lists the exchanges and vhosts for which it stores something, and removes what a deleted one has left. */
    void (*list_owners)(const struct queue_machine *m, queue_owner_cb *each, void *arg);
    void (*forget)(struct queue_machine *m, const struct command_forget *c);
    /* Adds its current sizes to the metrics. */
    void (*add_metrics)(const struct queue_machine *m, struct queue_machine_figures *figures);
};

extern const struct machine_part core_part, traces_part, forwarding_part, held_part, mqtt_part, queues_part,
    streams_part, kafka_part, keys_part;

/* Timers run in this order, so it is replicated behaviour. */
static const struct machine_part *const machine_parts[] = {&core_part,    &traces_part, &forwarding_part,
                                                           &held_part,    &mqtt_part,   &queues_part,
                                                           &streams_part, &kafka_part,  &keys_part};

/* The loop is unrolled, so that link-time optimisation turns the calls into direct ones. Do not `break` out of it. */
// clang-format off
#define FOR_PARTS(part)                                                                              \
    _Pragma("GCC unroll 16")                                                                         \
    for (size_t part##_at = 0; part##_at < sizeof machine_parts / sizeof *machine_parts; part##_at++) \
        for (const struct machine_part *(part) = machine_parts[part##_at]; (part); (part) = NULL)
// clang-format on

/* A part names these for the operations in which it has nothing to do. */
bool part_has_no_commands(struct queue_machine *m, struct machine_port *port, const struct command *command,
                          struct part chunk, struct effects *effects);
uint64_t part_has_no_deadline(const struct queue_machine *m);
void part_has_no_timers(struct queue_machine *m, struct effects *effects);
void part_has_no_messages(const struct queue_machine *m, message_visitor *visit, void *arg);
uint64_t part_discards_nothing(struct queue_machine *m, const struct command_discard *c, struct effects *effects);
void part_ignores_promotion(struct queue_machine *m, const struct promotion *p);

/* Opens or closes all parts. */
void parts_open(struct queue_machine *m);
void parts_close(struct queue_machine *m);
/* Visits the messages of all parts. */
void parts_visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg);

#endif
