/* /api/vhosts */
#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/booleans.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/peers.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/http/stats/stream_reads.h"
#include "node/http/stats/vhost_publishes.h"
#include "router/queue_defaults.h"
#include "router/vhost_defaults.h"

static struct item_name name_of(struct slice vhost)
{
    return (struct item_name){.kind = REGISTRY_VHOST, .name = vhost};
}

/* --- showing --- */

enum { NAMED_QUEUES_MAX = 500 /* queues_here() takes this many IDs, or none for all queues. */ };

struct vhost_sum {
    struct stats stats;
    uint64_t dead_letters_pending;
    json_t *remote; /* the counts of the queues without a replica on this node; may be NULL */
    size_t omitted; /* such queues whose leader has not replied */
    uint8_t name[];
};

struct queue_sums {
    struct map_str vhosts; /* name -> struct vhost_sum */
    struct map_u64 absent; /* key_of() a queue without a replica on this node -> struct vhost_sum */
    struct buf absent_ids;
    bool has_streams;
    struct stat_table *publishes; /* may be NULL */
};

static uint64_t key_of(struct slice vhost, struct slice queue)
{
    return hash_bytes(queue.data, queue.size, hash_slice(vhost)) | 1;
}

static void add_queues(void *arg, const struct queue_list *part)
{
    struct queue_sums *sums = arg;
    for (const struct queue_facts *q = part->items; q < part->items + part->count; q++) {
        struct slice name = queue_vhost(part, q);
        struct vhost_sum *sum = map_str_get(&sums->vhosts, name);
        if (!sum) {
            sum = mem_zalloc(sizeof *sum + name.size);
            memcpy(sum->name, name.data, name.size);
            map_str_set(&sums->vhosts, slice_of(sum->name, name.size), sum);
        }
        stats_add_to_vhost(&sum->stats, &q->stat, q->is_log);
        sum->dead_letters_pending += q->stat.dead_letters_pending;
        sums->has_streams = sums->has_streams || q->is_log;
        if (q->here) continue;
        sum->omitted++;
        map_u64_set(&sums->absent, key_of(name, queue_name(part, q)), sum);
        if (sums->absent.count <= NAMED_QUEUES_MAX) buf_printf(&sums->absent_ids, "%llu ", (unsigned long long)q->id);
        else buf_clear(&sums->absent_ids);
    }
}

/* Takes queues as their leaders show them. The messages of a stream are no backlog, so only its statistics and
 * the copies that wait for a queue count. */
static void add_remote_queues(void *arg, json_t *batch)
{
    static const char *const members[] = {"message_stats",
                                          "messages_dlx",
                                          "messages",
                                          "messages_details",
                                          "messages_ready",
                                          "messages_ready_details",
                                          "messages_unacknowledged",
                                          "messages_unacknowledged_details"};
    struct queue_sums *sums = arg;
    const json_t *queue;
    for (size_t i = 0; (queue = json_array_get(batch, i)); i++) {
        struct vhost_sum *sum =
            map_u64_remove(&sums->absent, key_of(json_text(queue, "vhost"), json_text(queue, "name")));
        if (!sum) continue;
        sum->omitted--;
        json_t *counts = json_object();
        size_t count = slice_is(json_text(queue, "type"), "stream") ? 2 : sizeof members / sizeof *members;
        for (size_t k = 0; k < count; k++) json_object_set(counts, members[k], json_object_get(queue, members[k]));
        if (!sum->remote) sum->remote = json_object();
        json_sum(sum->remote, counts);
        json_decref(counts);
        json_object_del(json_object_get(sum->remote, "message_stats"), "publish"); /* See vhost_publishes.h. */
        json_object_del(json_object_get(sum->remote, "message_stats"), "publish_details");
    }
    json_decref(batch);
}

static void queue_sums_open(struct queue_sums *sums, struct request *r, struct slice vhost)
{
    *sums = (struct queue_sums){.publishes = vhost_publishes_everywhere(r, vhost)};
    if (r->view.stats) queue_list_each(r->http, vhost, NULL, add_queues, sums);
    if (sums->absent.count)
        peers_each(r, "queues", buf_slice(&sums->absent_ids), (struct sink){add_remote_queues, sums});
}

static void queue_sums_close(struct queue_sums *sums)
{
    struct vhost_sum *sum;
    struct slice name;
    for (size_t at = 0; (sum = map_str_next(&sums->vhosts, &at, &name));) {
        json_decref(sum->remote);
        mem_free(sum);
    }
    stat_table_destroy(sums->publishes);
    map_u64_close(&sums->absent);
    buf_close(&sums->absent_ids);
    map_str_close(&sums->vhosts);
}

