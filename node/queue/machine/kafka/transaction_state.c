/* Creates and destroys transactional IDs and shares, and keeps their timers and sizes. */
#include "base/heap.h"
#include "node/queue/machine/kafka/transactions.h"

static bool is_before(const void *left, const void *right)
{
    const struct kafka_holder *a = *(struct kafka_holder *const *)left, *b = *(struct kafka_holder *const *)right;
    if (a->due_ms != b->due_ms) return a->due_ms < b->due_ms;
    return a->producer != b->producer ? a->producer < b->producer : a->is_share < b->is_share;
}

static void placed(void *item, size_t index)
{
    (*(struct kafka_holder **)item)->timer_index = index;
}

static const struct heap_order timer_order = {sizeof(struct kafka_holder *), is_before, placed};

void kafka_holder_set_timer(struct queue_machine *m, struct kafka_holder *holder, uint64_t due_ms)
{
    holder->due_ms = due_ms;
    heap_update(&timer_order, (void *)m->kafka->holders, m->kafka->holder_count, holder->timer_index);
}

void kafka_holder_account(struct kafka_holder *holder, int64_t growth)
{
    CHECK((int64_t)holder->bytes + growth >= 0);
    holder->bytes += (uint64_t)growth;
    holder->vhost->bytes[KAFKA_OF_TRANSACTIONS] += (uint64_t)growth;
}

bool kafka_transactions_are_full(const struct kafka_call *call)
{
    const struct kafka_vhost *v = kafka_vhost_find(call->machine, call->command->vhost, call->command->vhost_id);
    return v && v->bytes[KAFKA_OF_TRANSACTIONS] >= KAFKA_VHOST_BYTES_MAX;
}

static void open_holder(struct queue_machine *m, struct kafka_holder *holder, struct sorted_set *set, struct slice key,
                        size_t name_size)
{
    struct kafka_state *state = m->kafka;
    CHECK(holder->producer);
    kafka_text_set(&holder->key, key);
    sorted_set_add(set, &holder->key);
    kafka_holder_account(holder, (int64_t)(KAFKA_TRANSACTION_OVERHEAD + name_size));
    state->holders = (struct kafka_holder **)heap_push(&timer_order, (void *)state->holders, &state->holder_count,
                                                       &state->holder_capacity, (const void *)&holder);
}

/* --- Transactional IDs --- */

struct kafka_transactional_id *kafka_id_find(const struct kafka_call *call)
{
    const struct kafka_vhost *v = kafka_vhost_find(call->machine, call->command->vhost, call->command->vhost_id);
    if (!v) return NULL;
    return (struct kafka_transactional_id *)sorted_set_find(&v->transactional_ids, call->step.producer.transactional_id);
}

static uint64_t unused_producer(const struct queue_machine *m, uint64_t producer)
{
    while (map_u64_get(&m->kafka->ids_by_producer, producer)) producer = (producer % INT64_MAX) + 1;
    return producer;
}

struct kafka_transactional_id *kafka_id_create(struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                               struct slice name, uint64_t producer)
{
    owners_charge_vhost(m, vhost);
    struct kafka_transactional_id *id = mem_zalloc(sizeof *id);
    id->base = (struct kafka_holder){.vhost = kafka_vhost_acquire(m, vhost, vhost_id),
                                     .producer = unused_producer(m, producer)};
    open_holder(m, &id->base, &id->base.vhost->transactional_ids, name, name.size);
    map_u64_set(&m->kafka->ids_by_producer, id->base.producer, id);
    return id;
}

void kafka_id_set_producer(struct queue_machine *m, struct kafka_transactional_id *id, uint64_t producer)
{
    producer = unused_producer(m, producer);
    map_u64_remove(&m->kafka->ids_by_producer, id->base.producer);
    map_u64_set(&m->kafka->ids_by_producer, producer, id);
    id->base.producer = producer;
    kafka_holder_set_timer(m, &id->base, id->base.due_ms);
}

bool kafka_id_lacks_part(struct kafka_transactional_id *id, struct kafka_transaction_part part, bool adds)
{
    size_t low = 0, high = id->part_count;
    while (low < high) {
        size_t middle = low + ((high - low) / 2);
        struct kafka_transaction_part other = id->parts[middle];
        if (other.group == part.group && other.stream == part.stream) return false;
        if (other.group != part.group ? other.group < part.group : other.stream < part.stream) low = middle + 1;
        else high = middle;
    }
    if (!adds) return true;
    id->parts = mem_grow(id->parts, &id->part_capacity, id->part_count + 1, sizeof part);
    memmove(id->parts + low + 1, id->parts + low, (id->part_count++ - low) * sizeof part);
    id->parts[low] = part;
    kafka_holder_account(&id->base, sizeof part);
    return true;
}

void kafka_id_clear_parts(struct kafka_transactional_id *id)
{
    kafka_holder_account(&id->base, -(int64_t)(id->part_count * sizeof *id->parts));
    mem_free(id->parts);
    id->parts = NULL;
    id->part_count = id->part_capacity = 0;
}

/* --- Shares --- */

struct kafka_share *kafka_share_find(const struct queue_machine *m, uint64_t producer)
{
    uint64_t key = __builtin_bswap64(producer);
    return (struct kafka_share *)sorted_set_find(&m->kafka->shares, slice_of(&key, sizeof key));
}

struct kafka_share *kafka_share_create(struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                       struct slice name, uint64_t producer)
{
    uint64_t key = __builtin_bswap64(producer);
    owners_charge_vhost(m, vhost);
    struct kafka_share *share = mem_zalloc(sizeof *share);
    share->base =
        (struct kafka_holder){.vhost = kafka_vhost_acquire(m, vhost, vhost_id), .producer = producer, .is_share = true};
    open_holder(m, &share->base, &m->kafka->shares, slice_of(&key, sizeof key), name.size);
    kafka_text_set(&share->name, name);
    list_init(&share->offsets);
    return share;
}

/* --- Both --- */

void kafka_holder_destroy(struct queue_machine *m, struct kafka_holder *holder)
{
    if (holder->is_share) {
        struct kafka_share *share = (struct kafka_share *)holder;
        kafka_pending_end(m, share, false);
        kafka_set_remove(&m->kafka->shares, holder->key);
        buf_close(&share->streams);
        mem_free((void *)share->name.data);
    } else {
        kafka_id_clear_parts((struct kafka_transactional_id *)holder);
        kafka_set_remove(&holder->vhost->transactional_ids, holder->key);
        map_u64_remove(&m->kafka->ids_by_producer, holder->producer);
    }
    heap_remove(&timer_order, (void *)m->kafka->holders, &m->kafka->holder_count, holder->timer_index);
    kafka_holder_account(holder, -(int64_t)holder->bytes);
    kafka_vhost_release(m, holder->vhost);
    mem_free((void *)holder->key.data);
    mem_free(holder);
}

/* Every timer moves by the same time, so the heap keeps its order. */
void kafka_transactions_skip_downtime(struct queue_machine *m, uint64_t downtime_ms)
{
    for (size_t i = 0; i < m->kafka->holder_count; i++) m->kafka->holders[i]->due_ms += downtime_ms;
}
