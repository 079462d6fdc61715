/* All MQTT clients of a run with --mqtt (README.md). They use the vhost "/", beside the swarm's other clients.
 *
 * Without --mqtt there is no fleet, and each function but fleet_create() does nothing when it is given NULL. */
#ifndef WARREN_TESTS_SIM_MQTT_FLEET_H
#define WARREN_TESTS_SIM_MQTT_FLEET_H

#include "tests/sim/pair/model.h"
#include "tests/sim/swarm/swarm.h"

/* Draws the clients from the seed of the swarm's plan. Destroy the fleet before the nodes. */
struct fleet *fleet_create(struct swarm *s);
void fleet_destroy(struct fleet *f);

/* These correspond to the functions of swarm/clients.c. */
void fleet_tick(struct fleet *f);
void fleet_turn_end(struct fleet *f, const struct sim_shard *shard);
void fleet_node_gone(struct fleet *f, uint8_t node);
const char *fleet_unfinished(const struct fleet *f);

/* The clients have left their cluster, and continue with one that has its state at the cut. */
void fleet_note_fork(struct fleet *f, struct cut_time cut);

/* Lets the model judge the finished run. On a finding, it prints the details, fills `finding` and returns false. */
bool fleet_judge(struct fleet *f, struct finding *finding);

/* Appends to the string `text` how much the model has checked. */
void fleet_summarize(const struct fleet *f, char *text, size_t text_size);

/* Prints the plan and the state of each client. */
void fleet_print(const struct fleet *f, FILE *out);

#endif
