/* What the wrapper does in both kinds of group. machine_queues.c and machine_meta.c have the rest. */
#include "node/sites/standby/machine.h"

#include <stdio.h>

#include "base/hash.h"
#include "replication/store/store.h"

/* No inner state begins with this byte. The store takes it for a state of feature level 5 or higher, which is right. */
enum { STATE_WRAPPED = 0x80 };
enum { FLAG_FROZEN = 1, FLAG_UNTOUCHED = 2, FLAG_HAS_HISTORY = 4, FLAG_HAS_RECENT_CUTS = 8, FLAGS_KNOWN = 15 };

static void reset(struct site_machine *m)
{
    stage_close(&m->stage);
    topology_copy_close(&m->copy);
    recent_cuts_close(&m->recent_cuts);
    m->gate = (struct host_gate){.is_untouched = true};
    m->base_step = m->adopted_step = m->start_index = m->end_index = m->command_index = 0;
    m->timeline = 0;
    m->last_cut = (struct base_id){0};
    m->recovery_id = 0;
}

void site_machine_init_queues(struct site_machine *m, struct queue_machine *queues, struct site_machine_events events)
{
    *m = (struct site_machine){.inner = queue_machine_as_machine(queues), .queues = queues, .events = events};
    reset(m);
}

void site_machine_init_meta(struct site_machine *m, struct meta_machine *meta, struct topology *topology,
                            uint32_t group_count, uint32_t spare_count, struct site_machine_events events)
{
    *m = (struct site_machine){.inner = meta_machine_as_machine(meta),
                               .meta = meta,
                               .topology = topology,
                               .group_count = group_count,
                               .spare_count = spare_count,
                               .events = events};
    reset(m);
}

void site_machine_close(struct site_machine *m)
{
    reset(m);
}

/* --- entries --- */

static void apply_stage(struct site_machine *m, struct part payload)
{
    struct reader r = reader_of(part_slice(payload));
    uint64_t base_step = reader_varint(&r);
    uint32_t size = (uint32_t)reader_left(&r);
    if (r.failed || base_step != m->base_step || !site_machine_follows(m)) return;
    CHECK(m->gate.frozen);
    stage_add(&m->stage, (struct part){payload.blob, payload.offset + payload.size - size, size});
}

/* The recovery entry of a recreated group has one more byte. It comes before the group learns its feature level. */
static bool is_recreation(const struct entry *e)
{
    enum { SIZE = ENTRY_HEADER_SIZE + (2 * sizeof(uint64_t)) + 1 };
    return e->size == SIZE;
}

static bool records_recovery(const struct site_machine *m, const struct entry *e)
{
    if (is_recreation(e)) return true;
    return m->queues ? queue_machine_knows_recoveries(m->queues) : topology_level(m->topology) >= LEVEL_OF_VERSION_1;
}

void machine_mark_history(struct site_machine *m, const struct entry *e)
{
    struct marker marker;
    uint64_t id;
    if (m->queues && recovery_of_entry(e, &id) && id && records_recovery(m, e))
        queue_machine_promote(
            m->queues, &(struct promotion){
                           .is_fork = true, .fork_id = id, .is_recovery = true, .is_recreation = is_recreation(e)});
    if (!marker_of_entry(e, &marker) || !marker.is_recorded) return;
    if (m->queues) m->last_cut = (struct base_id){marker.timeline, marker.cut};
    else cut_history_add(site_machine_cuts(m), marker.timeline, marker.cut);
}

void site_machine_replay(struct site_machine *m, const struct entry *e)
{
    CHECK(!m->copy.machine);
    (m->queues ? machine_queues_replay : machine_meta_replay)(m, e);
}

static void remember_cut(struct site_machine *m, const struct entry *e, const struct marker *marker)
{
    if (topology_site(m->topology)->role != SITE_PRIMARY || topology_level(m->topology) < LEVEL_OF_VERSION_1_1) return;
    struct recent_cut cut = {e->index, cut_fingerprint(marker->cut, marker->wall_ms)};
    recent_cuts_add(&m->recent_cuts, cut, marker->starts_standby ? e->index : marker->keep_index);
}

/* A frozen group must stay equal to the other site's, so it forks only when it is promoted. */
static void apply_marker(struct site_machine *m, const struct entry *e)
{
    struct marker marker;
    uint64_t id;
    if (marker_of_entry(e, &marker)) {
        if (!site_machine_follows(m)) machine_mark_history(m, e);
        if (m->meta) remember_cut(m, e, &marker);
        m->events.marked(m->events.self, e, &marker);
    } else if (recovery_of_entry(e, &id) && (!id || records_recovery(m, e))) {
        if (!m->gate.frozen) machine_mark_history(m, e);
        m->recovery_id = id;
    }
}

