/* The value fuzzer (README.md). It uses one site of the link simulator. One thread.
 *
 * A template is JSON with single quotes, in which strings such as '$queue' stand for drawn values (poison.c). */
#ifndef WARREN_TESTS_SIM_VALUES_FUZZER_H
#define WARREN_TESTS_SIM_VALUES_FUZZER_H

#include "node/http/request/request.h"
#include "tests/sim/links/application.h"

struct fuzzer {
    struct run run;
    struct application holder; /* keeps deliveries unacknowledged */
    struct application user;   /* sends drawn methods, and settles deliveries at random */
    bool is_changing;          /* api_commit() is waiting for `change`. */
    struct node_change_result change;
    unsigned accepted, refused, deliveries;
};

/* --- run.c --- */

/* Lets simulated time pass. */
void fuzzer_wait(struct fuzzer *f, uint64_t ms);

/* --- fixture.c --- */

/* Creates the topology and the messages. Fails the run if a state has no message. */
void fixture_create(struct fuzzer *f);
/* Fails the run unless the vhost that no request names still has its message and accepts another. */
void fixture_check_bystander(struct fuzzer *f);

/* --- poison.c --- */

/* Returns a new value from the template. Each of its parts is replaced by any value with a chance of `percent`. */
json_t *poison_fill(struct random *random, const char *template, unsigned percent);
/* Appends the object as a field table, in which some values have types that JSON lacks. */
void poison_put_table(struct random *random, const json_t *object, struct buf *table);

/* --- requests.c --- */

void requests_send_any(struct fuzzer *f);
/* Commits a policy or a queue without the checks that come before a proposal. */
void requests_store_unchecked(struct fuzzer *f);
/* The same for a policy that gives every queue and exchange drawn names. */
void requests_store_names(struct fuzzer *f);

/* --- clients.c --- */

void fuzzer_clients_init(struct fuzzer *f);
void fuzzer_clients_send_any(struct fuzzer *f);

/* --- devices.c --- */

enum { DEVICE_COUNT = 2 };

/* An MQTT client connects, subscribes, publishes and breaks its connection. Needs a healthy cluster. Returns whether
 * it has left a message unfinished at QoS 2 in each direction. */
bool devices_visit(struct fuzzer *f, unsigned device);

/* --- api.c. Both functions block while the cluster runs, and need a healthy cluster. --- */

/* Calls the handler as an administrator on a random node. `parts` is an array of the path's captures followed by the
 * body; the call takes it over. Returns whether the request has succeeded with `wanted` somewhere in its reply. */
bool api_call(struct fuzzer *f, request_handler *handler, json_t *parts, const char *wanted);
/* Proposes the command, and returns the reply. */
struct node_change_result api_commit(struct fuzzer *f, const struct topology_command *command);

#endif
