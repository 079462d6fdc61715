/* Lets a backup read each Raft group from the same replica as last time, even if that no longer leads. Every replica
 * writes segments of its own, so a backup could reuse none of its files after a change of replica.
 *
 * A source is only a preference. The leader replaces one that is unavailable, slow or fails.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_STANDBY_BASE_SOURCE_H
#define WARREN_NODE_STANDBY_BASE_SOURCE_H

#include "node/sites/standby/standby_internal.h"

/* The coordinator's state for one request. */
struct base_sources {
    struct base_source {
        uint8_t node; /* 0: the leader */
        uint8_t failures;
        bool is_ready; /* It could take a checkpoint now. */
    } groups[SITE_GROUPS_MAX];
    uint64_t token, ask_at_ms, until_ms;
};

/* `nodes` has one byte for each group, and may be shorter. */
void base_sources_init(struct base_sources *sources, struct standby *s, struct slice nodes);
/* Call it when an attempt has been abandoned. `failed` is the PINNED message that ended it, or NULL. */
void base_sources_retry(struct base_sources *sources, struct standby *s, const struct message *failed);
/* Call it in every turn before the cut. */
void base_sources_prepare(struct base_sources *sources, struct standby *s);
void base_sources_receive(struct base_sources *sources, const struct message *m);
bool base_sources_are_ready(const struct base_sources *sources, const struct standby *s);
/* Tells the sources to take their checkpoints at this cut. Call it before the markers are sent. */
void base_sources_announce(struct base_sources *sources, struct standby *s, struct base_id id);
/* Call it in every turn after the cut. Returns true if it has given up a source, so that a new cut is needed. */
bool base_sources_expire(struct base_sources *sources, const struct standby *s, const struct site_base *base);

/* A replica's part: handles MESSAGE_SOURCE. */
void base_source_serve(struct standby_group *g, const struct message *m);

#endif
