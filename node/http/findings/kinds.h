/* The kinds of findings, with what is the same for all findings of a kind. Constant; any thread. */
#ifndef WARREN_NODE_HTTP_FINDINGS_KINDS_H
#define WARREN_NODE_HTTP_FINDINGS_KINDS_H

#include <stdbool.h>
#include <stdint.h>

/* In the order of the list: what can cause other findings comes first. */
enum finding_kind {
    FINDING_LOST_MAJORITY,
    FINDING_NO_LEADER,
    FINDING_CLIENTS_PAUSED,
    FINDING_SITE_REFUSES_CLIENTS,
    FINDING_NO_GOOD_COPY,
    FINDING_DIVERGED_REPLICA,
    FINDING_DISK_STALLED,
    FINDING_DISK_ALARM,
    FINDING_MEMORY_ALARM,
    FINDING_NO_SPACE,
    FINDING_DEGRADED,
    FINDING_STANDBY_PROBLEM,
    FINDING_VHOST_BLOCKED,
    FINDING_NODE_DOWN,
    FINDING_DAMAGED_DATA,
    FINDING_LAST_COPY_SET_ASIDE,
    FINDING_SCRUB_OVERDUE,
    FINDING_MAINTENANCE,
    FINDING_UPGRADE_UNFINISHED,
    FINDING_CLUSTER_WARNING,
    FINDING_CERTIFICATE_EXPIRES,
    FINDING_STANDBY_BEHIND,
    FINDING_ARCHIVE_FAILING,
    FINDING_ARCHIVE_BEHIND,
    FINDING_LINK_DOWN,
    FINDING_LINK_MISSING,
    FINDING_LINK_UNDELIVERABLE,
    FINDING_LINK_BEHIND,
    FINDING_REDELIVERY_LOOP,
    FINDING_HUNG_CONSUMER,
    FINDING_NO_CONSUMERS,
    FINDING_CONSUMERS_NOT_READING,
    FINDING_QUEUE_PAUSED,
    FINDING_DEAD_LETTERS_WAIT,
    FINDING_PARKED_MESSAGES,
    FINDING_PARKING_BLOCKED,
    FINDING_UNROUTABLE,
    FINDING_KINDS
};

/* How long a condition must last before it is a finding. */
enum finding_grace_period {
    GRACE_NONE = 0,
    GRACE_ROUTINE_MS = 60 * 1000,      /* Restarts, elections and bursts cause it too. */
    GRACE_PLANNED_MS = 15 * 60 * 1000, /* An operator causes it on purpose, for a while. */
};

struct finding_description {
    const char *name;
    enum finding_severity { FINDING_CRITICAL, FINDING_WARNING } severity;
    enum finding_grace_period grace_period_ms;
    const char *object; /* its usual type */
    const char *manual; /* a page below docs/ */
    const char *remedy;
    /* %v, %n and %a stand for the finding's vhost, name and argument, and %- for `--` if the name looks like an option. */
    const char *command;
};

extern const struct finding_description finding_kinds[FINDING_KINDS];

/* Returns the severity's name in the API and the metric. */
static inline const char *finding_severity_name(enum finding_kind kind)
{
    return finding_kinds[kind].severity == FINDING_CRITICAL ? "critical" : "warning";
}

#endif
