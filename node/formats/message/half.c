#include "node/formats/message/half.h"

#include <stdio.h>

#include "node/formats/message/marks.h"

static const char *const verbs[] = {
    [AMQP_HALF_KEEP] = "x-half-message",
    [AMQP_HALF_COMMIT] = "x-half-commit",
    [AMQP_HALF_ROLLBACK] = "x-half-rollback",
    [AMQP_HALF_WAIT] = "x-half-wait",
};

void amqp_half_terms_init(struct amqp_half_terms *t)
{
    *t = (struct amqp_half_terms){.check_after_ms = -1, .checks = -1};
}

static bool take_name(struct slice *name, const struct amqp_value *v)
{
    if ((v->type != 'S' && v->type != 'x') || v->bytes.size > UINT8_MAX) return false;
    *name = v->bytes.data ? v->bytes : slice_str("");
    return true;
}

static bool take_number(int64_t *number, const struct amqp_value *v, int64_t least, int64_t most)
{
    int64_t n;
    if (!amqp_mark_number(v, &n) || n < least || n > most) return false;
    *number = n;
    return true;
}

const char *amqp_half_term(struct amqp_half_terms *t, struct slice key, const struct amqp_value *v)
{
    static const char check_queue[] = "x-half-check-queue", check_after[] = "x-half-check-after";
    static const char checks[] = "x-half-checks", dead_letter_exchange[] = "x-half-dead-letter-exchange";
    if (slice_is(key, check_queue)) return take_name(&t->check_queue, v) && t->check_queue.size ? NULL : check_queue;
    if (slice_is(key, dead_letter_exchange))
        return take_name(&t->dead_letter_exchange, v) ? NULL : dead_letter_exchange;
    if (slice_is(key, check_after))
        return take_number(&t->check_after_ms, v, AMQP_HALF_TIME_MS_MIN, AMQP_HALF_TIME_MS_MAX) ? NULL : check_after;
    if (slice_is(key, checks)) return take_number(&t->checks, v, 0, AMQP_HALF_CHECKS_MAX) ? NULL : checks;
    return NULL;
}

void amqp_half_terms_fill(struct amqp_half_terms *t, const struct amqp_half_terms *others)
{
    if (!t->check_queue.data) t->check_queue = others->check_queue;
    if (!t->dead_letter_exchange.data) t->dead_letter_exchange = others->dead_letter_exchange;
    if (t->check_after_ms < 0) t->check_after_ms = others->check_after_ms;
    if (t->checks < 0) t->checks = others->checks;
}

/* Text, or an integer of any width: some clients know nothing else. */
static bool take_id(struct amqp_half *h, const struct amqp_value *v)
{
    int64_t n;
    if (amqp_value_integer(v, &n)) {
        h->id_size = (uint8_t)snprintf((char *)h->id, sizeof h->id, "%lld", (long long)n);
        return true;
    }
    if ((v->type != 'S' && v->type != 'x') || !v->bytes.size || v->bytes.size > AMQP_HALF_ID_MAX) return false;
    memcpy(h->id, v->bytes.data, v->bytes.size);
    h->id_size = (uint8_t)v->bytes.size;
    return true;
}

static uint8_t verb_of(struct slice key)
{
    for (int verb = AMQP_HALF_KEEP; verb <= AMQP_HALF_WAIT; verb++)
        if (slice_is(key, verbs[verb])) return (uint8_t)verb;
    return AMQP_HALF_NONE;
}

const char *amqp_half_read(struct slice headers, struct amqp_half *h)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    h->verb = AMQP_HALF_NONE;
    h->id_size = 0;
    amqp_half_terms_init(&h->terms);
    while (amqp_table_next(&r, &key, &v)) {
        uint8_t verb = verb_of(key);
        if (verb && (h->verb || !take_id(h, &v))) return verbs[verb];
        if (verb) h->verb = verb;
        const char *unsound = amqp_half_term(&h->terms, key, &v);
        if (unsound) return unsound;
    }
    return NULL;
}
