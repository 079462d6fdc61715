/* Refuses or holds the shovels that would feed their own source queue. node/sites/links/shovel/loop.h has the rules. */
#include <stdlib.h>
#include <strings.h>

#include "base/map.h"
#include "base/mem.h"
#include "node/runtime/link_runner/runner_internal.h"
#include "node/sites/links/shovel/loop.h"
#include "replication/sys/socket.h"
#include "router/json.h"

static bool is_loopback(const char *host)
{
    return strcasecmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 || strcmp(host, "::1") == 0;
}

/* Returns true if the URI names an AMQP listener of this node. No name is looked up. */
static bool is_own_listener(const struct runner *r, const struct client_uri *uri)
{
    const struct node_listeners *listeners = node_listener_addresses(r->node);
    for (size_t i = 0; i < listeners->count; i++) {
        struct socket_address own;
        if (r->settings->entrances[i].speaks != SHARD_SPEAKS_AMQP) continue;
        if (socket_address_parse(listeners->addresses[i], &own, NULL) || strtol(own.port, NULL, 10) != uri->port)
            continue;
        if (strcasecmp(own.host, uri->host) == 0) return true;
        if (is_loopback(uri->host) && (is_loopback(own.host) || socket_address_is_wildcard(listeners->addresses[i])))
            return true;
    }
    return false;
}

static void mark_own_listeners(const struct runner *r, struct client_uri *uris, size_t count)
{
    for (size_t i = 0; i < count; i++) uris[i].local = uris[i].local || is_own_listener(r, &uris[i]);
}

/* Returns a definition in which all URIs of this node are `local`, or NULL if `text` is invalid. */
static struct shovel_definition *definition_create(const struct runner *r, struct slice text)
{
    struct err err;
    struct shovel_definition *d = mem_zalloc(sizeof *d);
    json_t *value = json_of(text, &err);
    bool is_valid = value && !shovel_definition_read(d, "", value, &err);
    json_decref(value);
    if (!is_valid) {
        mem_free(d);
        return NULL;
    }
    mark_own_listeners(r, d->src_uris.uris, d->src_uris.count);
    mark_own_listeners(r, d->dest_uris.uris, d->dest_uris.count);
    return d;
}

static void definition_destroy(struct shovel_definition *d)
{
    if (d) shovel_definition_close(d);
    mem_free(d);
}

void shovel_loops_close(struct map_u64 *definitions)
{
    struct shovel_definition *d;
    uint64_t key;
    for (size_t at = 0; (d = map_u64_next(definitions, &at, &key));) definition_destroy(d);
    map_u64_close(definitions);
}

static void hold_in_plan(struct runner *r, struct plan *p, struct topology *t, struct map_u64 *previous)
{
    for (size_t i = 0; i < p->count; i++) {
        struct plan_item *item = &p->items[i];
        if (item->hold || !plan_is_shovel(item)) continue;
        uint64_t key = plan_item_key(item) | 1;
        struct shovel_definition *d = map_u64_remove(previous, key);
        if (!d) d = definition_create(r, slice_str(item->text));
        if (!d) continue;
        item->hold = shovel_loop_reason(t, d, item->queue);
        definition_destroy(map_u64_set(&r->shovel_definitions, key, d));
    }
}

void shovel_loops_hold(struct runner *r, struct topology *t)
{
    struct map_u64 previous = r->shovel_definitions;
    r->shovel_definitions = (struct map_u64){0};
    hold_in_plan(r, &r->dynamic, t, &previous);
    hold_in_plan(r, &r->fixed, t, &previous);
    shovel_loops_close(&previous);
}

struct loop_check {
    struct shovel_definition *definition;
    const char *reason;
};

static void check_loop(struct shard *s, void *arg)
{
    struct loop_check *check = arg;
    check->reason = shovel_loop_reason(broker_topology(shard_broker(s)), check->definition, NULL);
}

int runner_check_shovel_loop(struct runner *r, struct slice value, struct err *err)
{
    struct loop_check check = {.definition = definition_create(r, value)};
    if (check.definition) shard_call_any(node_shard(r->node, 0), check_loop, &check);
    definition_destroy(check.definition);
    return check.reason ? (int)err_set(err, ERR_INVALID, "%s", check.reason) : 0;
}
