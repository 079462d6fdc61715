/* Lists queues. A first pass notes only what sorts them. The queues that are shown then become JSON one at a time. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/queue_json.h"
#include "node/http/request/budget.h"
#include "node/http/state/caller.h"
#include "node/http/state/fair_keys.h"
#include "node/http/state/peers.h"
#include "node/http/stats/stats.h"

enum {
    SMALL_QUEUES_MAX = 500,    /* A request needs no permit to show this many, and names them to the other nodes. */
    SMALL_ENTRIES_MAX = 32768, /* It needs none to find its page among this many. */
};

/* --- the queues that this node leads, for other nodes --- */

struct led_queues {
    struct http *http;
    const struct view *view;
    struct members members;
    struct sink sink;
};

static void send_led_queues(void *arg, const struct queue_list *part)
{
    struct led_queues *l = arg;
    for (const struct queue_facts *q = part->items; q < part->items + part->count; q++)
        if (q->leader == node_settings(l->http->params.node)->node)
            l->sink.add(l->sink.self, json_pack("[o]", queue_json(l->http, l->view, &l->members, part, q, NULL)));
}

void queues_here(struct http *h, const struct view *v, struct slice ids, struct sink sink)
{
    struct led_queues led = {.http = h, .view = v, .sink = sink};
    uint64_t wanted[SMALL_QUEUES_MAX];
    size_t count = 0;
    char *text = mem_slice_dup(ids), *end;
    for (const char *at = text; count < SMALL_QUEUES_MAX; at = end, count++) {
        wanted[count] = strtoull(at, &end, 10);
        if (end == at) break;
    }
    mem_free(text);
    members_open(h, &led.members);
    if (count) {
        struct queue_list list;
        queue_list_open_ids(&list, h, wanted, count);
        if (list.count) send_led_queues(&led, &list);
        queue_list_close(&list);
    } else {
        queue_list_each(h, (struct slice){0}, NULL, send_led_queues, &led);
    }
    members_close(&led.members);
}

/* --- what only other nodes know --- */

struct index_entry {
    uint64_t id, owner;
    double figure;
    size_t names_at; /* of the vhost and the name, in index.names */
    uint16_t vhost_size, name_size;
    bool here;
};

struct remote {
    struct rows *queues; /* as their leaders show them */
    json_t *numbers;     /* put_key() -> number in `queues` */
    size_t count;
    struct buf key;
    json_t *owners;
    struct log_readers readers;
};

static void put_key(struct buf *key, const json_t *queue)
{
    buf_clear(key);
    buf_put_counted(key, slice_json(json_object_get(queue, "vhost")));
    buf_put_slice(key, slice_json(json_object_get(queue, "name")));
}

static void keep_remote(void *self, json_t *batch)
{
    struct remote *m = self;
    for (size_t i = 0; i < json_array_size(batch); i++) {
        put_key(&m->key, json_array_get(batch, i));
        json_object_setn_new_nocheck(m->numbers, (const char *)m->key.data, m->key.size, json_number(m->count++));
        rows_add(m->queues, (struct slice){0}, json_array_get(batch, i));
    }
    json_decref(batch);
}

static void remote_open(struct remote *m, struct request *r, const struct index_entry *entries, size_t count)
{
    struct buf ids = {0};
    uint64_t *owners = mem_alloc(count * sizeof *owners);
    size_t absent = 0, owned = 0;
    for (size_t i = 0; i < count; i++) {
        if (entries[i].owner) owners[owned++] = entries[i].owner;
        if (!entries[i].here && absent++ < SMALL_QUEUES_MAX)
            buf_printf(&ids, "%llu ", (unsigned long long)entries[i].id);
    }
    *m = (struct remote){.queues = rows_create(SIZE_MAX, false), .numbers = json_object()};
    for (size_t i = 0; count <= SMALL_QUEUES_MAX && i < count; i++)
        buf_printf(&m->readers.ids, "%llu ", (unsigned long long)entries[i].id);
    if (absent > SMALL_QUEUES_MAX) buf_clear(&ids);
    if (absent) peers_each(r, "queues", buf_slice(&ids), (struct sink){keep_remote, m});
    m->owners = owners_find(r, owners, owned);
    mem_free(owners);
    buf_close(&ids);
}

static void remote_close(struct remote *m)
{
    rows_destroy(m->queues);
    json_decref(m->numbers);
    json_decref(m->owners);
    buf_close(&m->key);
    log_readers_close(&m->readers);
}