static void apply_site_entry(struct site_machine *m, const struct entry *e, uint8_t kind, struct part payload)
{
    struct reader r = reader_of(part_slice(payload));
    if (kind == SITE_ENTRY_MARKER) {
        apply_marker(m, e);
    } else if (kind == SITE_ENTRY_STAGE) {
        apply_stage(m, payload);
    } else if (!(m->queues ? machine_queues_apply : machine_meta_apply)(m, e, kind, &r)) {
        snprintf(m->unknown, sizeof m->unknown, "a site entry of kind %u", kind);
    }
    m->events.changed(m->events.self);
}

static void apply(void *self, const struct entry *e, struct effects *effects)
{
    struct site_machine *m = self;
    struct part payload;
    uint8_t kind = site_entry_read(e, &payload);
    if (kind) {
        apply_site_entry(m, e, kind, payload);
    } else if (!m->gate.frozen || m->meta) {
        m->command_index = e->index;
        m->inner.ops->apply(m->inner.self, e, effects);
    }
}

static const char *unknown(void *self)
{
    struct site_machine *m = self;
    const char *what = *m->unknown ? m->unknown : m->inner.ops->unknown(m->inner.self);
    if (what || !m->copy.machine) return what;
    struct machine copy = meta_machine_as_machine(m->copy.machine);
    return copy.ops->unknown(copy.self);
}

/* --- manifests --- */

static bool has_history(const struct site_machine *m)
{
    return m->last_cut.cut || m->recovery_id || m->recent_cuts.count;
}

static void encode_steps(const struct site_machine *m, struct buf *out)
{
    buf_put_varint(out, m->adopted_step);
    buf_put_varint(out, m->base_step);
    buf_put_varint(out, m->gate.promoted_step);
    buf_put_u8(out, (m->gate.frozen ? FLAG_FROZEN : 0) | (m->gate.is_untouched ? FLAG_UNTOUCHED : 0) |
                        (has_history(m) ? FLAG_HAS_HISTORY : 0) | (m->recent_cuts.count ? FLAG_HAS_RECENT_CUTS : 0));
    buf_put_le32(out, m->timeline);
    buf_put_varint(out, m->start_index);
    buf_put_varint(out, m->end_index);
    if (!has_history(m)) return;
    base_id_encode(m->last_cut, out);
    buf_put_le64(out, m->recovery_id);
    if (m->recent_cuts.count) recent_cuts_encode(&m->recent_cuts, out);
}

void site_machine_encode(struct site_machine *m, struct buf *out, struct fiber *f)
{
    if (m->gate.is_untouched && !has_history(m)) return;
    buf_put_u8(out, STATE_WRAPPED);
    size_t size_at = out->size;
    buf_put_le32(out, 0);
    encode_steps(m, out);
    stage_encode(&m->stage, out);
    if (m->meta) topology_copy_encode(&m->copy, out, f);
    size_t size = out->size - size_at - sizeof(uint32_t);
    CHECK(size <= UINT32_MAX);
    buf_set_le32(out, size_at, (uint32_t)size);
}

/* Returns a reader of the wrapper's part, and leaves the inner part in `state`. */
static struct reader split(struct slice *state)
{
    struct reader whole = reader_of(*state);
    if (reader_u8(&whole) != STATE_WRAPPED) return reader_of((struct slice){0});
    struct reader own = reader_of(reader_bytes(&whole, reader_le32(&whole)));
    own.failed = whole.failed || !reader_left(&own);
    *state = reader_bytes(&whole, reader_left(&whole));
    return own;
}

struct slice site_machine_inner_state(struct slice state)
{
    split(&state);
    return state;
}

static int decode(struct site_machine *m, struct reader *r, struct err *err)
{
    m->adopted_step = reader_varint(r);
    m->base_step = reader_varint(r);
    m->gate.promoted_step = reader_varint(r);
    uint8_t flags = reader_u8(r);
    m->gate.frozen = flags & FLAG_FROZEN;
    m->gate.is_untouched = flags & FLAG_UNTOUCHED;
    m->timeline = reader_le32(r);
    m->start_index = reader_varint(r);
    m->end_index = reader_varint(r);
    if (flags & FLAG_HAS_HISTORY) {
        m->last_cut = base_id_decode(r);
        m->recovery_id = reader_le64(r);
    }
    if (flags & FLAG_HAS_RECENT_CUTS) recent_cuts_decode(&m->recent_cuts, r);
    if (flags & ~FLAGS_KNOWN) reader_fail(r);
    stage_decode(&m->stage, r);
    int code = m->meta && !r->failed ? topology_copy_decode(m, r, err) : 0;
    bool is_consistent = m->gate.frozen || !site_machine_follows(m);
    if (code || (!r->failed && !reader_left(r) && is_consistent)) return code;
    return (int)err_set(err, ERR_CORRUPT, "checkpoint: the standby state in the manifest is damaged");
}

static int restore(void *self, struct slice state, struct err *err)
{
    struct site_machine *m = self;
    struct reader own = split(&state);
    reset(m);
    int code = own.failed || reader_left(&own) ? decode(m, &own, err) : 0;
    if (!code && m->queues && !state.size) queue_machine_reset(m->queues, true);
    else if (!code) code = m->inner.ops->restore(m->inner.self, state, err);
    m->events.changed(m->events.self);
    return code;
}

