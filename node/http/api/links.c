/* /api/shovels, /api/federation-links and /api/link-cleanups: what the runners of all nodes report (struct http_links). */
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/erlang_fields.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/parameters.h"
#include "node/http/api/selection.h"
#include "node/http/request/list_text.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/peers.h"

static const struct http_links *links_of(struct http *h)
{
    return atomic_load(&h->links);
}

/* The runner reports its links and its cleanups in one list. */
struct status_filter {
    bool wants_cleanups;
    struct sink next;
};

static void filter_status(void *self, json_t *batch)
{
    const struct status_filter *f = self;
    for (size_t i = json_array_size(batch); i-- > 0;)
        if ((json_object_get(json_array_get(batch, i), "cleanup") != NULL) != f->wants_cleanups)
            json_array_remove(batch, i);
    f->next.add(f->next.self, batch);
}

static void status_here(struct http *h, struct slice name, struct status_filter filter)
{
    const struct http_links *links = links_of(h);
    struct buf text = {0};
    if (links) links->status(links->self, &text);
    sink_add_text_with(buf_slice(&text), name, (struct sink){filter_status, &filter});
    buf_close(&text);
}

void links_here(const struct stat_query *query, struct sink sink)
{
    status_here(query->http, query->scope.name, (struct status_filter){false, sink});
}

void link_cleanups_here(struct http *h, struct sink sink)
{
    status_here(h, (struct slice){0}, (struct status_filter){true, sink});
}

void link_restart_here(struct http *h, struct slice kind, struct slice vhost, struct slice name, struct slice upstream)
{
    const struct http_links *links = links_of(h);
    const struct slice given[] = {kind, vhost, name, upstream};
    char *words[4];
    for (size_t i = 0; i < 4; i++)
        words[i] = mem_strndup(given[i].data ? (const char *)given[i].data : "", given[i].size);
    if (links) links->restart(links->self, words[0], words[1], words[2], words[3]);
    for (size_t i = 0; i < 4; i++) mem_free(words[i]);
}

/* A federation link says which upstream it has. */
static bool is_federation(const json_t *link)
{
    return json_object_get(link, "upstream") != NULL;
}

/* Adds the fields of RabbitMQ that the runners do not report. */
static void complete(struct request *r, json_t *link)
{
    json_t *channel = json_object_get(link, "local_channel");
    if (!is_federation(link) && !json_object_get(link, "remaining")) {
        json_put(link, "remaining", json_string("unlimited"));
        json_put(link, "remaining_unacked", json_string("unlimited"));
    }
    if (!channel) return;
    json_object_set(channel, "node", json_object_get(link, "node"));
    json_object_set(channel, "user_who_performed_action", json_object_get(channel, "user"));
    json_object_set(channel, "pending_raft_commands", json_object_get(channel, "messages_unconfirmed"));
    json_put(channel, "cached_segments", json_integer(0));
    erlang_fields_put_process(channel, &r->view);
}

static json_t *keep_seen(struct request *r, json_t *all, bool federation)
{
    for (size_t i = json_array_size(all); i-- > 0;) {
        json_t *link = json_array_get(all, i);
        const json_t *vhost = json_object_get(link, "vhost");
        if (is_federation(link) != federation || (vhost && !caller_sees(r, slice_json(vhost))))
            json_array_remove(all, i);
        else complete(r, link);
    }
    return all;
}

/* Returns the links that the path names. */
static json_t *find_links(struct request *r, bool federation)
{
    json_t *found = json_array();
    struct selection named = {NULL, federation ? "id" : "name", r->captures[1], .next = sink_of_array(found)};
    struct selection in_vhost = {NULL, "vhost", r->captures[0], .next = selection_sink(&named)};
    stat_rows_each(r, links_here, "links", (struct stat_scope){.name = r->captures[1]}, selection_sink(&in_vhost));
    return keep_seen(r, found, federation);
}

static json_t *keep_shovels(struct request *r, json_t *links)
{
    return keep_seen(r, listing_keep(links, NULL, "vhost", r->captures[0]), false);
}

static json_t *keep_federation(struct request *r, json_t *links)
{
    return keep_seen(r, listing_keep(links, NULL, "vhost", r->captures[0]), true);
}

static void answer_list(struct request *r, json_t *(*keep)(struct request *r, json_t *links), struct answer *a)
{
    struct listing l;
    if ((r->captures[0].data && !vhost_answer(r, r->captures[0], a)) || !listing_open(&l, r, a)) return;
    listing_begin(&l, "vhost,name");
    stat_rows_each(r, links_here, "links", (struct stat_scope){0}, listing_prepared_sink(&l, keep));
    listing_finish(&l, l.count, l.count, a);
}

