/* From a request to the family that answers it, by the table of route_table.c. */
#include <microhttpd.h>

#include "base/mem.h"
#include "node/access/auth/undecided.h"
#include "node/http/api/handlers.h"
#include "node/http/definitions/definitions.h"
#include "node/http/request/budget.h"
#include "node/http/request/interruption.h"
#include "node/http/request/request.h"
#include "node/http/route_table.h"
#include "node/http/routes.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/majority.h"
#include "node/http/state/peers.h"
#include "node/http/state/read_barrier.h"
#include "node/http/state/site.h"
#include "node/http/stats/stats.h"
#include "node/runtime/shard/redundancy.h"
#include "router/json.h"
#include "router/restores.h"

enum { DEFINITIONS_BODY_ALLOWANCE = 128 << 20 /* A plan needs the whole file. This is about a million queues. */ };
enum { MESSAGE_TEXT_FACTOR = 3 /* An exported message can have its body twice, in base64. */ };

static const char *const method_names[HTTP_METHODS] = {"GET", "PUT", "POST", "DELETE"};

/* Compares segment by segment; captures point into `path`, still escaped. */
static bool matches(const char *pattern, char *path, struct slice captures[HTTP_CAPTURES_MAX])
{
    unsigned count = 0;
    while (*pattern == '/' && *path == '/') {
        size_t wanted = strcspn(++pattern, "/"), given = strcspn(++path, "/");
        if (wanted == 2 && *pattern == '{') captures[count++] = slice_of(path, given);
        else if (wanted != given || memcmp(pattern, path, given) != 0) return false;
        pattern += wanted;
        path += given;
    }
    if (!strcmp(path, "/")) path++; /* one stroke at the end is forgiven */
    return !*pattern && !*path;
}

static const struct route_entry *find(struct request *r)
{
    for (size_t i = 0; i < route_count; i++) {
        memset(r->captures, 0, sizeof r->captures);
        if (!matches(route_table[i].pattern, r->path, r->captures)) continue;
        for (unsigned c = 0; c < HTTP_CAPTURES_MAX; c++)
            if (r->captures[c].data) r->captures[c] = http_unescape((char *)r->captures[c].data, r->captures[c].size);
        return &route_table[i];
    }
    return NULL;
}

static const char *allowed(const struct route_entry *e)
{
    static const char *const texts[1 << HTTP_METHODS] = {"OPTIONS",
                                                         "HEAD, GET, OPTIONS",
                                                         "PUT, OPTIONS",
                                                         "HEAD, GET, PUT, OPTIONS",
                                                         "POST, OPTIONS",
                                                         "HEAD, GET, POST, OPTIONS",
                                                         "PUT, POST, OPTIONS",
                                                         "HEAD, GET, PUT, POST, OPTIONS",
                                                         "DELETE, OPTIONS",
                                                         "HEAD, GET, DELETE, OPTIONS",
                                                         "PUT, DELETE, OPTIONS",
                                                         "HEAD, GET, PUT, DELETE, OPTIONS",
                                                         "POST, DELETE, OPTIONS",
                                                         "HEAD, GET, POST, DELETE, OPTIONS",
                                                         "PUT, POST, DELETE, OPTIONS",
                                                         "HEAD, GET, PUT, POST, DELETE, OPTIONS"};
    unsigned bits = 0;
    for (unsigned m = 0; m < HTTP_METHODS; m++)
        if (e->handlers[m]) bits |= 1u << m;
    return texts[bits];
}

/* HTTP_METHODS: none that is served. */
static enum http_method method_of(const char *name)
{
    if (!strcmp(name, "HEAD")) return HTTP_GET; /* the server leaves the body out */
    unsigned m = 0;
    while (m < HTTP_METHODS && strcmp(name, method_names[m]) != 0) m++;
    return (enum http_method)m;
}

static enum http_tag tag_of(const struct request *r, const struct route_entry *e)
{
    if (r->metrics_only && !r->http->params.metrics_login) return TAG_NONE;
    return r->method != HTTP_GET && e->changed_by ? e->changed_by : e->tag;
}

static void refuse(struct answer *a, enum http_tag wanted)
{
    static const char *const reasons[] = {"", "Not management user", "Not policymaker user", "Not monitor user",
                                          "Not administrator user"};
    answer_error(a, 401, "not_authorised", reasons[wanted]);
}

static long long body_max(const struct request *r)
{
    return r->login == LOGIN_DONE ? r->http->params.management->body_max + (long long)r->body_allowance
                                  : HTTP_STRANGER_BODY_MAX;
}

/* A form stays as it came: who wants one finds its parts. */
static void parse_body(struct request *r)
{
    struct err err;
    if (!r->bytes.size || r->entry->binary_body) r->body = json_object();
    else if (r->bytes.data[0] != '-') r->body = json_of_file(&r->bytes, &err);
}

static bool has_tag(const struct request *r, const struct route_entry *e)
{
    return caller_has(r, r->wanted) || (r->method == HTTP_GET && e->or_read_by && caller_has(r, e->or_read_by));
}

