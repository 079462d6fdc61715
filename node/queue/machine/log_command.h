/* Commands of log queues (docs/internals/formats/command.md), from level 3 on. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_LOG_COMMAND_H
#define WARREN_NODE_QUEUE_LOG_COMMAND_H

#include "node/queue/machine/command.h"

enum {
    APPEND_VALUED = LOG_VALUED, /* filter bits follow: those of each entry's value */
    APPEND_UNVALUED = LOG_UNVALUED,
    APPEND_PRODUCER = 4, /* a producer and the id of each entry follow: what is not above its last one is dropped */
    APPEND_STAMPED = 8,  /* From level 13 on: the entries were copied from another stream, and keep their timestamp. */
    APPEND_KAFKA = 16,   /* From level 13 on: `entries` is one validated Kafka record batch. Its producer is ignored. */
    APPEND_SPARSE = 32,  /* From level 14 on, with KAFKA: The batch may have offsets without a record, even only such. */
    /* From level 14 on, without PRODUCER: A compacted stream leaves a gap up to `offset`, unless it is beyond that. */
    APPEND_PLACED = 64,
    APPEND_FLAGS = 127
};

/* A batch for one log: entries as readers get them (replication/store/run.h). */
struct command_append {
    uint64_t queue;
    uint8_t flags;
    uint64_t filter[2];    /* with VALUED */
    uint64_t stamp_ms;     /* with STAMPED: ms since 1970 */
    uint64_t record_ms;    /* with KAFKA: the highest timestamp of the records */
    struct slice producer; /* at most 255 bytes */
    struct slice ids;      /* le64 for each entry */
    struct slice entries;
    struct slice originals; /* only behind entries that are not packed, and without a producer */
    uint64_t offset;        /* with PLACED */
};
void command_append_encode(struct chunk_writer *w, const struct command_append *c);
bool command_append_decode(struct slice payload, struct command_append *c);

enum log_from { LOG_FIRST = 1, LOG_LAST, LOG_NEXT, LOG_OFFSET, LOG_TIME, LOG_AGE };

/* Where a reader begins. Replied with its offset and, if it goes by time, the ms before which nothing is wanted: the offset
 * is that of a run, and what is older must be skipped. */
struct command_seek {
    uint64_t queue;
    uint8_t from;      /* enum log_from */
    uint64_t value;    /* offset; ms since 1970; ms before now */
    struct slice name; /* of a reader: behind the offset that it stored, if there is one; at most 255 bytes, or empty */
    bool refuses_new_name; /* The vhost has no memory for it. This needs LEVEL_OF_VERSION_1_3, and a name. */
};
void command_seek_encode(struct chunk_writer *w, const struct command_seek *c);
bool command_seek_decode(struct slice payload, struct command_seek *c);

/* What a log keeps by name: the highest id of a producer, the offset that a reader stored. */
enum log_memory { LOG_PRODUCER = 1, LOG_OFFSET_OF };
/* From level 16 on, a STORE_OFFSET with one of these in place of an enum log_memory deletes the name. */
enum { LOG_DELETE_PRODUCER = 3, LOG_DELETE_OFFSET };
/* From level 6 on, this stored offset means that the reader continues at offset 0. */
#define LOG_BEFORE_FIRST UINT64_MAX
struct command_log_name {
    uint64_t queue;
    uint8_t memory;    /* enum log_memory; of STORE_OFFSET LOG_OFFSET_OF */
    uint64_t offset;   /* STORE_OFFSET */
    struct slice name; /* at most 255 bytes */
};
void command_log_name_encode(struct chunk_writer *w, uint8_t type, const struct command_log_name *c);
bool command_log_name_decode(struct slice payload, struct command_log_name *c);

#endif