/* --- shovels --- */

void api_shovels_list(struct request *r, struct answer *a)
{
    answer_list(r, keep_shovels, a);
}

static struct item_name shovel_of(const struct request *r)
{
    return (struct item_name){REGISTRY_PARAMETER, r->captures[0], slice_str("shovel"), r->captures[1]};
}

/* Applies the rule of /api/parameters, under which the monitoring tag does not open other users' vhosts. */
static bool may_read_parameter(struct request *r)
{
    enum http_tag wanted = r->wanted;
    r->wanted = TAG_POLICYMAKER;
    bool may_read = caller_has(r, TAG_POLICYMAKER) && caller_sees(r, r->captures[0]);
    r->wanted = wanted;
    return may_read;
}

/* RabbitMQ 3 replies with the status and RabbitMQ 4 with the parameter, which only policymakers may read here. */
void api_shovel_get(struct request *r, struct answer *a)
{
    json_t *found = find_links(r, false);
    json_t *parameter = may_read_parameter(r) ? parameter_shown(r, shovel_of(r)) : NULL;
    json_object_update_missing(json_array_get(found, 0), parameter);
    json_decref(parameter);
    if (json_array_size(found)) answer_json(a, json_incref(json_array_get(found, 0)));
    else answer_not_found(a);
    json_decref(found);
}

/* Its parameter goes, and with it the shovel. */
void api_shovel_delete(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) item_delete(r, shovel_of(r), a);
}

/* --- both --- */

/* On all nodes: the one that runs it heeds. */
static void restart(struct request *r, const char *kind, struct slice vhost, struct slice name, struct slice upstream)
{
    struct buf question = {0};
    link_restart_here(r->http, slice_str(kind), vhost, name, upstream);
    buf_printf(&question, "restart\n%s\n%.*s\n%.*s\n%.*s", kind, (int)vhost.size, (const char *)vhost.data,
               (int)name.size, (const char *)name.data, (int)upstream.size, (const char *)upstream.data);
    buf_put_u8(&question, 0);
    json_decref(peers_ask(r->http->peers, (const char *)question.data));
    buf_close(&question);
}

void api_shovel_restart(struct request *r, struct answer *a)
{
    json_t *found = find_links(r, false);
    if (json_array_size(found)) {
        restart(r, "shovel", r->captures[0], r->captures[1], (struct slice){0});
        answer_done(a, false);
    } else {
        answer_not_found(a);
    }
    json_decref(found);
}

/* --- federation --- */

void api_federation_links_list(struct request *r, struct answer *a)
{
    answer_list(r, keep_federation, a);
}

static json_t *keep_down(struct request *r, json_t *links)
{
    for (size_t i = json_array_size(links); i-- > 0;)
        if (slice_is(slice_json(json_object_get(json_array_get(links, i), "status")), "running"))
            json_array_remove(links, i);
    return keep_federation(r, links);
}

void api_federation_links_down(struct request *r, struct answer *a)
{
    answer_list(r, keep_down, a);
}

/* {vhost} {id} {node} */
void api_federation_link_restart(struct request *r, struct answer *a)
{
    json_t *found = find_links(r, true);
    if (json_array_size(found)) {
        const json_t *link = json_array_get(found, 0);
        const char *type =
            json_string_value(json_object_get(link, "type")); /* and the name is the member of that name */
        restart(r, "federation", r->captures[0], slice_json(json_object_get(link, type ? type : "name")),
                slice_json(json_object_get(link, "upstream")));
        answer_done(a, false);
    } else {
        answer_not_found(a);
    }
    json_decref(found);
}

/* --- cleanups --- */

static json_t *keep_cleanups(struct request *r, json_t *all)
{
    for (size_t i = json_array_size(all); i-- > 0;) {
        const json_t *vhost = json_object_get(json_array_get(all, i), "vhost");
        if (vhost && !caller_sees(r, slice_json(vhost))) json_array_remove(all, i);
    }
    return all;
}

void api_link_cleanups_list(struct request *r, struct answer *a)
{
    struct listing l;
    if (!listing_open(&l, r, a)) return;
    listing_begin(&l, "vhost,name");
    struct sink sink = listing_prepared_sink(&l, keep_cleanups);
    link_cleanups_here(r->http, sink);
    peers_each(r, "link cleanups", (struct slice){0}, sink);
    listing_finish(&l, l.count, l.count, a);
}
