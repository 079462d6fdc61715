/* One round of all rules on this node: how a rule reports a condition, and the rules themselves.
 *
 * Thread: whichever runs the round, and the shards while it waits for them. No rule asks another node. */
#ifndef WARREN_NODE_HTTP_FINDINGS_ROUND_H
#define WARREN_NODE_HTTP_FINDINGS_ROUND_H

#include <inttypes.h>

#include "base/map.h"
#include "node/http/findings/kinds.h"
#include "node/http/request/request.h"

enum {
    FINDINGS_INTERVAL_MS = 5000,
    FINDINGS_LISTED_MAX = 100, /* of one kind on one node, and as many pending ones. The others are only counted. */
};

/* What rules have seen in a round and need in the next. What they do not see again is forgotten. */
struct round_memory {
    json_t *conditions;      /* by kind and object: when it began, and its `progress` */
    struct map_u64 backlogs; /* queue ID -> struct backlog (queue_rules.c) */
    json_t *drops;           /* by exchange: its count of dropped messages, and when that rose last */
    uint64_t drop_count, mqtt_drop_count; /* of the node's other clients, and of its MQTT clients */
};

struct round {
    struct http *http;
    const char *node; /* its name */
    uint64_t now_ms;  /* the node's uptime */
    struct round_memory before, after;
    json_t *findings;
    uint64_t counts[FINDING_KINDS], pending_counts[FINDING_KINDS];
};

/* A condition that a rule has seen. All members but the first may be zero. */
struct condition {
    enum finding_kind kind;
    struct slice vhost, name, argument; /* of the object and the command */
    bool is_certain;                    /* Routine work cannot explain it, so it needs no grace period. */
    bool is_harmless;                   /* Nothing waits for its end, so it gets the grace period of planned work. */
    bool is_momentary;                  /* Healthy traffic causes it for moments, so it is listed only once it has a duration. */
    struct slice detail;                /* tells several findings of one kind and object apart */
    uint64_t duration_ms;               /* if the rule knows it; otherwise it counts from the first round that saw it */
    uint64_t progress;                  /* That count begins again when this number changes. */
    const char *object, *remedy, *command, *manual; /* instead of the kind's; an empty command is none */
};

/* Adds a finding, whose cause `format` gives. Borrows all arguments. */
void round_report(struct round *r, struct condition c, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* These apply the rules of the file with the same name. */
void cluster_rules_apply(struct round *r);
void node_rules_apply(struct round *r);
void site_rules_apply(struct round *r);
void queue_rules_apply(struct round *r);
void publish_rules_apply(struct round *r);

#endif
