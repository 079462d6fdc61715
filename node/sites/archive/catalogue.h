/* All series of an archive, and the periods that they form. A period is the path from a series with a base copy to a
 * series that nothing continues, whose ID it has. After a fork, two periods share their beginning.
 *
 * Thread: any, but one at a time. The functions that take a store block. A zeroed struct is empty. */
#ifndef WARREN_NODE_ARCHIVE_CATALOGUE_H
#define WARREN_NODE_ARCHIVE_CATALOGUE_H

#include "node/sites/archive/series.h"
#include "node/sites/archive/store.h"

struct name_list {
    struct archive_name *items; /* sorted; the caller frees them with mem_free() */
    size_t count, capacity;
};

struct catalogue {
    struct series **series; /* by increasing ID */
    size_t count, capacity;
    json_t *problems; /* texts about damaged or missing objects; may be NULL */
};

/* Fills an empty list with the names that begin with `prefix`. */
int archive_list_names(struct archive_store *store, const char *prefix, struct name_list *names, struct err *err);
/* Replaces `content` with an object. The error names it. */
int archive_get(struct archive_store *store, const char *name, struct buf *content, struct err *err);
/* Announces `count` batches or pieces to a store that can read ahead. */
void archive_prefetch(struct archive_store *store, struct archive_name first, uint64_t count);
/* Reads a batch into `content`, and sets `head` to a new reference. */
int archive_get_batch(struct archive_store *store, const char *name, enum batch_detail detail, struct buf *content,
                      json_t **head, struct slice *sections, struct err *err);

/* Reserves the prefix for the archive `id`. ERR_EXISTS: it belongs to another one. */
int archive_claim(struct archive_store *store, uint64_t id, struct err *err);

/* Replaces the catalogue with what the store has. Damage does not make it fail, but is added to `problems`. */
int catalogue_load(struct catalogue *c, struct archive_store *store, struct err *err);
void catalogue_close(struct catalogue *c);

/* Takes over `s`, which replaces a series with the same ID. Call catalogue_link() afterwards. */
void catalogue_add(struct catalogue *c, struct series *s);
/* Sets the pointers between the series. Call it again when one has received its base copy. */
void catalogue_link(struct catalogue *c);
/* Returns the series whose ID `id` begins with, or NULL. */
struct series *catalogue_find(const struct catalogue *c, const char *id);

/* --- periods.c --- */

bool series_ends_period(const struct series *s);
/* Returns a new object that describes the period up to `end`. */
json_t *period_describe(const struct series *end);
/* Adds the last `count_max` "periods" and the "gaps" between them to `out`. */
void catalogue_describe(const struct catalogue *c, size_t count_max, json_t *out);

/* --- moments.c --- */

/* Returns a new list of the purges and deletions that a restorable cut precedes. */
json_t *catalogue_moments(const struct catalogue *c);
/* Returns the wall time before which some of them may be missing from that list, or 0. */
uint64_t catalogue_moments_from_ms(const struct catalogue *c);

/* --- checks.c --- */

/* Does what a writer of the archive `id` needs to: it claims the prefix, reads an index, and writes and reads an object. */
int archive_check_access(struct archive_store *store, uint64_t id, uint64_t random, struct err *err);
/* Returns a new description of the objects that a restore of the last cut of `end` reads. */
json_t *series_needs(const struct series *end);
/* Sets `missing` to the name of one of these that the store lacks, or to an empty name. */
int archive_find_missing(struct archive_store *store, const json_t *needs, struct archive_name *missing,
                         struct err *err);

/* --- retention.c --- */

/* Deletes outdated indexes, abandoned base copies, and the series that no moment from `keep_from_ms` on needs. `writing`
 * is the ID of the caller's series. Fills `c` with what remains. After a failure, the next call finishes the work. */
int archive_sweep(struct archive_store *store, const char *writing, uint64_t keep_from_ms, struct catalogue *c,
                  struct err *err);

#endif
