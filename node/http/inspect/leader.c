/* Gets a task to the leader of its source, and reads the source's batches there. */
#include <time.h>

#include "base/u64.h"
#include "node/http/api/kafka_survey.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/inspect/kafka_groups.h"
#include "node/http/inspect/kafka_topic_survey.h"
#include "node/http/request/interruption.h"
#include "node/http/request/budget.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/leader_wait.h"
#include "node/http/state/peers.h"
#include "node/queue/leader/leader.h"
#include "router/replicas.h"

enum {
    SCAN_BYTES = 64 << 20, /* that a scan reserves, because the size of a batch is known only after its read */
    POLL_US = 50,
    UNWRITTEN_POLL_US = 1000,
    DISK_WAIT_MS = 2000, /* beyond the deadline, so that a slow disk still allows progress; below PEERS_PATIENCE_MS */
};

static json_t *run_here(struct http *h, const json_t *task)
{
    struct slice work = text_at(task, "work");
    if (slice_is(work, "sources")) return sources_here(h, task);
    if (slice_is(work, "search")) return search_here(h, task);
    if (slice_is(work, "trace")) return trace_here(h, task);
    if (slice_is(work, "mqtt sessions")) return mqtt_sessions_here(h, task);
    if (slice_is(work, "mqtt retained")) return mqtt_retained_here(h, task);
    if (slice_is(work, "kafka groups")) return kafka_survey_here(h, task);
    if (slice_is(work, "kafka transactions")) return kafka_transactions_here(h, task);
    if (slice_is(work, "kafka partitions")) return kafka_partitions_here(h, task);
    return slice_is(work, "take") ? take_here(h, task) : NULL;
}

json_t *inspect_of_question(struct http *h, struct slice text)
{
    json_t *task = json_loadb((const char *)text.data, text.size, JSON_ALLOW_NUL, NULL);
    json_t *reply = run_here(h, task);
    json_decref(task);
    return reply;
}

struct leadership {
    uint32_t group;
    bool is_here;
};

static void find_leadership(struct shard *s, void *arg)
{
    struct leadership *l = arg;
    l->is_here = host_of_led_group(shard_broker(s), l->group) != NULL;
}

/* Runs a task that loads messages of the group of `source`. The wait counts towards its time, so a long line moves fast. */
static json_t *run_in_turn(struct http *h, const json_t *task, const json_t *source, bool *is_busy)
{
    struct memory_claim claim;
    struct leadership l = {(uint32_t)json_get_u64(source, "group")};
    uint64_t until_ms = node_uptime_ms(h->params.node) + json_get_u64(task, "ms");
    shard_call_any(shard_of_source(h, source), find_leadership, &l);
    *is_busy = l.is_here && !http_budget_begin_load(h, &claim, SCAN_BYTES);
    if (!l.is_here || *is_busy) return NULL;
    json_t *rest = json_deep_copy(task);
    json_set_u64(rest, "ms", until_ms - u64_min(until_ms, node_uptime_ms(h->params.node)));
    json_t *reply = run_here(h, rest);
    json_decref(rest);
    http_budget_end_load(h, &claim);
    return reply;
}

/* The tasks of other nodes need no reservation, because one thread runs them all. */
static json_t *run_at_leader(struct http *h, const json_t *task, bool *is_busy)
{
    struct slice work = text_at(task, "work");
    json_t *reply;
    if (slice_is(work, "search")) reply = run_in_turn(h, task, json_object_get(task, "source"), is_busy);
    else if (slice_is(work, "mqtt retained")) reply = run_in_turn(h, task, task, is_busy);
    else reply = run_here(h, task);
    return reply || *is_busy ? reply : ask_other_nodes(h, "inspect", task);
}

json_t *leader_run(struct http *h, const json_t *task, struct answer *a)
{
    /* A leader that has not replied may still have taken the messages, and a second attempt would report them as missing. */
    bool is_repeatable = !slice_is(text_at(task, "work"), "take"), is_busy = false;
    struct leader_wait wait = leader_wait_start(h);
    json_t *reply = run_at_leader(h, task, &is_busy);
    while (!reply && !is_busy && is_repeatable && leader_wait_pause(&wait)) reply = run_at_leader(h, task, &is_busy);
    if (is_busy)
        answer_error(a, 503, "service_unavailable",
                     "other requests that browse or search messages are using this node's memory for reads; try again");
    else if (!reply) answer_no_leader(a);
    return reply;
}

static json_t *visible_vhosts(struct request *r)
{
    json_t *all = items_list(r->http, REGISTRY_VHOST, (struct slice){0}), *visible = json_object();
    for (size_t i = 0; i < json_array_size(all); i++) {
        struct slice name = text_at(json_array_get(all, i), "name");
        if (r->captures[0].data ? slice_equal(name, r->captures[0]) : caller_sees(r, name))
            json_object_setn_new(visible, (const char *)name.data, name.size, json_true());
    }
    json_decref(all);
    return visible;
}

static void count_home_groups(struct shard *s, void *count)
{
    *(uint64_t *)count = topology_home_group_count(broker_topology(shard_broker(s)));
}

