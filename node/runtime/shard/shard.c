/* A shard's life: opened by the main thread, run by its own, stopped in phases. */
#include "base/memory_budget.h"
#include "node/runtime/shard/closed_vhosts.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/outside.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/runtime/shard/spill_files.h"

#include "node/queue/machine/queue_machine.h"
#include "node/runtime/shard/audit.h"
#include "node/runtime/shard/site.h"
#include "replication/sys/socket.h"
#include "router/members.h"

/* "All addresses" says nothing to others: they keep the one that they learn. */
static void fill_membership(struct shard *s)
{
    const struct node_settings *settings = s->settings;
    const char *listen = settings->cluster_address ? settings->cluster_address : "";
    bool wildcard = socket_address_is_wildcard(listen);
    s->membership = (struct membership_params){.name = settings->name,
                                               .address = wildcard ? "" : listen,
                                               .zone = settings->zone,
                                               .tags = settings->tags,
                                               .placement_tag = settings->placement_tag,
                                               .preferred_leaders = settings->preferred_leaders,
                                               .data_id = settings->data_id,
                                               .generation = settings->generation,
                                               .floors = settings->floors,
                                               .level = LEVEL_NOW,
                                               .founding = &settings->placement,
                                               .addresses = settings->peers,
                                               .settings = settings->cluster_wide,
                                               .transfer_rate = settings->transfer_rate,
                                               .measure_disk = alarm_disk_figures,
                                               .self = s};
}

/* An operator who lowers checkpoint.log_bytes wants a short WAL, so nothing is deferred then. A small message
 * that stays queued can keep its consumed neighbours in memory, so the memory limit bounds the deferral too. */
static uint64_t checkpoint_defer_bytes(const struct node_settings *settings)
{
    enum { DEFAULT_LOG_BYTES = 32 << 20, DEFER_BYTES_MAX = 128 << 20 };
    uint64_t share = settings->log_bytes_max / 3 * 2,
             memory = memory_budget_bytes(settings->memory_limit, MEMORY_CACHES, settings->shard_count) / CACHE_UNSAVED;
    if (memory < share) share = memory;
    if (settings->checkpoint_log_bytes < DEFAULT_LOG_BYTES) return 0;
    return share < DEFER_BYTES_MAX ? share : DEFER_BYTES_MAX;
}

static int open_engine(struct shard *s, uint32_t epoch, struct err *err)
{
    const struct node_settings *settings = s->settings;
    s->log_executor = executor_uv_open(&s->loop, "log");
    s->store_executor = executor_uv_open(&s->loop, "store");
    s->read_executor = executor_uv_open(&s->loop, "read");
    s->run_executor = executor_uv_open(&s->loop, "runs");
    fs_posix_throttled(&s->throttled_fs, node_foreground(s->node));
    fs_reserved_init(&s->reserved_fs, &s->throttled_fs, node_disk_reserve(s->node));
    fs_counted_init(&s->fs, &s->reserved_fs.fs);
    room_open(s);
    shard_world(s, &s->engine_io);
    fill_membership(s);
    s->engine = engine_create(&(struct engine_params){
        .io = &s->engine_io,
        .fs = &s->fs.fs,
        .log_executor = s->log_executor,
        .store_executor = s->store_executor,
        .read_executor = s->read_executor,
        .run_executor = s->run_executor,
        .foreground = node_foreground(s->node),
        .tokens = settings->tokens,
        .data_dir = settings->data_dir,
        .node = settings->node,
        .epoch = epoch,
        .shard = s->id,
        .shard_count = settings->shard_count,
        .side = settings->side,
        .placement = &settings->placement,
        .session = &settings->session,
        .membership = &s->membership,
        .local_users = settings->local_users,
        .witness = settings->witness,
        .forbids_degraded = settings->forbids_degraded,
        .has_peers = settings->placement.node_count != 1 || member_files_name_peers(settings),
        .election_timeout_ms = settings->election_timeout_ms,
        .heartbeat_ms = settings->heartbeat_ms,
        .node_timeout_ms = settings->node_timeout_ms,
        .disconnected_timeout_ms = settings->disconnected_timeout_ms,
        .log_file_size = settings->log_file_size,
        .log_bytes_max = settings->log_bytes_max,
        .log_cache_size = settings->log_cache_size,
        .checkpoint_log_bytes = settings->checkpoint_log_bytes,
        .checkpoint_defer_bytes = checkpoint_defer_bytes(settings),
        .transfer_rate = settings->transfer_rate,
        .standby_wal_bytes = settings->standby_wal_bytes,
        .scrub = shard_scrub_open(s),
    });
    struct temporary_space temporary = spill_files_space(s->node);
    if (s->id == 0) temporary_space_clear(&temporary);
    int code = engine_open(s->engine, err);
    s->membership.floors = NULL;
    if (!code && s->id == 0) archive_lanes_open(&s->archive_lanes, &s->loop, shard_standby(s));
    if (!code) s->spill_files = spill_files_open(s);
    if (!code) shard_audit_start(s);
    return code;
}