/* If this node has no replica, the leader's view replaces the queue. Takes over `queue`. */
static json_t *complete(struct remote *m, struct request *r, json_t *queue)
{
    if (!json_is_true(json_object_get(queue, "here"))) {
        put_key(&m->key, queue);
        const json_t *number = json_object_getn(m->numbers, (const char *)m->key.data, m->key.size);
        if (number) {
            json_decref(queue);
            queue = rows_get(m->queues, (size_t)json_integer_value(number));
        }
    }
    owner_put(queue, m->owners);
    log_readers_put(r, &m->readers, queue);
    return queue;
}

json_t *queue_complete(struct request *r, const struct queue_facts *q, json_t *queue)
{
    struct remote remote;
    remote_open(&remote, r, &(struct index_entry){.id = q->id, .owner = q->owner, .here = q->here}, 1);
    queue = complete(&remote, r, queue);
    remote_close(&remote);
    return queue;
}

/* --- the first pass --- */

struct index {
    bool is_restricted; /* The caller sees only some of the vhosts, so the total is `seen`. */
    size_t seen;
    struct request *request;
    struct listing listing;
    struct slice creator;
    const char *policy, *operator_policy; /* filters, or NULL */
    bool without_consumers;
    struct index_entry *entries;
    size_t count, capacity;
    struct buf names;
    size_t rejected; /* entries that a filter has removed in the second pass */
    bool can_sort; /* The entries are enough for the order that was asked for. */
};

/* Returns false if the order needs the queue's JSON. */
static bool figure_of(struct request *r, const char *sort, const struct queue_facts *q, double *figure)
{
    char key[64];
    if (!sort || !*sort || !strcmp(sort, "vhost,name")) return true;
    if (!strcmp(sort, "messages")) *figure = (double)(q->stat.ready + q->stat.unacked + q->stat.delayed);
    else if (!strcmp(sort, "messages_ready")) *figure = (double)q->stat.ready;
    else if (!strcmp(sort, "messages_unacknowledged")) *figure = (double)q->stat.unacked;
    else if (!strcmp(sort, "consumers")) *figure = (double)q->stat.consumers;
    else if (!strcmp(sort, "messages_details.rate")) {
        snprintf(key, sizeof key, "queue %llu", (unsigned long long)q->id);
        *figure = sampler_rate(r->http->sampler, key, STAT_MESSAGES);
    } else return false;
    return q->here && r->view.stats && r->view.rates;
}

static bool passes_policy_filter(const char *wanted, const char *policy)
{
    return !wanted || (policy && !strcmp(wanted, policy));
}

/* Only a queue's JSON has the consumers of a stream, or of a queue that has no replica here. */
static bool passes_filters(struct index *x, const struct queue_facts *q)
{
    if (!passes_policy_filter(x->policy, q->policy) || !passes_policy_filter(x->operator_policy, q->operator_policy))
        return false;
    if (!x->without_consumers) return true;
    if (q->here && q->stat.consumers) return false;
    if (!q->here || q->is_log) x->can_sort = false;
    return true;
}

static bool may_have_consumers(const json_t *queue)
{
    return !json_is_true(json_object_get(queue, "here")) || json_get_u64(queue, "consumers");
}

static void add_entries(void *arg, const struct queue_list *part)
{
    struct index *x = arg;
    for (const struct queue_facts *q = part->items; q < part->items + part->count; q++) {
        struct slice vhost = queue_vhost(part, q), name = queue_name(part, q);
        if (x->creator.data && !(q->creator && slice_is(x->creator, q->creator))) continue;
        if (!caller_sees(x->request, vhost)) continue;
        x->seen++;
        if (x->is_restricted && !listing_wants(&x->listing, name)) continue;
        if (!passes_filters(x, q)) continue;
        size_t small_max = x->listing.paged && x->can_sort ? SMALL_ENTRIES_MAX : SMALL_QUEUES_MAX;
        if (x->count >= small_max && !http_budget_acquire(x->request)) return;
        x->entries = mem_grow(x->entries, &x->capacity, x->count + 1, sizeof *x->entries);
        struct index_entry *e = &x->entries[x->count++];
        *e =
            (struct index_entry){q->id, q->owner, 0, x->names.size, (uint16_t)vhost.size, (uint16_t)name.size, q->here};
        buf_put_slice(&x->names, vhost);
        buf_put_slice(&x->names, name);
        x->can_sort = x->can_sort && figure_of(x->request, x->listing.sort, q, &e->figure);
    }
}

