#include "node/queue/port/quota.h"

#include "node/queue/machine/usage.h"
#include "node/queue/port/port_internal.h"
#include "router/policy.h"
#include "router/registry_changes.h"
#include "router/vhost_quota.h"

enum {
    MEASURE_MS = 100,
    WORK_PER_MS = 200, /* So many visited queues and messages delay the next measurement by a millisecond. */
    REPEAT_MS = 2000,
    UNMEASURED_MS = 3 * MEASURE_MS, /* A publish shows in the reports within this time. */
    UNAPPLIED_MS = 5000,            /* A paused connection waits at most so long for its publishes to be applied. */
    BURST_BYTES = 1 << 20,          /* by which the publishes of a shard may exceed the quota meanwhile */
    REPORT_VALID_MS = 300000,       /* A report outlasts elections, but not a group that is no longer used. */
    FAR_ABOVE_BYTES_MIN = 1 << 20,  /* "Far above" is twice the quota, and at least this much more. */
    LOG_AGAIN_MS = 10000,           /* A vhost whose consumers keep working crosses its quota many times per second. */
};

struct vhost_usage {
    struct buf name; /* of the vhost */
    struct quota_usage usage;
    const char *reason, *logged_reason; /* for blocking its publishers; NULL: there is none */
    uint64_t log_at_ms;
    bool is_held;            /* for its memory, by any shard of the cluster */
    uint64_t hold_log_at_ms; /* when this shard may log its own hold again */
    uint64_t charged[2], charged_ms; /* by this shard: in the period that began then, and in the one before */
    uint64_t copies_in_flight;
    uint64_t copies[2], copies_ms;   /* like `charged`, for forwarded copies that are no longer in flight */
    uint64_t *measured;              /* by group; only during measure() */
    struct list link;
};

struct group_report {
    struct buf bytes; /* for each vhost that has messages there: its counted name, and its bytes as a varint */
    uint64_t heard_ms;
};

/* A shard has this from the first vhost limit on. */
struct quotas {
    struct map_str by_name; /* struct vhost_usage */
    struct list vhosts;
    size_t limited_count;         /* those of them that have a quota now */
    struct group_report *reports; /* by group */
    uint64_t registry_version;
    uint64_t measure_at_ms, repeat_at_ms;
    uint64_t count_holds_at_ms; /* 0: No vhost is held. */
    uint64_t work;
    unsigned shard_count; /* of the cluster; they divide what is left of a quota */
    bool has_news;
};

static struct quotas *open_quotas(struct broker *b)
{
    if (b->ports->quotas) return b->ports->quotas;
    struct quotas *q = b->ports->quotas = mem_zalloc(sizeof *q);
    list_init(&q->vhosts);
    q->reports = mem_zalloc(b->params.group_count * sizeof *q->reports);
    q->shard_count = b->params.shard_count;
    return q;
}

static void remove_vhost(struct quotas *q, struct vhost_usage *v)
{
    map_str_remove(&q->by_name, buf_slice(&v->name));
    list_remove(&v->link);
    buf_close(&v->name);
    mem_free(v->measured);
    mem_free(v);
}

void quota_close(struct broker *b)
{
    struct quotas *q = b->ports->quotas;
    if (!q) return;
    LIST_FOR_SAFE(&q->vhosts, link) remove_vhost(q, LIST_ITEM(link, struct vhost_usage, link));
    for (uint32_t group = 0; group < b->params.group_count; group++) buf_close(&q->reports[group].bytes);
    map_str_close(&q->by_name);
    mem_free(q->reports);
    mem_free(q);
    b->ports->quotas = NULL;
}

/* --- Blocking --- */

static struct vhost_usage *find_vhost(const struct broker *b, struct slice vhost)
{
    const struct quotas *q = b->ports ? b->ports->quotas : NULL;
    return q && vhost.size ? map_str_get(&q->by_name, vhost) : NULL;
}

struct quota_usage quota_usage_of(const struct broker *b, struct slice vhost)
{
    const struct vhost_usage *v = find_vhost(b, vhost);
    struct quota_usage usage = v ? v->usage : (struct quota_usage){.limit_bytes = -1};
    if (usage.is_reached) usage.reached_ms = b->now_ms;
    return usage;
}

const char *quota_blocks_vhost(const struct broker *b, struct slice vhost)
{
    const struct vhost_usage *v = find_vhost(b, vhost);
    return v ? v->reason : NULL;
}

