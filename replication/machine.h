/* What a replicated machine offers to the group that replicates it.
 *
 * Thread:   the group's shard.
 * Rules:    apply() is deterministic: no clock, no random, no hash order, no pointer value, and cannot fail half-way. Time
 *           comes with the entry. Same entries, same digest. `effects` is where the machine appends what must happen
 *           outside; it is NULL on replicas that do not lead (and in replay), so that they do no work for it. */
#ifndef WARREN_REPLICATION_MACHINE_H
#define WARREN_REPLICATION_MACHINE_H

#include "base/err.h"
#include "base/reader.h"
#include "replication/entry.h"

struct checkpoint; /* replication/store/store.h */
struct fiber;      /* base/fiber.h */
struct buf;
struct content_item; /* replication/store/patch.h */
struct content_name;
struct delta;   /* replication/store/delta.h */
struct effects; /* the machine's own kind; the group only passes it on */

enum machine_listing {
    LISTING_CONTINUES,
    LISTING_SKIPS_PAGE, /* It continues, but an index was unreadable, so some contents are left out. */
    LISTING_ENDS,
};

enum relocation_result {
    RELOCATION_CONTINUES,
    RELOCATION_WAITS, /* for a reply or a write, unless the delta has failed */
    RELOCATION_ENDS,
};

/* Replaces the locations in another replica's manifest, in short steps. */
struct relocation {
    enum relocation_result (*step)(struct relocation *self);
    void (*destroy)(struct relocation *self);
};

struct machine_ops {
    /* Carries out one committed entry. Bytes it cannot read are refused in the same way on every replica. */
    void (*apply)(void *machine, const struct entry *entry, struct effects *effects);

    /* Freezes the state as it is now: adds every live message without a segment to `checkpoint` and writes the manifest's
     * machine part into it. No I/O; the writing happens later on another thread. It may take long, and tells the
     * checkpoint's fiber what it has done: nothing is applied while that pauses. */
    void (*checkpoint)(void *machine, struct checkpoint *checkpoint);
    /* The checkpoint begun last is durable (or failed: nothing changed). */
    void (*checkpoint_done)(void *machine, bool durable, struct fiber *f);

    /* Replaces the whole state by a manifest's machine part; the store already holds its segments. */
    int (*restore)(void *machine, struct slice manifest, struct err *err);

    /* Derives a bounded part of what restore() has left out, and returns false if nothing was left. Once it has returned
     * true, nothing is applied until it has returned false. Without it, apply() derives what it needs. May be NULL. */
    bool (*prepare)(void *machine);

    uint64_t (*digest)(void *machine); /* of the logical state; equal on all replicas at an index */
    /* The same value. It may take long, and tells the fiber what it has done. While that pauses nothing is applied, but a
     * checkpoint may begin or end. NULL: digest() is quick. */
    uint64_t (*digest_slowly)(void *machine, struct fiber *f);
    bool (*check)(void *machine, struct err *err); /* all invariants; false: what is wrong */
    uint64_t (*deadline_ms)(void *machine);        /* the leader must commit an entry at this time; UINT64_MAX: none */
    /* What an entry had that this program does not know, in a few words: it was not carried out, and the state is worth
     * nothing from there on. NULL: all was known. May itself be NULL. */
    const char *(*unknown)(void *machine);
    uint64_t (*time_ms)(void *machine); /* of the last entry, as it counts; NULL: it counts no time */
    /* Whether the machine reads the wall time of entries (struct entry_wall). If so, its time may jump ahead of an
     * entry's when it adds downtime. NULL: it never does. */
    bool (*uses_wall_clock)(void *machine);
    /* Counts, since the machine was made, what takes long in a replay though the log has few bytes of it. NULL: nothing does. */
    uint64_t (*replay_work)(void *machine);
    /* Counts the bytes of small messages that have come, for which bulk work makes way (sys/throttle.h). NULL: none do. */
    uint64_t (*small_bytes)(void *machine);
    /* Counts the bytes of large messages that were removed before any checkpoint had stored them. May be NULL. */
    uint64_t (*consumed_bytes)(void *machine);
    /* Counts the streams. Each stores its own copy of a message, and its readers may wait at a follower. NULL: there are none. */
    size_t (*stream_count)(void *machine);

    /* Returns false if a manifest's machine part belongs to another history, whose stream segments differ from this
     * replica's although they have the same numbers. NULL: there is only one history. */
    bool (*shares_history)(void *machine, struct slice manifest);

    /* For repairs; NULL if the machine stores no contents. list_contents() fills the empty `items` with the next struct
     * content_item that lie in `segment`, and advances `cursor`, which starts zeroed. find_contents() looks items without
     * bytes up by name, and sets `exists`, `where` and, for those in memory, `bytes`. It ignores stream batches. */
    enum machine_listing (*list_contents)(void *machine, uint32_t segment, struct content_name *cursor,
                                          struct buf *items);
    void (*find_contents)(void *machine, struct content_item *items, size_t count);

    /* Begins to fill a delta, of whose remote state `manifest` is a part. Returns NULL if it cannot use that state. The
     * machine must not be restored before the relocation is destroyed. NULL if the machine stores no contents. */
    struct relocation *(*relocate)(void *machine, struct slice manifest, struct delta *delta);
};

struct machine {
    const struct machine_ops *ops;
    void *self;
};

#endif
