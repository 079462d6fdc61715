/* Everything that a client ID publishes takes effect in order, whether it was acknowledged or not. */
#include "tests/sim/mqtt/model.h"

/* A CONNECT without a CONNACK can take effect at any time, and a fork can bring a message back. */
static bool has_known_place(const struct transcript_message *m)
{
    return !m->in_doubt && !m->connection->in_doubt && m->connection->accepted_ms != NEVER;
}

bool model_precedes(const struct transcript_message *a, const struct transcript_message *b)
{
    if (a->connection->client_id != b->connection->client_id || !has_known_place(a) || !has_known_place(b))
        return false;
    if (a->last_connection != b->connection) return a->last_connection->number < b->connection->number;
    return !a->is_will && (b->is_will || a->id < b->id);
}

static bool is_from_session_queue(const struct transcript_delivery *d)
{
    return !d->is_copy && d->message->topic != TOPIC_WORK;
}

bool model_check_publishers(const struct transcript *t, struct verdict *v)
{
    for (const struct transcript_delivery *d = t->deliveries; d; d = d->next) {
        unsigned client_id = d->connection->client_id;
        if (!is_from_session_queue(d) || d->dup || !d->qos) continue; /* It may have come before, in its place. */
        for (const struct transcript_delivery *before = t->deliveries; before != d; before = before->next)
            if (before->connection->client_id == client_id && is_from_session_queue(before) &&
                before->forks == d->forks && model_precedes(d->message, before->message))
                return verdict_report(v, client_id, d->message, before->message,
                                      "message %u arrives after its publisher's later message %u", d->message->id,
                                      before->message->id);
    }
    return true;
}
