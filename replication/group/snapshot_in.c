/* A checkpoint on its way in: fetched range by range, made durable beside the replica's own files, then told to the core. */
#include "base/check.h"
#include "replication/group/repair_internal.h"
#include "replication/store/manifest.h"

static void say_done(struct group *g, uint8_t to, uint64_t id)
{
    struct buf b = transfer_head(TRANSFER_DONE, id);
    transfer_send(g, to, &b, NULL);
}

bool incoming_idle(const struct incoming *in)
{
    return (!in->sink || transfer_sink_idle(in->sink)) && (!in->delta || delta_idle(in->delta));
}

void incoming_close(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    in->abandoned = true;
    if (!incoming_idle(in)) return;
    if (in->sink) transfer_sink_close(in->sink);
    transfer_plan_close(in);
    buf_close(&in->manifest);
    for (uint32_t i = 0; i < in->queue_count; i++) buf_close(&in->queue[i].bytes);
    *in = (struct incoming){0};
    installs(g)->receiving = false;
}

static bool next_range(struct incoming *in, struct transfer_range *range)
{
    if (in->stage == FETCHING_SEGMENTS) return transfer_sink_next(in->sink, range);
    if (in->stage == PLANNING) return delta_next_request(in->delta, range);
    if (in->asked == in->manifest_size) return false;
    uint64_t size = in->manifest_size - in->asked;
    if (size > TRANSFER_READ_SIZE) size = TRANSFER_READ_SIZE;
    *range = (struct transfer_range){0, (uint32_t)in->asked, (uint32_t)size};
    in->asked += size;
    return true;
}

static void ask(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    struct transfer_range range;
    while (in->stage <= FETCHING_SEGMENTS && in->outstanding + in->queue_count < TRANSFER_WINDOW &&
           next_range(in, &range)) {
        struct buf b = transfer_range_head(TRANSFER_READ, in->id, range);
        transfer_send(g, in->node, &b, NULL);
        in->outstanding++;
    }
}

/* What the snapshot covers is here, durable: the core says so to the leader, which waits for that before it sends
 * entries again. */
static bool have_it(struct group *g, uint64_t index, uint64_t term)
{
    if (core_last_stored(g->core) < index) return false;
    return g->applied >= index || log_entry_term(g->params.log, g->params.id, index) == term;
}

static void tell_core(struct group *g, uint8_t from, const struct store_manifest *m)
{
    struct core_message message = {.type = CORE_INSTALL_SNAPSHOT,
                                   .peer = core_leader(g->core) ? core_leader(g->core) : from,
                                   .term = core_term(g->core),
                                   .last_log_index = m->index,
                                   .last_log_term = m->term,
                                   .conf_index = m->configuration_index,
                                   .conf = m->configuration};
    core_receive(g->core, &message, g->now_ms);
}

static void say_have_it(struct group *g, uint8_t from, uint64_t id, uint64_t index, uint64_t term)
{
    struct store_manifest m = {
        .index = index, .term = term, .configuration_index = g->conf_index, .configuration = buf_slice(&g->conf)};
    tell_core(g, from, &m);
    CHECK(!core_installing(g->core));
    say_done(g, from, id);
}

