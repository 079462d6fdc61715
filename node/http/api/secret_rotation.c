#include "node/http/api/secret_rotation.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/state/shards.h"
#include "node/runtime/link_runner/uri_seal.h"
#include "router/site.h"

struct survey {
    struct uri_seal old_seal; /* It has no key outside a rotation. */
    json_t *report;
};

static json_t *count_old_records(struct broker *b, const struct uri_seal *old_seal)
{
    const struct topology *t = broker_topology(b);
    /* A standby gets its records from the primary. */
    if (!old_seal->keys.count || !site_runs_queues(topology_site(t))) return json_integer(0);
    return broker_topology_is_caught_up(b) ? json_integer(uri_seal_count_readable(old_seal, t)) : json_null();
}

static void look(struct shard *s, void *arg)
{
    struct survey *v = arg;
    json_t *names = json_array();
    uint64_t others = shard_members_without_secret(s);
    for (unsigned node = 1; node < NODE_IDS; node++)
        if (others >> node & 1) json_array_append_new(names, json_slice(slice_str(member_name(s, (uint8_t)node))));
    json_put(v->report, "peers_without_secret", names);
    json_put(v->report, "old_records", count_old_records(shard_broker(s), &v->old_seal));
}

json_t *secret_rotation_here(struct http *h)
{
    struct slice old_secret = node_settings(h->params.node)->old_secret;
    struct survey v = {.report = json_pack("{s:b}", "has_old_secret", old_secret.size > 0)};
    uri_seal_add_key(&v.old_seal, old_secret);
    shard_call_any(node_shard(h->params.node, 0), look, &v);
    return v.report;
}
