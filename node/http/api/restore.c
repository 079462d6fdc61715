/* /api/restore: fills a new cluster from a backup that the client holds (warrenctl restore).
 *
 * /api/restore/start takes `cut`, `timeline`, `taken_at_ms`, `level`, `group_count` and `spares` from the backup's index,
 * and makes this node the gateway. With `adapt` and another `group_count`, the nodes restart with that value instead, and
 * the client repeats the request.
 *
 * The replicas ask the gateway for the ranges that they need. /api/restore/exchange lists these requests in `wanted`, and
 * an empty call waits up to 100 ms for them. Until the role is `restored`, the client answers them in their order, in at
 * most `body_max` bytes for each call: the Base64-decoded ticket, the file's size in 8 bytes, the number of bytes that
 * follow in 4 bytes, and these bytes. Both numbers are little-endian. */
#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "base/reader.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/handlers.h"
#include "node/http/api/restore.h"
#include "node/http/api/restore_groups.h"
#include "node/http/request/interruption.h"
#include "node/http/state/peers.h"
#include "node/http/state/restore_inbox.h"
#include "node/http/state/site.h"
#include "node/sites/links/bridge/restored_links.h"
#include "replication/sys/clock.h"

enum {
    EXCHANGE_WANTED_MAX = 256, /* ranges in one reply */
    EXCHANGE_WAIT_MS = 100,    /* for the first of them; it is also how late the client learns of the end */
    STOP_WAIT_MS = 10000,      /* until all nodes have stopped serving */
    STOP_POLL_MS = 100,
};

/* --- the state --- */

struct progress {
    uint8_t role;
    bool is_gateway;
    bool is_filled; /* Its messages are those of a backup. */
    bool holds_links, holds_static_shovels, has_remote_links;
    uint32_t member_count;
    uint64_t cut; /* of the backup that is being restored, or has been */
    struct standby_status status;
};

static void read_progress(struct shard *s, void *arg)
{
    struct progress *p = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct site *site = topology_site(t);
    p->holds_links = internal_state_find(t, RESTORED_LINKS_ITEM) != NULL;
    p->holds_static_shovels = internal_state_find(t, RESTORED_LINKS_NEW_ITEM) != NULL;
    p->has_remote_links = site->role == SITE_RESTORED && restored_links_has_remote(t);
    uint8_t members[64];
    p->member_count = shard_members(s, members);
    p->role = site->role;
    p->is_filled = site->role == SITE_RESTORED || (site->role == SITE_RESTORING && site->has_state);
    p->is_gateway = site->gateway == shard_settings(s)->node;
    p->cut = site->offer.cut ? site->offer.cut : site->base_cut;
    standby_status(shard_standby(s), &p->status);
}

static struct progress progress_of(struct http *h)
{
    struct progress p = {0};
    shard_call_any(node_shard(h->params.node, 0), read_progress, &p);
    return p;
}

static json_t *cut_json(uint64_t cut)
{
    return json_sprintf("%llu", (unsigned long long)cut);
}

static json_t *progress_json(struct http *h)
{
    struct progress p = progress_of(h);
    json_t *o = json_object();
    json_put(o, "role", json_string(site_role_name(p.role)));
    json_put(o, "cut", cut_json(p.cut));
    json_put(o, "is_gateway", json_boolean(p.is_gateway));
    json_put(o, "links_held", json_boolean(p.holds_links));
    json_put(o, "static_shovels_held", json_boolean(p.holds_static_shovels));
    json_put(o, "copied_bytes", json_number(p.status.copied_bytes));
    json_put(o, "copy_bytes", json_number(p.status.copy_bytes));
    json_put(o, "group_count", json_number(node_settings(h->params.node)->placement.group_count));
    json_put(o, "member_count", json_number(p.member_count));
    json_put(o, "body_max", json_number((uint64_t)h->params.management->body_max));
    return o;
}

void api_restore_get(struct request *r, struct answer *a)
{
    answer_json(a, progress_json(r->http));
}

/* --- commands --- */

static void carry_out(struct request *r, const struct standby_request *request, struct answer *a)
{
    if (site_submit(r->http, request, a)) answer_json(a, progress_json(r->http));
}

static bool cut_of(struct request *r, uint64_t *cut, struct answer *a)
{
    const char *text = json_string_value(json_object_get(r->body, "cut"));
    errno = 0;
    *cut = text && !text[strspn(text, "0123456789")] ? strtoull(text, NULL, 10) : 0;
    if (*cut && !errno) return true;
    answer_bad(a, "'cut' must be the decimal string from the backup's index");
    return false;
}

static const char not_empty[] =
    "the cluster is not empty: it holds queued, delayed or half messages, which a restore would delete. Restore into a "
    "new cluster, or save them with warrenctl export_messages and purge their queues";

static bool all_refuse_clients(struct http *h, uint32_t member_count)
{
    json_t *replies = peers_ask(h->peers, "refuses clients");
    uint32_t count = site_refusal(h) != NULL;
    for (size_t i = 0; i < json_array_size(replies); i++) count += json_is_true(json_array_get(replies, i));
    json_decref(replies);
    return count >= member_count;
}

