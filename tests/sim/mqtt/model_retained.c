/* Each topic's retained message is a register: publishes write it, and a SUBSCRIBE reads it. */
#include "tests/sim/mqtt/model.h"

/* Returns the time after which the publish can no longer write the register, or NEVER. */
static uint64_t written_by_ms(const struct transcript *t, const struct transcript_message *m)
{
    if (m->is_will) return NEVER;
    if (m->acked_ms != NEVER && !model_may_repeat(t, m)) return m->acked_ms;
    /* An attempt on an earlier connection may still be on its way. */
    uint64_t ended_ms = m->acked_ms != NEVER ? m->acked_ms : m->last_connection->ended_ms;
    FOR_CONNECTIONS(c, t)
    if (c->client_id == m->connection->client_id && c->number >= m->connection->number &&
        c->number < m->last_connection->number)
        ended_ms = later(ended_ms, c->ended_ms);
    return transcript_settled_ms(t, m->in_doubt ? later(ended_ms, t->fork_ms) : ended_ms);
}

/* Returns whether `newer`, once it is written, has replaced `m` for good. */
static bool replaces(const struct transcript *t, const struct transcript_message *newer,
                     const struct transcript_message *m, uint64_t written_ms)
{
    if (!newer->retain || newer->topic != m->topic || newer->is_will) return false;
    if (model_precedes(m, newer)) return true;
    if (newer->id <= m->id) return false;
    if (written_ms < newer->sent_ms) return true;
    return m->acked_ms != NEVER && newer->connection == m->connection && newer->qos == m->qos &&
           !model_may_repeat(t, m);
}

/* Returns a message that had replaced `m` and was acknowledged before `at_ms`, or NULL. */
static const struct transcript_message *find_newer(const struct transcript *t, const struct transcript_message *m,
                                                   uint64_t at_ms)
{
    uint64_t written_ms = written_by_ms(t, m);
    for (size_t i = 0; i < t->message_count && t->messages[i]->sent_ms < at_ms; i++)
        if (replaces(t, t->messages[i], m, written_ms) && t->messages[i]->acked_ms < at_ms) return t->messages[i];
    return NULL;
}

static bool check_copy(const struct transcript *t, const struct transcript_delivery *d, struct verdict *v)
{
    const struct transcript_message *m = d->message;
    const struct transcript_subscription *s = t->subscriptions;
    unsigned client_id = d->connection->client_id;
    while (!model_subscription_explains(s, d)) s = s->next; /* model_check_deliveries() has found one. */
    const struct transcript_message *newer = find_newer(t, m, s->sent_ms);
    if (newer) return verdict_report(v, client_id, m, newer, "gets the outdated retained message %u", m->id);
    if (d->dup || !d->qos) return true; /* It may have come before, in its proper place. */
    uint64_t written_ms = written_by_ms(t, m);
    for (size_t i = 0; i < t->message_count; i++) {
        if (!replaces(t, t->messages[i], m, written_ms)) continue;
        FOR_DELIVERIES_OF(before, t->messages[i])
        if (before->connection->client_id == client_id && before->sequence < d->sequence && before->forks == d->forks)
            return verdict_report(v, client_id, m, before->message, "gets the retained message %u after the newer %u",
                                  m->id, before->message->id);
    }
    return true;
}

/* Returns when the copies for `s` have been read. That follows the backlog which the session had at SUBACK. */
static uint64_t copies_read_by_ms(const struct transcript *t, const struct transcript_subscription *s)
{
    uint64_t ready_ms = s->acked_ms;
    for (const struct transcript_delivery *d = t->deliveries; d; d = d->next)
        if (d->connection == s->connection && !d->is_copy && d->message->sent_ms <= s->acked_ms)
            ready_ms = later(ready_ms, d->at_ms);
    return transcript_settled_ms(t, ready_ms);
}

