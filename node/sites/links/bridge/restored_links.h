/* A restored cluster cannot know whether its original still runs. Its links would consume the original's messages at other
 * brokers, and publish there a second time. They therefore stay off until an operator starts them. Nor can a new cluster know
 * that a restore will follow, so the same holds for its static shovels that read another broker.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_NODE_LINKS_BRIDGE_RESTORED_LINKS_H
#define WARREN_NODE_LINKS_BRIDGE_RESTORED_LINKS_H

#include "router/internal_state.h"

/* While this item exists, no link with a remote end runs. */
#define RESTORED_LINKS_ITEM INTERNAL_STATE_PREFIX "links-held"
/* A cluster is founded with this item. While it exists, no static shovel with a remote source runs by default. */
#define RESTORED_LINKS_NEW_ITEM INTERNAL_STATE_PREFIX "links-not-started"

enum remote_links { REMOTE_LINKS_AUTO, REMOTE_LINKS_ON, REMOTE_LINKS_AFTER_RESTORE, REMOTE_LINKS_OFF };

/* Converts a valid value of the configuration key links.remote. */
enum remote_links restored_links_parse_setting(const char *value);
/* Returns a static text that says why links to other brokers must stay off, or NULL if they may run. */
const char *restored_links_hold_reason(const struct topology *t, enum remote_links setting);
/* The same for a static shovel with this JSON text, which may also have to wait because its cluster is new. */
const char *restored_links_static_hold_reason(const struct topology *t, enum remote_links setting, struct slice definition);
/* Says whether the JSON text of a shovel, an upstream, an upstream set or a federation link names another broker. */
bool restored_links_is_remote(struct slice definition);
/* Says whether a configuration key of a static shovel names another broker. */
bool restored_links_is_remote_setting(const char *key, const char *value);
/* Says whether any parameter of a link names another broker. */
bool restored_links_has_remote(const struct topology *t);

#endif
