/* BEGIN, COMMIT and ABORT, on top of node/protocols/common/transaction.h. A transaction holds its frames as the client sent
 * them, and COMMIT passes them to their usual handlers. */
#include "base/reader.h"
#include "node/protocols/stomp/session_internal.h"

struct named_transaction {
    struct transaction held;
    struct buf name;
};

/* Sends ERROR and returns false if the frame names no transaction. */
static bool read_name(struct stomp_session *s, const struct stomp_frame *f, struct slice *name)
{
    *name = stomp_header(f, "transaction");
    if (name->data) return true;
    stomp_reject(s, "Missing transaction", NULL, "\"%.*s\" must include a 'transaction' header\n",
                 SLICE_ARG(f->command));
    return false;
}

/* Sends ERROR and returns NULL unless the frame names an open transaction. */
static struct named_transaction *find(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice name;
    if (!read_name(s, f, &name)) return NULL;
    struct named_transaction *t = map_str_get(&s->transactions.open, name);
    if (!t) stomp_reject(s, "Bad transaction", NULL, "Invalid transaction identifier: \"%.*s\"\n", SLICE_ARG(name));
    return t;
}

static enum stomp_progress fail_too_large(struct stomp_session *s, const struct transaction *t)
{
    if (t->lacks_memory) return stomp_fail(s, "Transaction too large", TRANSACTION_NO_MEMORY);
    return stomp_fail(s, "Transaction too large", "The open transactions hold more than %d bytes",
                      TRANSACTION_BYTES_MAX);
}

static void discard(struct stomp_transactions *all, struct named_transaction *t)
{
    map_str_remove(&all->open, buf_slice(&t->name));
    transaction_close(&t->held);
    buf_close(&t->name);
    mem_free(t);
}

enum stomp_progress stomp_on_begin(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice name;
    if (!read_name(s, f, &name)) return STOMP_DONE;
    if (map_str_get(&s->transactions.open, name))
        return stomp_reject(s, "Bad transaction", NULL, "Transaction \"%.*s\" is already open\n", SLICE_ARG(name));
    if (s->transactions.open.count == TRANSACTIONS_MAX)
        return stomp_reject(s, "Transaction limit exceeded", NULL, "Too many concurrent transactions (limit %d)",
                            TRANSACTIONS_MAX);
    struct named_transaction *t = mem_zalloc(sizeof *t);
    transaction_init(&t->held, &s->publisher, &s->transactions.bytes);
    buf_set(&t->name, name);
    map_str_set(&s->transactions.open, buf_slice(&t->name), t);
    return transaction_reserve(&t->held, name.size) ? STOMP_DONE : fail_too_large(s, &t->held);
}

enum stomp_progress stomp_transaction_hold(struct stomp_session *s, const struct stomp_frame *f)
{
    bool is_send = slice_is(f->command, "SEND");
    if (is_send && conn_blocks_publish(&s->conn)) return STOMP_BLOCKED;
    struct named_transaction *t = find(s, f);
    if (!t) return STOMP_DONE;
    if (!is_send) /* A consumer timeout closes the connection, so the transaction need not know the consumer. */
        return transaction_add_settlement(&t->held, f->bytes, !stomp_requeues(s, f), 0) ? STOMP_DONE
                                                                                        : fail_too_large(s, &t->held);
    void *copy = transaction_add_message(&t->held, f->bytes.size);
    if (!copy) return fail_too_large(s, &t->held);
    memcpy(copy, f->bytes.data, f->bytes.size);
    stomp_take_receipt(s); /* It is sent when the message is stored. */
    return STOMP_DONE;
}

enum stomp_progress stomp_on_abort(struct stomp_session *s, const struct stomp_frame *f)
{
    struct named_transaction *t = find(s, f);
    if (t) discard(&s->transactions, t);
    return STOMP_DONE;
}

void stomp_transaction_defer_receipt(struct stomp_session *s)
{
    struct slice id = stomp_take_receipt(s);
    if (id.data) buf_put_counted(&s->transactions.receipts, id);
    s->receipts.requested += id.data != NULL;
}

