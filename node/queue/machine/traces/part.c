/* The traces part, as the core sees it. */
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/traces/private.h"

static void open_state(struct queue_machine *m)
{
    CHECK(!m->traces);
    m->traces = mem_zalloc(sizeof *m->traces);
    m->traces->due_ms = UINT64_MAX;
    list_init(&m->traces->active);
    list_init(&m->traces->ended);
}

static bool exists(const struct queue_machine *m)
{
    CHECK(m->traces->ended_count <= m->traces->by_queue.count);
    return m->traces->by_queue.count;
}

static bool is_pristine(const struct queue_machine *m)
{
    return !exists(m);
}

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    return m->traces->due_ms;
}

static bool check(struct queue_machine *m, struct err *err)
{
    LIST_FOR(&m->traces->active, link) {
        const struct trace *t = LIST_ITEM(link, struct trace, link);
        const struct queue *q = queue_find(m, t->queue);
        CHECK(t->state == TRACE_IS_ACTIVE);
        if (q && queue_parts_of(q)->trace == t) continue;
        err_set(err, ERR_INVALID, "an active trace belongs to no queue");
        return false;
    }
    return true;
}

static uint64_t discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    struct content_range prefix;
    (void)effects;
    return c->range.owner & TRACE_OWNER && discard_finds_prefix(m, &c->range, &prefix) ? trace_discard(m, &prefix) : 0;
}

const struct machine_part traces_part = {
    .open = open_state,
    .close = traces_close,
    .is_pristine = is_pristine,
    .apply = part_has_no_commands,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = traces_expire,
    .check = check,
    .visit_messages = part_has_no_messages,
    .discard = discard,
    .promote = part_ignores_promotion,
    .blocks[BLOCK_TRACES] = {SECTION_TRACES, exists, NULL, traces_restore, traces_encode},
};
