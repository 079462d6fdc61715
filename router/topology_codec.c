/* The whole topology as bytes, in the order things were made; digest and check. docs/internals/formats/topology.md */
#include "base/check.h"
#include "base/fiber.h"
#include "base/hash.h"
#include "router/exchange_type.h"
#include "router/handover.h"
#include "router/queue_changes.h"
#include "router/registry_changes.h"
#include "router/restores.h"
#include "router/site.h"

enum { VERSION = 6, VERSION_WITH_SITE = 7, COST_RECORD = 400 /* ns, for the fiber */ };
/* Added to the version from LEVEL_OF_VERSION_1 on, so that an older program does not take the new sections for damage. */
enum { VERSION_STEP = 2 };
enum {
    FLAG_DURABLE = 1,
    FLAG_EXCLUSIVE = 2,
    FLAG_AUTO_DELETE = 4,
    FLAG_INTERNAL = 8,
    FLAG_HAS_PREVIOUS = 8, /* of a queue */
    FLAG_HAS_CREATOR = 16,
    FLAG_TO_EXCHANGE = 32,
    FLAG_DELIVERIES_PAUSED = 64,
    FLAG_PUBLISHES_PAUSED = 128
};
enum {
    EXCHANGE_FLAGS = FLAG_DURABLE | FLAG_AUTO_DELETE | FLAG_INTERNAL | FLAG_HAS_CREATOR,
    QUEUE_FLAGS = FLAG_DURABLE | FLAG_EXCLUSIVE | FLAG_AUTO_DELETE | FLAG_DELIVERIES_PAUSED | FLAG_PUBLISHES_PAUSED |
                  FLAG_HAS_CREATOR | FLAG_HAS_PREVIOUS,
};
#define GROUP_HAS_HANDOVER (UINT32_C(1) << 31)
#define QUEUE_ID_MAX (UINT64_MAX / 2) /* leaves room for the next id and for cursors */

static uint8_t flags_of(bool durable, bool exclusive, bool auto_delete, bool internal, struct slice creator)
{
    return (durable ? FLAG_DURABLE : 0) | (exclusive ? FLAG_EXCLUSIVE : 0) | (auto_delete ? FLAG_AUTO_DELETE : 0) |
           (internal ? FLAG_INTERNAL : 0) | (creator.size ? FLAG_HAS_CREATOR : 0);
}

static uint8_t pause_flags(uint8_t paused)
{
    return (paused & PAUSE_DELIVERIES ? FLAG_DELIVERIES_PAUSED : 0) |
           (paused & PAUSE_PUBLISHES ? FLAG_PUBLISHES_PAUSED : 0);
}

static uint8_t pause_of(uint8_t flags)
{
    return (flags & FLAG_DELIVERIES_PAUSED ? PAUSE_DELIVERIES : 0) |
           (flags & FLAG_PUBLISHES_PAUSED ? PAUSE_PUBLISHES : 0);
}

/* Nothing is written until the first ID is given, which happens at feature level 5. */
static void encode_exchange_ids(const struct topology *t, struct buf *b)
{
    const struct exchange_record *x;
    if (!t->last_exchange_id) return;
    buf_put_varint(b, t->last_exchange_id);
    for (uint64_t cursor = 0; (x = ordered_next(&t->exchanges, &cursor));) buf_put_varint(b, x->id);
}

static bool restore_exchange_ids(struct topology *t, struct reader *r)
{
    struct exchange_record *x;
    if (!reader_left(r)) return true;
    t->last_exchange_id = reader_varint(r);
    for (uint64_t cursor = 0; (x = ordered_next(&t->exchanges, &cursor));) {
        exchange_set_id(x, reader_varint(r));
        if (x->id > t->last_exchange_id) return false;
    }
    return t->last_exchange_id && t->last_exchange_id <= QUEUE_ID_MAX;
}

void topology_encode(const struct topology *t, struct buf *b)
{
    topology_encode_slowly(t, b, NULL);
}