static void put_counts(json_t *o, struct request *r, const struct queue_sums *queues)
{
    struct slice name = slice_json(json_object_get(o, "name"));
    struct stats stats = {0};
    struct buf key = {0};
    if (!r->view.stats) return;
    const struct vhost_sum *sum = map_str_get(&queues->vhosts, name);
    if (sum) stats = sum->stats;
    json_put_stat(o, STAT_MESSAGES, &stats);
    json_put_stat(o, STAT_READY, &stats);
    json_put_stat(o, STAT_UNACKED, &stats);
    json_t *messages = message_stats_json(&stats);
    buf_printf(&key, "vhost %.*s", (int)name.size, (const char *)name.data);
    buf_put_u8(&key, 0);
    sampler_details(r->http->sampler, (const char *)key.data, &r->view, RANGE_LENGTHS, o);
    sampler_details(r->http->sampler, (const char *)key.data, &r->view, RANGE_MSG_RATES, messages);
    vhost_publishes_add(queues->publishes, name, messages);
    json_put(o, "message_stats", messages);
    if (sum && sum->dead_letters_pending) json_put(o, "messages_dlx", json_number(sum->dead_letters_pending));
    if (sum && sum->remote) json_sum(o, sum->remote);
    if (sum && sum->omitted) json_put(o, "omitted_queues", json_number(sum->omitted));
    buf_close(&key);
}

/* The other nodes are asked only if there are streams. Returns NULL otherwise. */
static struct stat_table *find_stream_reads(struct request *r, const struct queue_sums *queues)
{
    struct stat_scope scope = {.kind = slice_str(READS_OF_VHOST), .vhost = r->captures[0]};
    return queues->has_streams ? stream_reads_everywhere(r, scope) : NULL;
}

static void put_quotas(struct shard *s, void *vhosts)
{
    json_t *vhost;
    for (size_t i = 0; (vhost = json_array_get(vhosts, i)); i++) {
        struct quota_usage quota = quota_usage_of(shard_broker(s), slice_json(json_object_get(vhost, "name")));
        if (quota.limit_bytes >= 0) json_put(vhost, "storage_quota", quota_json(&quota));
    }
}

/* Adds what only a shard knows to each of the `vhosts`. Asking it for each would cost more than all the rest. */
static void put_states(struct request *r, json_t *vhosts)
{
    struct members members;
    json_t *state = json_object();
    members_open(r->http, &members);
    for (unsigned i = 0; i < NODE_IDS; i++)
        if (members.names[i]) json_put(state, members.names[i], json_string(members.up[i] ? "running" : "nodedown"));
    members_close(&members);
    for (size_t i = 0; i < json_array_size(vhosts); i++) json_object_set(json_array_get(vhosts, i), "cluster_state", state);
    json_decref(state);
    shard_call_any(node_shard(r->http->params.node, 0), put_quotas, vhosts);
}

static void set_missing(json_t *o, const char *name, json_t *value)
{
    if (json_object_get(o, name)) json_decref(value);
    else json_put(o, name, value);
}

/* Moves the item as stored; what RabbitMQ's tools look for is always there. */
static json_t *show(struct request *r, json_t *o, const struct queue_sums *queues, struct stat_table *stream_reads)
{
    static const char *const described[] = {"description", "tags", "default_queue_type"};
    json_t *metadata = json_object();
    set_missing(o, "description", json_string(""));
    set_missing(o, "tags", json_array());
    set_missing(o, "default_queue_type", json_string("undefined"));
    set_missing(o, "tracing", json_false());
    set_missing(o, "protected_from_deletion", json_false());
    for (size_t i = 0; i < sizeof described / sizeof described[0]; i++)
        json_object_set(metadata, described[i], json_object_get(o, described[i]));
    json_put(o, "metadata", metadata);
    put_counts(o, r, queues);
    stream_reads_add(stream_reads, READS_OF_VHOST, slice_json(json_object_get(o, "name")), o);
    return o;
}

struct vhost_listing {
    struct request *request;
    const struct listing *listing; /* NULL: every name is wanted. */
    size_t total;
    struct sink sink;
    struct queue_sums queues;
    struct stat_table *stream_reads;
};

static void add_vhosts(void *arg, json_t *batch)
{
    struct vhost_listing *v = arg;
    put_states(v->request, batch);
    for (size_t i = 0; i < json_array_size(batch); i++) {
        json_t *one = json_array_get(batch, i);
        struct slice name = slice_json(json_object_get(one, "name"));
        if (!caller_sees(v->request, name)) continue;
        v->total++;
        if (!v->listing || listing_wants(v->listing, name))
            v->sink.add(v->sink.self, json_pack("[o]", show(v->request, json_incref(one), &v->queues, v->stream_reads)));
    }
    json_decref(batch);
}

/* Returns how many vhosts the caller sees, whatever their names. */
static size_t each_vhost(struct request *r, const struct listing *listing, struct sink sink)
{
    struct vhost_listing v = {.request = r, .listing = listing, .sink = sink};
    queue_sums_open(&v.queues, r, (struct slice){0});
    v.stream_reads = find_stream_reads(r, &v.queues);
    items_each(r->http, name_of((struct slice){0}), (struct sink){add_vhosts, &v});
    stat_table_destroy(v.stream_reads);
    queue_sums_close(&v.queues);
    return v.total;
}

