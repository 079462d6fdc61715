#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "node/queue/port/connections.h"
#include "node/runtime/link_runner/worker_internal.h"
#include "replication/sys/clock.h"
#include "replication/sys/loop.h"
#include "router/json.h"

enum { SHORT_RUN_MS = 5000, UNDELIVERABLE_NOTE_MS = 10000 /* between two log lines of a link */ };

/* --- the link's host --- */

static void on_moved(void *self)
{
    worker_turn(self);
}

/* A shovel out of a queue that stays within one vhost is a move, and deduplication has applied to its messages before.
 * Keys still count where the shovel asks for that. A federated queue's link moves messages too, and they can return to
 * a queue that remembers their key. Consumers wait for them, so none may push another out of the queue. */
static unsigned exemptions_of(const struct worker *w)
{
    if (w->queue_link) return EXEMPT_FROM_KEYS_ON_RETURN | EXEMPT_FROM_DROP_HEAD;
    const struct shovel_definition *d = w->shovel ? shovel_definition(w->shovel) : NULL;
    if (d && d->dest_preserve)
        return EXEMPT_FROM_DROP_HEAD | (shovel_packs_origin(w->shovel) ? EXEMPT_FROM_READDRESSING : 0);
    return d && shovel_is_move(d) ? EXEMPT_FROM_KEYS : 0;
}

/* This cluster has checked the user_id of its own messages, and an administrator vouches for those of another broker. */
static bool may_forge_user_id(const struct worker *w)
{
    const struct bridge_end *source = &w->bridge->ends[BRIDGE_SOURCE];
    bool is_remote = false;
    for (size_t i = 0; i < source->uri_count; i++) is_remote |= !source->uris[i].local;
    return is_remote && w->bridge->privilege != LINK_PRIVILEGED;
}

static void on_local(void *self, int fd)
{
    struct worker *w = self;
    unsigned exemptions = EXEMPT_FROM_SEQUENCES | exemptions_of(w) | (may_forge_user_id(w) ? EXEMPT_NOT_FROM_USER_ID : 0);
    w->host->local(w->host->self, fd, w->owner, exemptions);
}

static void on_connect(void *self, enum bridge_side side, struct client *client, const struct client_uri *uri)
{
    struct worker *w = self;
    struct transport_host host = {w, on_moved, on_local, w->host->buffers, w->host->watch, &w->certificates};
    w->transports[side] = transport_open(w->host->loop, client, uri, &host);
}

static void on_disconnect(void *self, enum bridge_side side)
{
    struct worker *w = self;
    transport_finish(w->transports[side]);
    w->transports[side] = NULL;
}

static const struct bridge_host bridge_host = {.connect = on_connect, .disconnect = on_disconnect};

/* --- the turn --- */

/* Attempts to reconnect belong to one outage. So does a short run in which the destination has accepted nothing. */
static void note_since(struct worker *w, bool running, uint64_t now_ms)
{
    if (running == (w->state_noted == BRIDGE_RUNNING)) return;
    w->since_wall_s = clock_wall_ms() / 1000;
    if (running) {
        w->run_ms = now_ms;
        w->accepted_before_run = w->bridge->relay.accepted;
        return;
    }
    bool in_vain = now_ms < w->run_ms + SHORT_RUN_MS && w->bridge->relay.accepted == w->accepted_before_run;
    if (in_vain && w->outage_wall_s) w->since_wall_s = w->outage_wall_s;
    w->outage_wall_s = w->since_wall_s;
}

static void note_undeliverable(struct worker *w, uint64_t now_ms)
{
    const struct undeliverable *u = &w->bridge->relay.undeliverable;
    char text[UNDELIVERABLE_REASON_SIZE + 96];
    if (!u->count || u->total == w->undeliverable_noted) return;
    if (w->undeliverable_noted && now_ms < w->undeliverable_noted_ms + UNDELIVERABLE_NOTE_MS) return;
    w->undeliverable_noted = u->total;
    w->undeliverable_noted_ms = now_ms;
    snprintf(text, sizeof text, "%llu undeliverable message(s) kept at the source; the latest is %s",
             (unsigned long long)u->count, u->reason);
    w->host->note(w->host->self, w, true, bridge_state_name(w->bridge), text);
}