static void encode_with_site(const struct topology *t, const struct site *site, struct buf *b, struct fiber *f)
{
    uint64_t cursor = 0;
    void *record;
    uint8_t version = site->step ? VERSION_WITH_SITE : VERSION;
    buf_put_u8(b, topology_level(t) >= LEVEL_OF_VERSION_1 ? version + VERSION_STEP : version);
    if (site->step) site_encode(site, b);
    buf_put_le64(b, t->index);
    buf_put_le64(b, t->last_queue_id);
    buf_put_varint(b, t->vhost_order.live);
    while ((record = ordered_next(&t->vhost_order, &cursor))) buf_put_counted(b, ((struct vhost *)record)->name);
    buf_put_varint(b, t->exchanges.live);
    for (cursor = 0; (record = ordered_next(&t->exchanges, &cursor));) {
        struct exchange_record *x = record;
        buf_put_u8(b, flags_of(x->base.durable, false, x->base.auto_delete, x->base.internal, x->creator));
        buf_put_counted(b, x->vhost->name);
        buf_put_counted(b, x->base.name);
        buf_put_counted(b, x->base.type);
        buf_put_counted(b, x->base.arguments);
        if (!x->base.durable) buf_put_varint(b, x->era);
        if (x->creator.size) buf_put_counted(b, x->creator);
        fiber_worked(f, COST_RECORD);
    }
    buf_put_varint(b, t->queues.live);
    for (cursor = 0; (record = ordered_next(&t->queues, &cursor));) {
        struct queue_entry *q = record;
        buf_put_u8(b, flags_of(q->base.durable, q->base.exclusive, q->base.auto_delete, false, q->creator) |
                          pause_flags(q->base.paused) | (q->base.previous_arguments.data ? FLAG_HAS_PREVIOUS : 0));
        buf_put_le64(b, q->base.id);
        buf_put_le32(b, q->base.group | (q->base.handover.serial ? GROUP_HAS_HANDOVER : 0));
        if (q->base.handover.serial) handover_encode(&q->base.handover, b);
        buf_put_le64(b, q->base.exclusive ? q->base.owner : q->base.binds);
        buf_put_counted(b, q->vhost->name);
        buf_put_counted(b, q->base.name);
        buf_put_counted(b, q->base.arguments);
        if (q->base.previous_arguments.data) buf_put_counted(b, q->base.previous_arguments);
        if (!q->base.durable) buf_put_varint(b, q->era);
        if (q->creator.size) buf_put_counted(b, q->creator);
        fiber_worked(f, COST_RECORD);
    }
    buf_put_varint(b, t->bindings.live);
    for (cursor = 0; (record = ordered_next(&t->bindings, &cursor));) {
        struct binding_record *x = record;
        buf_put_u8(b, x->to_exchange ? FLAG_TO_EXCHANGE : 0);
        buf_put_counted(b, x->source->vhost->name);
        buf_put_counted(b, x->source->base.name);
        buf_put_counted(b, x->to_queue ? x->to_queue->base.name : x->to_exchange->base.name);
        buf_put_counted(b, x->routing_key);
        buf_put_counted(b, x->arguments);
        fiber_worked(f, COST_RECORD);
    }
    registry_encode(t, b);
    members_encode(t, b);
    lives_encode(t, b);
    encode_exchange_ids(t, b);
}

void topology_encode_slowly(const struct topology *t, struct buf *b, struct fiber *f)
{
    encode_with_site(t, t->site, b, f);
}

void topology_encode_without_secret(const struct topology *t, struct buf *b, struct fiber *f)
{
    struct site site = *t->site;
    memset(site.secret, 0, sizeof site.secret);
    encode_with_site(t, &site, b, f);
}

static uint8_t read_flags(struct reader *r, uint8_t known)
{
    uint8_t flags = reader_u8(r);
    if (flags & ~known) reader_fail(r);
    return flags;
}

static struct slice read_name(struct reader *r)
{
    struct slice name = reader_counted(r);
    if (name.size > TOPOLOGY_NAME_MAX) reader_fail(r);
    return name;
}

static struct slice read_creator(struct reader *r, uint8_t flags)
{
    if (!(flags & FLAG_HAS_CREATOR)) return (struct slice){0};
    struct slice creator = read_name(r);
    if (!creator.size) reader_fail(r);
    return creator;
}

