/* The offsets of a time zone from UTC, from a TZif file (RFC 8536). All times are seconds since 1970.
 *
 * Any thread: nothing here uses the process's own time zone. Only time_zone_open() does I/O. A zeroed zone is UTC. */
#ifndef WARREN_NODE_CALENDAR_TIME_ZONE_H
#define WARREN_NODE_CALENDAR_TIME_ZONE_H

#include "base/buf.h"
#include "base/err.h"

enum { SECONDS_PER_HOUR = 3600, SECONDS_PER_DAY = 86400 };

/* A change of the clocks that comes every year. Week 5 is the last one, and weekday 0 is Sunday. */
struct yearly_change {
    int month, week, weekday;
    int64_t local_s; /* after that day's midnight */
    int64_t offset_s; /* from then on */
};

struct time_zone {
    struct buf file;
    struct slice times, type_indexes, types; /* the listed changes, as in the file */
    struct yearly_change summer, winter;     /* after those; their months are 0 if the clocks no longer change */
};

/* A stretch of time in which the offset stays the same. `end_s` is the first second after it. */
struct zone_period {
    int64_t start_s, end_s, offset_s;
};

/* Reads the zone with an IANA name such as Europe/Berlin. An empty name and UTC need no file. Returns false and fills `err` if the
 * system has no such zone. Close the zone in either case. */
bool time_zone_open(struct time_zone *zone, struct slice name, struct err *err);
/* Fills a zeroed zone from the bytes of a file, which it borrows. Returns false if they are invalid or not supported. */
bool time_zone_parse(struct time_zone *zone, struct slice bytes);
/* Frees the file. */
void time_zone_close(struct time_zone *zone);

/* Returns the period that contains `at_s`. */
struct zone_period time_zone_period(const struct time_zone *zone, int64_t at_s);

#endif