/* A link that fails again and again for the same reason gets one line. */
static void note_state(struct worker *w, uint64_t now_ms)
{
    uint8_t state = w->bridge->state == BRIDGE_FLOW ? BRIDGE_RUNNING : w->bridge->state;
    if (state == w->state_noted) return;
    note_since(w, state == BRIDGE_RUNNING, now_ms);
    w->state_noted = state;
    if (state == BRIDGE_STARTING) return;
    bool bad = state != BRIDGE_RUNNING && !worker_is_done(w);
    uint64_t reason = bad ? hash_slice(slice_str(w->bridge->reason)) : 0;
    if (bad && reason == w->reason_noted) return;
    w->reason_noted = reason;
    const char *warning = w->shovel ? shovel_warning(w->shovel) : NULL;
    w->host->note(w->host->self, w, bad || warning, bridge_state_name(w->bridge),
                  state == BRIDGE_RUNNING ? warning : w->bridge->reason);
}

static void set_timer(struct worker *w, uint64_t now_ms)
{
    uint64_t at = bridge_deadline_ms(w->bridge);
    loop_timer_stop(w->timer);
    if (at == UINT64_MAX) return;
    loop_timer_start(w->timer, at > now_ms ? at - now_ms : 1,
                     0); /* 0 would be due at once, before anybody else's turn */
}

/* Whatever moved: the machine's turn, then its bytes, until nothing is left to do. */
void worker_turn(struct worker *w)
{
    uint64_t now_ms = loop_now_ms(w->host->loop);
    w->again = true;
    if (w->in_turn) return;
    w->in_turn = true;
    while (w->again) {
        w->again = false;
        if (w->host->budget) relay_charge(&w->bridge->relay, w->host->budget);
        if (w->shovel) shovel_turn(w->shovel, now_ms);
        else if (w->cleanup) cleanup_turn(w->cleanup, now_ms);
        else if (w->exchange_link) exchange_link_turn(w->exchange_link, now_ms);
        else queue_link_turn(w->queue_link, now_ms);
        for (int side = 0; side < BRIDGE_SIDES; side++)
            if (w->transports[side]) transport_flush(w->transports[side], now_ms);
    }
    w->in_turn = false;
    note_state(w, now_ms);
    note_undeliverable(w, now_ms);
    set_timer(w, now_ms);
    if (w->shovel && shovel_save_need(w->shovel, now_ms) == SHOVEL_SAVE_NOW) w->host->save(w->host->self);
}

/* --- life --- */

static int open_shovel(struct worker *w, const struct plan_item *item, struct err *err)
{
    struct shovel_definition d;
    json_error_t where;
    json_t *json = json_loads(item->text, 0, &where);
    if (!json) return (int)err_set(err, ERR_INVALID, "invalid JSON: %s", where.text);
    if (w->host->predeclared)
        json_object_update_missing_new(json, json_pack("{sbsb}", "src-predeclared", true, "dest-predeclared", true));
    int code = shovel_definition_read(&d, item->name, json, err);
    json_decref(json);
    if (code) return code;
    struct shovel_identity identity = {.name = item->name,
                                       .vhost = item->vhost,
                                       .cluster_name = w->host->cluster_name,
                                       .exchange_queue = item->queue,
                                       .is_static = item->kind == PLAN_STATIC_SHOVEL,
                                       .has_owner = *w->owner != 0,
                                       .saves_progress = *w->host->cluster_id != 0 && !item->hold,
                                       .progress = item->progress,
                                       .backup_ms = w->host->backup_ms,
                                       .clock_id = w->host->clock_id};
    w->shovel = shovel_create(&d, &identity, &bridge_host, w, loop_now_ms(w->host->loop), clock_wall_ms());
    w->bridge = shovel_bridge(w->shovel);
    return 0;
}

static int open_federation(struct worker *w, const struct plan_item *item, struct err *err)
{
    struct federated f;
    int code = federated_read(&f, item->text, err);
    if (code) return code;
    uint64_t now_ms = loop_now_ms(w->host->loop);
    if (item->kind == PLAN_EXCHANGE_LINK) {
        w->exchange_link = exchange_link_create(&f, &bridge_host, w, now_ms);
        w->bridge = exchange_link_bridge(w->exchange_link);
    } else {
        w->queue_link = queue_link_create(&f, &bridge_host, w, now_ms);
        w->bridge = queue_link_bridge(w->queue_link);
    }
    return 0;
}

/* A cleanup has no owner. It needs the node's permissions, because the link's owner may have been deleted too. */
static int open_cleanup(struct worker *w, const struct plan_item *item, struct err *err)
{
    json_t *task = json_of(slice_str(item->text), NULL);
    w->cleanup = cleanup_create(task, &bridge_host, w, loop_now_ms(w->host->loop), err);
    json_decref(task);
    if (!w->cleanup) return ERR_INVALID;
    w->bridge = cleanup_bridge(w->cleanup);
    return 0;
}

