#include "tests/sim/swarm/salvage_expectations.h"

#include <stdlib.h>

#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/log_command.h"
#include "node/runtime/recovery/salvage_evidence.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/wire.h"

/* --- the messages of commands --- */

static void count_message(struct history *h, struct slice payload, uint64_t *counts)
{
    struct command_enqueue c;
    struct content content;
    if (!command_enqueue_decode(payload, &c) || !content_decode(c.content, &content)) return;
    const struct message *m = wire_read_body(h, content.body);
    if (!m && (c.flags & ENQUEUE_MARKED) && c.marks.half.verb) { /* A decision has no body. */
        uint64_t id = 0;
        for (size_t i = 0; i < c.marks.half.id.size; i++) id = (id * 10) + c.marks.half.id.data[i] - '0';
        m = history_message(h, id);
    }
    if (m) counts[m->id - 1]++;
}

struct mentions {
    struct history *history;
    uint64_t *counts; /* of the commands that carry each message */
};

/* Each entry of a stream ends with the body. */
static void count_appended(const struct mentions *m, struct slice entries)
{
    for (struct reader r = reader_of(entries); !r.failed && reader_left(&r);) {
        struct slice entry = reader_bytes(&r, __builtin_bswap32(reader_le32(&r)));
        for (size_t i = 0; i < m->history->message_count; i++) {
            const struct message *one = m->history->messages[i];
            size_t size = sizeof one->id + one->body_bytes;
            if (size <= entry.size)
                m->counts[i] += wire_read_body(m->history, slice_of(entry.data + entry.size - size, size)) == one;
        }
    }
}

static void count_command(void *arg, const struct command *c)
{
    const struct mentions *m = arg;
    struct command_forward forward;
    struct command_append append;
    struct command one;
    if (c->type == COMMAND_APPEND && command_append_decode(c->payload, &append)) count_appended(m, append.entries);
    if (c->type == COMMAND_ENQUEUE) count_message(m->history, c->payload, m->counts);
    if (c->type != COMMAND_FORWARD || !command_forward_decode(c->payload, &forward)) return;
    for (struct reader r = reader_of(forward.batch); forward_batch_next(&r, &one);)
        count_message(m->history, one.payload, m->counts);
}

/* The caller frees the result. */
static uint64_t *count_mentions(struct history *h, const struct log_remains *remains)
{
    struct mentions m = {h, mem_zalloc((h->message_count + 1) * sizeof *m.counts)};
    salvage_visit_commands(remains, count_command, &m);
    return m.counts;
}

/* --- the messages that the group held before the lost entry --- */

struct holdings {
    struct mentions mentions;
    struct salvaged_state state;
};

static int count_held(struct holdings *h, struct slice resident, struct location where)
{
    struct content content;
    struct slice bytes = salvaged_state_read(&h->state, resident, where);
    if (!bytes.size || !content_decode(bytes, &content)) return 0;
    const struct message *m = wire_read_body(h->mentions.history, content.body);
    if (m) h->mentions.counts[m->id - 1]++;
    return 0;
}

static int count_queued(void *arg, const struct walked_message *message, struct err *err)
{
    (void)err;
    return count_held(arg, message->resident, message->where);
}

static int count_record(void *arg, const struct walked_record *record, struct err *err)
{
    (void)err;
    return record->bytes.size ? 0 : count_held(arg, record->resident, record->where);
}

static void count_holdings(struct salvage *intact, uint32_t group, size_t lost, struct mentions mentions)
{
    const struct manifest *manifest = &intact->groups[group].manifest;
    struct holdings h = {mentions};
    struct queue_stat queue;
    struct log *log;
    struct log_params params = {.fs = intact->read_only,
                                .executor = &intact->executor,
                                .directory = "/before-the-gap",
                                .group_count = intact->group_count};
    CHECK(!log_open(&log, &params, intact->err));
    if (manifest->index) log_append_snapshot(log, group, manifest->index, manifest->term);
    for (size_t i = 0; i < lost; i++) log_append_entry(log, group, intact->remains[group].entries[i]);
    log_flush(log);
    CHECK(salvaged_state_open(&h.state, intact, group, log));
    for (uint64_t cursor = 0; queue_machine_next(h.state.queues, &cursor, &queue);)
        CHECK(!queue_machine_walk_queue(h.state.queues, queue.id, count_queued, &h, intact->err));
    CHECK(!queue_machine_walk_records(h.state.queues, count_record, &h, intact->err));
    salvaged_state_close(&h.state);
    log_close(log);
}

/* --- the exceptions --- */

static void allow_losses(struct history *h, const struct log_remains *before, const struct log_remains *after)
{
    uint64_t *all = count_mentions(h, before);
    uint64_t *left = count_mentions(h, after);
    for (size_t i = 0; i < h->message_count; i++) {
        struct message *m = h->messages[i];
        if (!exception_if("salvaged-entry", left[i] < all[i])) continue;
        m->confirmed_ms = m->half.acked_ms = NEVER;
        for (struct delivery *d = m->deliveries; d; d = d->next) d->in_doubt = true;
    }
    mem_free(all);
    mem_free(left);
}

/* A queue that was deleted may have been in any group. */
static bool may_be_in_group(const struct swarm *s, const struct topology *t, unsigned queue, uint32_t group)
{
    const char *vhost = plan_vhost_name(s->plan.queues[queue].vhost);
    const struct queue_record *record = topology_queue(t, slice_str(vhost), slice_str(plan_queue_name(queue)));
    return !record || record->group == group || history_has(&s->history, EVENT_DELETE, queue, 0, NEVER);
}

static void allow_repeats(struct swarm *s, struct salvage *intact, const struct topology *t, uint32_t group,
                          size_t lost)
{
    struct history *h = &s->history;
    struct log_remains later = intact->remains[group];
    later.entries += lost;
    later.count -= lost;
    uint64_t *held = count_mentions(h, &later);
    count_holdings(intact, group, lost, (struct mentions){h, held});
    for (size_t i = 0; i < h->message_count; i++) {
        struct message *m = h->messages[i];
        if (!exception_if("salvage-repeats", held[i] > 0)) continue;
        m->attempts++;
        for (struct delivery *d = m->deliveries; d; d = d->next)
            d->in_doubt |= d->outcome == REJECTED && may_be_in_group(s, t, d->queue, group);
    }
    mem_free(held);
}

/* The application decides as before, and rolls back what Warren had refused to commit. */
static void decide_again(struct swarm *s, const json_t *undecided)
{
    for (size_t i = 0; i < json_array_size(undecided); i++) {
        const char *id = json_string_value(json_object_get(json_array_get(undecided, i), "id"));
        struct message *m = history_message(&s->history, strtoull(id, NULL, 10));
        if (!m) continue;
        exception_if("salvage-undecided", true);
        if (m->half.nacked && m->half.attempts == 1) m->half.intent = WILL_ROLL_BACK;
        if (m->half.check_queue == NONE && m->half.dead_letter_exchange != NONE) m->half.acked_ms = NEVER;
        publisher_decide_again(s->publishers[s->plan.queues[m->key].vhost], m);
    }
}

void salvage_note_expectations(struct swarm *s, struct salvage *intact, const struct salvage *done, uint32_t group,
                               size_t lost)
{
    allow_losses(&s->history, &intact->remains[group], &done->remains[group]);
    allow_repeats(s, intact, done->topology, group, lost);
    decide_again(s, json_object_get(done->report, "undecided"));
}
