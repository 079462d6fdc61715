/* Runs the shipped HTTP handlers against a simulated node. Where a request's thread would block, the cluster runs.
 *
 * Like ../links/host.c, this file defines functions of node/runtime/shard, and the linker prefers these definitions. */
#include <errno.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/request/budget.h"
#include "node/http/state/peers.h"
#include "node/queue/port/events.h"
#include "node/queue/port/port.h"
#include "node/runtime/link_runner/runner.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/local_client.h"
#include "replication/sys/wait.h"
#include "tests/sim/values/fuzzer.h"

enum { REPLY_MAX_MS = 60000, SHOWN_BYTES = 1500 };

static struct fuzzer *current;
static uint8_t current_node = 1;
static uint64_t deadline_ms;

static int check_parameter(void *self, const char *component, const char *name, struct slice value, struct err *err)
{
    (void)self;
    return runner_check_parameter(component, name, value, err);
}

static void trace(const struct fuzzer *f, const json_t *parts)
{
    char *text = f->run.options.verbose ? json_dumps(parts, JSON_COMPACT) : NULL;
    if (text) site_trace(f->run.sites, "request to node %u: %.*s", current_node, SHOWN_BYTES, text);
    free(text);
}

/* As for the server, a capture is a string that is not empty, and a body is an object. */
static struct request *create_request(struct http *http, const json_t *parts)
{
    struct request *r = mem_zalloc(sizeof *r);
    size_t count = json_array_size(parts) - 1;
    json_t *body = json_array_get(parts, count);
    r->http = http;
    r->trusted = true;
    r->caller = (struct caller){.user = mem_strdup("fuzzer"), .tags = 1U << TAG_ADMINISTRATOR};
    r->body = json_is_object(body) ? json_incref(body) : json_object();
    for (size_t i = 0; i < count; i++) {
        r->captures[i] = slice_json(json_array_get(parts, i));
        if (!r->captures[i].size) r->captures[i] = slice_str("not UTF-8: \xff");
    }
    return r;
}

bool api_call(struct fuzzer *f, request_handler *handler, json_t *parts, const char *wanted)
{
    static const struct http_links links = {.check = check_parameter};
    struct site *site = f->run.sites;
    current = f;
    current_node = (uint8_t)(1 + random_below(&f->run.random, site->cluster.w->node_count));
    deadline_ms = f->run.now_ms + REPLY_MAX_MS;
    struct http http = {.params = {.node = site->nodes[current_node], .cluster_name = site->name}, .links = &links};
    http.budget = http_budget_create(NULL);
    struct request *request = create_request(&http, parts);
    struct answer answer = {0};
    trace(f, parts);
    loop_outside_now_ms = &f->run.now_ms;
    if (!f->run.failed) handler(request, &answer);
    loop_outside_now_ms = NULL;
    if (answer.stream.self) {
        while (answer.stream.next(answer.stream.self, &answer.body)) continue;
        answer.stream.close(answer.stream.self, false, answer.body.size, answer.body.size);
    }
    buf_put_u8(&answer.body, 0);
    const char *reply = (const char *)answer.body.data;
    site_trace(site, "reply: %u %.*s", answer.status, SHOWN_BYTES, reply);
    if (answer.status >= 500) run_fail(&f->run, "a request ends with status %u: %s", answer.status, reply);
    bool has_succeeded = answer.status < 300 && strstr(reply, wanted);
    buf_close(&answer.body);
    mem_free(answer.location);
    request_free(request);
    http_budget_destroy(http.budget);
    json_decref(parts);
    return has_succeeded;
}

static void on_changed(void *arg, const struct broker_changed *changed)
{
    struct fuzzer *f = arg;
    f->change = (struct node_change_result){.reply_code = changed->reply_code, .created = changed->created};
    snprintf(f->change.text, sizeof f->change.text, "%s", changed->text);
    f->is_changing = false;
}