bool quota_holds_for_memory(const struct broker *b, struct slice vhost)
{
    const struct vhost_usage *v = find_vhost(b, vhost);
    return v && v->is_held;
}

const char *quota_blocks_connection(const struct broker_connection *c)
{
    return c->is_over_quota ? quota_blocks_vhost(c->broker, buf_slice(&c->vhost)) : NULL;
}

bool quota_queue_keeps_copies(const struct broker *b, uint64_t queue)
{
    struct queue_settings settings;
    const struct queue_record *q = topology_queue_by_id(b->params.topology, queue);
    return q && !q->is_log && policy_queue_arguments(b->params.topology, q, &settings) && settings.keeps;
}

static void pause_until(struct broker_connection *c, uint64_t ms)
{
    c->quota_pause_ms = ms;
    if (c->session) session_pause_input(c->session, ms);
}

static void charge(struct broker_connection *c, struct vhost_usage *v, uint64_t bytes)
{
    const struct quotas *q = c->broker->ports->quotas;
    uint64_t now_ms = c->broker->now_ms;
    if (!v || v->usage.limit_bytes < 0 || v->usage.is_reached) return;
    if (now_ms >= v->charged_ms + MEASURE_MS) {
        v->charged[1] = now_ms < v->charged_ms + UNMEASURED_MS ? v->charged[0] : 0;
        v->charged[0] = 0;
        v->charged_ms = now_ms;
    }
    v->charged[0] += bytes;
    uint64_t limit = (uint64_t)v->usage.limit_bytes,
             left = limit > v->usage.used_bytes ? limit - v->usage.used_bytes : 0;
    if (v->charged[0] + v->charged[1] <= left / q->shard_count + BURST_BYTES) return;
    pause_until(c, now_ms + UNAPPLIED_MS);
}

void quota_charge(struct broker_connection *c, uint32_t queues, uint64_t bytes)
{
    const struct quotas *q = c->broker->ports->quotas;
    if (q && q->limited_count) charge(c, map_str_get(&q->by_name, buf_slice(&c->vhost)), (queues ? queues : 1) * bytes);
}

void quota_note_applied(struct broker_connection *c)
{
    if (c->quota_pause_ms > c->broker->now_ms + UNMEASURED_MS) pause_until(c, c->broker->now_ms + UNMEASURED_MS);
}

void quota_watch(struct broker_connection *c, void (*changed)(void *arg))
{
    c->quota_changed = changed;
}

void quota_apply(struct broker_connection *c)
{
    bool is_reached = quota_usage_of(c->broker, buf_slice(&c->vhost)).is_reached;
    /* The reason can change while a vhost stays over its quota. */
    if (!c->is_over_quota && !is_reached) return;
    c->is_over_quota = is_reached;
    if (c->quota_changed && c->touched_arg) c->quota_changed(c->touched_arg);
}

/* Adds to the usage of all vhosts, or of `only` unless that is NULL. */
static void add_report(struct quotas *q, const struct group_report *report, struct vhost_usage *only)
{
    for (struct reader r = reader_of(buf_slice(&report->bytes)); reader_left(&r) && !r.failed;) {
        struct slice name = reader_counted(&r);
        uint64_t bytes = reader_varint(&r);
        if (r.failed || (only && !slice_equal(name, buf_slice(&only->name)))) continue;
        struct vhost_usage *v = map_str_get(&q->by_name, name);
        if (v) v->usage.used_bytes += bytes;
    }
}

static uint64_t far_above_bytes(const struct quota_usage *u)
{
    uint64_t limit = (uint64_t)u->limit_bytes;
    return limit + (limit > FAR_ABOVE_BYTES_MIN ? limit : FAR_ABOVE_BYTES_MIN);
}

static const char *reason_for(const struct vhost_usage *v)
{
    const struct quota_usage *u = &v->usage;
    if (u->limit_bytes < 0 || u->used_bytes < (uint64_t)u->limit_bytes) return v->is_held ? VHOST_QUOTA_MEMORY : NULL;
    return u->used_bytes >= far_above_bytes(u) ? VHOST_QUOTA_FAR_ABOVE : VHOST_QUOTA_REACHED;
}

