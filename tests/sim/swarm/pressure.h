/* The last parts of the overload phase (overload.h): temporary files, and the limits near the memory watermark. */
#ifndef WARREN_TESTS_SIM_SWARM_PRESSURE_H
#define WARREN_TESTS_SIM_SWARM_PRESSURE_H

#include "tests/sim/swarm/greedy_client.h"
#include "tests/sim/swarm/overload.h"

enum { PRESSURE_CLIENTS = 2 * GREEDY_PROTOCOLS };

/* The owner sets the first six members. */
struct pressure {
    struct swarm *s;
    void (*tick)(struct swarm *s);
    const struct sim_shard *shard;
    struct shard *host;
    struct overload_counts *counts;
    struct random random;
    struct greedy_client clients[PRESSURE_CLIENTS], worker, publisher;
    struct pressure_files *files; /* NULL: The shard has none. */
    bool is_interrupted;
    uint64_t step_ms;
};

/* Stuck clients of every protocol leave large messages in files. They then read on, find their files damaged, or keep a
 * disk alarm on. All must get their messages in the end. */
void pressure_run_files(struct pressure *p);
/* These step the files' executor, and take the files from the shard. Both do nothing without files. */
void pressure_files_tick(struct pressure *p);
void pressure_files_close(struct pressure *p);

/* While memory is short, transactions, half messages and consumers with a high prefetch count must be limited. */
void pressure_run_limits(struct pressure *p);

/* Returns false after a failure or an interruption. The shard may be gone then. */
bool pressure_is_running(const struct pressure *p);
/* Returns false if `is_done` or if the phase has ended. Otherwise it advances by a millisecond, and fails the run with
 * `failure` if the wait has taken too long. */
bool pressure_waits(struct pressure *p, bool is_done, const char *failure);
/* Lets all clients act, and returns whether all of them then meet the condition. */
bool pressure_all(struct pressure *p, bool (*condition)(const struct greedy_client *c));
/* Lets one client act. */
void pressure_tick(struct pressure *p, struct greedy_client *c);
/* Gives the clients and the worker new names, and each a queue, stream or session of its own. */
void pressure_create_clients(struct pressure *p, const char *prefix, unsigned protocols);
/* Sends messages to one client, and waits for their commit. */
void pressure_publish(struct pressure *p, const struct greedy_client *to, struct slice body, unsigned count);
/* Breaks all connections. */
void pressure_disconnect(struct pressure *p);

#endif