/* A static shovel can bring messages until its node stops serving, and a silent node can have their only replica.
 * Returns why the restore must not continue, or NULL. */
static const char *find_own_messages(struct http *h, uint32_t member_count)
{
    enum remote_links setting = restored_links_parse_setting(h->params.config->remote_links);
    bool may_run = setting == REMOTE_LINKS_ON || (setting == REMOTE_LINKS_AUTO && !progress_of(h).holds_static_shovels);
    bool ran_shovels = may_run && restore_has_remote_shovels(h);
    for (uint64_t until_ms = clock_read_ms(CLOCK_MONOTONIC) + STOP_WAIT_MS;
         ran_shovels && !all_refuse_clients(h, member_count);) {
        if (clock_read_ms(CLOCK_MONOTONIC) >= until_ms || !http_pause(h, STOP_POLL_MS))
            return "a node does not reply, and may hold messages that a static shovel has taken from another broker; "
                   "start all nodes, and repeat the restore";
    }
    return site_holds_messages(h) ? not_empty : NULL;
}

void api_restore_start(struct request *r, struct answer *a)
{
    struct standby_request request = {.action = STANDBY_RESTORE};
    const struct placement *own = &node_settings(r->http->params.node)->placement;
    uint64_t timeline, level, group_count;
    bool adapts;
    if (!body_bool(r, "adapt", false, &adapts, a)) return;
    if (!cut_of(r, &request.base.cut, a) || !body_number(r, "timeline", 0, UINT32_MAX, &timeline, a) ||
        !body_number(r, "taken_at_ms", 0, INT64_MAX, &request.base.wall_ms, a) ||
        !body_number(r, "level", 1, UINT16_MAX, &level, a) ||
        !body_number(r, "group_count", 1, SITE_GROUPS_MAX, &group_count, a) ||
        !body_number(r, "spares", 0, UINT16_MAX, &request.base.spares, a))
        return;
    request.base.timeline = (uint32_t)timeline;
    /* A cluster that adapts first stops serving as for a backup that fits, which proves that it is empty. */
    adapts = adapts && group_count != own->group_count && group_count > 1 + own->spare_count;
    request.base.group_count = adapts ? own->group_count : (uint32_t)group_count;
    request.level = (uint16_t)level;
    struct progress before = progress_of(r->http);
    if (before.role == SITE_ALONE && site_holds_messages(r->http)) {
        answer_error(a, 409, "conflict", not_empty);
        return;
    }
    if (!site_submit(r->http, &request, a)) return;
    /* An earlier request may have ended before this check, so a repeated one makes it too. */
    const char *obstacle = before.is_filled ? NULL : find_own_messages(r->http, before.member_count);
    if (!obstacle && adapts)
        obstacle = restore_groups_adapt(r->http, before.member_count, (unsigned)group_count - 1 - own->spare_count);
    if (!obstacle || progress_of(r->http).is_filled) answer_json(a, progress_json(r->http));
    else if (site_submit(r->http, &(struct standby_request){.action = STANDBY_DISABLE}, a))
        answer_error(a, 409, "conflict", obstacle);
}

bool restore_has_remote_shovels(const struct http *h)
{
    const struct config_pair *pairs = h->params.config->shovels;
    for (size_t i = 0; i < CONFIG_SHOVEL_KEYS_MAX && *pairs[i].name; i++)
        if (restored_links_is_remote_setting(pairs[i].name, pairs[i].value)) return true;
    return false;
}

/* Each node has static shovels of its own, so one that does not reply may have some. */
static bool may_have_remote_links(struct http *h, const struct progress *p)
{
    if (p->has_remote_links || restore_has_remote_shovels(h)) return true;
    json_t *replies = peers_ask(h->peers, "remote shovels");
    uint32_t without = 1;
    for (size_t i = 0; i < json_array_size(replies); i++) without += json_is_false(json_array_get(replies, i));
    json_decref(replies);
    return without < p->member_count;
}

static bool hold_links(struct http *h, const char *item, bool holds, struct answer *a)
{
    struct node_change_result result;
    struct topology_command c = internal_state_command(item, holds ? "true" : NULL);
    int reply_code = node_change(h->params.node, &c, &result);
    if (!reply_code || (!holds && reply_code == 404)) return true;
    answer_error(a, 503, "service_unavailable", result.text);
    return false;
}