static int open_link(struct worker *w, const struct plan_item *item, struct err *err)
{
    if (item->is_cleanup) return open_cleanup(w, item, err);
    return plan_is_shovel(item) ? open_shovel(w, item, err) : open_federation(w, item, err);
}

uint64_t worker_identity(const struct plan_item *item, const struct worker_host *host)
{
    uint64_t seed = hash_slice(slice_str(host->cluster_id));
    return hash_u64(seed ^ plan_item_hash(item)) | 1;
}

static void on_timer(void *self)
{
    worker_turn(self);
}

struct worker *worker_open(const struct plan_item *item, const struct worker_host *host, struct err *err)
{
    struct worker *w = mem_zalloc(sizeof *w);
    w->host = host;
    plan_add_copy(&w->plan, item);
    w->owner = plan_item_owner(item);
    if (open_link(w, item, err)) {
        mem_free(w->owner);
        plan_close(&w->plan);
        mem_free(w);
        return NULL;
    }
    w->bridge->identity = worker_identity(item, host);
    w->bridge->privilege = item->privilege;
    if (item->hold) bridge_finish(w->bridge, item->hold);
    w->state_noted = BRIDGE_WAITING;
    w->since_wall_s = clock_wall_ms() / 1000;
    w->timer = loop_timer_open(host->loop, on_timer, w);
    worker_turn(w);
    return w;
}

bool worker_drain(struct worker *w, uint64_t timeout_ms)
{
    uint64_t now_ms = loop_now_ms(w->host->loop);
    if (!w->drain_until_ms || w->drain_until_ms > now_ms + timeout_ms) w->drain_until_ms = now_ms + timeout_ms;
    bridge_drain(w->bridge);
    worker_turn(w);
    enum shovel_save_need need = w->shovel ? shovel_save_need(w->shovel, now_ms) : SHOVEL_SAVE_NOTHING;
    if (need == SHOVEL_SAVE_PENDING) return false; /* The messages that it counts have to be acknowledged. */
    return (bridge_is_drained(w->bridge) && need == SHOVEL_SAVE_NOTHING) || now_ms >= w->drain_until_ms;
}

bool worker_is_draining(const struct worker *w)
{
    return w->drain_until_ms != 0;
}

struct shovel *worker_shovel(const struct worker *w)
{
    return w->shovel;
}

void worker_close(struct worker *w)
{
    if (w->shovel) shovel_destroy(w->shovel);
    else if (w->cleanup) cleanup_destroy(w->cleanup);
    else if (w->exchange_link) exchange_link_destroy(w->exchange_link);
    else queue_link_destroy(w->queue_link);
    tls_watch_release(w->host->watch, &w->certificates);
    loop_timer_close(w->timer, NULL, NULL);
    mem_free(w->owner);
    plan_close(&w->plan);
    mem_free(w);
}

const struct plan_item *worker_item(const struct worker *w)
{
    return &w->plan.items[0];
}

bool worker_is(const struct worker *w, const struct plan_item *item)
{
    return plan_same(worker_item(w), item);
}

struct exchange_link *worker_exchange_link(const struct worker *w)
{
    return w->exchange_link;
}

struct queue_link *worker_queue_link(const struct worker *w)
{
    return w->queue_link;
}

bool worker_is_unchanged(const struct worker *w, const struct plan_item *item)
{
    const struct plan_item *own = worker_item(w);
    return worker_is(w, item) && !strcmp(own->text, item->text) && own->hold == item->hold &&
           own->privilege == item->privilege && !strcmp(own->queue ? own->queue : "", item->queue ? item->queue : "");
}

bool worker_is_done(const struct worker *w)
{
    return w->cleanup ? cleanup_succeeded(w->cleanup) : w->shovel && shovel_is_done(w->shovel);
}

bool worker_has_finished(const struct worker *w)
{
    return w->bridge->state == BRIDGE_FINISHED;
}

void worker_restart(struct worker *w, const char *why)
{
    worker_turn(w);
    bridge_restart_gracefully(w->bridge, why);
    worker_turn(w);
}

const char *worker_owner(const struct worker *w)
{
    return w->owner;
}

const struct bridge_end *worker_source(const struct worker *w)
{
    return &w->bridge->ends[BRIDGE_SOURCE];
}

struct worker_permissions *worker_permissions(struct worker *w)
{
    return &w->permissions;
}
