/* One run of the link simulator: two or three clusters of the swarm, the shipped links between them, and applications
 * that publish and consume (README.md). One thread. */
#ifndef WARREN_TESTS_SIM_LINKS_RUN_H
#define WARREN_TESTS_SIM_LINKS_RUN_H

#include <jansson.h>

#include "tests/sim/links/loop.h"
#include "tests/sim/links/model.h"
#include "tests/sim/links/unparker.h"
#include "tests/sim/swarm/swarm.h"

#define VHOST "v"

enum run_phase {
    RUN_DECLARE, /* the operators declare queues and exchanges */
    RUN_LINK,    /* they set the links, and probes show when each way works */
    RUN_LOAD,    /* traffic and faults */
    RUN_DRAIN,   /* everything heals; probes must pass again, and the links must empty their sources */
    RUN_LIFT,    /* the operators lift the size limits that make messages undeliverable, and send on what is parked */
    RUN_COLLECT, /* consumers take what finished shovels have left behind */
};

struct site {
    struct swarm cluster; /* first: the hooks of the simulated nodes get a pointer to it */
    struct run *run;
    unsigned id;
    char name[8];
    struct node *nodes[SIM_NODES_MAX + 1]; /* the processes that are running: host.c */
    struct list servers;
    struct session_settings application_session; /* with larger frames, for the headers that links have added */
    struct uv_loop_s loop;                       /* of its applications */
    struct site_operator *operator;
    struct unparker unparker;
};

struct run {
    struct scenario scenario;
    struct sim_options options;
    struct random random;
    uint64_t now_ms;
    enum run_phase phase;
    struct network network;
    struct site sites[SITES_MAX];
    struct link_publisher *publishers[SOURCES_MAX];
    struct link_consumer *consumers[PLACES_MAX];
    struct model model;
    uint64_t next_fault_ms;
    uint64_t slow_until_ms[SITES_MAX][SITES_MAX];
    /* A run with this hook has applications that disconnect on purpose, and note their own failures. The hook gets a link's
     * `input` before a session does. Its last `fresh` bytes are new, and `kept` is the hook's own for that connection. */
    void (*tap)(struct site *s, struct buf *input, size_t fresh, struct buf *kept);
    bool failed;
    char finding[FINDING_SIZE];
};

/* A time between now and twice `mean_ms` from now. */
static inline uint64_t run_soon_ms(struct run *r, uint64_t mean_ms)
{
    return r->now_ms + random_below(&r->random, 2 * mean_ms + 1);
}

#define FOR_SITES(s, r) for (struct site * (s) = (r)->sites; (s) < (r)->sites + (r)->scenario.site_count; (s)++)

/* --- run.c --- */
/* Lets a millisecond pass. Calls `tick_site` for each site, within the loop of its applications. */
void run_tick(struct run *r, void (*tick_site)(struct site *s));
/* Calls `tick_run` until the last fault has ended. The load must be over. */
void run_await_healing(struct run *r, void (*tick_run)(struct run *r));

/* --- sites.c --- */
enum {
    RUN_CHECK_MS = 100, /* between two health checks */
    QUIET_CHECKS = 3,   /* a phase is over when it has looked finished so many times in a row */
    STALL_MS = 150000,  /* after the last fault; longer than any timeout or retry of a link */
};
void run_open(struct run *r, const struct sim_options *options); /* creates the network and the sites of r->scenario */
void run_close(struct run *r);                                   /* after the applications have disconnected */
void site_enter_applications(struct site *s);                    /* runs their loop, and leaves it the current one */
void site_tick_cluster(struct site *s);
void run_fail(struct run *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
void site_trace(const struct site *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* --- host.c: the process around a simulated node, which runs the shipped runner --- */
void hosts_tick(struct site *s);
bool host_close_links(struct site *s, uint8_t node); /* as swarm_close_links() */
void host_sleep(uint64_t ms);                        /* in place of nanosleep() */
void host_node_gone(struct site *s, uint8_t node);
json_t *hosts_link_status(const struct site *s); /* a new array, as the HTTP API merges it from all nodes */
void hosts_restart_link(struct site *s, const char *kind, const char *name, const char *upstream);

/* --- server.c: sessions on the simulated sockets --- */
bool server_accept(void *run, struct tcp_end *end);
/* The local end of a link, as shard_open_link() describes it. */
void server_open_link(struct site *s, struct tcp_end *end, uint16_t shard, struct slice owner, unsigned exemptions);
void servers_tick(struct site *s);
void servers_turn_end(struct site *s, const struct sim_shard *shard);
void servers_node_gone(struct site *s, uint8_t node);

/* --- publisher.c --- */
struct link_publisher *link_publisher_create(struct run *r, unsigned source);
void link_publisher_destroy(struct link_publisher *p);
void link_publisher_tick(struct link_publisher *p);
/* From now on it sends only probes, until one has arrived everywhere. With `hold` 1 it first waits for a call
 * with -1. */
void link_publisher_probe(struct link_publisher *p, int hold);
void link_publisher_on_receipt(struct link_publisher *p, const struct tracked *message);
bool link_publisher_is_done(const struct link_publisher *p);
/* A shovel with src-delete-after could have moved all its messages, and so have deleted itself. */
bool link_publisher_has_reached_count(const struct link_publisher *p);

/* --- consumer.c --- */
struct link_consumer *link_consumer_create(struct run *r, unsigned place);
void link_consumer_destroy(struct link_consumer *c);
void link_consumer_tick(struct link_consumer *c);
bool link_consumer_is_done(const struct link_consumer *c);

/* --- operator.c --- */
struct site_operator *site_operator_create(struct site *s);
void site_operator_disconnect(struct site_operator *o);
void site_operator_destroy(struct site_operator *o); /* after the nodes, which may call it until their end */
void site_operator_tick(struct site_operator *o);
bool site_operator_is_done(const struct site_operator *o);
bool site_operator_is_changing(const struct site_operator *o, unsigned edge); /* or keeps it paused or removed */
void site_operator_pause(struct site_operator *o, unsigned edge, uint64_t until_ms);
void site_operator_remove(struct site_operator *o, unsigned edge, uint64_t until_ms);
void site_operator_divert(struct site_operator *o, unsigned edge, uint64_t until_ms); /* See struct link_changes. */
void site_operator_misroute(struct site_operator *o, unsigned edge, uint64_t until_ms); /* likewise */
/* Defines a new upstream for a federated exchange, and deletes the old one at `until_ms`. See struct link_changes. */
void site_operator_replace_upstream(struct site_operator *o, unsigned edge, bool overlaps, uint64_t until_ms);
unsigned site_operator_replacements(const struct site_operator *o, unsigned edge);
void site_operator_edit(struct site_operator *o, unsigned edge);
void site_operator_change_binding(struct site_operator *o, unsigned edge);
void site_operator_recreate(struct site_operator *o, unsigned place);

/* --- faults.c: of the WAN and the links; those of each cluster are the swarm's --- */
void link_faults_init(struct run *r);
void link_faults_tick(struct run *r);
bool link_faults_are_over(const struct run *r);

/* --- status.c --- */
/* Returns NULL if each link is reported once, as running and without lag, and no cleanup is left. Otherwise says what is wrong. */
const char *status_check(const struct run *r);
void status_print(const struct run *r, FILE *out);

#endif
