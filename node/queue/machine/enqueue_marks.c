/* What a few messages bring along besides content: deduplication, a producer's sequence, exchanges that keep them. */
#include "node/formats/calendar/recurrence.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/half_salvage.h"

enum { MARK_KEY = 1, MARK_WINDOW = 2, MARK_PRODUCER = 4, MARK_STORES = 8, MARK_HALF = 16, MARK_ENTRY = 32, MARK_SCHEDULE = 64 };
enum { MARK_RECURRENCE = 128 };
enum { HALF_HAS_CHECK_QUEUE = 1, HALF_HAS_DEAD_LETTER_EXCHANGE = 2, HALF_TELLS = 4 };
enum { STORE_HAS_OWNER = 0x80, STORE_HAS_EXCHANGE_ID = 0x40 /* in the kind; from level 5 on */ };

void enqueue_store_put(struct buf *stores, const struct enqueue_store *s)
{
    buf_put_u8(stores, s->kind | (s->owner ? STORE_HAS_OWNER : 0) | (s->exchange_id ? STORE_HAS_EXCHANGE_ID : 0));
    buf_put_varint(stores, s->value);
    buf_put_counted(stores, s->exchange);
    if (s->owner) buf_put_varint(stores, s->owner);
    if (s->exchange_id) buf_put_varint(stores, s->exchange_id);
}

bool enqueue_store_next(struct reader *r, struct enqueue_store *s)
{
    if (r->failed || !reader_left(r)) return false;
    uint8_t kind = reader_u8(r);
    s->kind = kind & (uint8_t) ~(STORE_HAS_OWNER | STORE_HAS_EXCHANGE_ID);
    s->value = reader_varint(r);
    s->exchange = reader_counted(r);
    s->owner = kind & STORE_HAS_OWNER ? reader_varint(r) : 0;
    s->exchange_id = kind & STORE_HAS_EXCHANGE_ID ? reader_varint(r) : 0;
    bool known = s->kind >= ENQUEUE_STORE_DELAY && s->kind <= ENQUEUE_STORE_ONCE;
    bool is_name = s->kind < ENQUEUE_STORE_RETAINED; /* The stores of MQTT list queues instead. */
    if (!known || s->value > COMMAND_TIME_MS_MAX || (is_name && s->exchange.size > UINT8_MAX)) reader_fail(r);
    return !r->failed;
}

static void put_half(struct buf *b, const struct enqueue_half *h)
{
    buf_put_u8(b, h->verb);
    buf_put_u8(b, (uint8_t)((h->check_queue.data ? HALF_HAS_CHECK_QUEUE : 0) |
                            (h->dead_letter_exchange.data ? HALF_HAS_DEAD_LETTER_EXCHANGE : 0) |
                            (h->tell ? HALF_TELLS : 0)));
    buf_put_counted(b, h->user);
    buf_put_counted(b, h->id);
    if (!half_verb_opens(h->verb)) return;
    if (h->check_queue.data) buf_put_counted(b, h->check_queue);
    if (h->dead_letter_exchange.data) buf_put_counted(b, h->dead_letter_exchange);
    buf_put_varint(b, h->check_after_ms);
    buf_put_varint(b, h->checks);
}

void enqueue_marks_put(struct buf *b, const struct enqueue_marks *m)
{
    buf_put_u8(b, (uint8_t)((m->key.data ? MARK_KEY : 0) | (m->window.data ? MARK_WINDOW : 0) |
                            (m->producer.data ? MARK_PRODUCER : 0) | (m->store_count ? MARK_STORES : 0) |
                            (m->half.verb ? MARK_HALF : 0) | (m->entry.data ? MARK_ENTRY : 0) |
                            (m->schedule.action ? MARK_SCHEDULE : 0) | (m->schedule.rule.size ? MARK_RECURRENCE : 0)));
    if (m->key.data) {
        buf_put_counted(b, m->key);
        buf_put_varint(b, m->key_ttl_ms);
    }
    if (m->window.data) {
        buf_put_counted(b, m->window);
        buf_put_varint(b, m->windowed);
        buf_put_varint(b, m->window_size);
        buf_put_varint(b, m->window_ttl_ms);
    }
    if (m->producer.data) {
        buf_put_counted(b, m->producer);
        buf_put_le64(b, m->sequence);
    }
    if (m->store_count) {
        buf_put_counted(b, m->vhost);
        buf_put_varint(b, m->store_count);
        buf_put_counted(b, m->stores);
    }
    if (m->half.verb) put_half(b, &m->half);
    if (m->entry.data) {
        buf_put_u8(b, m->values.flags);
        if (m->values.flags & LOG_VALUED) buf_put(b, m->values.filter, sizeof m->values.filter);
        buf_put_varint(b, m->originals);
        buf_put_counted(b, m->entry);
    }
    if (m->schedule.action) {
        buf_put_u8(b, m->schedule.action);
        buf_put_counted(b, m->schedule.key);
        buf_put_varint(b, m->schedule.serial);
    }
    if (m->schedule.rule.size) buf_put_counted(b, m->schedule.rule);
}