static void log_change(struct broker *b, struct vhost_usage *v)
{
    if (b->params.shard || v->reason == v->logged_reason) return;
    if (v->reason && !strcmp(v->reason, VHOST_QUOTA_MEMORY)) return; /* The shard that lacks the memory has logged it. */
    if (b->now_ms < v->log_at_ms && v->usage.limit_bytes >= 0) return; /* The next report brings us here again. */
    v->logged_reason = v->reason;
    v->log_at_ms = b->now_ms + LOG_AGAIN_MS;
    if (v->reason)
        broker_note(b, 1, "vhost quota_reached vhost=\"%.*s\" used_bytes=%llu limit_bytes=%lld reason=\"%s\"",
                    (int)v->name.size, (const char *)v->name.data, (unsigned long long)v->usage.used_bytes,
                    (long long)v->usage.limit_bytes, v->reason);
    else broker_note(b, 2, "vhost quota_cleared vhost=\"%.*s\"", (int)v->name.size, (const char *)v->name.data);
}

static void add_reports(const struct broker *b, struct quotas *q, struct vhost_usage *only)
{
    for (uint32_t group = 1; group < b->params.group_count; group++)
        if (b->now_ms - q->reports[group].heard_ms < REPORT_VALID_MS) add_report(q, &q->reports[group], only);
}

static void compare_with_limits(struct broker *b, struct quotas *q)
{
    bool has_changed = false;
    q->has_news = false;
    q->count_holds_at_ms = 0;
    LIST_FOR(&q->vhosts, link) LIST_ITEM(link, struct vhost_usage, link)->usage.used_bytes = 0;
    add_reports(b, q, NULL);
    LIST_FOR(&q->vhosts, link) {
        struct vhost_usage *v = LIST_ITEM(link, struct vhost_usage, link);
        struct quota_usage *u = &v->usage;
        const char *before = v->reason;
        v->is_held = v->is_held && census_count(b, CENSUS_MEMORY_HOLDS, buf_slice(&v->name));
        if (v->is_held) q->count_holds_at_ms = b->now_ms + MEASURE_MS;
        v->reason = reason_for(v);
        log_change(b, v);
        if (v->reason == before) continue;
        u->is_reached = v->reason != NULL;
        u->reached_ms = b->now_ms;
        has_changed = true;
    }
    if (!has_changed) return;
    LIST_FOR(&b->ports->connections, link) quota_apply(LIST_ITEM(link, struct broker_connection, link));
}

static struct vhost_usage *add_vhost(const struct broker *b, struct quotas *q, struct slice name)
{
    struct vhost_usage *v = map_str_get(&q->by_name, name);
    if (v) return v;
    v = mem_zalloc(sizeof *v);
    v->usage.limit_bytes = -1;
    buf_set(&v->name, name);
    v->measured = mem_zalloc(b->params.group_count * sizeof *v->measured);
    map_str_set(&q->by_name, buf_slice(&v->name), v);
    list_init(&v->link);
    list_append(&q->vhosts, &v->link);
    return v;
}

/* A vhost whose quota is cleared keeps its `reached_ms`, which protects its half messages. */
static void follow_limit(struct broker *b, struct vhost_usage *v)
{
    const struct topology *t = b->params.topology;
    struct quotas *q = b->ports->quotas;
    q->limited_count -= v->usage.limit_bytes >= 0;
    v->usage.limit_bytes = vhost_quota(t, buf_slice(&v->name));
    q->limited_count += v->usage.limit_bytes >= 0;
    if (!topology_has_vhost(t, buf_slice(&v->name))) remove_vhost(q, v);
    else if (v->reason || v->logged_reason || reason_for(v)) q->has_news = true;
}

static void follow_change(void *arg, enum registry_kind kind, struct slice vhost, struct slice name)
{
    struct broker *b = arg;
    struct vhost_usage *v = kind == REGISTRY_VHOST ? find_vhost(b, name) : NULL;
    if (kind == REGISTRY_VHOST_LIMIT && slice_is(name, VHOST_QUOTA_LIMIT)) {
        bool is_new = !find_vhost(b, vhost);
        v = add_vhost(b, b->ports->quotas, vhost);
        if (is_new) add_reports(b, b->ports->quotas, v);
    }
    if (v) follow_limit(b, v);
}