static bool restore_exchange(struct topology *t, struct reader *r)
{
    uint8_t flags = read_flags(r, EXCHANGE_FLAGS);
    struct vhost *v = vhost_find(t, read_name(r));
    struct exchange x = {
        .durable = flags & FLAG_DURABLE, .auto_delete = flags & FLAG_AUTO_DELETE, .internal = flags & FLAG_INTERNAL};
    x.name = read_name(r);
    x.type = read_name(r);
    x.arguments = reader_counted(r);
    uint64_t era = x.durable ? 0 : reader_varint(r);
    struct slice creator = read_creator(r, flags);
    struct topology_result ignored = {0};
    if (r->failed || !v || map_str_get(&v->exchanges, x.name)) return false;
    struct exchange_traits traits;
    if (!exchange_traits_of(x.type, x.arguments, &traits, &ignored)) return false;
    exchange_create(t, v, &x, creator)->era = era;
    return true;
}

static bool restore_queue(struct topology *t, struct reader *r, uint64_t last_queue_id)
{
    uint8_t flags = read_flags(r, QUEUE_FLAGS);
    struct queue_record q = {
        .durable = flags & FLAG_DURABLE, .exclusive = flags & FLAG_EXCLUSIVE, .auto_delete = flags & FLAG_AUTO_DELETE};
    q.paused = pause_of(flags);
    q.id = reader_le64(r);
    q.group = reader_le32(r);
    if (q.group & GROUP_HAS_HANDOVER) handover_decode(t, &q.handover, r);
    q.group &= ~GROUP_HAS_HANDOVER;
    if (q.exclusive) q.owner = reader_le64(r);
    else q.binds = reader_le64(r);
    struct vhost *v = vhost_find(t, read_name(r));
    q.name = read_name(r);
    q.arguments = reader_counted(r);
    if (flags & FLAG_HAS_PREVIOUS) q.previous_arguments = reader_counted(r);
    uint64_t era = q.durable ? 0 : reader_varint(r);
    struct slice creator = read_creator(r, flags);
    if (r->failed || !v || map_str_get(&v->queues, q.name)) return false;
    if (q.id <= t->last_queue_id || q.id > last_queue_id || !q.group || q.group > t->group_count + t->spare_count)
        return false;
    queue_create(t, v, &q, creator)->era = era;
    return true;
}

static bool restore_binding(struct topology *t, struct reader *r)
{
    bool to_exchange = read_flags(r, FLAG_TO_EXCHANGE);
    struct vhost *v = vhost_find(t, read_name(r));
    struct slice source = read_name(r), destination = read_name(r), key = read_name(r), arguments = reader_counted(r);
    if (r->failed || !v) return false;
    struct exchange_record *from = map_str_get(&v->exchanges, source);
    struct exchange_record *exchange = to_exchange ? map_str_get(&v->exchanges, destination) : NULL;
    struct queue_entry *queue = to_exchange ? NULL : map_str_get(&v->queues, destination);
    if (!from || (!exchange && !queue) || binding_find(t, v, source, destination, to_exchange, key, arguments))
        return false;
    struct topology_result ignored;
    if (!choice_check_binding(from->kind, to_exchange, key, &ignored)) return false;
    binding_create(t, from, exchange, queue, key, arguments);
    return true;
}

static bool restore_all(struct topology *t, struct reader *r)
{
    bool ok = true;
    t->index = reader_le64(r);
    uint64_t last_queue_id = reader_le64(r);
    if (last_queue_id > QUEUE_ID_MAX) return false;
    for (uint64_t n = reader_varint(r); ok && n; n--) {
        struct slice name = read_name(r);
        ok = !r->failed && !vhost_find(t, name);
        if (ok) vhost_create(t, name);
    }
    for (uint64_t n = reader_varint(r); ok && n; n--) ok = restore_exchange(t, r);
    for (uint64_t n = reader_varint(r); ok && n; n--) ok = restore_queue(t, r, last_queue_id);
    for (uint64_t n = reader_varint(r); ok && n; n--) ok = restore_binding(t, r);
    ok = ok && registry_restore(t, r) && members_restore(t, r) && lives_restore(t, r) && restore_exchange_ids(t, r);
    t->policy_index = t->index;
    t->last_queue_id = last_queue_id;
    return ok && !r->failed && !reader_left(r);
}

