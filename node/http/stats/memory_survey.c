#include "node/http/stats/memory_survey.h"

#include "base/mem.h"
#include "base/u64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/protocols/common/connection/conn.h"
#include "node/queue/port/fanout.h"
#include "node/queue/port/unacked_budget.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/socket_memory.h"

enum { DELIVERY_TAG_BYTES = 64 }; /* in the channel; the queue's part counts for the queue */

enum purpose { MESSAGES, QUEUES, DEFINITIONS, CONNECTIONS, CHANNELS, PUBLISHES, DELIVERIES, PURPOSES };
static const char *const purpose_names[PURPOSES] = {"messages", "queues",    "definitions", "connections",
                                                    "channels", "publishes", "deliveries"};

/* Of a vhost or a user. */
struct sum {
    uint64_t bytes, connections, queues;
    uint8_t name[];
};

struct survey {
    uint64_t bytes[PURPOSES];
    json_t *connections, *queues;
    struct map_str vhosts, users;
    uint64_t cursor;
    uint32_t group;
    uint64_t body_bytes; /* of the group's queues together, which counts a shared body for each */
    bool more;
};

/* Returns a new row in its place among the largest, which `top` owns, or NULL if it is too small for that. */
static json_t *rank(json_t *top, struct slice name, uint64_t bytes)
{
    size_t at = json_array_size(top);
    while (at && (uint64_t)json_integer_value(json_object_get(json_array_get(top, at - 1), "bytes")) < bytes) at--;
    if (at >= MEMORY_TOP_COUNT) return NULL;
    json_t *row = json_pack("{s:o, s:o}", "name", json_slice(name), "bytes", json_number(bytes));
    json_array_insert_new(top, at, row);
    if (json_array_size(top) > MEMORY_TOP_COUNT) json_array_remove(top, MEMORY_TOP_COUNT);
    return row;
}

static void add_to(struct map_str *sums, struct slice name, uint64_t bytes, uint64_t connections, uint64_t queues)
{
    if (!name.size) return;
    struct sum *sum = map_str_get(sums, name);
    if (!sum) {
        sum = mem_zalloc(sizeof *sum + name.size);
        memcpy(sum->name, name.data, name.size);
        map_str_set(sums, slice_of(sum->name, name.size), sum);
    }
    sum->bytes += bytes;
    sum->connections += connections;
    sum->queues += queues;
}

/* Frees the sums. */
static json_t *largest_of(struct map_str *sums)
{
    json_t *top = json_array();
    struct slice name;
    struct sum *sum;
    for (size_t at = 0; (sum = map_str_next(sums, &at, &name));) {
        json_t *row = rank(top, name, sum->bytes);
        if (row) {
            json_put(row, "connections", json_number(sum->connections));
            json_put(row, "queues", json_number(sum->queues));
        }
        mem_free(sum);
    }
    map_str_close(sums);
    return top;
}

static uint64_t share_of(uint64_t bytes, uint64_t resident, uint64_t counted)
{
    return counted > resident ? (uint64_t)((double)bytes * (double)resident / (double)counted) : bytes;
}

/* The connections of a shard divide the memory of its pool by how much of it they have yet to read. */
static uint64_t output_memory(const struct conn *conn)
{
    const struct output_account *account = &conn->session.account;
    uint64_t own = conn_output_size(conn);
    if (!account->pool) return own;
    return own - u64_min(conn->large_bytes, account->bytes) +
           share_of(account->bytes, account->pool->bytes, account->pool->held_bytes);
}