void incoming_offer(struct group *g, uint8_t from, uint64_t id, struct reader *r)
{
    uint64_t index = reader_varint(r), term = reader_varint(r), size = reader_varint(r);
    uint8_t flags = reader_u8(r);
    struct slice ancestry = flags & OFFER_HAS_ANCESTRY ? reader_counted(r) : (struct slice){0};
    struct incoming *in = &installs(g)->in;
    bool current = from == core_leader(g->core) && core_state(g->core) == CORE_FOLLOWER && !core_installing(g->core);
    if (g->params.rebuilds) current = rebuild_accepts_offer(g, index);
    if (g->damage.is_broken || witness_is(g, from)) return;
    /* A group that has lost its majority must not wait for the pause, because the transfer may now use more space. */
    bool has_become_needed = installs(g)->was_dispensable && !(flags & OFFER_IS_DISPENSABLE) && !g->params.rebuilds;
    if (r->failed || size > TRANSFER_MANIFEST_MAX || !current || (g->now_ms < installs(g)->again_ms && !has_become_needed)) return;
    enum ancestry_verdict verdict = history_compare(g, ancestry_newest(ancestry).term, ancestry);
    struct group_floor floor = {.term = core_term(g->core), .index = 1};
    if (verdict == ANCESTRY_DIVERGED) {
        if (ancestry_newest(ancestry).term == floor.term) history_yield(g, from, floor); /* Otherwise it precedes the election. */
        return;
    }
    if (!g->params.rebuilds && !snapshot_installing(g) && have_it(g, index, term)) {
        say_have_it(g, from, id, index, term);
        return;
    }
    if (!history_keep_tail(g, from, ancestry, floor)) return;
    if (installs(g)->receiving) {
        bool same = in->id == id && in->node == from;
        if (same || in->stage >= MAKING_DURABLE || in->abandoned) return;
        /* What a former leader still sends is not fetched again from the new one. */
        if (in->delta && in->node != from && g->now_ms < in->data_ms + TRANSFER_STALL_MS) return;
        incoming_close(g);
        if (installs(g)->receiving) return; /* a write is under way: the next offer finds it closed */
    }
    *in = (struct incoming){
        .node = from, .id = id, .index = index, .term = term, .manifest_size = size, .heard_ms = g->now_ms};
    in->data_ms = g->now_ms;
    installs(g)->receiving = true;
    note(g, 2, "transfer_begins from=%u index=%llu", from, (unsigned long long)index);
    in->is_dispensable = flags & OFFER_IS_DISPENSABLE;
    in->is_unproven = verdict == ANCESTRY_UNKNOWN && !transfer_plan_shares_history(g, term, *r);
    if (in->is_unproven)
        note(g, 1, "transfer_copies_all from=%u reason=\"the other replicas have restarted since this one last ran\"", from);
    ask(g);
    transfer_plan_commit_own_log(g, r);
}

struct group_transfer_progress group_transfer_progress(const struct group *g)
{
    const struct transfer_sink *sink = g->installs ? g->installs->in.sink : NULL;
    if (!sink) return (struct group_transfer_progress){0};
    return (struct group_transfer_progress){transfer_sink_received_bytes(sink), transfer_sink_missing_bytes(sink)};
}

bool group_lacks_space(const struct group *g)
{
    return g->installs && g->installs->pause_ms && g->now_ms < g->installs->again_ms + TRANSFER_PAUSE_MAX_MS;
}

bool group_awaits_copy(const struct group *g)
{
    return (g->installs && g->installs->receiving) || group_lacks_space(g);
}

/* A newer one may be smaller: what consumers have taken since is not in it. */
static void want_a_newer_one(struct group *g, const struct err *err, uint32_t rejected_file)
{
    struct incoming *in = &installs(g)->in;
    note(g, 0, "transfer_write_failed error=\"%s\"", err->text);
    uint64_t pause_ms = GROUP_CHECKPOINT_AGAIN_MS;
    if (err->code == ERR_NO_SPACE) {
        if (installs(g)->pause_ms) pause_ms = 2 * installs(g)->pause_ms;
        if (pause_ms > TRANSFER_PAUSE_MAX_MS) pause_ms = TRANSFER_PAUSE_MAX_MS;
        installs(g)->pause_ms = pause_ms;
    }
    installs(g)->again_ms = g->now_ms + pause_ms;
    installs(g)->was_dispensable = err->code == ERR_NO_SPACE && in->is_dispensable;
    installs(g)->has_rejected_file |= rejected_file != 0;
    struct buf done = transfer_head(TRANSFER_DONE, in->id);
    if (rejected_file) buf_put_varint(&done, rejected_file);
    transfer_send(g, in->node, &done, NULL);
    in->abandoned = true;
}

