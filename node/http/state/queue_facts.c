#include "node/http/state/queue_facts.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/interruption.h"
#include "node/http/request/listing.h"
#include "node/http/state/fair_keys.h"
#include "node/http/state/log_readers.h"
#include "node/http/state/shards.h"
#include "node/queue/machine/single_active.h"
#include "node/queue/machine/usage.h"
#include "node/queue/leader/leader.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/kafka_consumers.h"
#include "router/creator.h"
#include "router/policy.h"
#include "router/vhost_objects.h"

enum { SEARCH_ROUNDS_MAX = 8 };

/* Looks for queues on the shards of their Raft groups. */
struct search {
    struct queue_list *list;
    struct slice vhost, name;
    const uint64_t *ids; /* NULL: one queue is wanted, by its name */
    size_t count;
    enum { QUEUE_UNSEEN, QUEUE_SEEN, QUEUE_ADDED } *states;
    bool takes_any_shard;
};

struct walk {
    const struct listing *listing;
    struct slice vhost;
    uint64_t cursor, ids[HTTP_SLICE];
    size_t count, total;
    bool more;
};

static char *name_of(const struct registry_item *item)
{
    return item ? mem_strndup((const char *)item->name.data, item->name.size) : NULL;
}

static void omit_lifted_limits(json_t *definition, const struct topology *t, const struct queue_record *stream)
{
    struct queue_settings settings;
    if (!policy_queue_arguments(t, stream, &settings) || settings.compaction.mode != COMPACTION_ONLY) return;
    json_object_del(definition, "max-age");
    json_object_del(definition, "max-length-bytes");
}

static void learn_policies(struct queue_facts *q, const struct topology *t, const struct queue_record *record)
{
    struct policy_match match;
    policy_of_queue(t, record, &match);
    if (match.policy || match.operator_policy || match.is_combined) q->definition = policy_in_force(record, &match);
    if (q->definition && record->is_log) omit_lifted_limits(q->definition, t, record);
    q->policy = name_of(match.policy);
    q->operator_policy = name_of(match.operator_policy);
    q->combined_policies = policy_combined_names(&match);
}

struct queue_ages queue_ages_now(struct shard *s, uint32_t group, uint64_t queue)
{
    struct broker *b = shard_broker(s);
    return queue_machine_ages(broker_queues(b, group), queue, group_machine_ms_at(broker_group(b, group), shard_now_ms(s)));
}

json_t *age_json(uint64_t ms)
{
    return ms == AGE_UNKNOWN ? json_null() : json_real((double)ms / 1000);
}

static void learn_consumers(struct queue_facts *q, const struct queue_machine *m)
{
    const struct queue_settings *settings = queue_machine_settings(m, q->id);
    struct consumer_stat consumer;
    if (!settings) return;
    q->delivery_limit = settings->delivery_limit;
    q->is_compacted = settings->compaction.mode != COMPACTION_OFF;
    bool is_single = queue_machine_single_active(m, q->id, &consumer);
    if (is_single ? !consumer.active : !queue_machine_next_consumer(m, q->id, &(uint64_t){0}, &consumer)) return;
    if (consumer.flags & ATTACH_EXCLUSIVE) q->exclusive_tag = json_slice(consumer.tag);
    if (is_single) q->single_active_tag = json_slice(consumer.tag);
}

static void learn_messages(struct queue_facts *q, const struct queue_machine *m)
{
    uint64_t ready[QUEUE_PRIORITIES_MAX];
    queue_machine_stat(m, q->id, &q->stat);
    q->waiting_reason = queue_machine_waiting_reason(m, q->id);
    q->has_ledger = machine_is_accounting(m);
    if (q->is_log) queue_machine_log_ends(m, q->id, &q->ends);
    if (q->is_log) q->offset_gaps = log_gaps_json(m, q->id);
    if (q->is_log) q->unreadable = log_unreadable_json(m, q->id);
    q->head_timestamp = queue_machine_head_timestamp(m, q->id);
    q->fair_keys = fair_keys_json(m, q->id);
    unsigned count = queue_machine_priorities(m, q->id, ready);
    if (count <= 1) return;
    q->priority_count = count;
    q->priorities = mem_alloc(count * sizeof *q->priorities);
    memcpy(q->priorities, ready, count * sizeof *q->priorities);
}