static void add_connection(struct shard *s, const struct shard_connection_info *info, void *arg)
{
    struct survey *survey = arg;
    const struct conn *conn = conn_of(info->handle);
    const struct object_account *account = conn->principal->account;
    struct session_channel_info channel;
    uint64_t consumers = 0, unacked = 0, total = info->socket_bytes;
    for (uint64_t at = 0; session_next_channel(info->handle, &at, &channel);) {
        consumers += channel.consumers;
        unacked += channel.unacked;
    }
    uint64_t bytes[PURPOSES] = {
        [CONNECTIONS] = account ? account->connection_bytes : 0,
        [CHANNELS] = shard_object_budget(s)->measure(info->handle) + unacked * DELIVERY_TAG_BYTES,
        [PUBLISHES] = conn_unfinished_bytes(conn) + admission_resident_bytes(info->broker),
        [DELIVERIES] = output_memory(conn),
    };
    for (unsigned i = 0; i < PURPOSES; i++) {
        survey->bytes[i] += bytes[i];
        total += bytes[i];
    }
    add_to(&survey->vhosts, info->session.vhost, total, 1, 0);
    add_to(&survey->users, info->session.user, total, 1, 0);
    json_t *row = rank(survey->connections, slice_str(info->session.peer), total);
    if (!row) return;
    json_put(row, "user", json_slice(info->session.user));
    json_put(row, "vhost", json_slice(info->session.vhost));
    json_put(row, "user_provided_name", json_slice(info->session.connection_name));
    json_put(row, "channels", json_number(info->session.channels));
    json_put(row, "consumers", json_number(consumers));
    json_put(row, "messages_unacknowledged", json_number(unacked));
    json_put(row, "publish_bytes", json_number(bytes[PUBLISHES]));
    json_put(row, "delivery_bytes", json_number(bytes[DELIVERIES]));
    json_put(row, "socket_bytes", json_number(info->socket_bytes));
}

static void sum_bodies(struct shard *s, void *arg)
{
    struct survey *survey = arg;
    const struct queue_machine *m = broker_queues(shard_broker(s), survey->group);
    struct queue_stat stat;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        survey->more = m && queue_machine_next(m, &survey->cursor, &stat);
        if (!survey->more) return;
        survey->body_bytes += stat.memory_bytes;
    }
}

/* A follower holds as much as the leader, so every replica on this node counts. The bodies in memory are those that the
 * group has logged since its last checkpoint, so whatever its queues count beyond that is shared. */
static void add_queues(struct shard *s, void *arg)
{
    struct survey *survey = arg;
    const struct queue_machine *m = broker_queues(shard_broker(s), survey->group);
    struct queue_stat stat;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        survey->more = m && queue_machine_next(m, &survey->cursor, &stat);
        if (!survey->more) return;
        uint64_t bodies = share_of(stat.memory_bytes, shard_unsaved_bytes(s, survey->group), survey->body_bytes);
        uint64_t index = stat.held_bytes - u64_min(stat.held_bytes, stat.memory_bytes);
        survey->bytes[MESSAGES] += bodies;
        survey->bytes[QUEUES] += index;
        const struct queue_record *queue = topology_queue_by_id(broker_topology(shard_broker(s)), stat.id);
        if (!queue) continue;
        add_to(&survey->vhosts, queue->vhost, bodies + index, 0, 0);
        /* The name of a direct reply-to queue lets anybody send replies. */
        json_t *row = topology_is_reply_queue(queue->name) ? NULL : rank(survey->queues, queue->name, bodies + index);
        if (!row) continue;
        json_put(row, "vhost", json_slice(queue->vhost));
        json_put(row, "messages_ready", json_number(stat.ready));
        json_put(row, "messages_unacknowledged", json_number(stat.unacked));
    }
}

static void add_vhosts(struct shard *s, void *arg)
{
    struct survey *survey = arg;
    struct footprint sum;
    struct slice name;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        survey->more = footprint_next_vhost(broker_topology(shard_broker(s)), &survey->cursor, &name, &sum);
        if (!survey->more) return;
        uint64_t bytes = sum.bytes * shard_settings(s)->shard_count;
        survey->bytes[DEFINITIONS] += bytes;
        add_to(&survey->vhosts, name, bytes, 0, sum.queues);
    }
}

/* add_queues() has what belongs to a queue. */
static void add_state(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    struct survey *survey = arg;
    (void)queue;
    if (vhost.size) survey->bytes[QUEUES] += bytes;
    add_to(&survey->vhosts, vhost, bytes, 0, 0);
}

static void add_state_of_vhosts(struct shard *s, void *arg)
{
    const struct queue_machine *m = broker_queues(shard_broker(s), ((struct survey *)arg)->group);
    if (m) queue_machine_counted_owners(m, add_state, arg);
}

