/* Finds the AMQP and STOMP commits behind a gap that have failed, so that their messages are left out.
 *
 * A port sends ABORT to every group of a commit that it reports as failed. That proves something only about the commands
 * that precede it without a missing number, because a missing command may have ended another transaction. */
#include "base/hash.h"
#include "base/mem.h"
#include "node/queue/machine/transaction_command.h"
#include "node/runtime/recovery/salvage_evidence.h"

/* A port's share of its current transaction. */
struct share {
    uint64_t number; /* of the port's last command */
    bool is_holding, is_decided;
    struct buf held; /* le64 numbers of commands */
};

struct walk {
    struct map_u64 shares; /* by port */
    struct map_u64 *aborted;
};

static uint64_t key_of(uint64_t port, uint64_t number)
{
    return hash_u64(hash_u64(port) ^ number) | 1;
}

/* The log has no reply to DECIDE. If that was a refusal, the port's next step is ABORT. */
static void take_step(struct walk *w, uint64_t port, struct share *share, uint8_t op)
{
    if (op == TRANSACTION_OP_ABORT)
        for (struct reader r = reader_of(buf_slice(&share->held)); reader_left(&r);)
            map_u64_set(w->aborted, key_of(port, reader_le64(&r)), w->aborted);
    if (op == TRANSACTION_OP_ABORT || op == TRANSACTION_OP_COMMIT || share->is_decided) buf_clear(&share->held);
    share->is_holding = op == TRANSACTION_OP_HOLD;
    share->is_decided = op == TRANSACTION_OP_DECIDE;
}

static void take_command(struct walk *w, uint64_t port, struct share *share, const struct command *c)
{
    struct command_transaction step;
    if (c->number <= share->number) return; /* The port has sent it again. */
    if (c->number != share->number + 1) {
        buf_clear(&share->held);
        share->is_holding = false;
    }
    share->number = c->number;
    if (c->type == COMMAND_TRANSACTION && command_transaction_decode(c->payload, &step)) take_step(w, port, share, step.op);
    else if (share->is_holding && (c->type == COMMAND_ENQUEUE || c->type == COMMAND_STORE_OFFSET))
        buf_put_le64(&share->held, c->number);
}

static void take_chunk(void *arg, struct slice bytes)
{
    struct walk *w = arg;
    struct chunk chunk;
    struct chunk_cursor cursor;
    if (!chunk_decode(bytes, &chunk) || !chunk.port) return;
    if (!map_u64_get(&w->shares, chunk.port)) map_u64_set(&w->shares, chunk.port, mem_zalloc(sizeof(struct share)));
    struct share *share = map_u64_get(&w->shares, chunk.port);
    chunk_cursor_init(&cursor, &chunk);
    for (struct command c; chunk_cursor_next(&cursor, &c);) take_command(w, chunk.port, share, &c);
}

void salvage_find_aborts(struct salvage *s, uint32_t group, size_t first)
{
    const struct log_remains *all = &s->remains[group];
    struct walk w = {.aborted = &s->evidence->aborted};
    struct share *share;
    salvage_visit_chunks(&(struct log_remains){.entries = all->entries + first, .count = all->count - first}, take_chunk, &w);
    for (size_t at = 0; (share = map_u64_next(&w.shares, &at, NULL));) buf_close(&share->held);
    salvage_free_map(&w.shares);
}

bool salvage_was_aborted(const struct salvage *s, uint64_t port, uint64_t number)
{
    return map_u64_get(&s->evidence->aborted, key_of(port, number)) != NULL;
}
