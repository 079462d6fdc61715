/* Runs in checkpoints and digests (docs/internals/formats/manifest.md). A checkpoint writes the index of each resident
 * run. The run is paged out only when that checkpoint is durable, so a failure leaves nothing to undo. */
#include "node/queue/machine/core/relocation.h"
#include "node/queue/machine/forwarding/private.h"

enum { COST_RUN = 500, COST_PAGE = 50, COST_MESSAGE = 200 }; /* ns, for the fiber */
enum { COMPACTED_MAX = 1 << 17 }; /* messages that one checkpoint reads back; the next one continues */
enum { PAGE_SIZE_IS_SPILLED = 0x8000 };

/* What the running checkpoint has written of a run. */
struct saved_run {
    struct delayed_run *run;
    struct delayed_layout layout;
    struct delayed_entry *entries; /* of the positions from `from` up to `end` */
    uint32_t from, end;
};

bool delayed_runs_exist(const struct queue_machine *m)
{
    return !list_empty(&m->forwarding->delayed.runs);
}

static uint64_t count_runs(const struct queue_machine *m)
{
    uint64_t count = 0;
    LIST_FOR(&m->forwarding->delayed.runs, link) count++;
    return count;
}

static void encode_replicated(const struct delayed_run *run, struct buf *b)
{
    CHECK(delayed_run_has(run, run->head));
    buf_put_counted(b, run->vhost);
    buf_put_counted(b, run->exchange);
    buf_put_varint(b, run->owner);
    buf_put_le64(b, run->fingerprint);
    buf_put_varint(b, run->first_serial);
    buf_put_varint(b, run->last_serial);
    buf_put_varint(b, run->bytes);
    buf_put_varint(b, run->next.due_ms);
    buf_put_varint(b, run->next.serial);
    buf_put_le32(b, run->count);
    buf_put_le32(b, run->head);
    buf_put_le16(b, (uint16_t)(run->page_size | (run->spilled ? PAGE_SIZE_IS_SPILLED : 0)));
    if (run->spilled) buf_put_counted(b, buf_slice(&run->spilled->encoded));
    buf_put_counted(b, slice_of(run->holes, run->holes ? (run->count + 7) / 8 : 0));
}

void delayed_runs_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    LIST_FOR(&m->forwarding->delayed.runs, link) {
        encode_replicated(LIST_ITEM(link, struct delayed_run, link), b);
        fiber_worked(f, COST_RUN);
    }
}

/* --- writing --- */

static bool is_evacuating(const struct store *store, const struct delayed_layout *l)
{
    for (uint32_t i = 0; i < l->page_count; i++)
        if (store_evacuating(store, l->pages[i].segment)) return true;
    for (size_t i = 0; i < l->share_count; i++)
        if (store_evacuating(store, l->shares[i].segment)) return true;
    return false;
}

/* The runs that a failed checkpoint has read back are still resident, so they count too. */
static void page_in_evacuating(struct queue_machine *m, struct fiber *f)
{
    uint64_t messages = 0;
    LIST_FOR(&m->forwarding->delayed.runs, link) {
        const struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (run->is_compacting) messages += run->live + run->page_size;
    }
    LIST_FOR(&m->forwarding->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (messages >= COMPACTED_MAX) return;
        fiber_worked(f, (run->layout.page_count + run->layout.share_count) * COST_PAGE);
        if (!is_evacuating(m->store, &run->layout)) continue;
        run->is_compacting = delayed_run_page_in(m, run);
        if (run->is_compacting) messages += run->live + run->page_size;
        fiber_worked(f, (uint64_t)run->live * COST_MESSAGE);
    }
}

static void place_contents(struct queue_machine *m, struct checkpoint *c, struct saved_run *saved)
{
    const struct delayed_run *run = saved->run;
    for (uint32_t at = run->head; at < run->count; at++) {
        if (!delayed_run_has(run, at)) continue;
        const struct resident_message *message = &run->resident[at - run->resident_from];
        struct delayed_entry *e = &saved->entries[at - saved->from];
        *e = (struct delayed_entry){message->key, .flags = message->flags};
        e->is_new = stored_place(m, c, &message->content, run->spilled != NULL, &e->where);
        delayed_layout_add(&saved->layout, e->where.segment, e->where.size);
        fiber_worked(checkpoint_fiber(c), COST_MESSAGE);
    }
}

static const struct delayed_layout *save(struct queue_machine *m, struct checkpoint *c, struct delayed_run *run)
{
    struct saved_run *saved = pile_add(&m->forwarding->delayed.saving, sizeof *saved);
    struct buf bytes = {0};
    CHECK(!run->is_pinned);
    run->is_pinned = true;
    *saved = (struct saved_run){run, .from = run->head - run->head % run->page_size, .end = run->count};
    saved->entries = mem_zalloc((saved->end - saved->from) * sizeof *saved->entries);
    delayed_layout_init(&saved->layout, run);
    place_contents(m, c, saved);
    for (uint32_t i = 0; i < saved->layout.page_count; i++) {
        buf_clear(&bytes);
        delayed_page_encode(run, saved->layout.first_page + i, saved->entries + (size_t)i * run->page_size, &bytes);
        saved->layout.pages[i] = checkpoint_add_raw(c, buf_slice(&bytes));
        store_retain(m->store, saved->layout.pages[i]);
    }
    buf_close(&bytes);
    return &saved->layout;
}

