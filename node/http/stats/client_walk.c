#include "node/http/stats/client_walk.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/http/request/interruption.h"
#include "node/queue/port/session_search.h"
#include "node/runtime/shard/connection_lookup.h"

/* In one call, a shard takes so many connections from an index, and tests so many. */
enum { CANDIDATES_MAX = 4 * HTTP_SLICE, TESTS_MAX = 32 * HTTP_SLICE };

/* The position on one shard. Set the first one or two members, and zero the rest. */
struct cursor {
    const struct stat_scope *scope;
    client_test *uses_queue;
    uint64_t queue;
    size_t tests;
    bool has_begun, is_indexed;
    uint64_t *names; /* The hashes of the candidates' names, which stay valid while connections come and go. */
    size_t count, capacity, at;
    uint64_t serial; /* of the connection that was yielded last */
};

/* --- scopes --- */

/* A channel's name is that of its connection, a blank, and its number in parentheses. */
static struct slice connection_of(const struct stat_scope *scope)
{
    if (slice_is(scope->kind, SCOPE_CONNECTION)) return scope->name;
    if (!slice_is(scope->kind, FLOW_CHANNEL) || !scope->name.data) return (struct slice){0};
    const uint8_t *blank = memrchr(scope->name.data, ' ', scope->name.size);
    return slice_of(scope->name.data, blank ? (size_t)(blank - scope->name.data) : 0);
}

static long channel_of(const struct stat_scope *scope)
{
    if (!slice_is(scope->kind, FLOW_CHANNEL) || !scope->name.data) return -1;
    uint16_t number = 0;
    for (size_t i = connection_of(scope).size + strlen(" ("); i + 1 < scope->name.size; i++)
        number = (uint16_t)((number * 10) + scope->name.data[i] - '0');
    return number;
}

static uint64_t queue_of(struct shard *s, const struct stat_scope *scope)
{
    if (!slice_is(scope->kind, FLOW_QUEUE) || !scope->vhost.data || !scope->name.data) return 0;
    const struct queue_record *q = topology_queue(broker_topology(shard_broker(s)), scope->vhost, scope->name);
    return q ? q->id : UINT64_MAX;
}

static bool selects(const struct stat_scope *scope, const struct session_info *session)
{
    struct slice name = connection_of(scope);
    if (name.data && !slice_is(name, session->peer)) return false;
    if (slice_is(scope->kind, SCOPE_USER) && !stat_scope_selects(scope->name, session->user)) return false;
    return stat_scope_selects(scope->vhost, session->vhost);
}

/* --- candidates --- */

static bool add_name(struct cursor *c, uint64_t hash)
{
    c->names = mem_grow(c->names, &c->capacity, c->count + 1, sizeof *c->names);
    c->names[c->count++] = hash;
    return c->count <= CANDIDATES_MAX;
}

static bool add_session(void *cursor, const struct session *session)
{
    return !session || add_name(cursor, shard_session_name_hash(session));
}

static bool add_session_of_vhost(void *cursor, const struct session *session)
{
    struct cursor *c = cursor;
    if (++c->tests > TESTS_MAX) return false;
    if (c->queue && c->uses_queue && !c->uses_queue(session, c->queue)) return true;
    return add_session(c, session);
}

static bool add_by_ids(struct cursor *c, const struct broker *b)
{
    bool by_owner = slice_is(c->scope->kind, SCOPE_OWNERS);
    bool fits = true;
    char *text = mem_slice_dup(c->scope->ids);
    uint64_t id;
    for (char *at = text; fits && (id = strtoull(at, &at, 10));)
        fits = add_session(c, by_owner ? session_search_by_owner(b, id) : session_search_by_port(b, id));
    mem_free(text);
    return fits;
}

/* Returns false if no index narrows the walk down. */
static bool find_candidates(struct cursor *c, const struct broker *b)
{
    const struct stat_scope *scope = c->scope;
    if (connection_of(scope).data) return add_name(c, hash_slice(connection_of(scope)));
    if (scope->ids.data) return add_by_ids(c, b) && (!c->queue || session_search_by_use(b, c->queue, add_session, c));
    if (slice_is(scope->kind, FLOW_EXCHANGE) && scope->vhost.data && scope->name.data)
        return session_search_by_use(b, use_key_of_exchange(scope->vhost, scope->name), add_session, c);
    if (slice_is(scope->kind, SCOPE_USER)) return session_search_by_name(b, CONNECTION_BY_USER, scope->name, add_session, c);
    return scope->vhost.data && session_search_by_name(b, CONNECTION_BY_VHOST, scope->vhost, add_session_of_vhost, c);
}

static int compare_names(const void *a, const void *b)
{
    uint64_t first = *(const uint64_t *)a;
    uint64_t second = *(const uint64_t *)b;
    return (first > second) - (first < second);
}

