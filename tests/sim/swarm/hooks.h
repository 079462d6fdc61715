/* What the simulator's shared files (main.c, node.c) call in the swarm. */
#ifndef WARREN_TESTS_SIM_SWARM_HOOKS_H
#define WARREN_TESTS_SIM_SWARM_HOOKS_H

#include <stdio.h>

#include "tests/sim/sim.h"

/* Runs the seeds from `first` to `last` and prints the results; `program` starts the command that repeats a finding.
 * Returns the exit code: 0, or 1 after a finding. */
int swarm_command(const char *program, const struct sim_options *options, uint64_t first, uint64_t last,
                  bool keep_going);

/* The whole command line of a simulator that has no options of its own. `run_ms` is the default of --run, and */
int swarm_main(const char *program, const char *help, uint64_t run_ms, int argc, char **argv);

/* Runs one seed. Returns true and a summary in `text`, or false and the finding; the finding's details go to stdout. */
bool swarm_run(const struct sim_options *options, char *text, size_t text_size);
void swarm_print_plan(const struct sim_options *options, FILE *out);

void swarm_engine_params(const struct swarm *s, struct engine_params *params);
/* Applies the bounds that are not parameters of the engine. */
void swarm_bound_broker(const struct swarm *s, struct broker *b);
void swarm_group_params(const struct swarm *s, struct group_params *params);
void swarm_note(struct swarm *s, uint8_t node, const char *line); /* A node has logged this line. */
/* Records which entries the node has on its disk. Call it after its disk has finished work. */
void swarm_note_stored(struct swarm *s, struct sim_node *n);
/* A replica has applied an entry. If it `confirms` the entry's commands, enough disks must hold the entry. */
void swarm_check_copies(struct swarm *s, const struct sim_group *g, const struct entry *e, bool confirms);
void swarm_turn_end(struct swarm *s, const struct sim_shard *shard);
void swarm_node_gone(struct swarm *s, uint8_t node);
/* A node that stops gracefully closes its shovels and federation links first. Returns true once they are closed. */
bool swarm_close_links(struct swarm *s, uint8_t node);

/* A forced recovery has forked the Raft groups in the bitmap `groups` just now. */
void swarm_note_forced(struct swarm *s, uint64_t groups);

#endif
