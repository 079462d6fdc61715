/* /api/queues */
#include <stdio.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/holders.h"
#include "node/http/api/queue_json.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/fair_keys.h"
#include "node/http/state/operations.h"
#include "node/http/state/peers.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/stats.h"

json_t *queues_here(struct http *h, const struct view *v)
{
    struct queue_list list;
    struct members members;
    members_open(h, &members);
    queue_list_open(&list, h, (struct slice){0}, (struct slice){0}, NULL);
    json_t *array = json_array();
    for (size_t i = 0; i < list.count; i++)
        if (list.items[i].leader == node_settings(h->params.node)->node)
            json_array_append_new(array, queue_json(h, v, &members, &list, &list.items[i]));
    queue_list_close(&list);
    members_close(&members);
    return array;
}

/* Queues without a replica on this node: what their leaders say takes the place of what is not known here. */
static json_t *complete(struct request *r, json_t *array)
{
    bool all_here = true;
    for (size_t i = 0; i < json_array_size(array) && all_here; i++)
        all_here = json_is_true(json_object_get(json_array_get(array, i), "here"));
    if (all_here) return array;
    json_t *others = peers_list_view(r, json_array(), "queues"), *by_name = json_object();
    struct buf key = {0};
    for (unsigned pass = 0; pass < 2; pass++) {
        const json_t *from = pass ? array : others;
        for (size_t i = 0; i < json_array_size(from); i++) {
            json_t *q = json_array_get(from, i);
            buf_clear(&key);
            buf_printf(&key, "%s/%s", json_string_value(json_object_get(q, "vhost")),
                       json_string_value(json_object_get(q, "name")));
            buf_put_u8(&key, 0);
            if (!pass) json_object_set(by_name, (const char *)key.data, q);
            json_t *known = pass ? json_object_get(by_name, (const char *)key.data) : NULL;
            if (known && !json_is_true(json_object_get(q, "here"))) json_array_set(array, i, known);
        }
    }
    buf_close(&key);
    json_decref(by_name);
    json_decref(others);
    return array;
}

static bool is_shown(struct request *r, const struct queue_list *l, const struct queue_facts *q, struct slice creator)
{
    return (!creator.data || (q->creator && slice_is(creator, q->creator))) && caller_sees(r, queue_vhost(l, q));
}

static void drop_unseen(struct request *r, struct queue_list *l, struct slice creator)
{
    size_t kept = 0;
    for (size_t i = 0; i < l->count; i++)
        if (is_shown(r, l, &l->items[i], creator)) {
            struct queue_facts hidden = l->items[kept]; /* stays behind the end: its memory is the list's */
            l->items[kept++] = l->items[i];
            l->items[i] = hidden;
        }
    l->shown = kept;
}

static bool is_by_name(const struct listing *l)
{
    return !l->sort || !*l->sort || !strcmp(l->sort, "vhost,name");
}

/* What a list may be sorted by before it is JSON. */
static bool figure_of(struct request *r, const char *sort, const struct queue_facts *q, double *figure)
{
    char key[64];
    if (!strcmp(sort, "messages")) *figure = (double)(q->stat.ready + q->stat.unacked + q->stat.delayed);
    else if (!strcmp(sort, "messages_ready")) *figure = (double)q->stat.ready;
    else if (!strcmp(sort, "messages_unacknowledged")) *figure = (double)q->stat.unacked;
    else if (!strcmp(sort, "consumers")) *figure = (double)q->stat.consumers;
    else if (!strcmp(sort, "messages_details.rate")) {
        snprintf(key, sizeof key, "queue %llu", (unsigned long long)q->id);
        *figure = sampler_rate(r->http->sampler, key, STAT_MESSAGES);
    } else return false;
    return q->here;
}

/* False: this order needs the JSON of all. */
static bool sort_early(struct request *r, const struct listing *listing, struct queue_list *list)
{
    if (is_by_name(listing)) {
        queue_list_sort(list, NULL, listing->reverse);
        return true;
    }
    double *figures = mem_alloc((list->shown + 1) * sizeof *figures);
    bool known = r->view.stats && r->view.rates;
    for (size_t i = 0; i < list->shown && known; i++) known = figure_of(r, listing->sort, &list->items[i], &figures[i]);
    if (known) queue_list_sort(list, figures, listing->reverse);
    else queue_list_sort(list, NULL, false); /* equals will stand like this, or pages would overlap */
    mem_free(figures);
    return known;
}

/* In the orders that pages are read in, only what is shown is made into JSON. */
static void answer_queues(struct request *r, struct listing *listing, struct queue_list *list, struct answer *a)
{
    struct members members;
    size_t count = list->shown, from = 0, shown = count;
    bool sorted = sort_early(r, listing, list);
    if (sorted && !listing_cut(listing, count, &from, &shown, a)) return;
    members_open(r->http, &members);
    json_t *array = json_array();
    for (size_t i = from; i < from + shown; i++)
        json_array_append_new(array, queue_json(r->http, &r->view, &members, list, &list->items[i]));
    members_close(&members);
    array = complete(r, array);
    for (size_t i = 0; i < json_array_size(array); i++) json_object_del(json_array_get(array, i), FAIR_KEYS_MEMBER);
    owners_put(r, array);
    log_readers_put(r, array);
    if (sorted) listing_answer_cut(listing, array, count, list->total, a);
    else listing_answer(listing, array, list->total, "", a);
}

