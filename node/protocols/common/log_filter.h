/* Which messages of a log a consumer wants: x-stream-filter, as RabbitMQ has it, and x-filter. Both are exact, message by
 * message. Pure; any thread. */
#ifndef WARREN_NODE_SESSION_LOG_FILTER_H
#define WARREN_NODE_SESSION_LOG_FILTER_H

#include "base/field_table.h"
#include "router/topology.h"

/* Values as the arguments have them, borrowed; type 0: not there. */
struct log_filter {
    struct table_value tags;    /* x-stream-filter: a text, or an array with one that must match */
    bool unfiltered;            /* x-stream-match-unfiltered: with it also messages without a tag */
    struct table_value another; /* x-filter: the same, or a table that is matched as a headers exchange does */
    bool properties;            /* that table names properties, too */
};

enum { LOG_FILTER_WHY_MAX = TOPOLOGY_TEXT_MAX };
/* False: `key` names the argument that is wrong, and `why` says what is. */
bool log_filter_read(struct slice arguments, struct log_filter *f, const char **key, char why[LOG_FILTER_WHY_MAX]);
/* What a message says of itself: its headers and, if the filter names any, its other properties as `properties.app_id` and so
 * on; a field table, borrowed from the message or from `space`, which is cleared if it is needed. */
struct slice log_filter_see(const struct log_filter *f, struct slice properties, struct buf *space);
/* `headers`: those of a message, as log_filter_see() gives them. `hidden`: if it has no tag there, only its batch knows whether it has one:
 * then x-stream-filter lets it through, and the client looks again, as with RabbitMQ. */
bool log_filter_takes(const struct log_filter *f, struct slice headers, bool hidden);
/* False: nothing in a batch with these bits of tags (node/queue/machine/log_filter.h) is wanted. */
bool log_filter_fits(const struct log_filter *f, const uint64_t bits[2], bool some_untagged);

#endif