static bool next_candidate(struct shard *s, struct cursor *c, struct shard_connection_info *info)
{
    if (!c->has_begun) {
        c->has_begun = true;
        c->is_indexed = find_candidates(c, shard_broker(s));
        if (c->is_indexed && c->count) qsort(c->names, c->count, sizeof *c->names, compare_names);
    }
    if (!c->is_indexed) return shard_next_connection(s, &c->serial, info);
    for (; c->at < c->count; c->at++, c->serial = 0) {
        bool is_repeated = c->at && c->names[c->at] == c->names[c->at - 1];
        if (!is_repeated && shard_next_connection_named(s, c->names[c->at], &c->serial, info)) return true;
    }
    return false;
}

/* --- walks --- */

struct visiting {
    struct cursor cursor;
    connection_visit *visit;
    void *arg;
    unsigned at_once;
    bool has_more;
};

static void visit_slice(struct shard *s, void *arg)
{
    struct visiting *v = arg;
    struct shard_connection_info info;
    for (unsigned i = 0; i < v->at_once && (v->has_more = next_candidate(s, &v->cursor, &info)); i++)
        if (selects(v->cursor.scope, &info.session)) v->visit(s, &info, v->arg);
}

void client_walk_visit(const struct stat_query *query, unsigned at_once, connection_visit *visit,
                       void (*after)(struct shard *s, void *arg), void *arg)
{
    struct node *node = query->http->params.node;
    for (uint16_t i = 0; i < node_settings(node)->shard_count; i++) {
        struct visiting v = {{&query->scope}, visit, arg, at_once, .has_more = true};
        while (v.has_more && !http_is_interrupted(query->http)) shard_call_any(node_shard(node, i), visit_slice, &v);
        mem_free(v.cursor.names);
        if (after) shard_call_any(node_shard(node, i), after, arg);
    }
}

struct listing_walk {
    struct cursor cursor;
    client_lister *list;
    struct client_rows rows;
    uint64_t unfinished; /* The serial number of the connection that `rows.position` belongs to. */
    bool has_more;
};

static void list_slice(struct shard *s, void *arg)
{
    struct listing_walk *w = arg;
    struct client_rows *c = &w->rows;
    c->queue = w->cursor.queue = queue_of(s, w->cursor.scope);
    for (unsigned i = 0; i < HTTP_SLICE && !client_rows_are_full(c); i++) {
        w->has_more = next_candidate(s, &w->cursor, &c->connection);
        if (!w->has_more) return;
        if (w->cursor.serial != w->unfinished) c->position = 0;
        if (selects(w->cursor.scope, &c->connection.session) && !w->list(c)) w->unfinished = w->cursor.serial--;
    }
}

void client_walk_list(const struct stat_query *query, client_lister *list, client_test *uses_queue, struct sink sink)
{
    struct node *node = query->http->params.node;
    for (uint16_t i = 0; i < node_settings(node)->shard_count; i++) {
        struct listing_walk w = {{&query->scope, uses_queue}, list, .has_more = true};
        w.rows = (struct client_rows){node_shard(node, i), .channel = channel_of(&query->scope)};
        while (w.has_more) {
            w.rows.rows = json_array();
            shard_call_any(w.rows.shard, list_slice, &w);
            sink.add(sink.self, w.rows.rows);
        }
        mem_free(w.cursor.names);
    }
}

/* --- the consumers of a queue --- */

struct port_search {
    struct stat_scope scope;
    struct buf *ids;
};

/* A stream's readers are not replicated. A replica does not know all consumers without a leader, or during a move. */
static void find_ports(struct shard *s, void *arg)
{
    struct port_search *search = arg;
    struct broker *b = shard_broker(s);
    const struct queue_record *q = topology_queue(broker_topology(b), search->scope.vhost, search->scope.name);
    const struct queue_machine *m = q && !q->is_log && !q->handover.target ? broker_queues(b, q->group) : NULL;
    if (!m || search->scope.ids.data || !broker_leader(b, q->group) || !queue_machine_settings(m, q->id)) return;
    struct consumer_stat consumer;
    buf_set(search->ids, slice_str(" "));
    for (uint64_t cursor = 0; queue_machine_next_consumer(m, q->id, &cursor, &consumer);) {
        if (cursor > HTTP_SLICE) return;
        buf_printf(search->ids, "%" PRIu64 " ", consumer.port);
    }
    search->scope.ids = buf_slice(search->ids);
}

struct stat_scope client_walk_scope_of_consumers(struct http *h, struct slice vhost, struct slice queue, struct buf *ids)
{
    struct port_search search = {{slice_str(FLOW_QUEUE), vhost, queue}, ids};
    each_shard(h, find_ports, &search);
    return search.scope;
}
