/* The keys part, as the core sees it. The queues, the half messages and the schedules own the sets. */
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/keys/private.h"
#include "node/queue/machine/queues/queues.h"
#include "replication/store/table_records.h"

enum {
    BYTES_PER_REPLAY_WORK = 4, /* With GROUP_REPLAY_WORK_MAX, 4 MiB of unsaved keys start a checkpoint. */
    VERIFY_STEP_BYTES = 1 << 20,
    COST_SET = 300, /* ns, for the fiber */
};

static void open_state(struct queue_machine *m)
{
    CHECK(!m->keys);
    m->keys = mem_zalloc(sizeof *m->keys);
    m->keys->machine = m;
    m->keys->saved_bytes = m->keys->saving_bytes = m->paged_key_bytes;
    list_init(&m->keys->sets);
}

static bool has_sets(const struct queue_machine *m)
{
    return !list_empty(&m->keys->sets);
}

static bool is_pristine(const struct queue_machine *m)
{
    return !has_sets(m) && !m->keys->shared_resident;
}

static void close_state(struct queue_machine *m)
{
    CHECK(is_pristine(m));
    mem_free(m->keys);
    m->keys = NULL;
}

/* Only the state of version 1.0 can exceed the bound. */
static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    return m->keys->shared_resident > keys_shared_max(m) && machine_has(m, SINCE_PAGED_KEYS) ? m->now_ms : UINT64_MAX;
}

static void run_timers(struct queue_machine *m, struct effects *effects)
{
    (void)effects;
    size_t left = keys_shared_max(m) / 4 + 1;
    for (size_t i = 0; i < m->queue_count && left; i++) {
        owners_charge_queue(m, m->order[i]);
        if (queue_dedup_of(m->order[i])) left -= dedup_page_out(queue_dedup_of(m->order[i]), left);
    }
    outcomes_page_out(m, left);
}

struct set_cursor {
    size_t next_queue, next, count;
    struct key_set *sets[DEDUP_SETS_MAX];
};

/* Returns all key sets in the order of the manifest, and then NULL. The cursor starts zeroed. */
static struct key_set *next_set(const struct queue_machine *m, struct set_cursor *c)
{
    while (c->next == c->count) {
        if (c->next_queue >= m->queue_count) return c->next_queue++ == m->queue_count ? outcomes_key_set(m) : NULL;
        c->count = dedup_list_sets(queue_dedup_of(m->order[c->next_queue++]), c->sets);
        c->next = 0;
    }
    return c->sets[c->next++];
}

static bool check(struct queue_machine *m, struct err *err)
{
    struct set_cursor cursor = {0};
    uint64_t shared = 0;
    for (const struct key_set *set; (set = next_set(m, &cursor));)
        shared += keys_shared_part(m, recall_count(&set->resident));
    if (shared == m->keys->shared_resident) return true;
    err_set(err, ERR_INVALID, "the count of the deduplication keys in memory is wrong");
    return false;
}

/* --- checkpoints --- */

void paged_keys_encode(struct paged_keys *set, const struct queue_machine *m, struct checkpoint *c, struct buf *b, struct fiber *f)
{
    fiber_worked(f, COST_SET);
    buf_put_u8(b, set != NULL);
    if (!set) return;
    CHECK(set->numbers.count);
    buf_put_le64(b, set->table.scope.seed);
    buf_put_le64(b, set->checksum);
    buf_put_varint(b, set->next_number);
    number_set_encode(&set->numbers, b, f);
    if (c) key_table_encode(&set->table, m, c);
}

static void encode_sets(const struct queue_machine *m, struct checkpoint *c, struct buf *b, struct fiber *f)
{
    struct set_cursor cursor = {0};
    for (const struct key_set *set; (set = next_set(m, &cursor));) paged_keys_encode(set->paged, m, c, b, f);
}

static void digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    encode_sets(m, NULL, b, f);
}

static void encode(struct queue_machine *m, struct checkpoint *c)
{
    m->keys->saving_bytes = m->paged_key_bytes;
    checkpoint_new_cached_segment(c);
    encode_sets(m, c, checkpoint_manifest(c), checkpoint_fiber(c));
    checkpoint_use_common_segment(c);
}