/* Returns the number of new replies. During an election, a group can reply twice. */
static size_t ask_leaders(struct request *r, json_t *task, void (*take)(void *arg, json_t *reply), void *arg)
{
    struct buf question = {0};
    size_t count = 0;
    question_encode(&question, "inspect", task);
    json_t *all = peers_list(r->http->peers, run_here(r->http, task), (const char *)question.data);
    json_t *done = json_object_get(task, "done");
    for (size_t i = 0; i < json_array_size(all); i++) {
        uint64_t group = json_get_u64(json_array_get(all, i), "group");
        if (!json_is_false(json_array_get(done, group))) continue;
        json_array_set_new(done, group, json_true());
        take(arg, json_array_get(all, i));
        count++;
    }
    buf_close(&question);
    json_decref(all);
    return count;
}

bool leaders_each(struct request *r, json_t *task, void (*take)(void *arg, json_t *reply), void *arg, struct answer *a)
{
    uint64_t missing = 0;
    json_t *done = json_array();
    shard_call_any(node_shard(r->http->params.node, 0), count_home_groups, &missing);
    for (uint64_t group = 0; group <= missing; group++) json_array_append_new(done, json_boolean(!group));
    json_put(task, "done", done);
    json_put(task, "vhosts", visible_vhosts(r));
    struct leader_wait wait = leader_wait_start(r->http);
    while (missing) {
        size_t count = ask_leaders(r, task, take, arg);
        missing -= count;
        if (count) wait = leader_wait_start(r->http);
        else if (!leader_wait_pause(&wait)) break;
    }
    json_decref(task);
    if (missing) answer_no_leader(a);
    return !missing;
}

void answer_no_leader(struct answer *a)
{
    answer_error(a, 503, "service_unavailable",
                 "a Raft group has no leader, or its leader has not replied in time; try again");
}

struct shard *shard_of_source(struct http *h, const json_t *source)
{
    return node_shard(h->params.node,
                      (uint16_t)(json_get_u64(source, "group") % node_settings(h->params.node)->shard_count));
}

/* --- scanning --- */

static uint64_t now_ms(const struct scan *s)
{
    return node_uptime_ms(s->http->params.node);
}

static void sleep_us(long us)
{
    nanosleep(&(struct timespec){.tv_nsec = us * 1000}, NULL);
}

bool await_batch(struct http *h, const struct batch *batch, uint64_t until_ms)
{
    while (!batch_is_ready(batch) && node_uptime_ms(h->params.node) < until_ms + DISK_WAIT_MS && !http_is_interrupted(h))
        sleep_us(POLL_US);
    return batch_is_ready(batch);
}

static void start_batch(struct shard *shard, void *arg)
{
    struct scan *s = arg;
    bool is_trace = s->request.source.state == SOURCE_TRACE;
    s->ahead = (is_trace ? batch_start_trace : batch_start_messages)(shard_broker(shard), &s->request);
}

bool scan_open(struct scan *s, struct http *h, const json_t *task)
{
    const json_t *source = json_object_get(task, "source");
    uint64_t from = json_get_u64(task, "from"), end = json_get_u64(task, "end");
    *s = (struct scan){h, shard_of_source(h, source), .end = end, .progress.next = from};
    s->until_ms = now_ms(s) + json_get_u64(task, "ms");
    s->name = source_name(source, "name", &s->name_bytes);
    s->request = (struct batch_request){
        .group = (uint32_t)json_get_u64(source, "group"),
        .source = {(uint8_t)json_get_u64(source, "kind"), json_get_u64(source, "id"), text_at(task, "vhost"), s->name,
                   source_name(source, "routing_key", &s->key_bytes), json_get_u64(source, "vhost_id"),
                   json_is_true(json_object_get(json_object_get(task, "request"), "recurring"))},
        .from = from,
        .is_single = end == from + 1};
    shard_call_any(s->shard, start_batch, s);
    if (s->ahead) return true;
    buf_close(&s->name_bytes);
    buf_close(&s->key_bytes);
    return false;
}

static void finish_batch(struct scan *s)
{
    if (!s->current) return;
    struct batch_progress progress = batch_progress(s->current);
    s->progress.next = progress.next;
    s->progress.unreadable += progress.unreadable;
    s->progress.compressed += progress.compressed;
    batch_destroy(s->current);
    s->current = NULL;
}

bool scan_next_batch(struct scan *s)
{
    finish_batch(s);
    if (!s->ahead || http_is_interrupted(s->http) || !await_batch(s->http, s->ahead, s->until_ms)) return false;
    s->current = s->ahead;
    s->ahead = NULL;
    if (batch_end(s->current) == s->request.from) sleep_us(UNWRITTEN_POLL_US);
    s->request.from = batch_end(s->current);
    if (s->request.from < s->end && now_ms(s) < s->until_ms) shard_call_any(s->shard, start_batch, s);
    return true;
}

json_t *scan_close(struct scan *s, json_t *found)
{
    json_t *reply = json_pack("{s:o}", "found", found);
    finish_batch(s);
    json_set_u64(reply, "next", s->progress.next);
    json_set_u64(reply, "scanned", s->scanned);
    json_set_u64(reply, "unreadable", s->progress.unreadable);
    json_set_u64(reply, "compressed", s->progress.compressed);
    batch_destroy(s->ahead);
    buf_close(&s->key_bytes);
    buf_close(&s->name_bytes);
    return reply;
}