static void rebuild_other_history(struct group *g)
{
    struct err err;
    err_set(&err, ERR_REFUSED, "the other replicas have continued from older copies of their disks");
    rebuild_break(g, &err);
    installs(g)->in.abandoned = true;
}

/* The first failure frees the node's spare files and asks for a newer checkpoint, which is cheaper than a rebuild. */
static bool must_replace_old_copy(struct group *g)
{
    const struct incoming *in = &installs(g)->in;
    if (!g->params.id || g->params.rebuilds || !in->is_dispensable || !installs(g)->pause_ms) return false;
    return g->snapshot_index && transfer_sink_fits_in_place(in->sink, buf_slice(&in->manifest));
}

static void on_written(void *arg, const struct err *err)
{
    struct group *g = arg;
    installs(g)->in.data_ms = g->now_ms;
    if (transfer_sink_has_removed_old(installs(g)->in.sink)) g->damage.other_copies = 0;
    if (err && err->code == ERR_NO_SPACE && must_replace_old_copy(g)) rebuild_replace(g);
    if (err && transfer_sink_has_other_history(installs(g)->in.sink)) rebuild_other_history(g);
    else if (err) want_a_newer_one(g, err, transfer_sink_rejected_file(installs(g)->in.sink));
    incoming_turn(g);
}

static void on_rebuild_planned(void *arg, const struct err *err)
{
    struct group *g = arg;
    if (transfer_sink_is_verifying(installs(g)->in.sink))
        note(g, 1, "rebuild_replaces_files from=%u", installs(g)->in.node);
    on_written(g, err);
}

/* Only a leader says whether the group needs the replica. A stand-in that hears one asks it again soon. */
static bool is_dispensable(struct group *g)
{
    bool hears_leader = g->params.rebuilds && rebuild_hears_leader(g);
    return installs(g)->in.is_dispensable || (hears_leader && g->hint_leader != installs(g)->in.node);
}

static void write_next(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    if (!in->queue_count || !transfer_sink_idle(in->sink)) return;
    struct received r = in->queue[0];
    memmove(in->queue, in->queue + 1, --in->queue_count * sizeof in->queue[0]);
    transfer_sink_write(in->sink, r.range, buf_slice(&r.bytes), on_written, g);
    buf_close(&r.bytes);
}

/* A transfer reuses the stream segments that are here, which is wrong after a standby has adopted a base copy. */
static bool needs_empty_store(struct group *g)
{
    const struct machine *machine = &g->params.machine;
    struct manifest m;
    if (!machine->ops->shares_history || !store_has_runs(g->params.store) || g->params.rebuilds) return false;
    if (manifest_decode(buf_slice(&installs(g)->in.manifest), &m, NULL)) return false;
    return !machine->ops->shares_history(machine->self, m.machine);
}

static void open_sink(struct group *g, struct slice manifest)
{
    struct incoming *in = &installs(g)->in;
    struct err err;
    if (needs_empty_store(g)) {
        err_set(&err, ERR_REFUSED, "the replica has missed a base copy of the standby cluster");
        rebuild_break(g, &err);
        incoming_close(g);
        return;
    }
    if (transfer_sink_open(&in->sink, g->params.store, manifest, &err)) {
        note(g, 0, "transfer_manifest_damaged from=%u error=\"%s\"", in->node, err.text);
        incoming_close(g);
        return;
    }
    if (in->is_unproven && !transfer_sink_compare_streams(in->sink)) rebuild_other_history(g);
    if (in->delta) transfer_sink_use_delta(in->sink, in->delta);
    /* A new replica is not worth blocking all publishers. An existing one frees its old files, and its vote may be needed. */
    if (!g->applied && !g->member_count && !g->params.rebuilds && g->params.id) transfer_sink_avoid_alarm(in->sink);
    else if (is_dispensable(g)) transfer_sink_bound_overdraft(in->sink);
    if (g->params.rebuilds) transfer_sink_plan_rebuild(in->sink, on_rebuild_planned, g);
    uint64_t kept = transfer_sink_kept_bytes(in->sink);
    if (kept) note(g, 2, "transfer_continues from=%u bytes_here=%llu", in->node, (unsigned long long)kept);
    in->stage = FETCHING_SEGMENTS;
}

