/* Checkpoints, restores and digests. All three take the blocks of the parts in the same order. */
#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/keys/keys.h"
#include "node/queue/machine/usage.h"
#include "node/queue/machine/window.h"
#include "replication/store/sharing.h"

static const struct state_block *block_at(enum block_id id)
{
    const struct state_block *block = NULL;
    FOR_PARTS(part) {
        if (!part->blocks[id].restore) continue;
        CHECK(!block);
        block = &part->blocks[id];
    }
    CHECK(block);
    CHECK(block->digest);
    CHECK(!block->section == !block->exists);
    return block;
}

/* --- checkpoints --- */

void machine_checkpoint(void *self, struct checkpoint *c)
{
    struct queue_machine *m = self;
    struct buf *b = checkpoint_manifest(c);
    bool exists = true;
    CHECK(!m->pinned.count);
    owners_sweep(m);
    m->unsaved_weight = m->paged_in_bytes = 0;
    m->checkpoint_unacked = queue_machine_unacked(m);
    m->saving_count = m->unsaved_count;
    m->saving_displaced += m->displaced;
    m->displaced = 0;
    buf_put_u8(b, m->version);
    for (enum block_id id = 0; id < BLOCK_COUNT; id++) {
        const struct state_block *block = block_at(id);
        if (block->section) exists = block->exists(m);
        if (!exists) continue;
        if (block->section) buf_put_u8(b, block->section);
        if (block->encode) block->encode(m, c);
        else block->digest(m, b, checkpoint_fiber(c));
    }
}

void machine_checkpoint_done(void *self, bool durable, struct fiber *f)
{
    struct queue_machine *m = self;
    FOR_PARTS(part) {
        if (part->checkpoint_done) part->checkpoint_done(m, durable, f);
    }
    CHECK(!m->pinned.count);
    m->saving_weight = 0;
    if (durable) largest_lower(m);
    if (durable) m->unsaved_count -= m->saving_count;
    if (durable) m->saving_displaced = 0;
    else m->displaced = 0; /* The log keeps their entries. */
}

uint64_t queue_machine_displaced_bytes(const struct queue_machine *m)
{
    return m->saving_displaced + m->displaced;
}

uint64_t queue_machine_unsaved_index_bytes(const struct queue_machine *m)
{
    uint64_t stored = m->ledger.accepted;
    for (size_t i = 0; m->unsaved_count && i < sizeof m->ledger.removed / sizeof *m->ledger.removed; i++)
        stored -= m->ledger.removed[i];
    return QUEUED_INDEX_BYTES * (m->unsaved_count < stored ? m->unsaved_count : stored) + keys_unsaved_bytes(m);
}

bool queue_machine_outruns_checkpoint(const struct queue_machine *m)
{
    return m->saving_weight > UNSAVED_WEIGHT_MAX && m->unsaved_weight > UNSAVED_WEIGHT_MAX;
}

bool queue_machine_has_unsaved(const struct queue_machine *m)
{
    return m->unsaved_weight || keys_have_unsaved(m);
}

/* --- restores --- */

struct slice manifest_read_name(struct reader *r)
{
    struct slice name = reader_counted(r);
    if (name.size > UINT8_MAX) reader_fail(r);
    return name;
}

/* Returns false if the bytes are damaged. A section that is unknown or out of order is left over at the end. */
static bool restore_blocks(struct queue_machine *m, struct reader *r)
{
    bool exists = true;
    CHECK(queue_machine_is_pristine(m));
    for (enum block_id id = 0; id < BLOCK_COUNT && !r->failed; id++) {
        const struct state_block *block = block_at(id);
        if (block->section) exists = reader_left(r) && *r->at == block->section;
        if (!exists) continue;
        if (block->section) reader_u8(r);
        owners_charge_nobody(m);
        block->restore(m, r);
    }
    store_end_holders(m->store);
    return !r->failed && !reader_left(r);
}

int machine_decode(struct queue_machine *m, struct slice manifest, struct err *err)
{
    struct reader r = reader_of(manifest);
    CHECK(m->version == MACHINE_VERSION_FIRST);
    m->version = reader_u8(&r);
    if (m->version < MACHINE_VERSION_FIRST || m->version > MACHINE_VERSION_NEWEST)
        return (int)err_set(err, ERR_VERSION, "queue checkpoint: this version of Warren does not support its format");
    if (!restore_blocks(m, &r))
        return (int)err_set(err, ERR_CORRUPT, "queue checkpoint: the queue state in the manifest is damaged");
    return 0;
}

static int restore(struct queue_machine *m, struct slice manifest, struct err *err)
{
    struct err broken;
    int code = machine_decode(m, manifest, err);
    if (code) return code;
    ledger_derive_accepted(m);
    largest_lower(m);
    if (!parts_check(m, &broken))
        return (int)err_set(err, ERR_CORRUPT, "queue checkpoint: the manifest is inconsistent: %s", broken.text);
    FOR_PARTS(part) {
        owners_charge_nobody(m);
        if (part->restored) part->restored(m);
    }
    return 0;
}

int machine_restore(void *self, struct slice manifest, struct err *err)
{
    queue_machine_reset(self, true);
    struct mem_owner *outside = owners_enter(self);
    int code = restore(self, manifest, err);
    mem_owner_switch(outside);
    if (code) queue_machine_reset(self, true);
    return code;
}

/* --- digests (replication/group/compare.h) --- */

uint64_t machine_digest_slowly(void *self, struct fiber *f)
{
    struct buf b = {0};
    bool exists = true;
    for (enum block_id id = 0; id < BLOCK_COUNT; id++) {
        const struct state_block *block = block_at(id);
        if (block->section) exists = block->exists(self);
        if (exists || block->is_always_digested) block->digest(self, &b, f);
    }
    uint64_t value = hash_slice(buf_slice(&b));
    buf_close(&b);
    return value;
}

uint64_t machine_digest(void *self)
{
    return machine_digest_slowly(self, NULL);
}
