/* The objects of an archive (docs/internals/formats/archive.md).
 *
 * A series is a numbered sequence of batches of entries, and at most one base copy. Only the writer that drew its ID adds
 * to it. It may continue another series, its parent.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_ARCHIVE_SERIES_H
#define WARREN_NODE_ARCHIVE_SERIES_H

#include "base/reader.h"
#include "router/json.h"
#include "router/site.h"

enum {
    ARCHIVE_FORMAT = 3,
    ARCHIVE_FORMAT_WITHOUT_SWITCHOVER = 2, /* Version 1.1 reads up to this one. */
    ARCHIVE_FORMAT_WITHOUT_LISTING = 1, /* Version 1.0 reads only this one. */
    SERIES_ID_DIGITS = 28,
    SERIES_MOMENTS_MAX = 2000,  /* records, of which a queue's deletion takes two. The oldest ones are forgotten. */
    SERIES_DECLARED_MAX = 4096, /* Beyond that, any name counts as declared. */
    ARCHIVE_NAME_SIZE = 80,
};

struct archive_name {
    char text[ARCHIVE_NAME_SIZE];
};

/* A cut whose marker every group has, except for the lost ones, which had no leader. */
struct archived_cut {
    uint64_t id, wall_ms, spares, timeline;
    uint64_t lost[(SITE_GROUPS_MAX + 63) / 64]; /* a bit for each group */
    /* Unless 0, this is the final cut of a switchover, and the logs of the other site follow. Its markers have the ID
     * SITE_FINAL_CUT, so the writer gives it the next free one. The value is the meta group's cut before it. */
    uint64_t final_after;
};

/* How far a group's log is archived. */
struct archive_position {
    uint64_t index, term, fingerprint;
    uint64_t cut, cut_ms; /* of its last marker, apart from a final one */
    bool is_final;        /* The final marker of a switchover has followed. */
};

struct series {
    char id[SERIES_ID_DIGITS + 1];
    char parent_id[SERIES_ID_DIGITS + 1]; /* empty: it begins with its base copy, for `reason` */
    char reason[ERR_TEXT_SIZE];
    uint64_t parent_batches, depth; /* It follows so many batches of the parent, and has so many ancestors. */
    uint64_t began_ms;
    uint64_t home, promoted_step, recovery; /* of the site, whose logs continue while these stay the same */
    uint64_t group_count, spare_count;
    uint64_t inherited_cut; /* the cluster's newest one when the series began */
    uint64_t batches, is_closed;
    struct archived_cut last, base; /* base.id is 0 unless the base copy is complete */
    uint64_t base_pieces;
    bool has_listing; /* The base copy is a sealed backup, and its last piece is the listing. */
    uint64_t copied_ms, copied_bytes, logged_bytes; /* the newest base copy of it or an ancestor, and batches since */
    uint64_t base_request;                          /* of the configuration, when that base copy was taken */
    uint64_t has_forgotten_moments;
    json_t *positions, *moments;
    json_t *damaged;  /* the IDs of the groups that its period leaves out, because they have a damaged file */
    json_t *declared; /* the queues that its batches may declare */

    /* Set by the catalogue. */
    struct series *parent, *first_child, *next_sibling;
    struct series *origin; /* the oldest of it and its ancestors with a base copy; NULL: it cannot be restored */
    uint64_t indexed_batches;
    bool is_in_trash, is_needed;
};

struct series *series_create(uint64_t wall_ms, uint64_t random);
/* Returns a new series without contents for an ID that `text` begins with, or NULL if it begins with none. */
struct series *series_create_unreadable(const char *text);
/* Makes a new series the continuation of `parent`. */
void series_continue(struct series *s, const struct series *parent);
/* Sets the positions of a new series to the beginning of the logs that follow the final cut of its parent. */
void series_begin_other_logs(struct series *s);
void series_destroy(struct series *s);

/* Returns whether later batches are expected to continue the group's log. */
bool series_follows(const struct series *s, uint32_t group);
bool series_leaves_out(const struct series *s, uint32_t group); /* It is one of `damaged`. */

/* The index of a series. Decoding returns ERR_FORMAT or ERR_VERSION, or sets `s` to a new series. */
void series_encode(const struct series *s, struct buf *out);
int series_decode(struct slice bytes, struct series **s, struct err *err);

/* Of two indexes of a series, the one with the higher name is newer. */
struct archive_name series_index_name(const struct series *s);
struct archive_name series_batch_name(const struct series *s, uint64_t number);
struct archive_name series_piece_name(const struct series *s, uint64_t number);

/* --- declared queues ---
 *
 * The "declared" of a series or a batch is a set of hashes. It may seem to have a name that was never added. */

bool declared_is_generated(struct slice name); /* by the broker; every set seems to have such a name */
void declared_add(json_t *declared, struct slice vhost, struct slice name);
void declared_add_all(json_t *declared);
bool declared_may_have(const json_t *declared, struct slice vhost, struct slice name);

/* --- lost groups --- */

bool archived_cut_lacks(const struct archived_cut *cut, uint32_t group);
void archived_cut_set_lost(struct archived_cut *cut, uint32_t group, bool is_lost);
bool archived_cut_is_partial(const struct archived_cut *cut);
/* Sets "lost_groups" to a list of their IDs, if there are any. */
void archived_cut_put_lost(const struct archived_cut *cut, json_t *object);

/* --- batches --- */

/* Returns a new head with empty "cuts", "positions", "moments" and "declared". */
json_t *batch_head_create(void);
/* Completes a batch that has its sections. */
void batch_finish(struct buf *batch, const json_t *head);
/* What the reader needs of a head. */
enum batch_detail { BATCH_CUTS, BATCH_WHOLE_HEAD };
/* Returns a new reference to the head and sets `sections`, or returns NULL if the batch is malformed. */
json_t *batch_decode(struct slice batch, enum batch_detail detail, struct slice *sections);
/* Records that the next batch is stored. */
void series_add_batch(struct series *s, const json_t *head, uint64_t size);

/* What precedes a group's entries in a section. */
struct archived_digest {
    uint64_t index; /* of the marker at which the group had this digest; 0: there is none */
    uint64_t value, build;
};
void archived_digest_encode(struct archived_digest digest, struct buf *out);
struct archived_digest archived_digest_decode(struct reader *r);

/* --- JSON; what is absent reads as 0 --- */

/* Returns a new string. If `text` is not UTF-8, or has a zero byte, only its printable ASCII characters are kept. */
json_t *archive_string(struct slice text);
void archive_put_json(struct buf *out, const json_t *json);
json_t *archived_cut_json(struct archived_cut cut);
struct archived_cut archived_cut_of(const json_t *json);
void archive_position_set(json_t *positions, uint32_t group, struct archive_position position);
struct archive_position archive_position_of(const json_t *positions, uint32_t group);

#endif
