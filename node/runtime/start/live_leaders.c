#include "node/runtime/start/live_leaders.h"

#include <uv.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/cluster/control/leader_inquiry.h"
#include "node/runtime/shard/copied_data.h"
#include "node/runtime/shard/member_poll.h"
#include "node/runtime/start/join_rounds.h"

/* After this node has stopped, the others need time to elect a leader, or to notice that they have no majority. */
enum { SETTLING_ELECTION_TIMEOUTS = 5 };

struct call {
    const char *address; /* NULL: this ID was not asked */
    bool is_open;
    struct err failure;
    struct buf reply;
};

struct round {
    struct roster roster;
    struct call calls[MEMBERS_MAX];
};

static void on_reply(void *arg, const struct err *failure, struct slice reply)
{
    struct call *call = arg;
    call->is_open = false;
    if (failure) call->failure = *failure;
    else buf_put_slice(&call->reply, reply);
}

/* Asks all members at once, and waits for them. */
static struct round *round_create(const struct node_settings *s)
{
    struct round *r = mem_zalloc(sizeof *r);
    if (!s->cluster_listen || copied_data_read_roster(s, &r->roster, NULL)) return r;
    uv_loop_t loop;
    struct buf request = {0};
    CHECK(uv_loop_init(&loop) == 0);
    struct inquiries_params params = node_inquiry_params(s, &loop);
    struct inquiries *inquiries = inquiries_open(&params);
    leader_inquiry_encode(r->roster.cluster, &request);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct roster_entry *member = &r->roster.of[node];
        const char *address = *member->address ? member->address : s->peers[node];
        if (node == s->node || member->removed || !address) continue;
        r->calls[node] = (struct call){.address = address, .is_open = true};
        inquiry_send(inquiries, address, buf_slice(&request), on_reply, &r->calls[node]);
    }
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        while (r->calls[node].is_open) uv_run(&loop, UV_RUN_ONCE);
    inquiries_close(inquiries);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    buf_close(&request);
    return r;
}

static void round_destroy(struct round *r)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++) buf_close(&r->calls[node].reply);
    mem_free(r);
}

/* Returns NULL if the member has replied, or is not there. An empty reply can also come from an empty node or from
 * another cluster. */
static const char *why_not_asked(const struct node_settings *s, const struct round *r, const struct call *call)
{
    if (!call->address || call->reply.size || call->failure.code == ERR_NOT_FOUND) return NULL;
    if (call->failure.code) return call->failure.text;
    return join_may_be_member(s, call->address, r->roster.cluster) ? "it runs an older release; upgrade it first"
                                                                   : NULL;
}

static int find_once(const struct node_settings *s, uint8_t *leaders, bool *has_reply, struct err *err)
{
    struct round *r = round_create(s);
    int code = 0;
    memset(leaders, 0, s->placement.group_count);
    for (unsigned node = 1; node < MEMBERS_MAX && !code; node++) {
        const struct call *call = &r->calls[node];
        const char *why = why_not_asked(s, r, call);
        if (why)
            code = (int)err_set(err, ERR_BUSY,
                                "nothing was forced, because node %u at %s is running and may have a majority, but "
                                "cannot be asked (%s). Correct that, or stop it to give up its data",
                                node, call->address, why);
        *has_reply |= call->reply.size > 0;
        for (uint32_t group = 0; group < s->placement.group_count; group++) {
            uint8_t leader = leader_inquiry_leader(buf_slice(&call->reply), group);
            if (leader && leader != s->node) leaders[group] = leader;
        }
    }
    round_destroy(r);
    return code;
}

int live_leaders_find(const struct node_settings *settings, uint8_t *leaders, struct err *err)
{
    bool has_reply = false;
    int code = find_once(settings, leaders, &has_reply, err);
    if (code || !has_reply) return code;
    uv_sleep(SETTLING_ELECTION_TIMEOUTS * settings->election_timeout_ms);
    return find_once(settings, leaders, &has_reply, err);
}

uint64_t live_leaders_meta_term(const struct node_settings *settings)
{
    struct round *r = round_create(settings);
    uint64_t highest = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        uint64_t term = leader_inquiry_meta_term(buf_slice(&r->calls[node].reply));
        if (term > highest) highest = term;
    }
    round_destroy(r);
    return highest;
}