int topology_restore(struct topology *t, struct slice bytes, struct err *err)
{
    struct reader r = reader_of(bytes);
    uint8_t version = reader_u8(&r);
    bool has_step = version > VERSION_WITH_SITE;
    if (has_step) version -= VERSION_STEP;
    if (version != VERSION && version != VERSION_WITH_SITE)
        return (int)err_set(err, ERR_VERSION, "topology: this version of Warren does not support the stored format");
    struct topology *fresh = topology_create_with_spare(t->group_count, t->spare_count);
    topology_clear(fresh);
    if (version == VERSION_WITH_SITE) site_decode(fresh->site, &r);
    bool ok = restore_all(fresh, &r);
    if (ok && topology_level(fresh) > LEVEL_NOW) {
        uint16_t level = topology_level(fresh);
        topology_destroy(fresh);
        return (int)err_set(err, ERR_VERSION,
                            "topology: the cluster is at feature level %u, but this version of Warren supports only "
                            "level %d; install a newer version",
                            level, LEVEL_NOW);
    }
    ok = ok && has_step == (topology_level(fresh) >= LEVEL_OF_VERSION_1);
    if (ok) {
        bindings_follow_level(fresh);
        fresh->restores = t->restores + 1;
        struct topology old = *t;
        *t = *fresh;
        *fresh = old;
        if (t->version <= old.version) t->version = old.version + 1;
        if (t->registry_version <= old.registry_version) t->registry_version = old.registry_version + 1;
        registry_changes_forget(t);
        queue_changes_continue(t, &old);
        t->policy_version = old.policy_version;
        policy_changed(t);
    }
    topology_destroy(fresh);
    return ok ? 0
              : (int)err_set(err, ERR_FORMAT, "topology: damaged near byte %zu of %zu", bytes.size - reader_left(&r),
                             bytes.size);
}

uint64_t topology_restores(const struct topology *t)
{
    return t->restores;
}

void topology_reset(struct topology *t)
{
    struct topology *fresh = topology_create_with_spare(t->group_count, t->spare_count);
    struct buf b = {0};
    struct err err;
    topology_encode(fresh, &b);
    CHECK(topology_restore(t, buf_slice(&b), &err) == 0);
    buf_close(&b);
    topology_destroy(fresh);
}

uint64_t topology_digest(const struct topology *t)
{
    struct buf b = {0};
    topology_encode(t, &b);
    uint64_t digest = hash_slice(buf_slice(&b));
    buf_close(&b);
    return digest;
}

bool topology_check(const struct topology *t, struct err *err)
{
    uint64_t cursor = 0;
    void *record;
    size_t queues = 0, bindings = 0, in_groups = 0;
    while ((record = ordered_next(&t->queues, &cursor))) {
        struct queue_entry *q = record;
        queues++;
        if (map_str_get(&q->vhost->queues, q->base.name) != q || map_u64_get(&t->queues_by_id, q->base.id) != q) {
            err_set(err, ERR_CORRUPT, "topology: queue %llu is not found by its name and id",
                    (unsigned long long)q->base.id);
            return false;
        }
    }
    for (cursor = 0; (record = ordered_next(&t->exchanges, &cursor));)
        bindings += ((struct exchange_record *)record)->binding_count;
    for (cursor = 0; (record = ordered_next(&t->vhost_order, &cursor));) {
        struct slice name = ((struct vhost *)record)->name, none = {0};
        if (vhost_find(t, name) == record && registry_find(t, REGISTRY_VHOST, none, name, none)) continue;
        err_set(err, ERR_CORRUPT, "topology: vhost '%.*s' is not found, or has no item", SLICE_FORMAT(name));
        return false;
    }
    for (uint32_t g = 0; g <= t->group_count + t->spare_count; g++) in_groups += t->group_queues[g];
    if (queues == t->queues.live && bindings == t->bindings.live && in_groups == queues + t->handovers.count)
        return true;
    err_set(err, ERR_CORRUPT, "topology: counts differ: queues %zu/%zu/%zu, bindings %zu/%zu", queues, t->queues.live,
            in_groups, bindings, t->bindings.live);
    return false;
}