/* If the listing has to sort, this gives queues with equal keys a fixed order, so that pages do not overlap. */
static int compare(const void *left, const void *right, void *arg)
{
    const struct index *x = arg;
    bool reverse = x->can_sort && x->listing.reverse;
    const struct index_entry *a = reverse ? right : left, *b = reverse ? left : right;
    const uint8_t *of_a = x->names.data + a->names_at, *of_b = x->names.data + b->names_at;
    if (x->can_sort && a->figure != b->figure) return a->figure > b->figure ? 1 : -1;
    int vhosts = slice_compare(slice_of(of_a, a->vhost_size), slice_of(of_b, b->vhost_size));
    if (vhosts) return vhosts;
    return slice_compare(slice_of(of_a + a->vhost_size, a->name_size), slice_of(of_b + b->vhost_size, b->name_size));
}

/* --- the second pass --- */

/* Returns how many of the queues have been deleted since the first pass. */
static size_t add_batch(struct index *x, struct remote *remote, const struct index_entry *entries, size_t count)
{
    struct request *r = x->request;
    struct queue_list list;
    struct members members;
    uint64_t ids[HTTP_SLICE] = {0};
    CHECK(count <= HTTP_SLICE);
    for (size_t i = 0; i < count; i++) ids[i] = entries[i].id;
    members_open(r->http, &members);
    queue_list_open_ids(&list, r->http, ids, count);
    for (size_t i = 0; i < count; i++) {
        size_t at = 0;
        while (at < list.count && list.items[at].id != ids[i]) at++;
        if (at == list.count) continue;
        json_t *o = complete(remote, r, queue_json(r->http, &r->view, &members, &list, &list.items[at], &x->listing));
        json_object_del(o, FAIR_KEYS_MEMBER);
        bool is_rejected = x->without_consumers && !x->can_sort && may_have_consumers(o);
        x->rejected += is_rejected;
        if (is_rejected) json_decref(o);
        else listing_add(&x->listing, o);
    }
    size_t deleted = count - list.count;
    queue_list_close(&list);
    members_close(&members);
    return deleted;
}

static void answer_queues(struct index *x, size_t total, struct answer *a)
{
    size_t from = 0, shown = x->count, deleted = 0;
    if (x->can_sort && !listing_cut(&x->listing, x->count, &from, &shown, a)) return;
    listing_begin(&x->listing, x->can_sort ? NULL : "");
    if (shown) {
        struct remote remote;
        qsort_r(x->entries, x->count, sizeof *x->entries, compare, x);
        remote_open(&remote, x->request, x->entries + from, shown);
        for (size_t i = 0; i < shown; i += HTTP_SLICE)
            deleted += add_batch(x, &remote, x->entries + from + i, shown - i < HTTP_SLICE ? shown - i : HTTP_SLICE);
        remote_close(&remote);
    }
    listing_finish(&x->listing, x->count - deleted - x->rejected, total - deleted, a);
}

/* A slice whose data is NULL does not restrict the list. */
static void list_queues(struct request *r, struct slice vhost, struct slice creator, struct answer *a)
{
    struct index x = {.request = r,
                      .creator = creator,
                      .policy = request_query(r, "policy"),
                      .operator_policy = request_query(r, "operator_policy"),
                      .without_consumers = request_flag(r, "without_consumers"),
                      .can_sort = true};
    if ((vhost.data && !vhost_answer(r, vhost, a)) || !listing_open(&x.listing, r, a)) return;
    x.is_restricted = !vhost.data && !caller_monitors(r);
    size_t total = queue_list_each(r->http, vhost, x.is_restricted ? NULL : &x.listing, add_entries, &x);
    if (r->permit != PERMIT_REFUSED) answer_queues(&x, x.is_restricted ? x.seen : total, a);
    listing_close(&x.listing);
    mem_free(x.entries);
    buf_close(&x.names);
}

void api_queues_list(struct request *r, struct answer *a)
{
    list_queues(r, r->captures[0], (struct slice){0}, a);
}

/* The user need not exist: it may have been deleted, or belong to another authentication backend. */
void api_queues_of_user(struct request *r, struct answer *a)
{
    list_queues(r, (struct slice){0}, r->captures[0], a);
}
