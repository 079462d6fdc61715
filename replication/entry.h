/* One Raft entry: the chunks of a turn, as references to the blobs they came in.
 *
 * On the leader an entry is a header part and one part per chunk; on a follower (and after a restart) it is one part with
 * the same bytes. Both read alike through entry_cursor. Layout: docs/internals/formats/entry.md
 *
 *     u8 version (1) | u8 flags | le48 wall_ms | le64 time_ms | chunk | chunk | ...        each chunk starts with le32 its size
 *
 * Thread:   any; immutable once sealed, the count is atomic (the log's thread holds one).
 * Lifetime: entry_create()/entry_from_blob() give one reference; entry_unref() drops one and, with the last, the blobs'. */
#ifndef WARREN_REPLICATION_ENTRY_H
#define WARREN_REPLICATION_ENTRY_H

#include "base/blob.h"

enum entry_type { ENTRY_COMMAND = 1, ENTRY_BARRIER = 2, ENTRY_CHANGE = 3 }; /* Raft's own numbers; only COMMAND has a header */

enum {
    ENTRY_VERSION = 1,
    ENTRY_VERSION_PIECE = 2,
    ENTRY_VERSION_SITE = 3,
    ENTRY_HEADER_SIZE = 16,
    ENTRY_PART_COUNT_MAX = 1024
};

struct entry {
    atomic_uint references;
    uint8_t type; /* enum entry_type */
    uint64_t index;
    uint64_t term;
    uint32_t size;       /* bytes of all parts together */
    uint32_t part_count; /* <= ENTRY_PART_COUNT_MAX */
    struct part parts[]; /* each holds a reference to its blob */
};

struct entry *entry_create(uint8_t type, uint64_t index, uint64_t term, const struct part *parts, uint32_t part_count); /* takes over the references */
struct entry *entry_from_blob(uint8_t type, uint64_t index, uint64_t term, struct blob *blob, uint32_t offset, uint32_t size); /* adds a reference */
struct entry *entry_ref(struct entry *e);
void entry_unref(struct entry *e); /* NULL is fine */

/* The header part of a command entry with this clock: a blob with one reference. */
struct part entry_header(uint64_t time_ms);

/* The leader's wall clock when it sealed an entry. Entries have it from feature level 5. */
struct entry_wall {
    uint64_t ms;       /* since 1970; 0: the entry has none */
    bool after_outage; /* the leader does not know how much time has passed since the entry before */
    bool after_freeze; /* the leader's process has been frozen since the entry before */
};
enum { ENTRY_CLOCK_STEP_MS = 1000 }; /* A wall clock that moves further against the elapsed time has stepped. */
struct part entry_header_with_wall(uint64_t time_ms, struct entry_wall wall);
struct entry_wall entry_wall(const struct entry *e); /* of any entry */

/* Walks the chunks of a command entry.
 *   entry_cursor_init   ERR_VERSION / ERR_FORMAT when the header is not one this build reads
 *   entry_cursor_next   true: *chunk is the next chunk, size field included, lying in *blob at *offset (borrowed);
 *                       false: the end, or (cursor->failed) the bytes do not divide into chunks */
struct entry_cursor {
    const struct entry *entry;
    uint32_t part;   /* current part */
    uint32_t offset; /* within it */
    uint64_t time_ms;
    bool failed;
};
uint8_t entry_version(const struct entry *e); /* of a command entry with a whole header */
bool entry_time_ms(const struct entry *e, uint64_t *time_ms); /* of any version known; false: it is no command, or damaged */
int entry_cursor_init(struct entry_cursor *c, const struct entry *e);
bool entry_cursor_next(struct entry_cursor *c, struct part *chunk);

/* An entry of node/sites/standby has no chunks and no time:
 *
 *     u8 version (3) | u8 kind | u8 1: the group's clock stops | u8[13] zero | payload
 *
 * Returns true if `e` is one that stops the clock. The next leader then continues from its machine's time. */
bool entry_stops_clock(const struct entry *e);

/* A large chunk goes in several entries, a piece in each (replication/group/pieces.c):
 *
 *     u8 version (2) | u8 1: the first piece | u8[2] zero | le32 size of the chunk | le64 time_ms | the piece's bytes */
struct entry_piece {
    bool first;
    uint32_t chunk_size;
    uint64_t time_ms;
    struct part bytes; /* borrowed */
};
struct part entry_piece_header(const struct entry_piece *p); /* a blob with one reference; `bytes` is not looked at */
bool entry_piece_read(const struct entry *e, struct entry_piece *p); /* false: it is none */

#endif
