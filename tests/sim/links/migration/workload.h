/* What a seed of the migration scenario draws: the queues, and the services that use them. The clusters, the WAN and their
 * faults are drawn as for shovels. A workload is a pure function of the seed. */
#ifndef WARREN_TESTS_SIM_LINKS_MIGRATION_WORKLOAD_H
#define WARREN_TESTS_SIM_LINKS_MIGRATION_WORKLOAD_H

#include "tests/sim/links/scenario.h"

enum { SITE_RABBITMQ, SITE_WARREN, BROKERS };
enum { QUEUES_MAX = 4, SERVICES_MAX = 32 };

#define EXCHANGE "x" /* a topic exchange that both brokers have */

struct lasting_queue {
    struct place place; /* its name and its arguments */
    bool is_copied;     /* Otherwise only the broker of `place` has it, until a reader declares it on the other. */
    int key;            /* of its binding, or NONE */
};

enum role {
    ROLE_PUBLISHER,
    ROLE_REQUESTER,
    ROLE_PROBER, /* publishes after the healing, until each subscriber has heard from the other broker */
    ROLE_CONSUMER,
    ROLE_POLLER,
    ROLE_SUBSCRIBER,
};

struct service_plan {
    enum role role;
    unsigned site;        /* where it starts */
    unsigned move_gap_ms; /* 0: It stays there. */
    int queue;            /* that it reads, or sends to by the default exchange; or NONE */
    int key;              /* with which it publishes or subscribes; or NONE */
    unsigned gap_ms;      /* between two publishes, acknowledgements or polls */
    unsigned burst, large_percent, prefetch;
    bool is_late;  /* It reads only after the healing. */
    bool is_stuck; /* It acknowledges nothing during the load. */
    bool uses_direct_reply, uses_auto_delete; /* in place of an exclusive queue */
};

#define EXPIRING_QUEUE "expiring"
enum { EXPIRES_MS = 20000 };
enum expiring_use { USE_NONE /* There is no such queue. */, USE_CONSUME, USE_POLL, USE_DECLARE };

#define ONE_SIDED_QUEUE "one-sided"
#define ONE_SIDED_FANOUT "endpoint"
#define ONE_SIDED_KEY "lonely"
enum { ONE_SIDED_LENGTH = 20 };
enum one_sided_use {
    ONE_SIDED_NONE,      /* There is no such queue. */
    ONE_SIDED_UNREAD,    /* It has no limit, and gets a consumer only at the end. */
    ONE_SIDED_HEALTHY,   /* It drops its oldest messages, and its consumer keeps up. */
    ONE_SIDED_STUCK,     /* The same, but its consumer acknowledges nothing until the end. */
    ONE_SIDED_REJECTING, /* It has such a consumer, and rejects publishes. */
};

enum newcomer_kind {
    NEWCOMER_BOUND,
    NEWCOMER_NAMED,     /* It is on RabbitMQ and has no binding. The publisher sends to its queue by name. */
    NEWCOMER_SUCCESSOR, /* Its auto-delete queue already has a consumer on the other broker. */
};

/* What becomes of a successor. Unless it takes over or inherits, it leaves a backlog, which its predecessor must get.
 * Only one that inherits can be on RabbitMQ. */
enum succession {
    SUCCESSION_TAKES_OVER,    /* The predecessor leaves. */
    SUCCESSION_TRIAL,         /* The successor leaves, and the publisher is on RabbitMQ. */
    SUCCESSION_RETURNS,       /* The same with the publisher in Warren. */
    SUCCESSION_ONLY_DECLARES, /* It declares and binds the queue, but never consumes. The publisher is in Warren. */
    SUCCESSION_INHERITS,      /* The predecessor has a backlog, and leaves as soon as the successor consumes. */
    SUCCESSION_INHERITS_UNBOUND, /* The same for a queue that gets its messages by name. */
};

struct workload_plan {
    struct lasting_queue queues[QUEUES_MAX];
    struct service_plan services[SERVICES_MAX];
    unsigned queue_count, service_count;
    unsigned heartbeat_s;           /* of the link; 0: the default */
    unsigned edit_gap_ms;           /* between two edits or removals of the link; 0: none */
    int drain_to;                   /* a site, or NONE */
    bool has_api;                   /* The link is given the management API. */
    unsigned api_delay_ms, stats_ms; /* until that replies; between two updates of its statistics */
    unsigned outage_percent;        /* of its requests during the load begin an outage */
    enum expiring_use expiring_use;
    unsigned user_site, collector_site; /* of the expiring queue; a consumer on the second takes what is left */
    enum one_sided_use one_sided_use;
    unsigned one_sided_site;
    bool is_one_sided_exclusive;
    bool has_fanout;           /* between the exchange and that queue */
    bool dead_letters_refused; /* RabbitMQ lists its overflow as reject-publish-dlx, if it rejects publishes. */
    bool pauses_by_removal; /* of the link, for that queue; otherwise the WAN is silent */
    unsigned newcomer_site; /* of the subscriber that binds after the healing, if the link has the management API */
    enum newcomer_kind newcomer_kind;
    enum succession succession;
    bool has_new_exchange;  /* The other broker lacks its exchange until the publisher declares it. */
    bool has_burst;         /* of messages right after its binding */
    bool restarts_for_newcomer; /* The link is removed for a moment after its binding. */
};

/* Fills both. The scenario gets the definitions that exist before the link does. */
void workload_draw(struct workload_plan *w, struct scenario *s, uint64_t seed);
void workload_print(const struct workload_plan *w, FILE *out);

static inline bool service_reads_queue(const struct service_plan *p)
{
    return p->role == ROLE_CONSUMER || p->role == ROLE_POLLER;
}

#endif
