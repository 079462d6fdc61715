#include "node/formats/message/marks.h"

#include <math.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/split.h"

#define NUMBER_MAX INT64_C(1000000000000000) /* beyond all that counts or lasts; larger ones are this, or a little more */

/* Two hashes stand for what is too long: 128 bits are enough for what nobody chose to collide. */
static void take_hashes(struct amqp_mark *m, uint8_t letter, struct slice bytes)
{
    uint64_t hashes[2] = {hash_bytes(bytes.data, bytes.size, 1), hash_bytes(bytes.data, bytes.size, 2)};
    m->bytes[0] = letter;
    memcpy(m->bytes + 1, hashes, sizeof hashes);
    m->size = 1 + sizeof hashes;
}

/* A letter for the type, then the value: integers of any width are one. */
static void take(struct amqp_mark *m, const struct amqp_value *v)
{
    char *text = (char *)m->bytes;
    int64_t n = v->type == 'T' ? v->integer : 0;
    m->size = 0;
    if (v->type == 'T' || amqp_value_integer(v, &n)) {
        m->size = (uint8_t)snprintf(text, sizeof m->bytes, "i%lld", (long long)n);
    } else if (v->type == 't') {
        m->size = (uint8_t)snprintf(text, sizeof m->bytes, "t%d", v->boolean);
    } else if (v->type == 'D') {
        m->size = (uint8_t)snprintf(text, sizeof m->bytes, "D%u,%d", v->decimal.scale, v->decimal.unscaled);
    } else if (v->type == 'f' || v->type == 'd') {
        m->bytes[0] = 'd';
        memcpy(m->bytes + 1, &v->real, sizeof v->real);
        m->size = 1 + sizeof v->real;
    } else if (v->type == 'F' || v->type == 'A') {
        take_hashes(m, v->type, v->bytes);
    } else if ((v->type == 'S' || v->type == 'x') && v->bytes.size < sizeof m->bytes) {
        m->bytes[0] = 'S';
        if (v->bytes.size) memcpy(m->bytes + 1, v->bytes.data, v->bytes.size);
        m->size = (uint8_t)(1 + v->bytes.size);
    } else if (v->type == 'S' || v->type == 'x') {
        take_hashes(m, 'h', v->bytes);
    }
}

static bool read_digits(struct slice text, int64_t *number)
{
    size_t at = text.size && (text.data[0] == '-' || text.data[0] == '+');
    bool minus = at && text.data[0] == '-';
    int64_t n = 0;
    if (at == text.size) return false;
    for (; at < text.size; at++) {
        if (text.data[at] < '0' || text.data[at] > '9') return false;
        if (n <= NUMBER_MAX) n = n * 10 + (text.data[at] - '0');
    }
    *number = minus ? -n : n;
    return true;
}

static int64_t whole(double real)
{
    if (!(real < (double)NUMBER_MAX)) return real > 0 ? NUMBER_MAX : 0; /* no number is not above 0 */
    return real > -(double)NUMBER_MAX ? (int64_t)real : -NUMBER_MAX;
}

bool amqp_mark_number(const struct amqp_value *v, int64_t *number)
{
    if (amqp_value_integer(v, number)) return true;
    if (v->type == 'S' || v->type == 'x') return read_digits(v->bytes, number);
    if (v->type == 'f' || v->type == 'd') *number = whole(v->real);
    else if (v->type == 'D') *number = whole(v->decimal.unscaled / pow(10, v->decimal.scale));
    else return false;
    return true;
}

static uint64_t positive(const struct amqp_value *v)
{
    int64_t n;
    return amqp_mark_number(v, &n) && n > 0 ? (uint64_t)n : 0;
}

static uint64_t delay_of(const struct amqp_value *v)
{
    int64_t n;
    bool text = v->type == 'S' || v->type == 'x';
    return text && !amqp_mark_number(v, &n) ? UINT64_MAX : positive(v);
}

/* Returns -1 if the text is not a number from 0 to INT64_MAX. */
static int64_t sequence_of_text(struct slice text)
{
    split_prefix(&text, "+");
    return split_number(text, INT64_MAX);
}

/* Returns a negative number if the value is not an exact integer. Rounding would give different messages the same
 * sequence number, and all but the first would be dropped. */
static int64_t sequence_of(const struct amqp_value *v)
{
    int64_t n;
    if (amqp_value_integer(v, &n)) return n;
    if (v->type == 'S' || v->type == 'x') return sequence_of_text(v->bytes);
    if (v->type != 'f' && v->type != 'd' && v->type != 'D') return -1;
    double real = v->type == 'D' ? v->decimal.unscaled / pow(10, v->decimal.scale) : v->real;
    double exact_below = v->type == 'f' ? 0x1p24 : 0x1p53;
    return real >= 0 && real < exact_below && real == floor(real) ? (int64_t)real : -1;
}

bool amqp_marks_find(struct slice headers, struct amqp_marks *m)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    int64_t sequence = -1;
    m->key.size = m->producer.size = 0;
    m->key_ttl_ms = m->sequence = m->delay_ms = 0;
    m->no_store = m->half = m->schedule = false;
    m->schedule_action = 0;
    m->recurrence = (struct slice){0};
    while (amqp_table_next(&r, &key, &v)) {
        if (key.size < 7 || key.data[0] != 'x' || key.data[1] != '-') continue;
        if (slice_is(key, "x-deduplication-header")) take(&m->key, &v);
        else if (slice_is(key, "x-cache-ttl")) m->key_ttl_ms = positive(&v);
        else if (slice_is(key, "x-producer-id")) take(&m->producer, &v);
        else if (slice_is(key, "x-producer-sequence")) sequence = sequence_of(&v);
        else if (slice_is(key, "x-delay")) m->delay_ms = delay_of(&v);
        else if (slice_is(key, "x-recent-history-no-store")) m->no_store = v.type == 't' && v.boolean;
        else if (!memcmp(key.data, "x-half-", 7)) m->half = true;
        else if (split_begins(key, "x-opt-delivery-") || split_begins(key, "x-schedule-")) m->schedule = true;
    }
    if (sequence < 0) m->producer.size = 0;
    else m->sequence = (uint64_t)sequence;
    return m->key.size || m->producer.size || m->delay_ms || m->no_store || m->half || m->schedule;
}
