/* Cron expressions: five fields as in crontab(5), six with seconds first, or a name such as @daily. Pure; any thread. */
#ifndef WARREN_NODE_CALENDAR_CRON_H
#define WARREN_NODE_CALENDAR_CRON_H

#include "node/formats/calendar/time_zone.h"

enum { CRON_BYTES_MAX = 512 };
enum cron_field { CRON_SECOND, CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

struct cron {
    uint64_t values[CRON_FIELDS];  /* a bit for each */
    bool is_wildcard[CRON_FIELDS]; /* The field begins with an asterisk. */
};

/* Borrows `text`. Returns false and fills `err` if it is invalid, or matches no date. */
bool cron_parse(struct cron *cron, struct slice text, struct err *err);

/* Returns the first matching time after `after_s`, in seconds since 1970, or 0 if there is none.
 *
 * An expression that names its hours matches a skipped time at the moment of the change, and a repeated time only once. One with a
 * wildcard for the hour follows the clock through both. */
int64_t cron_next(const struct cron *cron, const struct time_zone *zone, int64_t after_s);

#endif