static void add_creators(struct shard *s, void *arg)
{
    struct survey *survey = arg;
    struct footprint sum;
    struct slice name;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        survey->more = footprint_next_user(broker_topology(shard_broker(s)), &survey->cursor, &name, &sum);
        if (!survey->more) return;
        add_to(&survey->users, name, object_definition_bytes(shard_object_budget(s)->totals, sum), 0, sum.queues);
    }
}

static void walk(struct shard *s, void (*add_some)(struct shard *s, void *arg), struct survey *survey)
{
    survey->cursor = 0;
    do shard_call_any(s, add_some, survey);
    while (survey->more);
}

/* A queue, its publisher and its consumers can share one copy of a message, so the estimates are scaled down if they exceed the total. */
static json_t *purposes_json(const struct survey *survey, uint64_t resident)
{
    json_t *purposes = json_object();
    uint64_t known = 0, left = resident;
    for (unsigned i = 0; i < PURPOSES; i++) known += survey->bytes[i];
    double scale = known > resident ? (double)resident / (double)known : 1;
    for (unsigned i = 0; i < PURPOSES; i++) {
        uint64_t bytes = (uint64_t)((double)survey->bytes[i] * scale);
        json_put(purposes, purpose_names[i], json_number(bytes));
        left -= bytes < left ? bytes : left;
    }
    json_put(purposes, "other", json_number(left));
    return purposes;
}

static void read_objects(struct shard *s, void *arg)
{
    struct object_memory *objects = arg;
    const struct object_budget *b = shard_object_budget(s);
    objects->bytes = atomic_load(&b->totals->client_bytes) +
                     object_definition_bytes(b->totals, footprint_total(broker_topology(shard_broker(s))));
    if (b->memory) objects->limit_bytes = memory_account_object_limit(b->memory, objects->bytes, *b->now_ms);
}

struct object_memory memory_of_objects(struct http *h)
{
    struct object_memory objects = {0};
    shard_call_any(node_shard(h->params.node, 0), read_objects, &objects);
    return objects;
}

json_t *memory_survey_here(struct http *h)
{
    struct node *node = h->params.node;
    const struct node_settings *settings = node_settings(node);
    struct survey survey = {.connections = json_array(), .queues = json_array()};
    each_connection(h, HTTP_SLICE, add_connection, NULL, &survey);
    for (survey.group = 1; survey.group < settings->placement.group_count; survey.group++) {
        struct shard *s = node_shard(node, (uint16_t)(survey.group % settings->shard_count));
        survey.body_bytes = 0;
        walk(s, sum_bodies, &survey);
        walk(s, add_queues, &survey);
        shard_call_any(s, add_state_of_vhosts, &survey);
    }
    walk(node_shard(node, 0), add_vhosts, &survey);
    walk(node_shard(node, 0), add_creators, &survey);
    uint64_t resident = process_resident_bytes();
    json_t *o = json_object();
    json_put(o, "mem_used", json_number(resident));
    json_put(o, "purposes", purposes_json(&survey, resident));
    json_put(o, "socket_bytes",
             json_number(socket_memory_held_bytes(node, NET_INPUT) + socket_memory_held_bytes(node, NET_OUTPUT)));
    struct object_memory objects = memory_of_objects(h);
    json_put(o, "object_bytes", json_number(objects.bytes));
    json_put(o, "object_limit", json_number(objects.limit_bytes));
    json_put(o, "publishers_waiting", json_number(client_budgets_waiting(node_client_budgets(node), USE_INPUT)));
    json_put(o, "connections", survey.connections);
    json_put(o, "queues", survey.queues);
    json_put(o, "vhosts", largest_of(&survey.vhosts));
    json_put(o, "users", largest_of(&survey.users));
    return o;
}

json_t *memory_survey_of_question(struct http *h, struct slice name)
{
    return slice_is(name, node_settings(h->params.node)->name) ? memory_survey_here(h) : NULL;
}

json_t *memory_survey_of_node(struct http *h, struct slice name)
{
    json_t *found = memory_survey_of_question(h, name);
    if (found || !name.size || memchr(name.data, 0, name.size)) return found;
    struct buf question = {0};
    buf_printf(&question, "memory\n%.*s", SLICE_ARG(name));
    buf_put_u8(&question, 0);
    found = peers_ask_for_object(h->peers, (const char *)question.data);
    buf_close(&question);
    return found;
}
