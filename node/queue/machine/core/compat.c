/* Upgrades of the state, and the commands that only old logs contain. */
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/streams/streams.h"

static void begin_accounting(struct queue_machine *m)
{
    CHECK(m->version == MACHINE_VERSION_ACCOUNTING);
    m->legacy_number = forwarding_last_number(m);
    ledger_reset(m); /* Until now each replica has counted from its own start. */
    queues_revive_expired(m);
}

void machine_upgrade(struct queue_machine *m, enum machine_version version)
{
    CHECK(version <= MACHINE_VERSION_NEWEST);
    while (m->version < version) {
        m->version++;
        if (m->version == MACHINE_VERSION_ACCOUNTING) begin_accounting(m);
        if (m->version == MACHINE_VERSION_LINKS) queues_mark_upgrade(m);
        if (m->version == MACHINE_VERSION_1_0) ledger_derive_accepted(m);
        if (m->version == MACHINE_VERSION_1_1) streams_upgrade(m);
        if (m->version == MACHINE_VERSION_1_1) delayed_upgrade(m);
        if (m->version == MACHINE_VERSION_1_1 && m->clock.after_outage) outage_mark(m);
        if (m->version == MACHINE_VERSION_1_3) mqtt_lift_former_expiry(m);
        if (m->version == MACHINE_VERSION_1_3) kafka_groups_lift_former_retention(m);
        if (m->version == MACHINE_VERSION_1_3) queues_begin_ages(m);
    }
}

/* Before there were lanes, the leader published unrouted messages itself, and reported the result with these two. */
static void apply_dead_lettered(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_dead_lettered c;
    CHECK(command->type == COMMAND_DEAD_LETTERED);
    if (!command_dead_lettered_decode(command->payload, &c)) return;
    for (struct pending_message *d; (d = forwarding_find_unrouted(m, c.first)) && d->number <= c.last;) {
        forwarding_take_unrouted(m, d);
        pending_complete(m, d, effects);
    }
}

static void apply_dead_letter_again(struct queue_machine *m, const struct command *command)
{
    struct command_dead_letter_again c;
    CHECK(command->type == COMMAND_DEAD_LETTER_AGAIN);
    if (!command_dead_letter_again_decode(command->payload, &c)) return;
    struct pending_message *d = forwarding_find_unrouted(m, c.number);
    if (!d || d->number != c.number || !pending_kind_has(d->kind, PENDING_MAY_RETRY)) return;
    forwarding_take_unrouted(m, d);
    pending_set_targets(d, c.targets);
    pending_retry_later(m, d, c.after_ms);
}

bool compat_apply(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_history history;
    switch (command->type) {
    case COMMAND_DEAD_LETTERED:
        apply_dead_lettered(m, command, effects);
        return true;
    case COMMAND_DEAD_LETTER_AGAIN:
        apply_dead_letter_again(m, command);
        return true;
    case COMMAND_HISTORY_FORGET:
        if (command_history_decode(command->payload, &history)) history_forget(m, &history);
        return true;
    default:
        return false;
    }
}

bool machine_is_accounting(const struct queue_machine *m)
{
    return machine_has(m, SINCE_ACCOUNTING);
}

uint64_t queue_machine_legacy_number(const struct queue_machine *m)
{
    return machine_has(m, SINCE_ACCOUNTING) ? m->legacy_number : UINT64_MAX;
}

bool queue_manifest_is_from_level_5(struct slice manifest)
{
    return manifest.size && manifest.data[0] >= MACHINE_VERSION_ACCOUNTING;
}
