#include "node/runtime/recovery/salvage_evidence.h"

#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/pending_kind.h"
#include "node/runtime/recovery/salvage_kafka.h"
#include "node/sites/standby/offline.h"

/* A message that the log of a target has. */
struct forwarded_message {
    uint64_t as_committed, as_dead_letter; /* fingerprints; the second is keyed by its queue's name */
    struct slice vhost;                    /* from its route behind the gap; NULL without one */
    bool may_be_under_way;
};

void evidence_note_forward(struct salvage *s, uint32_t source, uint64_t number, struct slice content)
{
    struct slice queue = {0};
    if (source >= s->group_count || !(s->damaged_logs >> (source % s->settings->shard_count) & 1)) return;
    if (!number || map_u64_get(&s->groups[source].forwarded, number)) return;
    struct forwarded_message *m = mem_zalloc(sizeof *m);
    uint64_t dead_letter = fingerprint_dead_letter(content, &queue);
    m->as_committed = fingerprint_committed(content);
    m->as_dead_letter = fingerprint_key(dead_letter, queue);
    map_u64_set(&s->groups[source].forwarded, number, m);
}

/* --- counts --- */

static void count(struct map_u64 *counts, uint64_t key)
{
    if (!key) return;
    if (!map_u64_get(counts, key)) map_u64_set(counts, key, mem_zalloc(sizeof(uint64_t)));
    ++*(uint64_t *)map_u64_get(counts, key);
}

bool evidence_use(struct map_u64 *counts, uint64_t key)
{
    uint64_t *left = key ? map_u64_get(counts, key) : NULL;
    if (!left) return false;
    CHECK(*left);
    if (!--*left) mem_free(map_u64_remove(counts, key));
    return true;
}

/* --- the routes behind the gap --- */

struct route_search {
    struct salvage *salvage;
    uint32_t group;
};

static void note_route(void *arg, const struct command *c)
{
    const struct route_search *search = arg;
    struct salvage *s = search->salvage;
    struct command_route route;
    struct forward_destination to;
    if (c->type != COMMAND_ROUTE || !command_route_decode(c->payload, &route) || !route.number) return;
    struct forwarded_message *m = map_u64_get(&s->groups[search->group].forwarded, route.number);
    if (!m) return;
    m->may_be_under_way |= route.verdict != VERDICT_SEND;
    for (struct reader r = reader_of(route.destinations); forward_destination_next(&r, &to);) {
        const struct queue_record *queue = topology_queue_by_id(s->topology, to.target);
        if (queue) m->vhost = queue->vhost;
        m->may_be_under_way |= !salvage_target_has_taken(s, search->group, to.target, route.number);
    }
}

static void count_routed(struct salvage *s, uint32_t group, size_t first)
{
    struct log_remains behind = s->remains[group];
    const struct forwarded_message *m;
    behind.entries += first;
    behind.count -= first;
    salvage_visit_commands(&behind, note_route, &(struct route_search){s, group});
    for (size_t at = 0; (m = map_u64_next(&s->groups[group].forwarded, &at, NULL));) {
        if (!m->vhost.data) continue;
        count(&s->evidence->commits, fingerprint_key(m->as_committed, m->vhost));
        if (!m->may_be_under_way) count(&s->evidence->dead_letters, fingerprint_key(m->as_dead_letter, m->vhost));
    }
}

/* --- the state at the gap --- */

struct gap_walk {
    struct salvage *salvage;
    struct salvaged_state state;
};

/* A message that was on its way already is routed behind the gap too, and must prove nothing about an equal one. */
static int note_record(void *arg, const struct walked_record *record, struct err *err)
{
    struct gap_walk *w = arg;
    struct evidence *e = w->salvage->evidence;
    bool is_pending = record->kind == CONTENT_FORWARDED || record->kind == CONTENT_POSTPONED;
    bool is_commit = is_pending && record->reason == PENDING_COMMITTED;
    bool is_dead_letter = is_pending && pending_kind_is_dead_letter(record->reason);
    if (record->kind != CONTENT_HALF && !is_commit && !is_dead_letter) return 0;
    struct slice content = salvaged_state_read(&w->state, record->resident, record->where);
    if (is_pending && !content.size) return (int)err_set(err, ERR_CORRUPT, "a forwarded message is damaged");
    if (is_commit) evidence_use(&e->commits, fingerprint_key(fingerprint_committed(content), record->vhost));
    else if (is_dead_letter) count(&e->pending, fingerprint_queued(content));
    else salvage_note_open_half(w->salvage, record, content);
    return 0;
}

void evidence_collect(struct salvage *s, uint32_t group, size_t first, struct log *log)
{
    struct gap_walk w = {s};
    struct queue_stat queue;
    struct err err;
    CHECK(!s->evidence);
    s->evidence = mem_zalloc(sizeof *s->evidence);
    count_routed(s, group, first);
    salvage_find_aborts(s, group, first);
    if (salvaged_state_open(&w.state, s, group, log) &&
        !queue_machine_walk_records(w.state.queues, note_record, &w, &err)) {
        for (uint64_t cursor = 0; queue_machine_next(w.state.queues, &cursor, &queue);)
            count(&s->evidence->queues, queue.id);
    } else {
        salvage_free_map(&s->evidence->commits);
        salvage_free_map(&s->evidence->dead_letters);
    }
    salvage_decide_kafka(s, group, first, w.state.queues);
    salvaged_state_close(&w.state);
}

void evidence_close(struct salvage *s)
{
    struct evidence *e = s->evidence;
    struct map_u64 *maps[] = {&e->commits, &e->dead_letters, &e->pending, &e->queues, &e->transactions};
    for (size_t i = 0; i < sizeof maps / sizeof *maps; i++) salvage_free_map(maps[i]);
    map_u64_close(&e->aborted);
    chunk_writer_close(&e->kafka_outcomes);
    buf_close(&e->kafka_batches);
    mem_free(e);
    s->evidence = NULL;
}

/* --- replaying --- */

bool salvaged_state_open(struct salvaged_state *state, struct salvage *s, uint32_t group, struct log *log)
{
    struct err err;
    struct store_figures figures;
    *state = (struct salvaged_state){0};
    if (salvage_open_store(s, group, &state->store, &err)) return false;
    state->queues = queue_machine_create(group, state->store);
    if (s->bounds) queue_machine_set_bounds(state->queues, s->bounds);
    if (offline_replay_queues(state->queues, group, log, state->store, &err)) return false;
    store_figures(state->store, &figures);
    return !figures.damaged_files;
}

struct slice salvaged_state_read(struct salvaged_state *state, struct slice resident, struct location where)
{
    if (resident.size) return resident;
    uint8_t *data = buf_reserve(&state->bytes, (size_t)where.size + 1);
    bool is_read = !store_read_now(state->store, where.segment, where.offset, data, where.size, NULL);
    return slice_of(data, is_read ? where.size : 0);
}

void salvaged_state_close(struct salvaged_state *state)
{
    if (state->queues) queue_machine_destroy(state->queues);
    if (state->store) store_close(state->store);
    buf_close(&state->bytes);
}
