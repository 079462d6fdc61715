/* What sessions and retained messages have in common: their commands, vhosts and timers. */
#include "base/heap.h"
#include "base/mem.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

enum { VHOST_KEY_MAX = sizeof(uint64_t) + UINT8_MAX };

/* --- Vhosts --- */

struct mqtt_vhost *mqtt_vhost_find(struct queue_machine *m, struct slice name, uint64_t id, bool creates)
{
    uint8_t space[VHOST_KEY_MAX];
    CHECK(name.size <= UINT8_MAX);
    memcpy(space, &id, sizeof id);
    if (name.size) memcpy(space + sizeof id, name.data, name.size);
    struct slice key = slice_of(space, sizeof id + name.size);
    struct mqtt_vhost *v = map_str_get(&m->mqtt->vhosts, key);
    if (v || creates) owners_charge_vhost(m, name);
    if (v || !creates) return v;
    v = mem_zalloc(sizeof *v);
    buf_set(&v->key, key);
    v->id = id;
    v->name = slice_of(v->key.data + sizeof id, name.size);
    map_str_guard(&v->sessions);
    list_init(&v->session_order);
    list_append(&m->mqtt->vhost_order, &v->link);
    map_str_set(&m->mqtt->vhosts, buf_slice(&v->key), v);
    return v;
}

void mqtt_vhost_release(struct queue_machine *m, struct mqtt_vhost *v)
{
    if (v->sessions.count || v->retained_count) return;
    CHECK(!v->session_bytes);
    CHECK(!v->retained_bytes);
    map_str_remove(&m->mqtt->vhosts, buf_slice(&v->key));
    list_remove(&v->link);
    map_str_close(&v->sessions);
    buf_close(&v->key);
    mem_free(v);
}

static void vhost_destroy(struct queue_machine *m, struct mqtt_vhost *v)
{
    LIST_FOR_SAFE(&v->session_order, link) mqtt_record_destroy(m, LIST_ITEM(link, struct mqtt_record, link));
    while (v->retained_count) mqtt_retained_remove(m, v, *sorted_set_last(&v->retained), REMOVED_EXCHANGE_DELETED);
    mqtt_vhost_release(m, v);
}

void mqtt_forget(struct queue_machine *m, struct slice vhost, uint64_t below)
{
    LIST_FOR_SAFE(&m->mqtt->vhost_order, link) {
        struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        if (v->id < below && slice_equal(v->name, vhost)) vhost_destroy(m, v);
    }
}

void mqtt_state_close(struct queue_machine *m)
{
    struct mqtt_state *state = m->mqtt;
    void *count;
    LIST_FOR_SAFE(&state->vhost_order, link) {
        struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        vhost_destroy(m, v);
    }
    CHECK(!state->timer_count);
    for (size_t at = 0; (count = map_u64_next(&state->pending, &at, &(uint64_t){0}));) mem_free(count);
    map_u64_close(&state->pending);
    mqtt_fences_close(&state->fences);
    map_str_close(&state->vhosts);
    mem_free((void *)state->timers);
    mem_free(state);
    m->mqtt = NULL;
}

/* --- Timers --- */

static bool is_before(const void *left, const void *right)
{
    const struct mqtt_timer *a = *(struct mqtt_timer *const *)left, *b = *(struct mqtt_timer *const *)right;
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->serial < b->serial;
}

static void placed(void *item, size_t index)
{
    (*(struct mqtt_timer **)item)->place = index;
}

static const struct heap_order timer_order = {sizeof(struct mqtt_timer *), is_before, placed};

void mqtt_timer_set(struct queue_machine *m, struct mqtt_timer *timer, uint64_t due_ms)
{
    struct mqtt_state *state = m->mqtt;
    if (timer->due_ms) heap_remove(&timer_order, (void *)state->timers, &state->timer_count, timer->place);
    timer->due_ms = due_ms;
    if (!due_ms) return;
    state->timers = (struct mqtt_timer **)heap_push(&timer_order, (void *)state->timers, &state->timer_count,
                                                    &state->timer_capacity, (const void *)&timer);
}

uint64_t mqtt_timers_time(const struct mqtt_state *state)
{
    return state->timer_count ? state->timers[0]->due_ms : UINT64_MAX;
}