/* It may close the transfer. */
static void plan_turn(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    struct buf manifest = {0};
    uint32_t rejected_file;
    const struct err *err = delta_error(in->delta, &rejected_file);
    if (!err) {
        if (transfer_plan_continue(g, &manifest)) open_sink(g, buf_slice(&manifest));
        buf_close(&manifest);
    } else if (err->code != ERR_REFUSED) {
        want_a_newer_one(g, err, rejected_file);
    } else if (delta_idle(in->delta)) {
        note(g, 1, "transfer_copies_all from=%u reason=\"%s\"", in->node, err->text);
        transfer_plan_close(in);
        open_sink(g, buf_slice(&in->manifest));
    }
}

void incoming_data(struct group *g, uint64_t id, struct reader *r)
{
    struct incoming *in = &installs(g)->in;
    struct transfer_range range;
    range.segment = (uint32_t)reader_varint(r);
    range.offset = (uint32_t)reader_varint(r);
    range.size = (uint32_t)reader_varint(r);
    bool whole = reader_left(r) == range.size || (range.segment && !reader_left(r)); /* or dropped */
    if (r->failed || !whole || !installs(g)->receiving || in->id != id || in->abandoned) return;
    in->heard_ms = in->data_ms = g->now_ms;
    if (in->outstanding) in->outstanding--;
    struct slice bytes = reader_bytes(r, reader_left(r));
    if (in->stage == FETCHING_MANIFEST && !range.segment && range.offset == in->manifest.size) {
        buf_put_slice(&in->manifest, bytes);
        if (in->manifest.size == in->manifest_size) in->stage = SAVING_OWN_LOG;
    } else if (in->stage == PLANNING) {
        delta_receive(in->delta, range, bytes);
    } else if (in->stage == FETCHING_SEGMENTS && range.segment && in->queue_count < TRANSFER_WINDOW) {
        struct received *q = &in->queue[in->queue_count++];
        *q = (struct received){.range = range};
        buf_put_slice(&q->bytes, bytes);
    }
    incoming_turn(g);
}

/* What the core would refuse, or what we have already. A candidate keeps what it has received: a short pause of the leader
 * must not restart a transfer that takes hours. */
static bool is_pointless(struct group *g)
{
    const struct incoming *in = &installs(g)->in;
    struct store_manifest now;
    if (g->params.rebuilds) return false;
    store_manifest(g->params.store, &now);
    if (ancestry_at(&g->history.ancestry, g->commit).term > in->term) return true; /* It may be of another history. */
    return now.index >= in->index || core_state(g->core) == CORE_LEADER || g->applied >= in->index ||
           log_entry_term(g->params.log, g->params.id, in->index) == in->term;
}

static void on_durable_manifest(void *arg, const struct err *err)
{
    struct group *g = arg;
    struct incoming *in = &installs(g)->in;
    if (err && err->code == ERR_NO_SPACE && !transfer_sink_in_doubt(in->sink)) {
        want_a_newer_one(g, err, 0);
        incoming_close(g);
        return;
    }
    if (err) {
        note(g, 0, "transfer_finish_failed error=\"%s\"", err->text);
        store_fail(g->params.store,
                   err); /* which of two checkpoints a restart would find is not known: this replica must not go on */
        return;
    }
    transfer_sink_close(in->sink);
    in->sink = NULL;
    transfer_plan_close(in);
    in->stage = TELLING_CORE;
    if (!g->params.rebuilds) return;
    say_done(g, in->node, in->id);
    incoming_close(g);
    rebuild_end(g);
}

