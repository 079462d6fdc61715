/* What a node knows of the members without asking the meta group: who holds each node ID, and where to find it.
 *
 * A node's topology is outdated after a restart, and while a new node replays the meta group's log. The roster does not
 * go back in time with it. It is stored in the file `members` (docs/internals/formats/files.md).
 *
 * Pure. Thread: the owner's. */
#ifndef WARREN_NODE_CONTROL_ROSTER_H
#define WARREN_NODE_CONTROL_ROSTER_H

#include "router/members.h"

struct roster_entry {
    bool known, removed;
    /* The topology's address may lead to the cluster that this data was copied from. Until the two agree, `address` is
     * empty or comes from a connection. */
    bool has_moved;
    uint32_t generation;
    uint8_t data_id[MEMBER_DATA_ID_SIZE]; /* all zero if it is not known */
    char address[TOPOLOGY_NAME_MAX + 1];  /* may be empty */
};

struct roster {
    uint64_t cluster; /* derived from the cluster ID; 0 below LEVEL_BEFORE_VERSION_1 */
    uint16_t level;   /* the highest feature level that the cluster has had; 0 below LEVEL_OF_VERSION_1_3 */
    struct roster_entry of[MEMBERS_MAX];
};

/* Takes over what the topology knows, and returns true if the roster has changed. Unless `is_current` says that the
 * topology is up to date, later generations and removals are kept. */
bool roster_update(struct roster *roster, const struct topology *t, bool is_current);

/* Sets the entry's address, unless that has characters that no address has. */
void roster_set_address(struct roster_entry *entry, const char *address);

/* Sets `has_moved`, and forgets the address. */
void roster_mark_moved(struct roster_entry *entry);

bool roster_has_data_id(const struct roster_entry *entry);

/* Appends the text of the file. */
void roster_format(const struct roster *roster, struct buf *text);

/* Also reads the lines of old files, which end after the data ID. Returns false, with `roster` empty, if the text
 * is malformed. */
bool roster_parse(struct slice text, struct roster *roster);

#endif