void api_restore_resume(struct request *r, struct answer *a)
{
    struct standby_request request = {.action = STANDBY_RESUME};
    bool starts_links;
    if (!body_bool(r, "count_downtime", false, &request.counts_downtime, a)) return;
    if (!body_bool(r, "links", false, &starts_links, a)) return;
    struct progress p = progress_of(r->http);
    if (p.role == SITE_RESTORING) { /* Its links are not known yet. */
        answer_error(a, 409, "conflict", "the restore is not complete; wait for it, or repeat 'warrenctl restore'");
        return;
    }
    bool holds = !starts_links && (p.holds_links || (p.role == SITE_RESTORED && may_have_remote_links(r->http, &p)));
    if (holds != p.holds_links && !hold_links(r->http, RESTORED_LINKS_ITEM, holds, a)) return;
    if (starts_links && p.holds_static_shovels && !hold_links(r->http, RESTORED_LINKS_NEW_ITEM, false, a)) return;
    /* The cluster serves already, and may have been paired since. */
    if (starts_links && (p.holds_links || p.holds_static_shovels) && p.role != SITE_RESTORED)
        answer_json(a, progress_json(r->http));
    else carry_out(r, &request, a);
}

/* STANDBY_DISABLE also ends a pair of sites, which this route must never do. */
void api_restore_cancel(struct request *r, struct answer *a)
{
    uint8_t role = progress_of(r->http).role;
    if (role == SITE_RESTORING) carry_out(r, &(struct standby_request){.action = STANDBY_DISABLE}, a);
    else if (role == SITE_ALONE) answer_json(a, progress_json(r->http));
    else if (role == SITE_RESTORED)
        answer_error(
            a, 409, "conflict",
            "the restore is complete and cannot be cancelled; run 'warrenctl restore resume', or reset the nodes");
    else answer_error(a, 409, "conflict", "no restore is in progress: the cluster is a site of a standby pair");
}

/* --- the exchange of ranges --- */

/* A ticket is a replica's request, which the client returns unchanged with the bytes. */
static void ticket_encode(const struct standby_wanted *w, struct buf *out)
{
    buf_put_le64(out, w->cut);
    buf_put_le64(out, w->token);
    buf_put_u8(out, w->node);
    buf_put_le32(out, w->range.group);
    buf_put_le32(out, w->range.file);
    buf_put_le64(out, w->range.offset);
    buf_put_le32(out, w->range.size);
}

struct supply {
    struct standby_wanted wanted;
    uint64_t file_size;
    struct slice bytes;
};

static bool supply_decode(struct reader *r, uint32_t group_count, struct supply *s)
{
    struct standby_wanted *w = &s->wanted;
    w->cut = reader_le64(r);
    w->token = reader_le64(r);
    w->node = reader_u8(r);
    w->range.group = reader_le32(r);
    w->range.file = reader_le32(r);
    w->range.offset = reader_le64(r);
    w->range.size = reader_le32(r);
    s->file_size = reader_le64(r);
    s->bytes = reader_bytes(r, reader_le32(r));
    return !r->failed && w->node && w->node < MEMBERS_MAX && w->range.group < group_count &&
           w->range.size <= STANDBY_READ_MAX && s->bytes.size <= w->range.size;
}

static bool supplies_are_valid(struct slice body, uint32_t group_count)
{
    struct supply supply;
    for (struct reader r = reader_of(body); reader_left(&r);)
        if (!supply_decode(&r, group_count, &supply)) return false;
    return true;
}

static void supply_all(struct shard *s, void *body)
{
    struct supply supply;
    struct reader r = reader_of(buf_slice(body));
    while (reader_left(&r) && supply_decode(&r, shard_settings(s)->placement.group_count, &supply))
        standby_restore_supply(shard_standby(s), &supply.wanted, supply.bytes, supply.file_size);
}

static json_t *wanted_json(const struct standby_wanted *w)
{
    struct buf ticket = {0}, text = {0};
    json_t *o = json_object();
    ticket_encode(w, &ticket);
    base64_encode(&text, buf_slice(&ticket));
    json_put(o, "ticket", json_slice(buf_slice(&text)));
    json_put(o, "cut", cut_json(w->cut));
    json_put(o, "group", json_number(w->range.group));
    json_put(o, "file", json_number(w->range.file));
    json_put(o, "offset", json_number(w->range.offset));
    json_put(o, "size", json_number(w->range.size));
    buf_close(&ticket);
    buf_close(&text);
    return o;
}

void api_restore_exchange(struct request *r, struct answer *a)
{
    struct http *h = r->http;
    if (!supplies_are_valid(buf_slice(&r->bytes), node_settings(h->params.node)->placement.group_count)) {
        answer_bad(a, "the body must be a sequence of tickets, each with the file's size and the bytes of its range");
        return;
    }
    if (r->bytes.size) shard_call_any(node_shard(h->params.node, 0), supply_all, &r->bytes);

    /* A client that sends bytes may have more to send, so only an empty request waits. */
    struct standby_wanted wanted[EXCHANGE_WANTED_MAX];
    size_t count =
        restore_inbox_take(h->restore_inbox, wanted, EXCHANGE_WANTED_MAX, r->bytes.size ? 0 : EXCHANGE_WAIT_MS);
    json_t *o = progress_json(h), *list = json_array();
    for (size_t i = 0; i < count; i++) json_array_append_new(list, wanted_json(&wanted[i]));
    json_put(o, "wanted", list);
    answer_json(a, o);
}
