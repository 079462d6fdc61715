/* Keeps the MQTT messages behind a gap that their session's group had yet to forward, such as those with QoS 2.
 *
 * The targets keep the forwarded ones. Publishing those again would duplicate them, and replace newer retained messages.
 * A publish does not tell the number under which it is forwarded, so the two are matched by their contents. */
#include "base/hash.h"
#include "base/mem.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/mqtt_command.h"
#include "node/runtime/recovery/salvage_evidence.h"
#include "node/runtime/recovery/salvage_kafka.h"

enum { NUMBERS_PER_MS_BITS = 16 /* The numbers of forwarded messages follow the wall clock. */ };

/* The equal messages of one connection that have reached one target. */
struct arrivals {
    uint64_t *numbers; /* rising */
    size_t count, capacity, matched;
};

/* Returns 0 for a message of another protocol. */
static uint64_t fingerprint(const struct command_enqueue *c, struct mqtt_details *details)
{
    struct content content;
    if (!content_decode(c->content, &content) || !mqtt_details_read(content.mqtt, details)) return 0;
    uint64_t hash = hash_bytes(content.routing_key.data, content.routing_key.size, hash_slice(content.mqtt));
    return hash_bytes(content.body.data, content.body.size, hash) | 1;
}

static uint64_t key_of(uint64_t message, uint64_t target)
{
    return hash_u64(message ^ hash_u64(target & FORWARD_TO_EXCHANGES ? FORWARD_TO_EXCHANGES : target)) | 1;
}

static void note_arrival(struct salvage *s, uint64_t key, uint64_t number)
{
    struct arrivals *a = map_u64_get(&s->arrivals, key);
    if (!a) {
        a = mem_zalloc(sizeof *a);
        map_u64_set(&s->arrivals, key, a);
    }
    if (a->count && number <= a->numbers[a->count - 1]) return; /* A refused batch is sent again. */
    a->numbers = mem_grow(a->numbers, &a->capacity, a->count + 1, sizeof number);
    a->numbers[a->count++] = number;
}

static void note_forward(void *arg, const struct command *c)
{
    struct command_forward forward;
    struct command_enqueue enqueue;
    struct mqtt_details details;
    struct command one;
    if (c->type != COMMAND_FORWARD || !command_forward_decode(c->payload, &forward)) return;
    for (struct reader batch = reader_of(forward.batch); forward_batch_next(&batch, &one);) {
        if (!command_enqueue_decode(one.payload, &enqueue)) continue;
        evidence_note_forward(arg, forward.source & FORWARD_GROUP_MASK, one.number, enqueue.content);
        uint64_t message = fingerprint(&enqueue, &details);
        for (struct reader targets = reader_of(forward.targets); message && reader_left(&targets);)
            note_arrival(arg, key_of(message, reader_le64(&targets)), one.number);
    }
}

/* A target may have refused a batch, so only the source's record proves an arrival. */
static void note_taken(void *taken, const struct command *c)
{
    struct command_forwarded forwarded;
    if (c->type != COMMAND_FORWARDED || !command_forwarded_decode(c->payload, &forwarded)) return;
    uint64_t *number = map_u64_get(taken, key_of(0, forwarded.target));
    if (!number) {
        number = mem_zalloc(sizeof *number);
        map_u64_set(taken, key_of(0, forwarded.target), number);
    }
    if (forwarded.number > *number) *number = forwarded.number;
}

/* The logs are read again, because a target's checkpoint may cover an arrival. */
int salvage_find_arrivals(struct salvage *s)
{
    int code = 0;
    for (uint16_t shard = 0; !code && shard < s->settings->shard_count; shard++) {
        char path[LAYOUT_PATH_MAX];
        struct log_remains *all = mem_zalloc(s->group_count * sizeof *all);
        layout_path(path, s->settings->data_dir, s->settings->side, shard, "log");
        code = log_collect_remains(s->fs, path, all, s->group_count, s->err);
        for (uint32_t id = 0; id < s->group_count; id++) {
            salvage_visit_commands(&all[id], note_forward, s);
            salvage_visit_commands(&all[id], salvage_note_kafka_outcome, s);
            salvage_visit_commands(&all[id], note_taken, &s->groups[id].taken);
            log_remains_close(&all[id]);
        }
        mem_free(all);
    }
    return code;
}

void salvage_forget_arrivals(struct salvage *s)
{
    struct arrivals *a;
    for (size_t at = 0; (a = map_u64_next(&s->arrivals, &at, NULL));) {
        mem_free(a->numbers);
        mem_free(a);
    }
    map_u64_close(&s->arrivals);
    salvage_free_map(&s->kafka_outcomes);
    for (uint32_t id = 0; id < s->group_count; id++) salvage_free_map(&s->groups[id].taken);
}

bool salvage_target_has_taken(const struct salvage *s, uint32_t group, uint64_t target, uint64_t number)
{
    const uint64_t *taken = map_u64_get(&s->groups[group].taken, key_of(0, target));
    return taken && number <= *taken;
}

/* Uses up the first arrival that is not older than the publish. */
static bool has_arrived(struct salvage *s, struct publish_origin origin, uint64_t message, uint64_t target)
{
    struct arrivals *a = map_u64_get(&s->arrivals, key_of(message, target));
    while (a && a->matched < a->count) {
        uint64_t number = a->numbers[a->matched++];
        if (number >> NUMBERS_PER_MS_BITS >= origin.wall_ms)
            return salvage_target_has_taken(s, origin.group, target, number);
    }
    return false;
}

static bool is_forwarded(struct salvage *s, struct publish_origin origin, const struct command_enqueue *c,
                         const struct enqueue_store *store)
{
    struct mqtt_details details;
    uint64_t message = fingerprint(c, &details);
    if (!message || !details.stamp.generation) return false; /* Without a stamp, it does not list its queues. */
    if ((store->value & MQTT_RELAYS) || (details.retain && !(store->value & MQTT_STORES_APART)))
        return has_arrived(s, origin, message, FORWARD_TO_EXCHANGES);
    bool is_complete = !details.retain || has_arrived(s, origin, message, FORWARD_TO_EXCHANGES);
    for (struct reader r = reader_of(store->exchange); !r.failed && reader_left(&r);) {
        uint64_t queue = reader_varint(&r);
        if (topology_queue_by_id(s->topology, queue)) is_complete &= has_arrived(s, origin, message, queue);
    }
    return is_complete;
}

/* The client's own session may be lost, so the chunk's port gets one that ends with it. No client ID has a zero byte. */
bool salvage_prepare_publish(struct salvage *s, struct publish_origin origin, const struct command_enqueue *c,
                             struct chunk_writer *w)
{
    static const char name[] = "salvage";
    struct enqueue_store store;
    if (!(c->flags & ENQUEUE_MARKED) || !c->marks.store_count) return true;
    struct reader stores = reader_of(c->marks.stores);
    if (!enqueue_store_next(&stores, &store) || store.kind != ENQUEUE_STORE_ONCE) return true;
    if (is_forwarded(s, origin, c, &store)) return false;
    command_mqtt_encode(w, &(struct command_mqtt){.op = MQTT_OP_CONNECT,
                                                  .vhost_id = store.owner,
                                                  .number = UINT32_MAX,
                                                  .vhost = c->marks.vhost,
                                                  .name = slice_of(name, sizeof name)});
    command_mqtt_encode(w, &(struct command_mqtt){.op = MQTT_OP_PUBREL, .packet_id = (uint16_t)store.value});
    return true;
}