/* A slice that is there has an address, also when it is empty. */
static struct slice read_name(struct reader *r)
{
    struct slice s = reader_counted(r);
    if (s.size > UINT8_MAX) reader_fail(r);
    return s.data ? s : slice_str("");
}

static void read_half(struct reader *r, struct enqueue_half *h)
{
    h->verb = reader_u8(r);
    uint8_t which = reader_u8(r);
    h->tell = which & HALF_TELLS;
    h->user = read_name(r);
    h->id = read_name(r);
    if (h->verb < HALF_KEEP || h->verb > HALF_REOPEN || !h->id.size) reader_fail(r);
    if (!half_verb_opens(h->verb)) return;
    if (which & HALF_HAS_CHECK_QUEUE) h->check_queue = read_name(r);
    if (which & HALF_HAS_DEAD_LETTER_EXCHANGE) h->dead_letter_exchange = read_name(r);
    h->check_after_ms = reader_varint(r);
    uint64_t checks = reader_varint(r);
    h->checks = (uint32_t)checks;
    if (!h->check_after_ms || h->check_after_ms > COMMAND_TIME_MS_MAX || checks > HALF_CHECKS_MAX) reader_fail(r);
}

static void read_entry(struct reader *r, struct enqueue_marks *m)
{
    m->values.flags = reader_u8(r);
    for (unsigned i = 0; i < 2 && (m->values.flags & LOG_VALUED); i++) m->values.filter[i] = reader_le64(r);
    uint64_t originals = reader_varint(r);
    m->entry = reader_counted(r);
    m->originals = (uint32_t)originals;
    if (originals >= m->entry.size || m->values.flags & ~(LOG_VALUED | LOG_UNVALUED)) reader_fail(r);
}

static void read_schedule(struct reader *r, struct enqueue_marks *m)
{
    struct enqueue_schedule *s = &m->schedule;
    s->action = reader_u8(r);
    s->key = reader_counted(r);
    s->serial = reader_varint(r);
    if (s->action < SCHEDULE_REPLACE || s->action > SCHEDULE_SEND || s->key.size > SCHEDULE_KEY_BYTES_MAX) reader_fail(r);
    if (m->store_count != 1 || !s->key.size == !s->serial) reader_fail(r);
}

/* Only the leader stores the messages of definitions, which have a name. */
static void read_recurrence(struct reader *r, struct enqueue_marks *m)
{
    struct recurrence rule;
    m->schedule.rule = reader_counted(r);
    if (!recurrence_decode(m->schedule.rule, &rule) || rule.name.size || m->store_count != 1) reader_fail(r);
}

/* Whether there are as many stores as it says, and each is of the kind that the other marks need. */
static bool stores_are_sound(const struct enqueue_marks *m)
{
    struct reader r = reader_of(m->stores);
    struct enqueue_store s;
    uint32_t count = 0, halves = 0;
    while (enqueue_store_next(&r, &s)) {
        count++;
        halves += s.kind == ENQUEUE_STORE_HALF;
        if ((m->schedule.action || m->schedule.rule.size) && s.kind != ENQUEUE_STORE_DELAY) return false;
    }
    bool sound = m->half.verb ? halves == 1 && count == 1 : !halves;
    return !r.failed && count == m->store_count && sound;
}

bool enqueue_marks_read(struct reader *r, struct enqueue_marks *m)
{
    uint8_t which = reader_u8(r);
    *m = (struct enqueue_marks){0};
    if (which & MARK_KEY) {
        m->key = read_name(r);
        m->key_ttl_ms = reader_varint(r);
    }
    if (which & MARK_WINDOW) {
        m->window = read_name(r);
        m->windowed = (uint32_t)reader_varint(r);
        m->window_size = reader_varint(r);
        m->window_ttl_ms = reader_varint(r);
    }
    if (which & MARK_PRODUCER) {
        m->producer = read_name(r);
        m->sequence = reader_le64(r);
    }
    if (which & MARK_STORES) {
        m->vhost = read_name(r);
        m->store_count = (uint32_t)reader_varint(r);
        m->stores = reader_counted(r);
    }
    if (which & MARK_HALF) read_half(r, &m->half);
    if ((which & MARK_HALF) && !(which & MARK_STORES)) reader_fail(r);
    if (which & MARK_ENTRY) read_entry(r, m);
    if (which & MARK_SCHEDULE) read_schedule(r, m);
    if (which & MARK_RECURRENCE) read_recurrence(r, m);
    if (m->key_ttl_ms > COMMAND_TIME_MS_MAX || m->window_ttl_ms > COMMAND_TIME_MS_MAX) reader_fail(r);
    if ((which & MARK_STORES) && (!m->store_count || !stores_are_sound(m))) reader_fail(r);
    return !r->failed;
}
