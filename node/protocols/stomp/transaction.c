/* BEGIN, COMMIT and ABORT. A transaction holds its frames as the client sent them. COMMIT is not atomic, so it
 * processes ACK and NACK only after every SEND is stored. A failure can then duplicate a message, but not lose it. */
#include "node/protocols/stomp/session_internal.h"

struct transaction {
    struct buf name, messages, settlements;
    size_t sends, acks;
    bool removes;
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
static struct transaction *find(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice name;
    if (!read_name(s, f, &name)) return NULL;
    struct transaction *t = map_str_get(&s->transactions.open, name);
    if (!t) stomp_reject(s, "Bad transaction", NULL, "Invalid transaction identifier: \"%.*s\"\n", SLICE_ARG(name));
    return t;
}

/* Closes the connection and returns false at the limit. If it stayed open, the client could commit only a part. */
static bool reserve(struct stomp_session *s, size_t bytes)
{
    s->transactions.bytes += bytes;
    if (s->transactions.bytes <= STOMP_TRANSACTION_BYTES_MAX) return true;
    stomp_fail(s, "Transaction too large", "The open transactions hold more than %d bytes",
               STOMP_TRANSACTION_BYTES_MAX);
    return false;
}

/* Frees the transaction, except for its frames. */
static void forget(struct stomp_transactions *all, struct transaction *t)
{
    map_str_remove(&all->open, buf_slice(&t->name));
    all->bytes -= t->name.size + t->messages.size + t->settlements.size;
    all->sends -= t->sends;
    all->acks -= t->acks;
    buf_close(&t->name);
    mem_free(t);
}

static void discard(struct stomp_transactions *all, struct transaction *t)
{
    struct buf messages = t->messages, settlements = t->settlements;
    forget(all, t);
    buf_close(&messages);
    buf_close(&settlements);
}

enum stomp_progress stomp_on_begin(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice name;
    if (!read_name(s, f, &name)) return STOMP_DONE;
    if (map_str_get(&s->transactions.open, name))
        return stomp_reject(s, "Bad transaction", NULL, "Transaction \"%.*s\" is already open\n", SLICE_ARG(name));
    if (s->transactions.open.count == STOMP_TRANSACTIONS_MAX)
        return stomp_reject(s, "Transaction limit exceeded", NULL, "Too many concurrent transactions (limit %d)",
                            STOMP_TRANSACTIONS_MAX);
    if (!reserve(s, name.size)) return STOMP_DONE;
    struct transaction *t = mem_zalloc(sizeof *t);
    buf_set(&t->name, name);
    map_str_set(&s->transactions.open, buf_slice(&t->name), t);
    return STOMP_DONE;
}

enum stomp_progress stomp_transaction_hold(struct stomp_session *s, const struct stomp_frame *f)
{
    bool is_send = slice_is(f->command, "SEND");
    s->blocked_by_alarm = is_send && s->alarm;
    if (s->blocked_by_alarm) return STOMP_BLOCKED;
    struct transaction *t = find(s, f);
    if (!t || !reserve(s, f->bytes.size)) return STOMP_DONE;
    buf_put_slice(is_send ? &t->messages : &t->settlements, f->bytes);
    t->removes |= !is_send && !stomp_requeues(s, f);
    t->sends += is_send;
    t->acks += !is_send;
    s->transactions.sends += is_send;
    s->transactions.acks += !is_send;
    if (is_send) stomp_take_receipt(s); /* It is sent when the message is stored. */
    return STOMP_DONE;
}

enum stomp_progress stomp_on_abort(struct stomp_session *s, const struct stomp_frame *f)
{
    struct transaction *t = find(s, f);
    if (t) discard(&s->transactions, t);
    return STOMP_DONE;
}

/* Takes over `frames`. The COMMIT begins again after them. */
static enum stomp_progress replay(struct stomp_session *s, struct buf frames)
{
    buf_close(&s->transactions.replay.bytes);
    s->transactions.replay = (struct stomp_fifo){.bytes = frames};
    s->request.begun = false;
    return STOMP_AGAIN;
}

static bool has_failed(const struct stomp_session *s)
{
    return s->transactions.failed || s->publisher.confirms.last_failed >= s->transactions.first_tag;
}

/* After a failure, closing the connection requeues the messages that the client believes it has settled. */
static enum stomp_progress settle(struct stomp_session *s)
{
    const struct confirms *confirms = &s->publisher.confirms;
    struct buf frames = s->transactions.settlements;
    if (confirms->next > s->transactions.first_tag && confirms_outstanding(confirms)) return STOMP_BLOCKED;
    if (has_failed(s))
        return stomp_fail(s, "Transaction incomplete",
                          "A SEND of the transaction was refused, so its ACK and NACK frames have no effect.\n");
    s->transactions.settlements = (struct buf){0};
    return replay(s, frames);
}

static enum stomp_progress finish_commit(struct stomp_session *s)
{
    struct stomp_transactions *all = &s->transactions;
    const struct confirms *confirms = &s->publisher.confirms;
    if (s->request.owes_receipt && confirms_outstanding(confirms)) return STOMP_BLOCKED;
    buf_close(&all->replay.bytes);
    all->replay.taken = 0;
    all->committing = all->removes = false;
    if (!s->request.owes_receipt || !has_failed(s)) return STOMP_DONE;
    return stomp_reject(s, "Transaction incomplete", NULL,
                        "A frame of the transaction was refused. The other frames have taken effect.\n");
}

enum stomp_progress stomp_on_commit(struct stomp_session *s, const struct stomp_frame *f)
{
    struct stomp_transactions *all = &s->transactions;
    if (all->committing) return all->settlements.size ? settle(s) : finish_commit(s);
    struct transaction *t = find(s, f);
    if (!t) return STOMP_DONE;
    struct buf messages = t->messages;
    all->settlements = t->settlements;
    all->removes = t->removes;
    forget(all, t);
    all->committing = true;
    all->failed = false;
    all->first_tag = s->publisher.confirms.next;
    return replay(s, messages);
}

void stomp_transactions_close(struct stomp_session *s)
{
    struct stomp_transactions *all = &s->transactions;
    struct slice name;
    while (all->open.count) discard(all, map_str_next(&all->open, &(size_t){0}, &name));
    map_str_close(&all->open);
    buf_close(&all->settlements);
    buf_close(&all->replay.bytes);
}