/* A slice whose data is NULL does not restrict the list. */
static void list_queues(struct request *r, struct slice vhost, struct slice creator, struct answer *a)
{
    struct listing listing;
    struct queue_list list;
    if ((vhost.data && !vhost_answer(r, vhost, a)) || !listing_open(&listing, r, a)) return;
    queue_list_open(&list, r->http, vhost, (struct slice){0}, &listing);
    drop_unseen(r, &list, creator);
    answer_queues(r, &listing, &list, a);
    queue_list_close(&list);
    listing_close(&listing);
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

/* New; NULL: there is none. */
static json_t *find(struct request *r)
{
    struct queue_list list;
    struct members members;
    members_open(r->http, &members);
    queue_list_open(&list, r->http, r->captures[0], r->captures[1], NULL);
    json_t *found = list.count ? queue_json(r->http, &r->view, &members, &list, &list.items[0]) : NULL;
    queue_list_close(&list);
    members_close(&members);
    return found;
}

bool queue_answer(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find, a);
    json_decref(found);
    return found != NULL;
}

/* Moves the consumers, and says what the queue has in common with them. */
static void put_consumers(json_t *o, json_t *consumers)
{
    uint64_t active = 0;
    for (size_t i = 0; i < json_array_size(consumers); i++) {
        const json_t *consumer = json_array_get(consumers, i);
        json_t *tag = json_object_get(consumer, "consumer_tag");
        active += json_is_true(json_object_get(consumer, "active"));
        if (slice_is(slice_json(json_object_get(consumer, "activity_status")), "single_active"))
            json_object_set(o, "single_active_consumer_tag", tag);
        if (json_is_true(json_object_get(consumer, "exclusive"))) json_object_set(o, "exclusive_consumer_tag", tag);
    }
    json_put(o, "active_consumers", json_number(active));
    json_put(o, "consumer_details", consumers);
}

void api_queue_get(struct request *r, struct answer *a)
{
    json_t *found = find_or_answer(r, find, a);
    if (!found) return;
    json_t *array = json_array();
    json_array_append_new(array, found);
    complete(r, array);
    owners_put(r, array);
    log_readers_put(r, array);
    found = json_array_get(array, 0);
    if (r->view.stats) {
        put_consumers(found, consumers_of_queue(r, r->captures[0], r->captures[1]));
        json_t *flows = flows_everywhere(r), *self = columns_of(found, "name,vhost");
        json_put(found, "incoming", flows_of(flows, "queue", self, "exchange"));
        json_put(found, "deliveries", flows_of(flows, "queue", self, "channel_details"));
        json_decref(self);
        json_decref(flows);
    }
    if (json_object_get(found, FAIR_KEYS_MEMBER) &&
        !operation_check_permission(r, r->captures[0], AUTH_READ, RESOURCE_QUEUE, r->captures[1], &(struct refusal){0}))
        json_object_del(found, FAIR_KEYS_MEMBER);
    if (request_flag(r, "holders")) holders_put(r, found);
    answer_json(a, columns_of(found, request_query(r, "columns")));
    json_decref(array);
}

void api_queue_put(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DECLARE_QUEUE};
    struct queue_request *d = &change.queue;
    struct buf arguments = {0};
    d->name = r->captures[1];
    bool exclusive;
    if (name_fits(d->name, a) && vhost_answer(r, r->captures[0], a) && body_bool(r, "durable", false, &d->durable, a) &&
        body_bool(r, "auto_delete", false, &d->auto_delete, a) && body_bool(r, "exclusive", false, &exclusive, a) &&
        body_table(r, "arguments", &arguments, a)) {
        json_t *before = find(r);
        d->arguments = buf_slice(&arguments);
        if (operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, !before);
        json_decref(before);
    }
    buf_close(&arguments);
}

void api_queue_delete(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DELETE_QUEUE, .queue.name = r->captures[1]};
    if (request_condition(r, "if-unused")) change.delete_flags |= DELETE_IF_UNUSED;
    if (request_condition(r, "if-empty")) change.delete_flags |= DELETE_IF_EMPTY;
    if (queue_answer(r, a) && operation_change_or_answer(r, r->captures[0], &change, a)) answer_done(a, false);
}

void api_queue_purge(struct request *r, struct answer *a)
{
    struct refusal why;
    if (!queue_answer(r, a)) return;
    if (operation_purge(r, r->captures[0], r->captures[1], &why)) answer_done(a, false);
    else answer_refusal(a, &why);
}