static void audit(struct request *r, const struct route_audit *audited, const struct answer *a)
{
    if (!audited->events[r->method] || (a->status >= 400 && a->status != 503)) return;
    struct audit_event *e = audit_begin(r, audited->events[r->method]);
    e->unconfirmed = a->status == 503; /* it may have taken effect */
    for (size_t i = 0; i < ROUTE_AUDIT_FIELDS_MAX && audited->fields[i]; i++) {
        if (r->captures[i].data) audit_event_put(e, audited->fields[i], r->captures[i]);
        else audit_put_json(e, audited->fields[i], json_object_get(r->body, audited->fields[i]));
    }
    audit_report(r, e);
}

static void withdraw(struct answer *a, const char *reason)
{
    if (a->stream.self) a->stream.close(a->stream.self, false, 0, 0);
    buf_close(&a->body);
    mem_free(a->location);
    *a = (struct answer){.content_type = "application/json"};
    answer_error(a, 503, "service_unavailable", reason);
}

static void count_restores(struct shard *s, void *count)
{
    *(uint64_t *)count = topology_restores(broker_topology(shard_broker(s)));
}

/* A walk over exchanges or bindings has gaps if a snapshot replaces the topology meanwhile. Returns 0 for other requests. */
static uint64_t restores_that_matter(const struct request *r, const struct route_entry *e)
{
    uint64_t count = 0;
    if (r->method == HTTP_GET &&
        (strstr(e->pattern, "/exchanges") || strstr(e->pattern, "/bindings") || strstr(e->pattern, "/definitions")))
        shard_call_any(node_shard(r->http->params.node, 0), count_restores, &count);
    return count;
}

static void handle(struct request *r, const struct route_entry *e, struct answer *a)
{
    if (e->reads_replicas && r->method == HTTP_GET && (r->view.stats || r->view.totals)) read_barrier_wait(r->http);
    uint64_t restores = restores_that_matter(r, e);
    e->handlers[r->method](r, a);
    if (restores_that_matter(r, e) != restores) withdraw(a, "this node has just caught up with the cluster; try again");
}

/* A blank node keeps nothing. */
static bool would_be_lost(const struct request *r, const struct route_entry *e)
{
    static const char own[] = "/api/this-node/";
    return r->method != HTTP_GET && node_is_blank(r->http->params.node) &&
           strncmp(e->pattern, own, sizeof own - 1) != 0;
}

/* Until a restarted node has caught up, it would show these as they were long ago, or say that they do not exist. A login
 * waits for that too, but the local socket needs none. */