void delayed_runs_encode(struct queue_machine *m, struct checkpoint *c)
{
    struct buf *b = checkpoint_manifest(c);
    CHECK(machine_has(m, SINCE_DELAYED_RUNS));
    CHECK(!m->forwarding->delayed.saving.count);
    page_in_evacuating(m, checkpoint_fiber(c));
    checkpoint_new_segment(c); /* These messages outlive those of the queues. */
    buf_put_varint(b, count_runs(m));
    LIST_FOR(&m->forwarding->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        const struct delayed_layout *layout = run->resident ? save(m, c, run) : &run->layout;
        encode_replicated(run, b);
        delayed_layout_encode(layout, b);
        fiber_worked(checkpoint_fiber(c), COST_RUN + (layout->page_count + layout->share_count) * COST_PAGE);
    }
    checkpoint_use_common_segment(c);
}

/* The layout takes over the references of the remaining messages. Some or all may have left since it was written. */
static void page_out(struct queue_machine *m, struct saved_run *saved)
{
    struct delayed_run *run = saved->run;
    for (uint32_t at = saved->from; at < saved->end; at++) {
        const struct delayed_entry *e = &saved->entries[at - saved->from];
        struct stored *content = delayed_run_has(run, at) ? &run->resident[at - run->resident_from].content : NULL;
        if (e->is_new) stored_settle(m, content, e->where, true);
        if (content) blob_unref(content->blob);
        else if (e->where.segment) delayed_layout_subtract(&saved->layout, e->where);
    }
    if (!run->live) {
        CHECK(!saved->layout.share_count);
        delayed_layout_release(&saved->layout, m->store);
        return;
    }
    mem_free(run->resident);
    run->resident = NULL;
    run->is_compacting = false;
    run->layout = saved->layout;
    delayed_layout_trim(&run->layout, run->head / run->page_size, m->store);
}

void delayed_checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f)
{
    struct pile *saving = &m->forwarding->delayed.saving;
    for (size_t i = 0; i < saving->count; i++) {
        struct saved_run *saved = pile_at(saving, i);
        CHECK(saved->run->is_pinned);
        if (durable) page_out(m, saved);
        else delayed_layout_close(&saved->layout); /* The store has dropped the new segments. */
        saved->run->is_pinned = false;
        if (!saved->run->live) mem_free(saved->run);
        mem_free(saved->entries);
        fiber_worked(f, (uint64_t)(saved->end - saved->from) * COST_MESSAGE);
    }
    pile_close(saving);
}

/* --- restoring --- */

static bool restore_replicated(const struct queue_machine *m, struct reader *r, struct delayed_run *run)
{
    run->vhost = manifest_read_name(r);
    run->exchange = manifest_read_name(r);
    run->owner = reader_varint(r);
    run->fingerprint = reader_le64(r);
    run->first_serial = reader_varint(r);
    run->last_serial = reader_varint(r);
    run->bytes = reader_varint(r);
    run->next.due_ms = reader_varint(r);
    run->next.serial = reader_varint(r);
    run->count = reader_le32(r);
    run->head = reader_le32(r);
    run->page_size = reader_le16(r);
    if ((run->page_size & PAGE_SIZE_IS_SPILLED) && !spill_class_decode(m, run, reader_counted(r))) return false;
    run->page_size &= ~(uint32_t)PAGE_SIZE_IS_SPILLED;
    if (run->last_serial > (run_is_routed(run) ? m->forwarding->last_number : m->forwarding->last_serial)) return false;
    struct slice holes = reader_counted(r);
    if (r->failed || run->count > DELAYED_RUN_MAX || !run->page_size || run->page_size > DELAYED_PAGE_MAX) return false;
    if (holes.size && holes.size != (run->count + 7) / 8) return false;
    if (holes.size) run->holes = memcpy(mem_alloc(holes.size), holes.data, holes.size);
    run->live = run->count - run->head;
    for (uint32_t at = run->head; run->holes && at < run->count; at++) run->live -= !delayed_run_has(run, at);
    return delayed_run_has(run, run->head);
}

void delayed_runs_restore(struct queue_machine *m, struct reader *r)
{
    uint64_t count = reader_varint(r);
    if (!count || !machine_has(m, SINCE_DELAYED_RUNS)) reader_fail(r);
    for (; count && !r->failed; count--) {
        struct delayed_run *run = mem_zalloc(sizeof *run);
        if (!restore_replicated(m, r, run)) {
            reader_fail(r);
            delayed_run_destroy(m, run);
            return;
        }
        if (run->spilled) spill_class_charge(m, run->spilled);
        else owners_charge_vhost(m, run->vhost);
        mem_owner_adopt(run);
        mem_owner_adopt(run->holes);
        const uint8_t *start = r->at;
        delayed_layout_restore(m, r, run);
        relocation_note_piece(m, (struct located_piece){slice_of(start, (size_t)(r->at - start)), .run = run});
        if (run->spilled && run->spilled->sample->source)
            forwarding_begins(m, run->spilled->sample->source, run->spilled->sample->kind, run->live);
        if (run->spilled) spill_add_run(m, run);
        else delayed_insert_run(m, run);
    }
}