static void checkpoint(void *self, struct checkpoint *c)
{
    struct site_machine *m = self;
    site_machine_encode(m, checkpoint_manifest(c), checkpoint_fiber(c));
    m->inner.ops->checkpoint(m->inner.self, c);
}

static bool shares_history(void *self, struct slice state)
{
    struct reader own = split(&state);
    return reader_varint(&own) == ((struct site_machine *)self)->adopted_step;
}

static struct relocation *relocate(void *self, struct slice state, struct delta *delta)
{
    struct site_machine *m = self;
    if (!shares_history(self, state)) return NULL;
    return m->inner.ops->relocate(m->inner.self, site_machine_inner_state(state), delta);
}

/* --- digests and checks --- */

static uint64_t digest_slowly(void *self, struct fiber *f)
{
    struct site_machine *m = self;
    uint64_t value = m->inner.ops->digest_slowly(m->inner.self, f);
    if (m->gate.is_untouched && !has_history(m)) return value;
    struct buf b = {0};
    encode_steps(m, &b);
    stage_digest(&m->stage, &b);
    topology_copy_digest(&m->copy, &b, f);
    value = hash_bytes(b.data, b.size, value);
    buf_close(&b);
    return value;
}

/* An encoded topology begins with its version, the site and its index. Each change of the site raises that index. */
uint64_t site_machine_digest_data(struct site_machine *m, struct fiber *f)
{
    if (m->queues) return m->inner.ops->digest_slowly(m->inner.self, f);
    struct buf b = {0};
    if (topology_site(m->topology)->step) site_encode(topology_site(m->topology), &b);
    size_t skipped = sizeof(uint8_t) + b.size + sizeof(uint64_t);
    buf_clear(&b);
    topology_encode_slowly(m->topology, &b, f);
    uint64_t value = hash_slice(slice_of(b.data + skipped, b.size - skipped));
    buf_close(&b);
    return value;
}

static uint64_t digest(void *self)
{
    return digest_slowly(self, NULL);
}

static bool check(void *self, struct err *err)
{
    struct site_machine *m = self;
    return m->inner.ops->check(m->inner.self, err) && (!m->copy.topology || topology_check(m->copy.topology, err));
}

/* --- what is only passed on --- */

static struct machine inner_of(void *self)
{
    return ((struct site_machine *)self)->inner;
}

static void checkpoint_done(void *self, bool durable, struct fiber *f)
{
    inner_of(self).ops->checkpoint_done(inner_of(self).self, durable, f);
}

static uint64_t deadline_ms(void *self)
{
    struct site_machine *m = self;
    return m->gate.frozen ? UINT64_MAX : m->inner.ops->deadline_ms(m->inner.self);
}

static uint64_t time_ms(void *self)
{
    return inner_of(self).ops->time_ms(inner_of(self).self);
}

static bool uses_wall_clock(void *self)
{
    return inner_of(self).ops->uses_wall_clock(inner_of(self).self);
}

static uint64_t replay_work(void *self)
{
    return inner_of(self).ops->replay_work(inner_of(self).self);
}

static uint64_t consumed_bytes(void *self)
{
    return inner_of(self).ops->consumed_bytes(inner_of(self).self);
}

static uint64_t small_bytes(void *self)
{
    return inner_of(self).ops->small_bytes(inner_of(self).self);
}

static bool prepare(void *self)
{
    return inner_of(self).ops->prepare && inner_of(self).ops->prepare(inner_of(self).self);
}

static size_t stream_count(void *self)
{
    return inner_of(self).ops->stream_count(inner_of(self).self);
}

static enum machine_listing list_contents(void *self, uint32_t segment, struct content_name *cursor, struct buf *items)
{
    return inner_of(self).ops->list_contents(inner_of(self).self, segment, cursor, items);
}

static void find_contents(void *self, struct content_item *items, size_t count)
{
    inner_of(self).ops->find_contents(inner_of(self).self, items, count);
}

#define COMMON_OPS                                                                                    \
    .apply = apply, .checkpoint = checkpoint, .checkpoint_done = checkpoint_done, .restore = restore, \
    .digest = digest, .digest_slowly = digest_slowly, .check = check, .deadline_ms = deadline_ms, .unknown = unknown

struct machine site_machine_as_machine(struct site_machine *m)
{
    static const struct machine_ops meta_ops = {COMMON_OPS};
    static const struct machine_ops queue_ops = {COMMON_OPS,
                                                 .prepare = prepare,
                                                 .time_ms = time_ms,
                                                 .uses_wall_clock = uses_wall_clock,
                                                 .replay_work = replay_work,
                                                 .small_bytes = small_bytes,
                                                 .consumed_bytes = consumed_bytes,
                                                 .stream_count = stream_count,
                                                 .shares_history = shares_history,
                                                 .relocate = relocate,
                                                 .list_contents = list_contents,
                                                 .find_contents = find_contents};
    return (struct machine){m->meta ? &meta_ops : &queue_ops, m};
}