static void follow_limits(struct broker *b, struct quotas *q)
{
    const struct topology *t = b->params.topology;
    const struct registry_item *item;
    bool had_limits = q->limited_count; /* Otherwise a report may have overtaken the first limit. */
    if (!registry_changes_follow(t, &q->registry_version, follow_change, b)) {
        q->has_news = true;
        for (uint64_t cursor = 0; (item = registry_next(t, REGISTRY_VHOST_LIMIT, &cursor));)
            if (slice_is(item->name, VHOST_QUOTA_LIMIT)) add_vhost(b, q, item->vhost);
        LIST_FOR_SAFE(&q->vhosts, link) follow_limit(b, LIST_ITEM(link, struct vhost_usage, link));
    }
    if (!had_limits || q->limited_count) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) buf_clear(&q->reports[group].bytes);
    q->has_news = true;
}

/* --- Holds for memory --- */

void quota_note_hold(struct broker *b, struct slice vhost)
{
    struct quotas *q = open_quotas(b);
    add_vhost(b, q, vhost)->is_held = q->has_news = true;
}

void quota_hold_for_memory(struct broker *b, struct slice vhost, uint64_t bytes)
{
    census_add(b, CENSUS_MEMORY_HOLDS, vhost, 1);
    quota_note_hold(b, vhost);
    struct vhost_usage *v = find_vhost(b, vhost);
    if (b->now_ms < v->hold_log_at_ms) return;
    v->hold_log_at_ms = b->now_ms + LOG_AGAIN_MS;
    broker_note(b, 1,
                "node backlogs_limited vhost=\"%.*s\" bytes=%llu action=\"memory is short, and the vhost's queues and their "
                "state take too much of it, so its publishers are blocked; drain the queues that warrenctl memory_top "
                "shows, or delete them to free their producer IDs; delete unused MQTT sessions and stream offsets\"",
                (int)vhost.size, (const char *)vhost.data, (unsigned long long)bytes);
}

void quota_end_hold(struct broker *b, struct slice vhost)
{
    census_add(b, CENSUS_MEMORY_HOLDS, vhost, -1);
}

/* --- Forwarded copies and commits --- */

static uint64_t room_with_burst(const struct broker *b, const struct vhost_usage *v, uint64_t burst_bytes)
{
    if (!v || v->usage.limit_bytes < 0) return UINT64_MAX;
    uint64_t ceiling = far_above_bytes(&v->usage), used = v->usage.used_bytes;
    uint64_t share = ceiling > used ? (ceiling - used) / b->ports->quotas->shard_count + burst_bytes : 0;
    uint64_t unmeasured = v->copies_in_flight + v->copies[0] + v->copies[1];
    return share > unmeasured ? share - unmeasured : 0;
}

uint64_t quota_room_for_copies(const struct broker *b, struct slice vhost)
{
    return room_with_burst(b, find_vhost(b, vhost), 0);
}

bool quota_admits_burst(const struct broker *b, struct slice vhost)
{
    return room_with_burst(b, find_vhost(b, vhost), BURST_BYTES) > 0;
}

void quota_reserve_copies(struct broker *b, struct slice vhost, uint64_t bytes)
{
    struct vhost_usage *v = find_vhost(b, vhost);
    if (v) v->copies_in_flight += bytes;
}

void quota_settle_copies(struct broker *b, struct slice vhost, uint64_t bytes)
{
    struct vhost_usage *v = find_vhost(b, vhost);
    if (!v) return;
    if (bytes > v->copies_in_flight) bytes = v->copies_in_flight; /* The vhost has been deleted and created again. */
    v->copies_in_flight -= bytes;
    v->copies[0] += bytes;
}

bool quota_reserve_commit(void *connection, uint64_t bytes)
{
    struct broker_connection *c = connection;
    bool is_admitted = quota_admits_burst(c->broker, buf_slice(&c->vhost));
    if (is_admitted) quota_reserve_copies(c->broker, buf_slice(&c->vhost), bytes);
    else pause_until(c, c->broker->now_ms + MEASURE_MS);
    return is_admitted;
}

void quota_settle_commit(void *connection, uint64_t bytes)
{
    struct broker_connection *c = connection;
    quota_settle_copies(c->broker, buf_slice(&c->vhost), bytes);
}

/* Only a measurement ends a period, so that neither a pause nor slow measuring releases the copies early. */
static void release_measured_copies(const struct broker *b, struct quotas *q)
{
    LIST_FOR(&q->vhosts, link) {
        struct vhost_usage *v = LIST_ITEM(link, struct vhost_usage, link);
        if (b->now_ms < v->copies_ms + UNMEASURED_MS) continue;
        v->copies[1] = v->copies[0];
        v->copies[0] = 0;
        v->copies_ms = b->now_ms;
    }
}

/* --- Reports --- */

