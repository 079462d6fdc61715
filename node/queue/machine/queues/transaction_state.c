/* Transactions in manifests, digests, checks, metrics and exports (docs/internals/formats/manifest.md). */
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/transaction.h"
#include "node/queue/machine/usage.h"
#include "node/queue/machine/walk.h"

enum { HAS_TRANSACTION = 1, IS_HOLDING = 2, IS_ORPHAN = 4, HAS_VETO = 8, LACKS_QUEUE = 16 };

static struct machine_port *port_at(const struct list *link)
{
    return LIST_ITEM(link, struct machine_port, base.link);
}

/* --- Manifests and digests --- */

bool transactions_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link)
        if (port_at(link)->transaction || port_at(link)->vetoed) return true;
    return false;
}

/* Without a checkpoint, it changes nothing. */
static void encode_transaction(struct queue_machine *m, struct port_transaction *t, struct checkpoint *c, struct buf *b,
                               struct fiber *f)
{
    buf_put_le64(b, t->id);
    buf_put_le32(b, t->coordinator);
    buf_put_le64(b, t->coordinator_port);
    buf_put_varint(b, t->check_at_ms);
    held_commands_encode(m, t, c, b, f);
}

static void encode_ports(struct queue_machine *m, struct checkpoint *c, struct buf *b, struct fiber *f)
{
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *port = port_at(link);
        bool lacks_queue = port->transaction && port->transaction->lacks_queue;
        buf_put_u8(b, (port->transaction ? HAS_TRANSACTION : 0) | (port->base.is_holding ? IS_HOLDING : 0) |
                          (port->is_orphan ? IS_ORPHAN : 0) | (port->vetoed ? HAS_VETO : 0) |
                          (lacks_queue ? LACKS_QUEUE : 0));
        if (port->vetoed) buf_put_le64(b, port->vetoed);
        if (port->transaction) encode_transaction(m, port->transaction, c, b, f);
    }
}

void transactions_encode(struct queue_machine *m, struct checkpoint *c)
{
    encode_ports(m, c, checkpoint_manifest(c), checkpoint_fiber(c));
}

void transactions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    encode_ports((struct queue_machine *)m, NULL, b, f);
}

static void restore_transaction(struct queue_machine *m, struct machine_port *port, struct reader *r)
{
    owners_charge_objects(m);
    struct port_transaction *t = port->transaction = mem_zalloc(sizeof *t);
    uint64_t id = reader_le64(r);
    t->coordinator = reader_le32(r);
    t->coordinator_port = reader_le64(r);
    t->check_at_ms = reader_varint(r);
    held_commands_restore(m, t, r);
    if (id && map_u64_get(&m->queueing->prepared, id)) reader_fail(r);
    if (!id || r->failed) return;
    t->id = id;
    map_u64_set(&m->queueing->prepared, id, port);
    transaction_mark_deliveries(port, true);
}

static void restore_orphan(struct queue_machine *m, struct machine_port *port)
{
    const struct unacked_item *item;
    port->is_orphan = true;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        struct queue *q = queue_find(m, item->queue);
        if (q) q->orphaned++;
    }
}

void transactions_restore(struct queue_machine *m, struct reader *r)
{
    if (!machine_has(m, SINCE_TRANSACTIONS)) reader_fail(r);
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = port_at(link);
        uint8_t flags = reader_u8(r);
        port->base.is_holding = flags & IS_HOLDING;
        if (flags & HAS_VETO) port->vetoed = reader_le64(r);
        if (flags & HAS_TRANSACTION) restore_transaction(m, port, r);
        if (flags & HAS_TRANSACTION) port->transaction->lacks_queue = flags & LACKS_QUEUE;
        if (flags & IS_ORPHAN) restore_orphan(m, port);
    }
    transactions_update_timer(m);
}

/* --- Checks and metrics --- */

/* Adds the orphaned deliveries of existing queues to `*orphaned`. */
static bool is_sound(struct queue_machine *m, struct machine_port *port, uint64_t *orphaned)
{
    const struct port_transaction *t = port->transaction;
    const struct unacked_item *item;
    bool is_prepared = t && t->id;
    if (port->base.is_holding && (!t || is_prepared)) return false;
    if (port->is_orphan && (!is_prepared || port_id_node(port->base.id) != PORT_NODE_GROUP)) return false;
    if (is_prepared && map_u64_get(&m->queueing->prepared, t->id) != port) return false;
    for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
        if (item->is_prepared ? !is_prepared : port->is_orphan) return false;
        *orphaned += port->is_orphan && queue_find(m, item->queue);
    }
    return true;
}

bool transactions_check(struct queue_machine *m, struct err *err)
{
    uint64_t orphaned = 0;
    bool are_sound = true;
    LIST_FOR(&m->ports.order, link) are_sound &= is_sound(m, port_at(link), &orphaned);
    for (size_t i = 0; i < m->queue_count; i++) orphaned -= m->order[i]->orphaned;
    if (are_sound && !orphaned && (m->queueing->prepared.count || !delayed_has_locks(m))) return true;
    err_set(err, ERR_INVALID, "the transactions do not match their ports and deliveries");
    return false;
}

void transactions_add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    const struct machine_port *port;
    figures->prepared = m->queueing->prepared.count;
    figures->prepared_orphans = 0;
    for (size_t at = 0; (port = map_u64_next(&m->queueing->prepared, &at, NULL));)
        figures->prepared_orphans += port->is_orphan;
}

uint64_t queue_machine_held_disk_bytes(const struct queue_machine *m)
{
    return m->queueing->held_disk_bytes;
}

/* --- Exports --- */

/* The message goes to its queues unchanged, as a moved one does. */
static int walk_message(const struct queue_machine *m, const struct command_enqueue *c, const struct stored *content,
                        walk_record_cb *visit, void *arg, struct err *err)
{
    struct slice bytes = content->blob ? part_slice(stored_part(content)) : (struct slice){0};
    struct walked_record record = {CONTENT_FORWARDED, PENDING_MOVED, UINT64_MAX, .targets = c->queue_ids,
                                   .bytes = bytes, .resident = bytes, .where = content->where};
    struct enqueue_store store;
    int code = c->queue_count ? visit(arg, &record, err) : 0;
    if (!c->marks.store_count || c->marks.schedule.action > SCHEDULE_REPLACE) return code;
    for (struct reader r = reader_of(c->marks.stores); !code && enqueue_store_next(&r, &store);) {
        if (store.kind != ENQUEUE_STORE_DELAY) continue;
        record = (struct walked_record){CONTENT_POSTPONED, PENDING_DELAYED, UINT64_MAX, .vhost = c->marks.vhost};
        record.exchange = store.exchange;
        record.owner = store.owner;
        record.due_wall_ms = machine_clock_wall_ms(&m->clock, m->now_ms + store.value);
        record.bytes = record.resident = bytes;
        record.where = content->where;
        code = visit(arg, &record, err);
    }
    return code;
}

int queue_machine_walk_prepared(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err)
{
    struct command_enqueue c;
    int code = 0;
    LIST_FOR(&m->ports.order, link) {
        const struct port_transaction *t = port_at(link)->transaction;
        for (size_t i = 0; t && t->id && i < t->count && !code; i++)
            if (held_command_read_enqueue(t, &t->commands[i], &c))
                code = walk_message(m, &c, &t->commands[i].content, visit, arg, err);
    }
    return code;
}
