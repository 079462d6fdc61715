/* The MQTT part, as the core sees it. */
#include "node/queue/machine/mqtt/private.h"

static void open_state(struct queue_machine *m)
{
    CHECK(!m->mqtt);
    m->mqtt = mem_zalloc(sizeof *m->mqtt);
    list_init(&m->mqtt->vhost_order);
    list_init(&m->mqtt->fences.order);
}

static bool exists(const struct queue_machine *m)
{
    CHECK(m->mqtt->serial || !m->mqtt->vhosts.count);
    return m->mqtt->serial;
}

static bool is_pristine(const struct queue_machine *m)
{
    return !exists(m);
}

static bool apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects)
{
    (void)chunk;
    if (!port || command->type != COMMAND_MQTT) return false;
    mqtt_apply(m, port, command, effects);
    return true;
}

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    return mqtt_timers_time(m->mqtt);
}

static void encode(struct queue_machine *m, struct checkpoint *c)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    mqtt_state_encode(m, c, checkpoint_manifest(c), checkpoint_fiber(c));
}

/* Without a checkpoint, encoding changes nothing. */
static void digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    mqtt_state_encode((struct queue_machine *)m, NULL, b, f);
}

static void visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    LIST_FOR(&m->mqtt->vhost_order, link) {
        const struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        const struct mqtt_retained *kept;
        for (struct sorted_cursor at = {0}; (kept = mqtt_retained_next(v, &at));) {
            CHECK(kept->timer.vhost == v);
            visit(arg, &(struct visited_message){{CONTENT_RETAINED, 0, kept->timer.serial},
                                                 kept->message->content,
                                                 .vhost = v->name,
                                                 .owner = v->id});
        }
        LIST_FOR(&v->session_order, at) {
            const struct mqtt_record *s = LIST_ITEM(at, struct mqtt_record, link);
            struct visited_message will = {{CONTENT_WILL, 0, s->timer.serial},
                                           .bytes = buf_slice(&s->will),
                                           .vhost = v->name,
                                           .user = buf_slice(&s->user),
                                           .owner = v->id};
            if (will.bytes.size) visit(arg, &will);
        }
    }
}

static uint64_t discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    (void)effects;
    CHECK(c->range.count);
    return c->range.kind == CONTENT_RETAINED ? mqtt_retained_discard(m, &c->range) : 0;
}

static void promote(struct queue_machine *m, const struct promotion *p)
{
    if (!p->is_fork) return;
    mqtt_records_fork(m);
    mqtt_fences_fork(m);
    if (machine_has(m, SINCE_RETAINED_MARK)) m->fork.marks.retained = m->mqtt->serial;
}

static bool has_mark(const struct queue_machine *m)
{
    return m->fork.marks.retained;
}

static void digest_mark(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_varint(b, m->fork.marks.retained);
}

static void restore_mark(struct queue_machine *m, struct reader *r)
{
    CHECK(!has_mark(m));
    m->fork.marks.retained = reader_varint(r);
}

static void list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    LIST_FOR(&m->mqtt->vhost_order, link) {
        const struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        CHECK(v->sessions.count || v->retained_count);
        each(arg, v->name, slice_str(""), v->id, false);
    }
}

static void forget(struct queue_machine *m, const struct command_forget *c)
{
    if (!c->exchange.size) mqtt_forget(m, c->vhost, c->below);
}

static void add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    LIST_FOR(&m->mqtt->vhost_order, link) {
        const struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        CHECK(v->retained_count || !v->retained_bytes);
        figures->mqtt_sessions += v->sessions.count;
        figures->mqtt_retained += v->retained_count;
        figures->mqtt_retained_bytes += v->retained_bytes;
    }
}

const struct machine_part mqtt_part = {
    .open = open_state,
    .close = mqtt_state_close,
    .is_pristine = is_pristine,
    .apply = apply,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = mqtt_timers_run,
    .check = mqtt_state_check,
    .visit_messages = visit_messages,
    .discard = discard,
    .promote = promote,
    .restart_leases = mqtt_records_restart,
    .list_owners = list_owners,
    .forget = forget,
    .add_metrics = add_metrics,
    .blocks[BLOCK_MQTT] = {SECTION_MQTT, exists, encode, mqtt_state_restore, digest},
    .blocks[BLOCK_RETAINED_MARK] = {SECTION_RETAINED_MARK, has_mark, NULL, restore_mark, digest_mark},
    .blocks[BLOCK_MQTT_FENCES] = {SECTION_MQTT_FENCES, mqtt_fences_exist, NULL, mqtt_fences_restore,
                                  mqtt_fences_encode},
};