/* Where replicas are; on a node without one, where they belong. */
static void learn_replicas(struct queue_facts *q, struct shard *s)
{
    struct group *group = broker_group(shard_broker(s), q->group);
    struct group_status status = {0};
    if (group) group_status(group, &status);
    for (uint32_t i = 0; i < status.member_count; i++) {
        if (status.witness[i]) continue;
        bool near = !status.leads || status.match_index[i] + GROUP_ENTRIES_IN_FLIGHT_MAX >= status.last_index;
        q->replicas[q->replica_count++] = status.members[i].node;
        if (near && status.members[i].role == GROUP_VOTER)
            q->synchronised |= UINT64_C(1) << (status.members[i].node & 63);
    }
    if (q->replica_count) return;
    q->replica_count = (uint8_t)shard_replicas(s, q->group, q->replicas);
    for (uint32_t i = 0; i < q->replica_count; i++) q->synchronised |= UINT64_C(1) << (q->replicas[i] & 63);
}

static void add(struct queue_list *l, struct shard *s, const struct queue_record *record)
{
    if (l->count == l->capacity) l->items = mem_grow(l->items, &l->capacity, l->count + 1, sizeof *l->items);
    struct queue_facts *q = &l->items[l->count++];
    struct queue_machine *m = broker_queues(shard_broker(s), record->group);
    if (m && alarms_replica_may_lag(shard_broker(s), record->group)) m = NULL;
    *q = (struct queue_facts){.id = record->id,
                              .group = record->group,
                              .leader = broker_leader(shard_broker(s), record->group),
                              .owner = record->owner,
                              .paused = record->paused,
                              .durable = record->durable,
                              .exclusive = record->exclusive,
                              .auto_delete = record->auto_delete,
                              .is_log = record->is_log,
                              .delivery_limit = QUEUE_NO_LIMIT};
    struct slice creator = creator_of_queue(record);
    if (creator.size) q->creator = mem_strndup((const char *)creator.data, creator.size);
    learn_replicas(q, s);
    struct host *led = q->is_log ? host_of_led_group(shard_broker(s), q->group) : NULL;
    q->in_sync = led ? host_update_in_sync(led) : q->synchronised;
    learn_policies(q, broker_topology(shard_broker(s)), record);
    q->quota = quota_usage_of(shard_broker(s), record->vhost);
    q->here = m != NULL;
    if (m) learn_messages(q, m);
    if (m) learn_consumers(q, m);
    q->ages = m ? queue_ages_now(s, q->group, q->id) : (struct queue_ages){AGE_UNKNOWN, AGE_UNKNOWN, AGE_UNKNOWN};
    q->stat.consumers += kafka_consumers_of_stream(shard_broker(s), q->id);
    q->vhost_at = l->texts.size;
    buf_put_slice(&l->texts, record->vhost);
    q->name_at = l->texts.size;
    buf_put_slice(&l->texts, record->name);
    q->arguments_at = l->texts.size;
    buf_put_slice(&l->texts, record->arguments);
    q->end = l->texts.size;
}

static void search_shard(struct shard *s, void *arg)
{
    struct search *x = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    for (size_t i = 0; i < x->count; i++) {
        if (x->states[i] == QUEUE_ADDED) continue;
        const struct queue_record *record = x->ids ? topology_queue_by_id(t, x->ids[i]) : topology_queue(t, x->vhost, x->name);
        if (!record) continue;
        bool is_here = x->takes_any_shard || record->group % shard_settings(s)->shard_count == shard_id(s);
        x->states[i] = is_here ? QUEUE_ADDED : QUEUE_SEEN;
        if (is_here) add(x->list, s, record);
    }
}