static void send_deferred_receipts(struct stomp_session *s, bool is_committed)
{
    for (struct reader r = reader_of(buf_slice(&s->transactions.receipts)); reader_left(&r);) {
        struct slice id = reader_counted(&r);
        size_t start = s->conn.output.size;
        if (is_committed) stomp_put_receipt(&s->conn.output, id);
        else
            stomp_put_error(&s->conn.output, &(struct stomp_error){.message = "Message refused", .receipt = id},
                            slice_str("The message's transaction was rolled back.\n"));
        conn_emit(&s->conn, start);
        s->receipts.sent += is_committed;
    }
    buf_close(&s->transactions.receipts);
}

/* Closing the connection requeues the messages that the client believes it has settled. */
static enum stomp_progress report_rollback(struct stomp_session *s, const struct transaction *t)
{
    if (t->settlement_count || t->message_count)
        return stomp_fail(s, "Transaction rolled back", "No frame of the transaction has taken effect: %s\n",
                          t->failure);
    return stomp_reject(s, "Transaction rolled back", NULL, "No frame of the transaction has taken effect: %s\n",
                        t->failure);
}

/* Later frames wait for the outcome, because they must not overtake the transaction's messages. */
static enum stomp_progress end_atomic_commit(struct stomp_session *s, struct named_transaction *named,
                                             enum transaction_step step)
{
    struct stomp_transactions *all = &s->transactions;
    if (step == TRANSACTION_WAIT) return STOMP_BLOCKED;
    all->committing = NULL;
    send_deferred_receipts(s, step == TRANSACTION_COMMITTED);
    enum stomp_progress progress = step == TRANSACTION_FAILED ? report_rollback(s, &named->held) : STOMP_DONE;
    discard(all, named);
    return progress;
}

/* The COMMIT begins again after the frames. Every SEND is replayed even if one fails, because each may be owed a receipt. */
static enum stomp_progress replay(struct stomp_session *s, struct transaction *t, enum transaction_step step)
{
    struct buf *frames = &s->transactions.replay.bytes;
    if (step == TRANSACTION_SETTLE) buf_put_slice(frames, buf_slice(&t->settlements));
    for (struct transaction_message *m; (m = transaction_next_message(t, NULL));) {
        buf_put(frames, m->bytes, m->size);
        transaction_drop_message(t);
        if (!t->failure) break; /* The commit may have to wait before the next one. */
    }
    s->request.begun = false;
    return STOMP_AGAIN;
}

enum stomp_progress stomp_on_commit(struct stomp_session *s, const struct stomp_frame *f)
{
    struct stomp_transactions *all = &s->transactions;
    struct named_transaction *named = find(s, f);
    if (!named) return STOMP_DONE;
    if (!named->held.first_tag && named->held.message_count && conn_blocks_publish(&s->conn)) return STOMP_BLOCKED;
    struct transaction *t = all->committing = &named->held;
    uint64_t next_tag = s->publisher.confirms.next;
    buf_close(&all->replay.bytes);
    all->replay.taken = 0;
    deliveries_flush(&s->deliveries);
    if (t->failure && t->message_count && s->publisher.holds) return replay(s, t, TRANSACTION_PUBLISH);
    enum transaction_step step = transaction_commit(t, s->conn.now_ms);
    if (step < TRANSACTION_WAIT) return replay(s, t, step);
    if (s->publisher.confirms.next > next_tag) stomp_await_confirm(s, (struct slice){0});
    return end_atomic_commit(s, named, step);
}

void stomp_transactions_describe(const struct stomp_session *s, struct session_channel_info *info)
{
    const struct named_transaction *t;
    struct slice name;
    for (size_t at = 0; (t = map_str_next(&s->transactions.open, &at, &name));) transaction_describe(&t->held, info);
}

void stomp_transactions_close(struct stomp_session *s)
{
    struct stomp_transactions *all = &s->transactions;
    struct slice name;
    while (all->open.count) discard(all, map_str_next(&all->open, &(size_t){0}, &name));
    map_str_close(&all->open);
    buf_close(&all->replay.bytes);
    buf_close(&all->receipts);
}
