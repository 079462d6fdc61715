/* The Raft entries that node/sites/standby writes (docs/internals/formats/standby.md). Pure. */
#ifndef WARREN_NODE_STANDBY_SITE_ENTRY_H
#define WARREN_NODE_STANDBY_SITE_ENTRY_H

#include "base/buf.h"
#include "base/reader.h"
#include "node/queue/machine/promotion.h"
#include "replication/entry.h"
#include "replication/store/base_folder.h"

enum site_entry_kind {
    /* in every group */
    SITE_ENTRY_MARKER = 1, /* A cut lies just before this entry. */
    SITE_ENTRY_STAGE,      /* entries of the primary's group */
    /* in queue groups */
    SITE_ENTRY_FREEZE,
    SITE_ENTRY_ADOPT,
    SITE_ENTRY_RELEASE,
    SITE_ENTRY_PROMOTE,
    SITE_ENTRY_BEGIN, /* only among staged entries: the primary's group began empty */
    /* in the meta group */
    SITE_ENTRY_STATE,
    SITE_ENTRY_TAKE_OVER,
    SITE_ENTRY_BASE_PART,
    SITE_ENTRY_KINDS
};

/* Appends the header to an empty buffer. The payload follows. */
void site_entry_begin(struct buf *out, enum site_entry_kind kind);
/* Returns the kind and sets `payload`, which borrows from `e`. Returns 0 for an entry of another version. */
uint8_t site_entry_read(const struct entry *e, struct part *payload);

void base_id_encode(struct base_id id, struct buf *out);
struct base_id base_id_decode(struct reader *r);

struct marker {
    uint64_t cut;
    uint64_t wall_ms;
    uint64_t spares;     /* the spare groups that take part in the cut */
    uint64_t keep_index; /* The standby needs the log from this entry on; 0 if that is not known. */
    bool starts_standby; /* A standby gets a base copy at this cut, and needs the log from here on. */
    bool is_recorded;    /* The group remembers the cut and its `timeline`. In entries only, from LEVEL_OF_VERSION_1. */
    uint32_t timeline;
    uint64_t archived_index; /* With `is_recorded`: the archive has the log up to here; 0 if that is not known. */
};
void marker_encode(const struct marker *marker, struct buf *out);
void marker_decode(struct marker *marker, struct reader *r);
/* Returns false if `e` is no well-formed marker. */
bool marker_of_entry(const struct entry *e, struct marker *marker);

/* A recovery entry says that the group was forced here, or, with the ID 0, that the site has recorded that. It is written
 * offline, where the feature level is unknown, so it has the form of a marker without a cut, which all versions accept. */
void recovery_entry_encode(uint64_t id, struct buf *entry);
/* Returns false if `e` is no recovery entry. */
bool recovery_of_entry(const struct entry *e, uint64_t *id);

enum adoption_kind {
    ADOPTION_OF_COPY,  /* The replica's files are replaced by the base copy. */
    ADOPTION_OF_EMPTY, /* The base copy does not include the group. */
    ADOPTION_OF_OWN,   /* After a switchover, the state stays. */
};

void promotion_encode(const struct promotion *p, struct buf *out);
void promotion_decode(struct promotion *p, struct reader *r);

/* Appends `e` as a record, which is the form in which entries are shipped and staged. */
void record_encode(const struct entry *e, struct buf *out);
/* Returns the next record as an entry that refers to `blob`, in which `r` reads. Returns NULL if `r` fails. */
struct entry *record_decode(struct reader *r, struct blob *blob);

#endif
