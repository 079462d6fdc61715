/* Measures the kinds of state that a replica can limit, and tells whose are limited (strict_limit.h). */
#include "base/u64.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/trace.h"

enum { KIND_BITS = 3 }; /* the lowest of a key */
_Static_assert(STATE_KINDS <= 1 << KIND_BITS, "a key has its kind");

/* A packed slot with its copy in a manifest, and with the holes that packing leaves in the heap. */
enum { LISTED_MESSAGE_BYTES = 20 };

/* --- Measuring --- */

static uint64_t index_bytes(const struct queue_machine *m)
{
    return (m->queueing->listed_messages * LISTED_MESSAGE_BYTES) + queue_machine_unsaved_index_bytes(m);
}

static uint64_t queue_index_bytes(const struct queue *q)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < q->level_count; i++) {
        const struct level *l = q->levels[i];
        if (l) bytes += ((l->ready - l->slots_out) * LISTED_MESSAGE_BYTES) + (l->memory_ready * QUEUED_INDEX_BYTES);
    }
    return bytes;
}

static uint64_t annotation_bytes(const struct queue_machine *m)
{
    return m->queueing->annotation_bytes;
}

static uint64_t all_annotation_bytes(const struct queue_machine *m)
{
    return annotation_bytes(m) + forwarding_annotation_bytes(m);
}

static const struct kind {
    uint32_t flag;
    uint64_t (*bytes)(const struct queue_machine *m);
    uint64_t (*queue_bytes)(const struct queue *q);
    void (*list_others)(const struct queue_machine *m, usage_cb *each, void *arg);
} kinds[STATE_KINDS] = {
    [STATE_HALVES] = {1U << 25, halves_bytes, NULL, halves_list_owners},
    [STATE_PENDING] = {1U << 28, forwarding_unspilled_bytes, NULL, forwarding_list_unspilled},
    [STATE_OFFSETS] = {0, kafka_offsets_bytes, NULL, kafka_offsets_list_owners},
    [STATE_PRODUCERS] = {1U << 27, streams_producer_bytes, queue_stream_producer_bytes},
    [STATE_ANNOTATIONS] = {1U << 29, annotation_bytes, annotations_bytes_of},
    [STATE_ALL_ANNOTATIONS] = {1U << 30, all_annotation_bytes, annotations_bytes_of, forwarding_list_annotations},
    [STATE_LOOKAHEAD] = {1U << 31, lookahead_bytes, NULL, lookahead_list_owners},
    [STATE_INDEXES] = {0, index_bytes, queue_index_bytes},
};

uint64_t queue_machine_state_bytes(const struct queue_machine *m, enum state_kind kind)
{
    return kinds[kind].bytes(m);
}

void queue_machine_state_owners(const struct queue_machine *m, enum state_kind kind, usage_cb *each, void *arg)
{
    size_t count = kinds[kind].queue_bytes ? queue_machine_count(m) : 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t bytes = kinds[kind].queue_bytes(m->order[i]);
        if (bytes) each(arg, (struct slice){0}, m->order[i]->id, bytes);
    }
    if (kinds[kind].list_others) kinds[kind].list_others(m, each, arg);
}

/* --- Counting --- */

/* The channel that holds a delivery is charged for its slot, and for a page that only deliveries keep. */
static uint64_t without_deliveries(uint64_t bytes, uint64_t unacked, uint64_t retries, uint64_t sparse_page_bytes)
{
    if (!unacked && !retries) return bytes;
    uint64_t slots = (unacked + retries) * sizeof(struct slot);
    return bytes - u64_min(bytes, slots + (retries * 2 * sizeof(struct delayed)) + sparse_page_bytes);
}

uint64_t queue_machine_counted_bytes(const struct queue_machine *m)
{
    const struct queues_state *s = m->queueing;
    return without_deliveries(mem_owner_bytes(m->owners.total), s->unacked, s->retries, s->sparse_page_bytes);
}