int shard_open(struct shard **out, struct node *node, const struct node_settings *settings, uint16_t id, uint32_t epoch,
               struct err *err)
{
    struct shard *s = mem_zalloc(sizeof *s);
    s->node = node;
    s->settings = settings;
    s->id = id;
    s->epoch = epoch;
    list_init(&s->connections);
    list_init(&s->dirty);
    list_init(&s->congested);
    list_init(&s->paused);
    list_init(&s->timed);
    s->outside_answers = outside_answers_create();
    pthread_mutex_init(&s->calls_lock, NULL);
    pthread_cond_init(&s->calls_done, NULL);
    *out = s;
    loop_setup(s);
    net_linger_init(&s->linger, &s->loop);
    net_linger_init(&s->awaited, &s->loop);
    socket_memory_init(s);
    int code = open_engine(s, epoch, err);
    if (code) return (int)err_wrap(err, "shard %u", id);
    return carrier_open_links(s, err);
}

/* --- stopping --- */

static const char shutdown_reason[] = "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'";

void shard_close_clients(struct shard *s)
{
    s->refuses_clients = true;
    engine_resign(s->engine); /* Kafka's clients are sent to the leaders, and can no longer connect to this node. */
    turn_soon(s);
    s->awaited.count_max = SIZE_MAX; /* No new client needs their descriptors. */
    connections_close_gracefully(s, 0, shutdown_reason,
                                 engine_look_at_clock(s->engine) + s->settings->graceful_close_timeout_ms);
}

bool shard_awaits_clients(struct shard *s)
{
    return connections_are_awaited(s, 0) || broker_has_closing_settlements(shard_broker(s));
}

static void stop_now(struct shard *s, void *arg)
{
    (void)arg;
    s->phase = SHARD_HANDING_OVER;
    s->phase_until_ms = shard_now_ms(s) + SHARD_STOP_TRANSFER_MS;
    engine_stop(s->engine);
    turn_soon(s);
}

void shard_stop_any(struct shard *s)
{
    shard_call_any(s, stop_now, NULL);
}

static void close_handles(struct shard *s)
{
    s->phase = SHARD_CLOSED;
    executor_uv_close(s->log_executor);
    executor_uv_close(s->store_executor);
    executor_uv_close(s->read_executor);
    executor_uv_close(s->run_executor);
    archive_lanes_close(&s->archive_lanes);
    spill_files_close(s->spill_files);
    shard_scrub_close(s);
    outside_answers_end(s->outside_answers);
    wake_end(&s->wake, NULL);
    uv_close((uv_handle_t *)&s->check, NULL);
    uv_close((uv_handle_t *)&s->timer, NULL);
    uv_close((uv_handle_t *)&s->idle, NULL);
}

static void begin(struct shard *s, enum shard_phase phase, uint64_t ms)
{
    s->phase = phase;
    s->phase_until_ms = shard_now_ms(s) + ms;
}

uint64_t shard_held_messages(struct shard *s)
{
    uint64_t messages = 0;
    if (s->phase == SHARD_CLOSED) return s->held_at_close;
    for (uint32_t group = 1; group < s->settings->placement.group_count; group++) {
        const struct queue_machine *machine = broker_queues(shard_broker(s), group);
        struct ledger_counts ledger;
        if (!machine) continue;
        queue_machine_ledger(machine, &ledger);
        messages += ledger.accepted;
        for (int reason = 0; reason < REMOVAL_REASONS; reason++) messages -= ledger.removed[reason];
    }
    return messages;
}

void shard_phase_turn(struct shard *s)
{
    bool late = shard_now_ms(s) >= s->phase_until_ms;
    switch (s->phase) {
    case SHARD_RUNNING:
        if (s->refuses_clients) engine_hands_over(s->engine);
        return;
    case SHARD_CLOSED:
        return;
    case SHARD_HANDING_OVER:
        if (engine_hands_over(s->engine) && !late) break;
        connections_close_all(s, shutdown_reason);
        begin(s, SHARD_CLOSING_CLIENTS, SHARD_STOP_CLIENTS_MS);
        break;
    case SHARD_CLOSING_CLIENTS:
        if (s->sockets_open && late) connections_close_all(s, NULL);
        net_linger_end_waits(&s->linger);
        if (s->sockets_open || (s->linger.count + s->awaited.count && !late)) break;
        net_linger_close(&s->linger);
        net_linger_close(&s->awaited);
        begin(s, SHARD_CLOSING, 0);
        membership_close_inquiries(s);
        shard_site_close(s);
        lines_close(s);
        break;
    case SHARD_CLOSING:
        if ((s->links && !s->links_closed) || s->further_open || !engine_idle(s->engine)) break;
        s->held_at_close = shard_held_messages(s);
        engine_close(s->engine);
        close_handles(s);
        return;
    }
}

