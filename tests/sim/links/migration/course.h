/* One run of the migration scenario (README.md). One thread. */
#ifndef WARREN_TESTS_SIM_LINKS_MIGRATION_COURSE_H
#define WARREN_TESTS_SIM_LINKS_MIGRATION_COURSE_H

#include "tests/sim/links/migration/journal.h"

/* The link's names, as the manual gives them. */
#define PROXY_PREFIX "warren-migration.queue."
#define LINK_EXCHANGE_PREFIX "warren-migration.exchange."

enum stage {
    STAGE_DECLARE,
    STAGE_BACKLOG, /* The services start before the link does. */
    STAGE_LINK,    /* The link starts and settles. */
    STAGE_LOAD,    /* traffic, moves and faults */
    STAGE_HEAL,
    STAGE_SERVE,   /* All services are present, and each must get what it waits for. */
    STAGE_LEAVE,   /* The owners of temporary queues leave, and the proxies must follow. */
    STAGE_BIND,    /* A new subscriber binds, and the other broker's publisher sends to it at once. */
    STAGE_EXPIRE,  /* A queue with x-expires is used, and then left. */
    STAGE_PAUSE,   /* A queue that only one broker has gets messages, and the link pauses. */
    STAGE_REFILL,  /* The readers leave too, and the publishers build a backlog on both brokers. */
    STAGE_DRAIN,   /* The link must move that backlog to one broker. */
    STAGE_COLLECT, /* The readers return there. */
};

struct course {
    struct run run; /* first: the hooks get a pointer to it */
    struct workload_plan plan;
    struct journal journal;
    enum stage stage;
    uint64_t stage_ms; /* when it began */
    struct service *services[SERVICES_MAX];
    struct migrator *migrator;
    uint64_t gets[QUEUES_MAX], deliveries[QUEUES_MAX]; /* to the services on RabbitMQ, for its statistics */
    struct one_sided *one_sided;
    struct newcomer *newcomer;
    struct expiring *expiring;
    uint64_t expiring_gets; /* on RabbitMQ */
};

/* --- course.c: as swarm_run() and swarm_print_plan() --- */
bool course_run(const struct sim_options *options, char *text, size_t text_size);
void course_print_plan(uint64_t seed, FILE *out);

/* --- service.c --- */
struct service *service_create(struct course *c, unsigned number);
void service_destroy(struct service *s);
/* Runs the service if it uses this site. */
void service_tick(struct service *s, const struct site *site);
/* Returns what the service is waiting for in this stage, or NULL. */
const char *service_unfinished(const struct service *s);

/* --- migrator.c: sets, edits and removes the link, as warrenctl does --- */
struct migrator *migrator_create(struct course *c);
void migrator_destroy(struct migrator *m); /* after the nodes, which may call it until their end */
void migrator_tick(struct migrator *m);
bool migrator_is_done(const struct migrator *m);
void migrator_remove_for(struct migrator *m, uint64_t duration_ms);

/* --- expiring.c: the applications and the model of STAGE_EXPIRE --- */
struct expiring *expiring_create(struct course *c);
void expiring_destroy(struct expiring *x);
void expiring_tick(struct expiring *x, const struct site *site);
/* Reports what is wrong with run_fail(). Returns true once the stage is over. */
bool expiring_check(struct expiring *x);

/* --- one_sided.c: the same for STAGE_PAUSE --- */
struct one_sided *one_sided_create(struct course *c);
void one_sided_destroy(struct one_sided *x);
void one_sided_tick(struct one_sided *x, const struct site *site);
bool one_sided_check(struct one_sided *x);

/* --- newcomer.c: the same for STAGE_BIND --- */
struct newcomer *newcomer_create(struct course *c);
void newcomer_destroy(struct newcomer *x);
void newcomer_tick(struct newcomer *x, const struct site *site);
bool newcomer_check(struct newcomer *x);

/* --- management.c: RabbitMQ's management API, in place of node/system/fetch --- */
void management_open(struct course *c);

/* --- tap.c: the hook of struct run --- */
void tap_link_input(struct site *s, struct buf *input, size_t fresh, struct buf *kept);

/* --- survey.c: looks into the brokers. Each function returns what is wrong at present, or NULL. --- */
const char *survey_status(const struct course *c);
const char *survey_proxy_bindings(const struct course *c); /* of the queues that were not copied */
const char *survey_abandoned_proxies(const struct course *c);
const char *survey_backlog(const struct course *c, unsigned site);
const char *survey_connections(const struct course *c);
/* Returns the consumers of a queue, with those of the link. */
uint64_t survey_consumers(const struct site *s, const char *queue);
uint64_t survey_unacked(const struct site *s, const char *queue);
/* Returns the messages of a queue, with the unacknowledged ones. */
uint64_t survey_length(const struct site *s, const char *queue);
/* Returns the newest topology that a running node of the site has, or NULL. */
const struct topology *survey_topology(const struct site *s);

#endif
