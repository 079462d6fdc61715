/* Decides which of Kafka's transactions a salvage keeps.
 *
 * The batches behind a gap cannot rejoin their transactions, because the commands that opened those may be lost. A batch
 * becomes an ordinary one if the logs show that its transaction was committed, and is left out otherwise.
 *
 * Thread: the salvage's. */
#ifndef WARREN_NODE_RECOVERY_SALVAGE_KAFKA_H
#define WARREN_NODE_RECOVERY_SALVAGE_KAFKA_H

#include "node/runtime/recovery/salvage_internal.h"

struct queue_machine;

/* Notes what a command in the old logs says about a transaction's outcome. `salvage` is the struct salvage. */
void salvage_note_kafka_outcome(void *salvage, const struct command *c);

/* Decides the transactions that are open in `at_gap`, which may be NULL, and the batches in the group's remains from
 * `first` on. It stores the results in `s->evidence`, and counts the undecided records in the report. */
void salvage_decide_kafka(struct salvage *s, uint32_t group, size_t first, const struct queue_machine *at_gap);

/* Appends the commands that end the transactions that were open at the gap. */
void salvage_encode_kafka_outcomes(const struct salvage *s, uint32_t group, struct chunk_writer *w);

/* Returns whether the next transactional batch behind the gap is kept. Call it once for each, in the order of the log. */
bool salvage_keeps_kafka_batch(struct salvage *s);

#endif
