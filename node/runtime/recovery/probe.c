#include "node/runtime/recovery/probe.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/runtime/shard/member_poll.h"
#include "node/runtime/shard/shard_internal.h"

enum { ADDRESSES_PER_MEMBER = 2 };

struct probe {
    json_t *members[MEMBERS_MAX]; /* by node ID: the unreachable ones */
    const struct member_call *calls[MEMBERS_MAX][ADDRESSES_PER_MEMBER];
    uint64_t cluster;
    uint8_t node;
    struct group_position meta; /* of this node's replica */
    struct member_poll poll;
};

/* The plan's own addresses may lead to the cluster that this data was copied from. */
static void collect_addresses(struct shard *s, void *arg)
{
    struct probe *p = arg;
    p->cluster = s->roster.cluster;
    p->node = s->settings->node;
    if (engine_group(s->engine, 0)) p->meta = group_position_of(engine_log(s->engine), engine_store(s->engine, 0), 0);
    for (unsigned node = 1; s->links && !s->links_closed && node < MEMBERS_MAX; node++) {
        if (!p->members[node]) continue;
        p->calls[node][0] = member_poll_add(&p->poll, link_peer_address(s->links, node));
        p->calls[node][1] = member_poll_add(&p->poll, s->roster.of[node].address);
    }
}

static const char *name_of(const struct statement *found, const struct probe *p)
{
    if (p->cluster && found->cluster && p->cluster != found->cluster) return "other_cluster";
    if (found->state == STATEMENT_OUTDATED)
        return p->meta.term && resumption_copy_has_served(found->groups[0].position, p->meta, p->node) ? "used_copy" : "older_copy";
    if (found->state == STATEMENT_RUNNING) return "unconnected";
    return found->state == STATEMENT_EMPTY ? "empty" : "unusable";
}

void probe_unreachable_members(struct node *n, json_t *members)
{
    struct probe *p = mem_zalloc(sizeof *p);
    for (size_t i = 0; i < json_array_size(members); i++) {
        json_t *member = json_array_get(members, i);
        uint64_t node = json_get_u64(member, "id");
        if (node < MEMBERS_MAX && slice_is(slice_json(json_object_get(member, "state")), "unreachable"))
            p->members[node] = member;
    }
    shard_call_any(node_shard(n, 0), collect_addresses, p);
    member_poll_run(&p->poll, node_settings(n));
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        for (unsigned i = 0; i < ADDRESSES_PER_MEMBER; i++) {
            const struct member_call *call = p->calls[node][i];
            if (call && call->statement)
                json_put(p->members[node], "found", json_string(name_of(call->statement, p)));
        }
    }
    member_poll_clear(&p->poll);
    mem_free(p);
}
