/* The definition of a schedule: a runtime parameter with a message and its rule (docs/use/schedules.md). Any thread. */
#ifndef WARREN_NODE_JSON_SCHEDULE_DEFINITION_H
#define WARREN_NODE_JSON_SCHEDULE_DEFINITION_H

#include <jansson.h>

#include "node/formats/calendar/recurrence.h"
#include "router/link_owner.h"

/* The node adds this member to a stored value, and never shows it. A schedule that is deleted and set again thereby gets another
 * version, so it begins again even if the leader has not seen it missing. */
#define SCHEDULE_CREATED_KEY "x-created"
enum { SCHEDULES_PER_VHOST_MAX = 1000 };

struct schedule_definition {
    struct slice exchange, routing_key;
    struct buf properties, payload;
    struct recurrence rule; /* without its name, version and first time */
};

/* Reads the value of a parameter, from which `d` borrows. It does not look at the cron expression or the time zone. Returns false and
 * fills `err` if the value is invalid. Close `d` in either case. */
bool schedule_definition_read(struct schedule_definition *d, const json_t *value, struct err *err);
/* Frees the properties and the payload. */
void schedule_definition_close(struct schedule_definition *d);

/* Returns a copy of `value` with the time of creation that `stored` has, if any. Moves `value`; `stored` can be NULL. */
json_t *schedule_definition_keep_creation(json_t *value, const json_t *stored);
/* Returns the hash of a stored value without its owner, so that a schedule continues when it gets another one. Unless `owner` is NULL,
 * sets it to a new JSON string, or to NULL if there is none. It does not parse the rest of the value. */
uint64_t schedule_definition_version(struct slice stored, json_t **owner);

/* Returns a new object that describes the rule with the keys of a definition. */
json_t *schedule_rule_json(const struct recurrence *rule);

#endif