void mqtt_timers_run(struct queue_machine *m, struct effects *effects)
{
    size_t budget = bound_or(m->bounds.due_per_entry, MQTT_DUE_MAX);
    for (; budget && m->mqtt->timer_count && mqtt_timers_time(m->mqtt) <= m->now_ms; budget--) {
        struct mqtt_timer *timer = m->mqtt->timers[0];
        struct mqtt_vhost *v = timer->vhost;
        if (timer->is_session) mqtt_record_due(m, (struct mqtt_record *)timer, effects);
        else mqtt_retained_remove(m, v, ((struct mqtt_retained *)timer)->topic, REMOVED_EXPIRED);
        mqtt_vhost_release(m, v);
    }
}

/* --- Retained messages --- */

/* A message without a payload removes the retained one, and so does one that expires at once. */
bool mqtt_retain(struct queue_machine *m, struct mqtt_vhost *v, const struct mqtt_details *details,
                 const struct stored *content, uint64_t ttl_ms)
{
    bool stays = content->body && ttl_ms;
    if (stays && !mqtt_retained_fits(v, details->topic, content->size, details->limits)) return false;
    mqtt_retained_remove(m, v, details->topic, REMOVED_SUPERSEDED);
    if (!stays) return true;
    struct mqtt_retained *kept = mqtt_retained_create(v, details->topic, ++m->mqtt->serial);
    kept->message->content = stored_copy(m, content);
    v->retained_bytes += content->size;
    ledger_accept_kept(m);
    if (ttl_ms <= COMMAND_TIME_MS_MAX) mqtt_timer_set(m, &kept->timer, timer_end_ms(m, ttl_ms));
    return true;
}

/* --- Commands --- */

static uint8_t apply_plain(struct queue_machine *m, struct machine_port *port, const struct command_mqtt *c,
                           struct effects *effects)
{
    if (c->op == MQTT_OP_PENDING)
        return mqtt_fence_pass(m, (struct mqtt_stamp){c->queue, c->generation}) ? REPLY_OK : REPLY_EXCLUSIVE;
    if (c->op == MQTT_OP_FITS) {
        const struct mqtt_vhost *v = mqtt_vhost_find(m, c->vhost, c->vhost_id, false);
        bool fits = !c->name.size || mqtt_retained_fits(v, c->name, c->number, c->limits);
        return fits && !mqtt_congestion_of(m, c->vhost_id, c->data) ? REPLY_OK : REPLY_IN_USE;
    }
    if (c->op != MQTT_OP_SHARE) return mqtt_record_change(m, port, c, effects);
    struct queue *q = queue_find(m, c->queue);
    struct mqtt_member member = {c->number, c->generation, c->expiry_s};
    if (q) mqtt_share_change(m, q, member, (c->flags & MQTT_LEAVES) && machine_has(m, SINCE_SHARE_DEPARTURES), effects);
    return REPLY_OK;
}

static uint64_t count_ready(const struct queue_machine *m, uint64_t queue)
{
    struct queue_stat stat;
    return queue_machine_stat(m, queue, &stat) ? stat.ready : 0;
}

void mqtt_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects)
{
    struct command_mqtt c;
    if (!command_mqtt_decode(command->payload, &c)) {
        port_table_reply(port_base_of(port), command->number, REPLY_INVALID, NO_RESULT, (struct slice){0}, effects);
        return;
    }
    machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
    if (!m->mqtt->serial) m->mqtt->serial++;
    if (c.op == MQTT_OP_CONNECT) {
        mqtt_record_connect(m, port, command->number, &c, effects);
    } else if (c.op == MQTT_OP_FETCH) {
        mqtt_retained_fetch(m, port, command->number, &c, effects);
    } else if (c.op == MQTT_OP_BARRIER) {
        mqtt_retained_barrier(m, port, command->number, &c, effects);
    } else {
        uint8_t code = apply_plain(m, port, &c, effects);
        struct mqtt_backlog backlog = {0};
        if (c.op == MQTT_OP_PENDING) backlog = mqtt_backlog_of(m, c.vhost_id, c.number);
        uint64_t count = c.op == MQTT_OP_SUBSCRIBE_MANY ? count_ready(m, c.queue) : backlog.all;
        if (mqtt_op_is_replied(c.op))
            port_table_reply(port_base_of(port), command->number, code,
                             REPLY_RESULT(.mqtt_backlog = {count, backlog.ways}), (struct slice){0}, effects);
        else if (code) port_table_refuse(port_base_of(port), command->number, effects);
    }
}