struct node_change_result api_commit(struct fuzzer *f, const struct topology_command *command)
{
    f->is_changing = true;
    broker_change(node_broker(f->run.sites->cluster.w->nodes[current_node]), command, on_changed, f);
    while (f->is_changing && !f->run.failed) fuzzer_wait(f, 1);
    return f->change;
}

/* --- calls that block. The linker's --wrap prescribes these names. --- */

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)
__typeof__(node_change) __wrap_node_change, __real_node_change;
__typeof__(pthread_cond_timedwait) __wrap_pthread_cond_timedwait;
__typeof__(wait_end) __wrap_wait_end;

int __wrap_node_change(struct node *n, const struct topology_command *c, struct node_change_result *r)
{
    struct topology_result why = {0};
    if (loop_current()) return __real_node_change(n, c, r); /* The links' thread is calling. */
    if (registry_check_proposal(c, &why)) {
        *r = api_commit(current, c);
        return r->reply_code;
    }
    *r = (struct node_change_result){.reply_code = why.reply_code};
    snprintf(r->text, sizeof r->text, "%s", why.text);
    return r->reply_code;
}

struct timespec __wrap_wait_end(uint64_t ms)
{
    uint64_t end_ms = current->run.now_ms + ms;
    return (struct timespec){.tv_sec = (time_t)(end_ms / 1000), .tv_nsec = (long)(end_ms % 1000 * 1000000)};
}

int __wrap_pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until)
{
    uint64_t until_ms = (uint64_t)until->tv_sec * 1000 + (uint64_t)until->tv_nsec / 1000000;
    (void)condition;
    pthread_mutex_unlock(lock);
    fuzzer_wait(current, 1);
    pthread_mutex_lock(lock);
    if (current->run.now_ms > deadline_ms) run_fail(&current->run, "a request gets no reply");
    return current->run.failed || current->run.now_ms >= until_ms ? ETIMEDOUT : 0;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* --- node/runtime/shard --- */

void node_change_together(struct node *n, const struct topology_command *commands, struct node_change_result *results,
                          size_t count)
{
    for (size_t i = 0; i < count; i++) __wrap_node_change(n, &commands[i], &results[i]);
}

bool node_confirm_topology(struct node *n)
{
    struct broker *broker = shard_broker(node_shard(n, 0));
    uint64_t ticket = broker_topology_ticket(broker);
    while (!broker_topology_confirmed(broker, ticket) && !current->run.failed) fuzzer_wait(current, 1);
    return !current->run.failed;
}

const struct node_settings *shard_settings(const struct shard *s)
{
    (void)s;
    return node_settings(current->run.sites->nodes[current_node]);
}

const char *alarm_reason(const struct shard *s)
{
    (void)s;
    return NULL; /* Its disks never fill up. */
}

uint64_t shard_now_ms(const struct shard *s)
{
    (void)s;
    return current->run.now_ms;
}

struct broker_connection *shard_open_local_client(struct shard *s, struct session *session,
                                                  const struct audit_actor *actor)
{
    struct broker_connection *connection = broker_connection_open_local(shard_broker(s));
    broker_connection_set_actor(connection, actor);
    broker_connection_attach(connection, session, NULL, NULL);
    return connection;
}

void shard_flush_local_clients(struct shard *s)
{
    (void)s; /* A simulated shard takes a turn every millisecond. */
}

void shard_close_local_client(struct shard *s, struct broker_connection *connection, const struct session *session)
{
    (void)s, (void)session;
    broker_connection_close(connection);
}

struct object_budget *shard_object_budget(struct shard *s)
{
    static struct object_totals totals = {.shard_count = 1, .message_bytes_max = UINT64_MAX};
    static struct object_budget unlimited = {.totals = &totals};
    (void)s;
    return &unlimited;
}

/* --- node/http --- */

/* A simulated node gathers no statistics, so an import does not know how many messages a new limit affects. */
void queues_here(struct http *h, const struct view *v, struct slice ids, struct sink sink)
{
    (void)h, (void)v, (void)ids, (void)sink;
}

void peers_each(struct request *r, const char *question, struct slice detail, struct sink sink)
{
    (void)r, (void)question, (void)detail, (void)sink;
}