void vhosts_each_seen(struct request *r, struct sink sink)
{
    each_vhost(r, NULL, sink);
}

void api_vhosts_list(struct request *r, struct answer *a)
{
    struct listing listing;
    if (!listing_open(&listing, r, a)) return;
    listing_begin(&listing, "name");
    size_t total = each_vhost(r, &listing, listing_prepared_sink(&listing, NULL));
    listing_finish(&listing, listing.count, total, a);
}

void api_vhost_get(struct request *r, struct answer *a)
{
    struct queue_sums queues;
    if (!vhost_answer(r, r->captures[0], a)) return;
    json_t *o = item_get(r->http, name_of(r->captures[0]));
    if (!o) o = json_object();
    json_put(o, "name", json_slice(r->captures[0]));
    queue_sums_open(&queues, r, r->captures[0]);
    struct stat_table *reads = find_stream_reads(r, &queues);
    json_t *alone = json_pack("[O]", o);
    put_states(r, alone);
    json_decref(alone);
    show(r, o, &queues, reads);
    stat_table_destroy(reads);
    answer_json(a, columns_of(o, request_query(r, "columns")));
    queue_sums_close(&queues);
    json_decref(o);
}

/* --- changing --- */

json_t *vhost_value(const json_t *body, json_t *value)
{
    static const struct {
        const char *name;
        bool is_boolean;
    } members[] = {{"description"}, {"default_queue_type"}, {"tracing", true}, {"protected_from_deletion", true}};
    const json_t *metadata = json_object_get(body, "metadata"), *tags = json_object_get(body, "tags");
    if (!value) value = json_object();
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        json_t *given = json_object_get(body, members[i].name);
        if (!given) given = json_object_get(metadata, members[i].name);
        if (members[i].is_boolean) given = boolean_from_text(given);
        if (given && !json_is_null(given)) json_object_set(value, members[i].name, given);
    }
    static const char *const defaults[] = {VHOST_CONSUMER_TIMEOUT_MEMBER, QUEUE_DEFAULTS_MEMBER};
    for (size_t i = 0; i < sizeof defaults / sizeof defaults[0]; i++) {
        json_t *given = json_object_get(body, defaults[i]);
        if (json_is_null(given)) json_object_del(value, defaults[i]);
        else if (given) json_object_set(value, defaults[i], given);
    }
    if (json_object_get(body, "defaultqueuetype")) /* rabbitmqadmin drops underscores */
        json_object_set(value, "default_queue_type", json_object_get(body, "defaultqueuetype"));
    if (!tags) tags = json_object_get(metadata, "tags");
    if (tags || !json_object_get(value, "tags")) json_put(value, "tags", words_of(tags));
    const json_t *type = json_object_get(value, "default_queue_type");
    if (slice_is(slice_json(type), "undefined")) json_object_del(value, "default_queue_type");
    return value;
}

/* Who makes a vhost may do everything in it. */
void api_vhost_put(struct request *r, struct answer *a)
{
    struct slice name = r->captures[0];
    json_t *before = item_get(r->http, name_of(name));
    bool created = !before;
    if (!name_fits(name, a)) {
        json_decref(before);
        return;
    }
    if (!item_set(r, name_of(name), vhost_value(r->body, before), a)) return;
    struct item_name permission = {REGISTRY_PERMISSION, name, slice_str(r->caller.user), {0}};
    /* An internal user with the name of another backend's user is somebody else. */
    bool external = r->caller.identity.authz == AUTH_BACKEND_LDAP ||
                    (r->caller.identity.authz != AUTH_BACKEND_INTERNAL &&
                     access_realm(&r->caller.identity) != AUTH_BACKEND_INTERNAL);
    if (created && !r->is_dry_run && !external && !r->trusted && /* the local socket is nobody whom permissions could be given */
        !item_set(r, permission, json_pack("{s:s, s:s, s:s}", "configure", ".*", "write", ".*", "read", ".*"), a))
        return;
    answer_done(a, created);
}

void api_vhost_delete(struct request *r, struct answer *a)
{
    item_delete(r, name_of(r->captures[0]), a);
}

static void protect(struct request *r, bool protected, struct answer *a)
{
    json_t *value = item_get(r->http, name_of(r->captures[0]));
    if (!value) {
        answer_not_found(a);
        return;
    }
    json_put(value, "protected_from_deletion", json_boolean(protected));
    if (item_set(r, name_of(r->captures[0]), value, a)) answer_done(a, false);
}

void api_vhost_protect(struct request *r, struct answer *a)
{
    protect(r, true, a);
}

void api_vhost_unprotect(struct request *r, struct answer *a)
{
    protect(r, false, a);
}

/* A vhost runs wherever its cluster does. */
void api_vhost_start(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) answer_done(a, false);
}
