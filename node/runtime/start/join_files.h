/* The files that a node uses while it joins, and the old data that it leaves (docs/internals/formats/files.md).
 *
 * Thread: any. All functions block. */
#ifndef WARREN_NODE_START_JOIN_FILES_H
#define WARREN_NODE_START_JOIN_FILES_H

#include "base/buf.h"
#include "base/err.h"
#include "router/members.h"

/* The file `joining` */
struct joining {
    uint8_t data_id[MEMBER_DATA_ID_SIZE];
    uint64_t owner; /* a hash of the settings of the node that chose the data ID; 0: unknown */
    unsigned aside; /* The old data is to be moved to `damaged-N` with this number; 0: there is none. */
    char address[TOPOLOGY_NAME_MAX + 1]; /* of a member; with it, the node never founds a cluster */
};

/* Fills `joining` with a random data ID and nothing else. */
void joining_init(struct joining *joining);
/* Returns false if the text is malformed. */
bool joining_parse(const char *text, struct joining *joining);
/* Returns ERR_NOT_FOUND if there is no such file, and ERR_CORRUPT if it is damaged. */
int joining_read(const char *data_dir, struct joining *joining, struct err *err);
int joining_write(const char *data_dir, const struct joining *joining, struct err *err);

/* The file `grant` has the cluster's reply to a node that must restart before it can use its new ID. The reader appends
 * nothing if the file is missing or damaged. */
int grant_write(const char *data_dir, struct slice reply, struct err *err);
void grant_read(const char *data_dir, struct buf *reply);

bool data_dir_has(const char *data_dir, const char *name);
/* Deletes the file durably, if it exists. */
int data_dir_delete(const char *data_dir, const char *name, struct err *err);

/* Returns how many of the latest `damaged-N` in a row were filled within the last `within_s` seconds. */
unsigned damaged_count_recent(const char *data_dir, unsigned within_s);

#endif