/* The shards are visited in turn, so a queue that moves between them can be on two, or on none. In the last round, it is
 * rather shown without its statistics than left out. */
static void search(struct http *h, struct search x)
{
    *x.list = (struct queue_list){0};
    x.states = mem_zalloc(x.count * sizeof *x.states);
    bool is_missing = x.count > 0;
    for (unsigned round = 1; is_missing; round++) {
        x.takes_any_shard = round == SEARCH_ROUNDS_MAX;
        each_shard(h, search_shard, &x);
        is_missing = false;
        for (size_t i = 0; i < x.count; i++) {
            if (x.states[i] != QUEUE_SEEN) continue;
            x.states[i] = QUEUE_UNSEEN;
            is_missing = true;
        }
    }
    mem_free(x.states);
}

static void next_ids(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *record = NULL;
    w->count = 0;
    for (unsigned i = 0; i < HTTP_SLICE && (record = vhost_next_queue(t, w->vhost, &w->cursor)); i++) {
        if (topology_is_reply_queue(record->name)) continue;
        w->total++;
        if (!w->listing || listing_wants(w->listing, record->name)) w->ids[w->count++] = record->id;
    }
    w->more = record != NULL;
}

json_t *quota_json(const struct quota_usage *quota)
{
    return json_pack("{s:I, s:I, s:b}", "limit_bytes", (json_int_t)quota->limit_bytes, "used_bytes",
                     (json_int_t)quota->used_bytes, "reached", quota->is_reached);
}

void queue_list_open(struct queue_list *l, struct http *h, struct slice vhost, struct slice name)
{
    search(h, (struct search){.list = l, .vhost = vhost, .name = name, .count = 1});
}

void queue_list_open_ids(struct queue_list *l, struct http *h, const uint64_t *ids, size_t count)
{
    search(h, (struct search){.list = l, .ids = ids, .count = count});
}

size_t queue_list_each(struct http *h, struct slice vhost, const struct listing *listing, queue_list_visitor *visit,
                       void *arg)
{
    struct walk w = {.listing = listing, .vhost = vhost};
    do {
        struct queue_list part;
        shard_call_any(node_shard(h->params.node, 0), next_ids, &w);
        queue_list_open_ids(&part, h, w.ids, w.count);
        w.total -= w.count - part.count;
        if (part.count) visit(arg, &part);
        queue_list_close(&part);
    } while (w.more && !http_is_interrupted(h));
    return w.total;
}

void queue_list_close(struct queue_list *l)
{
    for (size_t i = 0; i < l->count; i++) {
        mem_free(l->items[i].policy);
        mem_free(l->items[i].operator_policy);
        mem_free(l->items[i].priorities);
        mem_free(l->items[i].creator);
        json_decref(l->items[i].exclusive_tag);
        json_decref(l->items[i].single_active_tag);
        json_decref(l->items[i].fair_keys);
        json_decref(l->items[i].offset_gaps);
        json_decref(l->items[i].unreadable);
        json_decref(l->items[i].definition);
        json_decref(l->items[i].combined_policies);
    }
    mem_free(l->items);
    buf_close(&l->texts);
}

struct slice queue_vhost(const struct queue_list *l, const struct queue_facts *q)
{
    return slice_of(l->texts.data + q->vhost_at, q->name_at - q->vhost_at);
}

struct slice queue_name(const struct queue_list *l, const struct queue_facts *q)
{
    return slice_of(l->texts.data + q->name_at, q->arguments_at - q->name_at);
}

struct slice queue_arguments_of(const struct queue_list *l, const struct queue_facts *q)
{
    return slice_of(l->texts.data + q->arguments_at, q->end - q->arguments_at);
}
