/* Prints the part of a history that is needed to understand a finding. */
#include <inttypes.h>

#include "tests/sim/swarm/history.h"

static void print_time(FILE *out, const char *label, uint64_t ms)
{
    if (ms != NEVER) fprintf(out, "%s%" PRIu64, label, ms);
}

static void print_half(const struct message *m, FILE *out)
{
    static const char *const intents[] = {"", "commit", "rollback", "no decision"};
    fprintf(out, "    half message, given up after %u ms", m->half.check_after_ms * (m->half.checks + 1));
    if (m->half.dead_letter_exchange != NONE)
        fprintf(out, " to '%s'", plan_exchange_name((enum exchange_kind)m->half.dead_letter_exchange));
    fprintf(out, "; %s, %u attempts", intents[m->half.intent], m->half.attempts);
    print_time(out, ", sent at ", m->half.sent_ms);
    print_time(out, ", acked at ", m->half.acked_ms);
    fprintf(out, "%s\n", m->half.nacked ? ", nacked" : "");
}

static void print_deliveries(const struct message *m, FILE *out)
{
    static const char *const outcomes[] = {"not settled", "acked", "rejected",
                                           "requeued",    "read",  "read after the run"};
    for (const struct delivery *d = m->deliveries; d; d = d->next) {
        fprintf(out, "    delivered from %s at %" PRIu64 " on connection %u%s%s: %s", plan_queue_name(d->queue),
                d->at_ms, d->connection, d->redelivered ? ", redelivered" : "", d->has_died ? ", with x-death" : "",
                outcomes[d->outcome]);
        print_time(out, " at ", d->settled_ms);
        if (d->committed_ms) fprintf(out, d->committed_ms == NEVER ? ", commit unconfirmed" : ", committed");
        if (d->relayed) fprintf(out, ", relayed to %s as message %u", plan_queue_name(d->relayed->key), d->relayed->id);
        if (d->in_doubt) fprintf(out, ", perhaps after the cut");
        fprintf(out, "\n");
    }
}

void history_print_message(const struct message *m, FILE *out)
{
    fprintf(out, "  message %u: exchange='%s' key=%s%s", m->id, plan_exchange_name(m->exchange),
            plan_queue_name(m->key), m->mandatory ? " mandatory" : "");
    if (m->ttl_ms != NONE) fprintf(out, " expiration=%" PRId64, m->ttl_ms);
    if (m->delay_ms != NONE) fprintf(out, " x-delay=%" PRId64, m->delay_ms);
    if (m->dedup_key) fprintf(out, " deduplication-key=%u", m->dedup_key);
    if (m->producer != NONE) fprintf(out, " producer=%" PRId64, m->producer);
    fprintf(out, "\n    %u attempts, the last on connection %u", m->attempts, m->connection);
    print_time(out, ", first sent at ", m->sent_ms);
    print_time(out, ", confirmed at ", m->confirmed_ms);
    fprintf(out, "%s%s\n", m->returned ? ", returned" : "", m->nacked ? ", nacked" : "");
    if (m->half.intent != NOT_HALF) print_half(m, out);
    print_deliveries(m, out);
}

static void print_event(const struct event *e, FILE *out)
{
    static const char *const names[] = {[EVENT_POLICY] = "policy",
                                        [EVENT_PURGE] = "purge",
                                        [EVENT_DELETE] = "delete",
                                        [EVENT_DELETE_IF_EMPTY] = "delete if empty",
                                        [EVENT_GROUP_LOSS] = "its group is recreated",
                                        [EVENT_RECREATION] = "any group is recreated",
                                        [EVENT_QUEUE_MISSING] = "may be missing",
                                        [EVENT_PAUSE] = "pause",
                                        [EVENT_BLOCKED] = "a consumer is blocked",
                                        [EVENT_MOVE] = "move to",
                                        [EVENT_REPLAY] = "replay to",
                                        [EVENT_SUBSCRIPTION] = "subscription"};
    fprintf(out, "    %" PRIu64 "..", e->from_ms);
    print_time(out, "", e->until_ms);
    if (e->kind == EVENT_FAULT) fprintf(out, " fault: %s", plan_fault_name((enum fault)e->subject));
    else if (e->kind == EVENT_BACKPRESSURE) fprintf(out, " commands wait at a leader");
    else if (e->kind == EVENT_READ_BACKLOG) fprintf(out, " reads wait for a disk");
    else if (e->kind == EVENT_VHOST_DELETE) fprintf(out, " %s: delete", plan_vhost_name(e->subject));
    else if (e->kind == EVENT_EXCHANGE_MISSING)
        fprintf(out, " %s: exchange '%s' may be missing", plan_vhost_name(e->subject),
                plan_exchange_name((enum exchange_kind)e->object));
    else fprintf(out, " %s: %s", plan_queue_name(e->subject), names[e->kind]);
    if (e->kind == EVENT_MOVE || e->kind == EVENT_REPLAY)
        fprintf(out, " %s%s%s", plan_queue_name(e->object), e->odd_only ? ", odd IDs" : "",
                e->completed ? ", completed" : "");
    settings_print(&e->policy, out);
    fprintf(out, "\n");
}

void history_print(const struct history *h, const struct message *message, FILE *out)
{
    if (message) history_print_message(message, out);
    fprintf(out, "  events, with the times in ms between which they may have been in force:\n");
    for (const struct event *e = h->events; e; e = e->next)
        if (!e->cancelled) print_event(e, out);
    for (unsigned q = 0; q < h->plan->queue_count && message; q++) {
        if (h->plan->queues[q].vhost != h->plan->queues[message->key].vhost) continue;
        for (const struct event *e = h->queue_events[q]; e; e = e->next) {
            bool matters = e->kind == EVENT_POLICY || e->until_ms >= message->sent_ms;
            if (matters && !e->cancelled && e->kind != EVENT_SUBSCRIPTION) print_event(e, out);
        }
    }
}