static bool needs_definitions(const struct route_entry *e)
{
    static const char *const prefixes[] = {
        "/api/definitions",      "/api/queues",         "/api/exchanges",         "/api/bindings",
        "/api/users",            "/api/permissions",    "/api/topic-permissions", "/api/policies",
        "/api/operator-policies", "/api/parameters",    "/api/vhost",             "/api/user-limits",
        "/api/consumers/",       "/api/stream/",        "/api/messages/",         "/api/half-messages",
        "/api/mqtt/",            "/api/kafka/",         "/api/aliveness-test/",   "/api/cluster/messages/",
        "/api/cluster/mqtt-sessions/"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (!strncmp(e->pattern, prefixes[i], strlen(prefixes[i]))) return true;
    return false;
}

/* The queues of a standby accept no commands, so the request would only wait for its timeout. A witness
 * must not see message bodies. */
static const char *refusal_by_site(const struct request *r, const struct route_entry *e)
{
    bool uses_queues = e->uses_queues & 1u << r->method;
    if ((uses_queues || e->servers_only) && node_settings(r->http->params.node)->witness) return WITNESS_REFUSAL;
    return uses_queues ? site_refusal(r->http) : NULL;
}

static void call(struct request *r, const struct route_entry *e, struct answer *a)
{
    request_handler *handler = r->method < HTTP_METHODS ? e->handlers[r->method] : NULL;
    const char *refusal;
    r->wanted = tag_of(r, e);
    caller_forget(r);
    if (!handler) {
        a->status = 405;
        a->allow = allowed(e);
    } else if (r->wanted != TAG_NONE && !caller_login(r)) {
        majority_refuse_login(r, a);
        a->challenge = a->status == 401;
    } else if (!has_tag(r, e)) {
        r->undecided = r->caller.identity.may_lack_tags;
        refuse(a, r->wanted);
    } else if (would_be_lost(r, e)) {
        answer_error(a, 503, "service_unavailable",
                     "this node has been reset or removed; run warrenctl start_app first");
    } else if (r->trusted && needs_definitions(e) && !majority_await_topology(r->http)) {
        majority_refuse(r->http, a);
    } else if ((refusal = refusal_by_site(r, e))) {
        answer_error(a, 503, "service_unavailable", refusal);
    } else if (r->too_large) {
        answer_bad(a, "the body has more than %lld bytes", body_max(r));
    } else if (parse_body(r), !json_is_object(r->body) && handler != api_login && handler != api_definitions_post &&
                                  handler != api_definitions_check) {
        answer_error(a, 400, "bad_request", "not_json");
    } else if (view_of_request(r, &r->view, a)) {
        if (e->figures && r->method == HTTP_GET && !r->view.stats)
            answer_bad(a, "Stats in management UI are disabled on this node");
        else if (!e->guard || e->guard(r, a)) handle(r, e, a);
        audit(r, &e->audit, a);
    }
}

/* Neither a refusal nor a listing with gaps may pass for a definite answer. */
static void withdraw_if_undecided(const struct request *r, struct answer *a)
{
    if (!r->undecided || a->status >= 500 || (a->status < 400 && r->method != HTTP_GET)) return;
    withdraw(a, AUTH_UNDECIDED_MARK "; try again, or see the node's log");
}

static void call_within_quotas(struct request *r, struct answer *a)
{
    struct http *h = r->http;
    bool is_change = r->method != HTTP_GET, is_counted = quota_acquire(&h->requests, QUOTA_REQUESTS);
    if (is_counted && (!is_change || quota_acquire(&h->changes, QUOTA_CHANGES))) {
        call(r, r->entry, a);
        if (is_change) quota_release(&h->changes);
    } else {
        answer_error(a, 503, "service_unavailable", "too many requests are in progress on this node; try again");
    }
    if (is_counted) quota_release(&h->requests);
}

/* Behind management.path_prefix; health checks and metrics have none. Empty: the prefix alone. NULL: the path is not
 * ours. */
static const char *without_prefix(const struct http *h, const char *path)
{
    const char *prefix = h->params.management->path_prefix;
    size_t size = strlen(prefix);
    if (!size || !strncmp(path, "/health/", 8) || !strncmp(path, "/metrics", 8)) return path;
    if (strncmp(path, prefix, size) != 0 || (path[size] && path[size] != '/')) return NULL;
    return path + size;
}

/* The page's own links are relative: they need the stroke at the end. */
static void redirect_to_prefix(const struct http *h, struct answer *a)
{
    struct buf location = {0};
    answer_empty(a, 302);
    buf_printf(&location, "%s/", h->params.management->path_prefix);
    buf_put_u8(&location, 0);
    a->location = (char *)location.data;
}

/* A dry run has a path of its own, because an older node would ignore a query or a header, and make the change. */
static bool remove_dry_run(char *path)
{
    static const char prefix[] = "/api/dry-run/";
    if (strncmp(path, prefix, sizeof prefix - 1) != 0) return false;
    const char *rest = path + sizeof prefix - 1;
    memmove(path + strlen("/api/"), rest, strlen(rest) + 1);
    return true;
}

void routes_look(struct request *r, const char *method, const char *path)
{
    if (r->looked_at) return;
    r->looked_at = true;
    /* Tools on the local socket do not know the prefix, which is meant for a proxy. */
    const char *below = without_prefix(r->http, path);
    if (below || !r->local) path = below;
    if (path) r->path = mem_strdup(path);
    if (!path || !*path) return;
    r->method = method_of(method);
    r->is_dry_run = remove_dry_run(r->path);
    r->entry = find(r);
    if (r->entry && r->is_dry_run && !(r->entry->dry_runs & 1u << r->method)) r->entry = NULL;
    if (r->entry && r->metrics_only && strncmp(r->entry->pattern, "/metrics", 8) != 0) r->entry = NULL;
    r->pattern = r->entry ? r->entry->pattern : NULL;
}

bool routes_know_caller(struct request *r)
{
    if (!r->entry || tag_of(r, r->entry) == TAG_NONE || !caller_login(r)) return false;
    if (r->entry->carries_messages && caller_has(r, tag_of(r, r->entry)))
        r->body_allowance = MESSAGE_TEXT_FACTOR * node_settings(r->http->params.node)->session.message_size_max;
    if (r->entry->carries_definitions && caller_has(r, TAG_ADMINISTRATOR)) r->body_allowance = DEFINITIONS_BODY_ALLOWANCE;
    return true;
}

void routes_answer(struct request *r, const char *method, struct answer *a)
{
    peers_ask_for(r->http->peers, r);
    if (r->path && !*r->path) redirect_to_prefix(r->http, a);
    else if (!r->entry) answer_not_found(a);
    else if (!strcmp(method, "OPTIONS")) a->allow = allowed(r->entry);
    else if (r->local || r->entry->handlers[HTTP_GET] == api_health_get) call(r, r->entry, a);
    else call_within_quotas(r, a);
    peers_ask_for(r->http->peers, NULL);
    http_budget_release(r);
    if (r->permit == PERMIT_REFUSED)
        withdraw(a, "other large listings are using this node's memory for HTTP replies; try again, or ask for a page");
    withdraw_if_undecided(r, a);
    if (http_is_interrupted(r->http))
        withdraw(a, r->method == HTTP_GET ? "this node is shutting down; repeat the request on another node"
                                          : "this node is shutting down, and has interrupted the request, which may "
                                            "have taken effect in part; repeat it on another node");
}
