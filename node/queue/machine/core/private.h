/* What the files of the core share. */
#ifndef WARREN_NODE_QUEUE_CORE_PRIVATE_H
#define WARREN_NODE_QUEUE_CORE_PRIVATE_H

#include "node/queue/machine/core/core.h"

/* These implement struct machine_ops. */
void machine_checkpoint(void *self, struct checkpoint *c);
void machine_checkpoint_done(void *self, bool durable, struct fiber *f);
int machine_restore(void *self, struct slice manifest, struct err *err);
uint64_t machine_digest(void *self);
uint64_t machine_digest_slowly(void *self, struct fiber *f);
bool machine_check(void *self, struct err *err);

/* The first half of a restore, into a pristine machine. It reads no segment, and derives and checks nothing. */
int machine_decode(struct queue_machine *m, struct slice manifest, struct err *err);

uint64_t content_name_hash(struct content_name name);
bool content_name_equal(struct content_name a, struct content_name b);

/* Checks that the state is consistent. Unlike machine_check(), it accepts a missed delivery, which is no reason to refuse
 * a checkpoint. */
bool parts_check(struct queue_machine *m, struct err *err);

/* Applies COMMAND_DISCARD. */
void discard_apply(struct queue_machine *m, const struct command *command, struct effects *effects);

/* Computes the accepted messages of all ledgers from the stored and the removed ones. */
void ledger_derive_accepted(struct queue_machine *m);
/* Forgets all removals. */
void ledger_reset(struct queue_machine *m);
/* Returns false and fills `err` unless accepted = stored + removed, for each queue and for the group. */
bool ledger_check(struct queue_machine *m, struct err *err);

/* Notes which messages are older than an outage. Call it when the clock begins or ceases to doubt the downtime. */
void outage_mark(struct queue_machine *m);
/* These implement a block of part.h. */
bool outage_exists(const struct queue_machine *m);
void outage_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void outage_restore(struct queue_machine *m, struct reader *r);

#endif