static void checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f)
{
    LIST_FOR(&m->keys->sets, link)
        key_table_checkpoint_done(&LIST_ITEM(link, struct paged_keys, link)->table, durable, f);
    if (!has_sets(m)) m->keys->saving_bytes = m->paged_key_bytes;
    if (durable) m->keys->saved_bytes = m->keys->saving_bytes;
}

struct paged_keys *paged_keys_restore(struct queue_machine *m, struct reader *r)
{
    if (!reader_u8(r)) return NULL;
    struct paged_keys *set = paged_keys_create(m->keys, reader_le64(r));
    set->checksum = reader_le64(r);
    set->next_number = reader_varint(r);
    number_set_decode(&set->numbers, r);
    key_table_restore(&set->table, m, r);
    if (!set->numbers.count) reader_fail(r);
    return set;
}

/* All these sets are empty if only delayed messages have paged keys. Those follow in a block of their own. */
static void restore(struct queue_machine *m, struct reader *r)
{
    struct set_cursor cursor = {0};
    for (struct key_set *set; !r->failed && (set = next_set(m, &cursor));) {
        if (set != outcomes_key_set(m)) owners_charge_queue(m, m->order[cursor.next_queue - 1]);
        else if (recall_count(&set->resident)) owners_charge_like(m, recall_oldest(&set->resident));
        set->paged = paged_keys_restore(m, r);
    }
    if (!machine_has(m, has_sets(m) ? SINCE_PAGED_KEYS : SINCE_SCHEDULE_KEYS)) reader_fail(r);
}

uint64_t keys_unsaved_bytes(const struct queue_machine *m)
{
    return has_sets(m) ? m->paged_key_bytes - m->keys->saved_bytes : 0;
}

bool keys_have_unsaved(const struct queue_machine *m)
{
    return has_sets(m) && m->paged_key_bytes > m->keys->saving_bytes;
}

uint64_t keys_replay_work(const struct queue_machine *m)
{
    return m->paged_key_bytes / BYTES_PER_REPLAY_WORK;
}

uint64_t queue_machine_key_bytes(const struct queue_machine *m)
{
    uint64_t bytes = 0;
    LIST_FOR(&m->keys->sets, link) {
        const struct key_layout *l = &LIST_ITEM(link, struct paged_keys, link)->table.layout;
        for (size_t i = 0; i < l->record_count; i++) bytes += l->records[i].where.size;
    }
    return bytes;
}

/* --- repairs --- */

static bool is_readable(const struct key_table *t, struct key_record record)
{
    struct key_list keys = {0};
    bool result = key_record_read(&t->scope, record, &keys, NULL);
    buf_close(&keys.bytes);
    return result;
}

enum machine_listing keys_verify_segment(struct queue_machine *m, uint32_t segment, uint64_t *offset)
{
    enum machine_listing result = LISTING_ENDS;
    if (!store_segment_is_damaged(m->store, segment)) return result;
    uint64_t from = *offset, end = from + VERIFY_STEP_BYTES;
    LIST_FOR(&m->keys->sets, link) {
        const struct key_table *t = &LIST_ITEM(link, struct paged_keys, link)->table;
        for (size_t i = 0; i < t->layout.record_count; i++) {
            struct key_record record = t->layout.records[i];
            if (record.where.segment != segment || record.where.offset < from) continue;
            *offset = end;
            result = LISTING_CONTINUES;
            if (record.where.offset < end && !is_readable(t, record)) return LISTING_SKIPS_PAGE;
        }
    }
    return result;
}

const struct machine_part keys_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = part_has_no_commands,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = run_timers,
    .check = check,
    .visit_messages = part_has_no_messages,
    .discard = part_discards_nothing,
    .promote = part_ignores_promotion,
    .checkpoint_done = checkpoint_done,
    .blocks[BLOCK_PAGED_KEYS] = {SECTION_PAGED_KEYS, has_sets, encode, restore, digest},
};