void shard_close(struct shard *s)
{
    while (uv_run(&s->loop, UV_RUN_NOWAIT)) {
    }
    wake_close(&s->wake);
    uv_loop_close(&s->loop);
    engine_destroy(s->engine);
    for (unsigned i = 0; i < 64; i++) mem_free(s->peer_names[i]);
    exchanges_close(s);
    closed_vhosts_close(s);
    map_u64_close(&s->named_connections);
    outside_answers_destroy(s->outside_answers);
    pthread_mutex_destroy(&s->calls_lock);
    pthread_cond_destroy(&s->calls_done);
    mem_free(s);
}

/* --- from other threads --- */

void shard_call_any(struct shard *s, void (*call)(struct shard *s, void *arg), void *arg)
{
    struct call c = {.run = call, .arg = arg};
    pthread_mutex_lock(&s->calls_lock);
    c.next = s->calls;
    s->calls = &c;
    pthread_mutex_unlock(&s->calls_lock);
    wake_any(&s->wake);
    pthread_mutex_lock(&s->calls_lock);
    while (!c.done) pthread_cond_wait(&s->calls_done, &s->calls_lock);
    pthread_mutex_unlock(&s->calls_lock);
}

/* --- small answers --- */

struct standby *shard_standby(struct shard *s)
{
    return engine_standby(s->engine);
}

struct broker *shard_broker(struct shard *s)
{
    return engine_broker(s->engine);
}

uint16_t shard_id(const struct shard *s)
{
    return s->id;
}

struct uv_loop_s *shard_loop(struct shard *s)
{
    return &s->loop;
}

uint64_t shard_now_ms(const struct shard *s)
{
    return engine_now_ms(s->engine);
}

bool shard_stopping(const struct shard *s)
{
    return s->phase != SHARD_RUNNING;
}

bool shard_peer_connected(const struct shard *s, uint8_t node)
{
    return node == s->settings->node || (s->links && !s->links_closed && link_up(s->links, node));
}

uint64_t shard_members_without_secret(const struct shard *s)
{
    uint8_t members[MEMBERS_MAX];
    uint64_t found = 0;
    uint32_t count = shard_members(s, members);
    for (uint32_t i = 0; i < count; i++)
        if (!s->links || s->links_closed || !link_shares_secret(s->links, members[i]))
            found |= UINT64_C(1) << members[i];
    return found & ~(UINT64_C(1) << s->settings->node);
}

uint8_t shard_refused_by(const struct shard *s, const char **why)
{
    for (uint8_t node = 1; node < LINK_NODES_MAX && s->links && !s->links_closed; node++)
        if ((*why = link_peer_refusal(s->links, node))) return node;
    return 0;
}

const struct node_settings *shard_settings(const struct shard *s)
{
    return s->settings;
}

const char *shard_node_name(const struct shard *s, uint8_t node)
{
    static const char *const unmet = "unknown";
    if (node == s->settings->node) return s->settings->name;
    return node && s->peer_names[node & 63] ? s->peer_names[node & 63] : unmet;
}

void shard_store_figures(const struct shard *s, uint32_t group, struct store_figures *f)
{
    *f = (struct store_figures){0};
    if (engine_store(s->engine, group)) store_figures(engine_store(s->engine, group), f);
}

void shard_repair_status(const struct shard *s, uint32_t group, struct repair_status *status)
{
    engine_repair_status(s->engine, group, status);
}

void shard_testify(const struct shard *s, uint32_t group, struct group_testimony *testimony)
{
    engine_testify(s->engine, group, testimony);
}

void shard_figures(const struct shard *s, struct shard_figures *f)
{
    *f = (struct shard_figures){.connections_opened = s->connections_opened,
                                .connections_closed = s->connections_closed,
                                .logins_failed = broker_login_count(engine_broker(s->engine), false),
                                .logins_succeeded = broker_login_count(engine_broker(s->engine), true),
                                .log_bytes = log_total_bytes(engine_log(s->engine)),
                                .log_syncs = log_sync_count(engine_log(s->engine))};
    for (uint16_t code = 0; code < BACKEND_CODES; code++) f->refusals[code] = broker_refusals(engine_broker(s->engine), code);
    connections_sum(s, &f->clients, &f->traffic);
    fs_counted_add(&s->fs, f->files);
    memcpy(f->waits, s->waits, sizeof f->waits);
    for (uint32_t g = 0; g < s->settings->placement.group_count; g++) {
        struct store_figures one;
        shard_store_figures(s, g, &one);
        for (size_t i = 0; i < sizeof one / sizeof(uint64_t); i++) ((uint64_t *)&f->stores)[i] += ((uint64_t *)&one)[i];
    }
}
