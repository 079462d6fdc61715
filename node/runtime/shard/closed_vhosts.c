#include "node/runtime/shard/closed_vhosts.h"

#include "node/runtime/shard/shard_internal.h"

struct closed_vhost {
    uint64_t id;
    struct session_stats stats;
    uint8_t name[];
};

static bool is_current(struct shard *s, struct slice name, const struct closed_vhost *v)
{
    const struct topology *t = broker_topology(shard_broker(s));
    return topology_has_vhost(t, name) && topology_vhost_id(t, name) == v->id;
}

/* It runs whenever the table has doubled, and so costs a constant time for each vhost. */
static void forget_deleted(struct shard *s)
{
    struct map_str kept = {0};
    struct closed_vhost *v;
    struct slice name;
    for (size_t cursor = 0; (v = map_str_next(&s->closed_vhosts, &cursor, &name));) {
        if (is_current(s, name, v)) map_str_set(&kept, name, v);
        else mem_free(v);
    }
    map_str_close(&s->closed_vhosts);
    s->closed_vhosts = kept;
    s->closed_vhosts_kept = kept.count;
}

void closed_vhosts_add(struct shard *s, const struct session_info *info)
{
    const struct topology *t = broker_topology(shard_broker(s));
    if (!info->stats.publish || !topology_has_vhost(t, info->vhost)) return;
    if (s->closed_vhosts.count > 2 * s->closed_vhosts_kept) forget_deleted(s);
    struct closed_vhost *v = map_str_get(&s->closed_vhosts, info->vhost);
    if (!v) {
        v = mem_zalloc(sizeof *v + info->vhost.size);
        memcpy(v->name, info->vhost.data, info->vhost.size);
        map_str_set(&s->closed_vhosts, slice_of(v->name, info->vhost.size), v);
    }
    if (!is_current(s, info->vhost, v)) v->stats = (struct session_stats){0};
    v->id = topology_vhost_id(t, info->vhost);
    session_stats_add(&v->stats, &info->stats);
}

void closed_vhosts_visit(struct shard *s, struct slice vhost, closed_vhost_visit *visit, void *arg)
{
    const struct closed_vhost *v;
    if (vhost.data) {
        v = map_str_get(&s->closed_vhosts, vhost);
        if (v && is_current(s, vhost, v)) visit(arg, vhost, &v->stats);
        return;
    }
    for (size_t cursor = 0; (v = map_str_next(&s->closed_vhosts, &cursor, &vhost));)
        if (is_current(s, vhost, v)) visit(arg, vhost, &v->stats);
}

void closed_vhosts_close(struct shard *s)
{
    struct closed_vhost *v;
    for (size_t cursor = 0; (v = map_str_next(&s->closed_vhosts, &cursor, NULL));) mem_free(v);
    map_str_close(&s->closed_vhosts);
}