/* Returns a message that shows that the topic had a retained message, with QoS 1 or 2, while `s` asked; or NULL. */
static const struct transcript_message *find_proof(const struct transcript *t, const struct transcript_subscription *s,
                                                   enum topic topic)
{
    const struct transcript_message *proof = NULL;
    uint64_t read_by_ms = copies_read_by_ms(t, s);
    for (size_t i = 0; i < t->message_count && t->messages[i]->sent_ms <= read_by_ms; i++) {
        const struct transcript_message *m = t->messages[i];
        if (!m->retain || m->topic != topic) continue;
        if (m->body_bytes && m->acked_ms < s->sent_ms) proof = m;
        if ((!m->body_bytes || !m->qos) && !find_newer(t, m, s->sent_ms)) return NULL;
    }
    return proof;
}

static bool has_received(const struct transcript *t, const struct transcript_subscription *s, enum topic topic)
{
    for (const struct transcript_delivery *d = t->deliveries; d; d = d->next)
        if (d->at_ms >= s->sent_ms && d->connection->client_id == s->connection->client_id && d->is_copy &&
            d->message->topic == topic && !find_newer(t, d->message, s->sent_ms))
            return true;
    return false;
}

/* Returns whether a message of the topic may have taken the place of the copy, which a later connection can still read. */
static bool may_be_superseded(const struct transcript *t, const struct transcript_subscription *s, enum topic topic)
{
    uint64_t read_by_ms = copies_read_by_ms(t, s);
    if (s->connection->ended_ms <= read_by_ms) read_by_ms = NEVER;
    for (size_t i = 0; i < t->message_count && t->messages[i]->sent_ms <= read_by_ms; i++) {
        const struct transcript_message *m = t->messages[i];
        if (m->topic != topic) continue;
        if (m->retain && written_by_ms(t, m) >= s->sent_ms) return true;
        FOR_DELIVERIES_OF(d, m)
        if (!d->is_copy && d->connection->client_id == s->connection->client_id && d->at_ms >= s->sent_ms) return true;
    }
    return false;
}

/* A copy must not follow a message of its topic that was published after the copy's original, and after SUBACK. */
static bool check_copy_is_first(const struct transcript *t, const struct transcript_delivery *d, struct verdict *v)
{
    const struct transcript_message *m = d->message;
    uint64_t since_ms = written_by_ms(t, m);
    FOR_SUBSCRIPTIONS(s, t)
    {
        if (!model_subscription_explains(s, d)) continue;
        since_ms = later(since_ms, s->acked_ms);
    }
    for (size_t i = m->id; i < t->message_count; i++) {
        const struct transcript_message *newer = t->messages[i];
        if (newer->topic != m->topic || newer->sent_ms <= since_ms) continue;
        FOR_DELIVERIES_OF(before, newer)
        if (before->connection == d->connection && before->sequence < d->sequence)
            return verdict_report(v, d->connection->client_id, m, newer,
                                  "gets the retained message %u after the live %u", m->id, newer->id);
    }
    return true;
}

static bool check_subscription(const struct transcript *t, const struct transcript_subscription *s, struct verdict *v)
{
    unsigned client_id = s->connection->client_id;
    if (!s->qos || s->acked_ms == NEVER || s->leaving_ms != NEVER || s->connection->in_doubt) return true;
    if (model_session_end_ms(t, client_id, s->sent_ms) != NEVER) return true;
    for (enum topic topic = 0; topic < TOPICS; topic++) {
        const struct transcript_message *proof = filter_takes(s->filter, topic) ? find_proof(t, s, topic) : NULL;
        v->retained += proof != NULL;
        if (proof && !has_received(t, s, topic) && !may_be_superseded(t, s, topic))
            return verdict_report(v, client_id, proof, NULL, "connection %u gets no retained message of %s for %s",
                                  s->connection->number, topic_text(topic), filter_text(s->filter));
    }
    return true;
}

bool model_check_retained(const struct transcript *t, struct verdict *v)
{
    for (const struct transcript_delivery *d = t->deliveries; d; d = d->next)
        if (d->is_copy && !(check_copy(t, d, v) && check_copy_is_first(t, d, v))) return false;
    FOR_SUBSCRIPTIONS(s, t)
    if (!check_subscription(t, s, v)) return false;
    return true;
}