static void begin_install(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    struct store_manifest m;
    store_installing(g->params.store, &m);
    CHECK(core_state(g->core) != CORE_LEADER);
    in->told = true;
    tell_core(g, in->node, &m);
    CHECK(core_installing(g->core) && in->lsn);
    log_flush(g->params.log);
}

void snapshot_logged(struct group *g, uint64_t lsn)
{
    installs(g)->in.lsn = lsn;
}

static void finish_install(struct group *g)
{
    struct store_manifest m;
    struct err err;
    CHECK(!g->checkpoint_running);
    compare_release_machine(g);
    group_survey_cancel(g);
    store_install(g->params.store);
    g->damage.installs++;
    installs(g)->pause_ms = 0;
    installs(g)->has_rejected_file = false;
    store_manifest(g->params.store, &m);
    if (g->params.machine.ops->restore(g->params.machine.self, m.machine, &err)) {
        note(g, 0, "transfer_restore_failed error=\"%s\"", err.text);
        CHECK(!"a transferred checkpoint cannot be restored");
    }
    store_end_install(g->params.store);
    g->member_count = core_configuration_decode(m.configuration, g->members);
    CHECK(g->member_count);
    g->conf_index = m.configuration_index;
    buf_clear(&g->conf);
    buf_put_slice(&g->conf, ancestry_strip(m.configuration));
    pieces_forget(g);
    g->applied = g->commit = g->snapshot_index = m.index;
    history_load(g);
    core_snapshot_persisted(g->core, m.index, m.term, m.configuration_index, m.configuration, g->now_ms);
    note(g, 2, "transfer_installed index=%llu", (unsigned long long)m.index);
    say_done(g, installs(g)->in.node, installs(g)->in.id);
    incoming_close(g);
}

void incoming_turn(struct group *g)
{
    struct incoming *in = &installs(g)->in;
    if (in->abandoned || (in->stage <= FETCHING_SEGMENTS && (g->dropped || (in->delta && g->damage.is_broken) || is_pointless(g)))) {
        incoming_close(g);
        return;
    }
    if (in->stage <= FETCHING_SEGMENTS && g->now_ms > in->heard_ms + TRANSFER_STALL_MS) {
        in->heard_ms = g->now_ms;
        in->outstanding = 0;
        in->asked = in->manifest.size;
        if (in->sink && transfer_sink_idle(in->sink) && !in->queue_count) transfer_sink_rewind(in->sink);
        if (in->stage == PLANNING) delta_repeat_requests(in->delta);
    }
    if (in->stage == SAVING_OWN_LOG && !transfer_plan_awaits_own_log(g)) {
        installs(g)->has_saved_own_log = true;
        installs(g)->saved_applied = g->applied;
        installs(g)->saved_last_index = core_last_index(g->core);
        if (transfer_plan_open(g)) in->stage = PLANNING;
        else open_sink(g, buf_slice(&in->manifest));
    }
    if (in->stage == PLANNING) plan_turn(g);
    if (!installs(g)->receiving || in->abandoned) return;
    if (in->stage == FETCHING_SEGMENTS) {
        write_next(g);
        bool may_finish = transfer_sink_complete(in->sink) && core_state(g->core) == CORE_FOLLOWER &&
                          !g->checkpoint_running && !store_checkpoint_running(g->params.store) && !core_installing(g->core);
        if (may_finish) {
            in->stage = MAKING_DURABLE;
            transfer_sink_finish(in->sink, on_durable_manifest, g);
            return;
        }
    }
    if (in->stage == TELLING_CORE && !in->told) begin_install(g);
    /* A log that waits for room on the disk may get it from the files that go with the old checkpoint. After a crash
     * the log is put in order by the manifest (reconcile_log()), which is durable. */
    bool logged = in->stage == TELLING_CORE && in->lsn &&
                  (log_durable(g->params.log) >= in->lsn || log_waits_for_room(g->params.log));
    if (logged && store_prepare_install(g->params.store)) { /* what is behind it was applied just before */
        finish_install(g);
        return;
    }
    ask(g);
}
