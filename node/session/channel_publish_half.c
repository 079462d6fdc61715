/* Half messages: those that wait in a group until their transaction is over, and the messages that say how it ended
 * (docs/decisions/0017-half-messages.md). What a half message does not say of its questions, an argument of its exchange
 * may, then a policy. */
#include "base/field_table.h"
#include "node/session/channel_internal.h"
#include "router/members.h"
#include "router/policy.h"

enum { HALF_CHECK_AFTER_MS = 60000, HALF_CHECKS = 15 }; /* when nobody says anything */

bool channel_half_read(struct channel *ch, struct slice headers, struct amqp_half *half)
{
    const struct backend *backend = ch->session->backend;
    const char *unsound = amqp_half_read(headers, half);
    if (unsound) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "invalid header '%s' of a half message", unsound);
        return false;
    }
    if (!half->verb) return true;
    if (ch->tx.selected) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "half messages do not go with tx: use confirms");
        return false;
    }
    if (topology_level(backend->topology(backend->self)) >= HALF_LEVEL) return true;
    channel_fail(ch, AMQP_PRECONDITION_FAILED, "half messages require feature level %d; upgrade all nodes first",
                 HALF_LEVEL);
    return false;
}

static const struct exchange *exchange_of(struct channel *ch)
{
    const struct backend *backend = ch->session->backend;
    struct slice name = ch->publishing.exchange;
    return name.size ? topology_exchange(backend->topology(backend->self), buf_slice(&ch->session->vhost), name) : NULL;
}

static void terms_of_arguments(const struct exchange *exchange, struct amqp_half_terms *terms)
{
    struct reader r = reader_of(exchange->arguments);
    struct slice key;
    struct amqp_value v;
    amqp_half_terms_init(terms);
    while (amqp_table_next(&r, &key, &v)) amqp_half_term(terms, key, &v);
}

bool channel_half_allowed(struct channel *ch, const struct amqp_properties_brief *brief, struct amqp_half *half)
{
    struct amqp_half_terms *terms = &half->terms, others;
    const struct exchange *exchange = exchange_of(ch);
    if (half->verb > AMQP_HALF_KEEP) {
        bool own = !brief->reply_to.size || slice_is(brief->reply_to, "amq.rabbitmq.reply-to");
        return own || channel_publish_may_name(ch, "queue", brief->reply_to);
    }
    if (exchange) {
        terms_of_arguments(exchange, &others);
        amqp_half_terms_fill(terms, &others);
    }
    return (!terms->check_queue.data || channel_publish_may_name(ch, "queue", terms->check_queue)) &&
           (!terms->dead_letter_exchange.data || channel_publish_may_name(ch, "exchange", terms->dead_letter_exchange));
}

static struct slice policy_name(const struct policy_match *m, const char *key)
{
    const json_t *value = policy_key_value(m, key);
    return json_is_string(value) ? slice_str(json_string_value(value)) : (struct slice){0};
}

static int64_t policy_number(const struct policy_match *m, const char *key, int64_t least, int64_t most)
{
    const json_t *value = policy_key_value(m, key);
    int64_t n = json_is_integer(value) ? json_integer_value(value) : -1;
    return n < 0 ? -1 : n < least ? least : n > most ? most : n;
}

static struct amqp_half_terms terms_of_policy(const struct topology *t, const struct exchange *exchange)
{
    struct policy_match m;
    policy_of_exchange(t, exchange, &m);
    return (struct amqp_half_terms){
        .check_queue = policy_name(&m, "half-check-queue"),
        .dead_letter_exchange = policy_name(&m, "half-dead-letter-exchange"),
        .check_after_ms = policy_number(&m, "half-check-after", AMQP_HALF_TIME_MS_MIN, AMQP_HALF_TIME_MS_MAX),
        .checks = policy_number(&m, "half-checks", 0, AMQP_HALF_CHECKS_MAX)};
}

/* To the group that the transaction's name decides, and nowhere else. */
static void send(struct channel *ch, struct outgoing *m, const struct amqp_half *half, struct enqueue_half *wish)
{
    const struct amqp_session *s = ch->session;
    wish->verb = half->verb;
    wish->user = buf_slice(&s->user);
    wish->id = amqp_half_id(half);
    struct route_store store = {
        .group = topology_home_group(s->backend->topology(s->backend->self), buf_slice(&s->vhost), wish->id),
        .kind = ROUTE_STORE_HALF,
        .exchange = slice_str("")};
    struct route route = {.stores = &store, .store_count = 1, .held_back = true};
    m->route = &route;
    m->publish.marks = NULL;
    m->publish.half = wish;
    channel_publish_send(ch, m);
    m->route = NULL; /* it was this function's */
}

void channel_half_keep(struct channel *ch, struct outgoing *m, const struct amqp_half *half)
{
    const struct backend *backend = ch->session->backend;
    const struct exchange *exchange = exchange_of(ch);
    struct amqp_half_terms terms = half->terms, others;
    if (exchange) {
        others = terms_of_policy(backend->topology(backend->self), exchange);
        amqp_half_terms_fill(&terms, &others);
    }
    if (terms.check_after_ms < 0) terms.check_after_ms = HALF_CHECK_AFTER_MS;
    if (terms.checks < 0) terms.checks = HALF_CHECKS;
    struct enqueue_half wish = {.check_queue = terms.check_queue,
                                .dead_letter_exchange = terms.dead_letter_exchange,
                                .check_after_ms = (uint64_t)terms.check_after_ms,
                                .checks = (uint32_t)terms.checks};
    send(ch, m, half, &wish);
}

/* Whoever kept the message back may say this: it takes no right to an exchange, and no exchange. */
void channel_half_answer(struct channel *ch, const struct amqp_properties_brief *brief, const struct amqp_half *half)
{
    const struct publishing *p = &ch->publishing;
    struct buf rewritten = {0};
    struct outgoing m = {.publish = {.vhost = buf_slice(&ch->session->vhost),
                                     .content = {slice_str(""), slice_str(""), p->properties, slice_str("")},
                                     .ttl_ms = UINT64_MAX}};
    struct enqueue_half wish = {.tell = brief->reply_to.size > 0};
    if (!channel_publish_check_reply_to(ch, brief)) return;
    channel_publish_rewrite_properties(ch, brief, &m.publish.content.properties, &rewritten);
    send(ch, &m, half, &wish);
    buf_close(&rewritten);
}