void queue_machine_counted_owners(const struct queue_machine *m, usage_cb *each, void *arg)
{
    LIST_FOR(&m->owners.all, link) {
        const struct state_owner *o = LIST_ITEM(link, struct state_owner, link);
        const struct queue *q = o->name_size ? NULL : map_u64_get(&m->queues, o->queue);
        struct slice vhost = slice_of(o->name, o->name_size);
        uint64_t bytes = mem_owner_bytes(&o->memory), id = q && q->owed ? q->owed->source : o->queue;
        if (q) bytes = without_deliveries(bytes, q->unacked, q->delayed_count, q->sparse_page_bytes);
        if (bytes && !vhost.size && (!q || id != o->queue)) { /* A deleted queue has left dead letters, or a trace. */
            const struct queue_settings *route = queue_machine_dead_letter_settings(m, id, &(bool){false});
            const struct trace *trace = queue_machine_trace(m, id);
            if (route || trace) vhost = route ? route->origin.vhost : trace->settings.trace.vhost;
        }
        if (bytes) each(arg, vhost, id, bytes);
    }
    each(arg, (struct slice){0}, 0, mem_owner_bytes(m->owners.nobody));
}

/* --- Requests --- */

uint32_t state_flag(enum state_kind kind)
{
    return kinds[kind].flag;
}

uint64_t state_key_of_queue(enum state_kind kind, uint64_t queue)
{
    return (queue << KIND_BITS) | kind;
}

uint64_t state_key_of_vhost(enum state_kind kind, struct slice vhost)
{
    return state_key_of_queue(kind, hash_slice(vhost));
}

/* The size tells this form of COMMAND_WINDOW from the two older ones. */
void command_state_limit_encode(struct chunk_writer *w, uint32_t limit, struct slice owners)
{
    CHECK(limit || owners.size);
    chunk_writer_begin_command(w, 0, COMMAND_WINDOW, owners.size ? sizeof(uint64_t) + owners.size : sizeof limit);
    if (owners.size) buf_put_le64(&w->bytes, limit);
    else buf_put_le32(&w->bytes, limit);
    buf_put_slice(&w->bytes, owners);
}

void state_limit_derive(struct queue_machine *m)
{
    struct queues_state *state = m->queueing;
    map_u64_close(&state->limited_owners);
    state->limited_kinds = 0;
    for (unsigned kind = 0; kind < STATE_KINDS; kind++)
        if (state->limit_flags & kinds[kind].flag) state->limited_kinds |= 1U << kind;
    LIST_FOR(&m->ports.order, link) {
        struct reader r = reader_of(buf_slice(&LIST_ITEM(link, struct machine_port, base.link)->limited_owners));
        while (reader_left(&r)) {
            uint64_t key = reader_varint(&r);
            if (r.failed) break;
            map_u64_set(&state->limited_owners, key, m);
            state->limited_kinds |= 1U << (key % (1U << KIND_BITS));
        }
    }
    delayed_follow_limits(m);
}

bool queue_machine_limits_any(const struct queue_machine *m, enum state_kind kind)
{
    return m->queueing->limited_kinds >> kind & 1;
}

static bool limits_owner(const struct queue_machine *m, enum state_kind kind, uint64_t key)
{
    return (m->queueing->limit_flags & kinds[kind].flag) || map_u64_get(&m->queueing->limited_owners, key);
}

bool queue_machine_limits_vhost(const struct queue_machine *m, enum state_kind kind, struct slice vhost)
{
    CHECK(kind < STATE_PRODUCERS);
    return queue_machine_limits_any(m, kind) && limits_owner(m, kind, state_key_of_vhost(kind, vhost));
}

bool queue_machine_limits_queue(const struct queue_machine *m, enum state_kind kind, uint64_t queue)
{
    CHECK(kind >= STATE_PRODUCERS);
    return queue_machine_limits_any(m, kind) && limits_owner(m, kind, state_key_of_queue(kind, queue));
}

/* --- The manifest --- */

bool state_limits_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, link)
        if (LIST_ITEM(link, struct machine_port, base.link)->limited_owners.size) return true;
    return false;
}

void state_limits_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    LIST_FOR(&m->ports.order, link)
        buf_put_counted(b, buf_slice(&LIST_ITEM(link, struct machine_port, base.link)->limited_owners));
}

void state_limits_restore(struct queue_machine *m, struct reader *r)
{
    owners_charge_objects(m);
    LIST_FOR(&m->ports.order, link)
        buf_set(&LIST_ITEM(link, struct machine_port, base.link)->limited_owners, reader_counted(r));
    state_limit_derive(m);
}
