/* Configures and watches the cluster's continuous archive (docs/internals/archive.md).
 *
 * Thread: shard 0's, on any node, unless a function says otherwise. */
#ifndef WARREN_NODE_STANDBY_ARCHIVE_H
#define WARREN_NODE_STANDBY_ARCHIVE_H

#include <jansson.h>

#include "node/sites/archive/store.h"
#include "replication/sys/executor.h"
#include "router/internal_state.h"

struct standby;

/* The internal state that holds the configuration. */
#define ARCHIVE_CONFIG_ITEM INTERNAL_STATE_PREFIX "archive"

/* Kinds of request that must not wait for each other. */
enum archive_lane { ARCHIVE_LANE_LOG, ARCHIVE_LANE_BASE, ARCHIVE_LANE_RETENTION, ARCHIVE_LANE_CHECK, ARCHIVE_LANES };

struct archive_io {
    void *self;
    /* Runs a job away from the shard, as an executor does. Its `done` may be called after the engine has closed. */
    void (*submit)(void *self, enum archive_lane lane, struct job *job);
    /* Opens the store, from within such a job. A store is opened again after each failure. Its `close` may be called on
     * the shard's thread. */
    int (*open)(void *self, const json_t *destination, struct archive_store **store, struct err *err);
};

/* Lets this node write the archive while it leads the meta group. */
void standby_archive_connect(struct standby *s, struct archive_io io);

/* Returns the value for ARCHIVE_CONFIG_ITEM that starts or changes the archive, or that stops it if `destination` is
 * NULL. Only archive_io.open interprets `destination`. A `base_interval_ms` of 0 selects the default. The
 * caller frees the text with free(). Pure. */
char *archive_config_text(const struct topology *t, const json_t *destination, uint64_t retention_ms,
                          uint64_t base_interval_ms);

/* Returns the value that keeps the settings and asks for a new base copy, or NULL if this site writes no archive. The
 * caller frees the text with free(). Pure. */
char *archive_config_with_new_base(const struct topology *t);

/* Returns a new object with "destination", "retention_ms" and "base_interval_ms", or NULL if no archive is configured.
 * Pure. */
json_t *archive_config_read(const struct topology *t);

/* Returns a new object with "state", which is "off", "inherited" (from a backup, and not written), "inactive" (the site
 * does not serve), "starting", "copying", "running" or "failing". The last four come with "age_ms", and, once the writer
 * has answered, with "error", "warning", "nodes_without_access", "copied_bytes", "copy_bytes", "periods" and
 * "gaps". On a standby, "inactive" comes with "warning" and "nodes_without_access". */
json_t *standby_archive_status(const struct standby *s);

#endif