static struct mail *report_mail(uint32_t group, struct slice bytes)
{
    struct mail *m = mail_create(MAIL_CENSUS);
    m->group = group;
    if (bytes.size) m->part = (struct part){.blob = blob_copy(bytes.data, bytes.size), .size = (uint32_t)bytes.size};
    return m;
}

static void keep_report(struct broker *b, uint32_t group, struct slice bytes, bool tells_siblings)
{
    struct quotas *q = open_quotas(b);
    buf_set(&q->reports[group].bytes, bytes);
    q->reports[group].heard_ms = b->now_ms;
    q->has_news = true;
    for (uint16_t shard = 0; tells_siblings && shard < b->params.shard_count; shard++)
        if (shard != b->params.shard) b->io->post(b->io->self, shard, report_mail(group, bytes));
}

/* A late report of a former leader stands only until the present leader repeats its own. */
void quota_heard(struct broker *b, const struct mail *m, bool from_sibling)
{
    if (m->group >= b->params.group_count) return;
    keep_report(b, m->group, m->part.size ? part_slice(m->part) : slice_str(""), !from_sibling);
}

void quota_node_up(struct broker *b)
{
    if (b->ports->quotas) b->ports->quotas->repeat_at_ms = 0;
}

static void send_report(struct broker *b, struct quotas *q, uint32_t group)
{
    struct buf bytes = {0};
    LIST_FOR(&q->vhosts, link) {
        struct vhost_usage *v = LIST_ITEM(link, struct vhost_usage, link);
        if (!v->measured[group]) continue;
        buf_put_counted(&bytes, buf_slice(&v->name));
        buf_put_varint(&bytes, v->measured[group]);
        v->measured[group] = 0;
    }
    if (b->now_ms >= q->repeat_at_ms || !slice_equal(buf_slice(&bytes), buf_slice(&q->reports[group].bytes))) {
        keep_report(b, group, buf_slice(&bytes), true);
        for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
            if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
                broker_send_mail(b, (uint8_t)node, report_mail(group, buf_slice(&bytes)));
    }
    buf_close(&bytes);
}

/* --- Measuring --- */

struct measured_group {
    struct broker *broker;
    uint32_t group;
};

static void count_other(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    const struct measured_group *g = arg;
    struct quotas *q = g->broker->ports->quotas;
    const struct queue_record *record =
        queue && !vhost.size ? topology_queue_by_id(g->broker->params.topology, queue) : NULL;
    if (record) vhost = record->vhost;
    struct vhost_usage *v = vhost.size ? map_str_get(&q->by_name, vhost) : NULL;
    if (v) v->measured[g->group] += bytes;
    q->work++;
}

static void measure(struct broker *b, struct quotas *q, struct queue_machine *(*machine_of)(struct broker *, uint32_t))
{
    const struct queue_record *record;
    q->work = q->shard_count = 0;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
        if (node == b->params.node || b->io->connected(b->io->self, (uint8_t)node))
            q->shard_count += b->params.shard_count;
    for (uint64_t cursor = 0; (record = topology_next_queue(b->params.topology, &cursor)); q->work++) {
        const struct queue_machine *m = machine_of(b, record->group);
        if (!m || b->leaders[record->group].node != b->params.node) continue;
        struct vhost_usage *v = map_str_get(&q->by_name, record->vhost);
        if (v) v->measured[record->group] += queue_machine_queue_usage(m, record->id, &q->work);
    }
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        if (!m || b->leaders[group].node != b->params.node) continue;
        if (q->limited_count) queue_machine_other_usage(m, count_other, &(struct measured_group){b, group});
        send_report(b, q, group);
    }
    release_measured_copies(b, q);
    if (b->now_ms >= q->repeat_at_ms) q->repeat_at_ms = b->now_ms + REPEAT_MS;
    q->measure_at_ms = b->now_ms + MEASURE_MS + q->work / WORK_PER_MS;
}

void quota_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group))
{
    const struct topology *t = b->params.topology;
    if (!b->ports->quotas && !registry_count(t, REGISTRY_VHOST_LIMIT)) return;
    struct quotas *q = open_quotas(b);
    if (q->registry_version != registry_version(t)) follow_limits(b, q);
    if (q->limited_count && b->now_ms >= q->measure_at_ms) measure(b, q, machine_of);
    if (q->has_news || (q->count_holds_at_ms && b->now_ms >= q->count_holds_at_ms))
        compare_with_limits(b, q);
}
