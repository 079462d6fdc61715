#include "node/protocols/rules/confirms.h"

#include "base/check.h"
#include "base/circular.h"
#include "base/mem.h"

enum { CAPACITY_MIN = 64 };
enum publish_state { PUBLISH_WAITING, PUBLISH_COMPLETE, PUBLISH_REPORTED };

struct outstanding_publish {
    uint32_t published_ms; /* The low bits of the session's clock. */
    uint32_t bytes;
    int16_t remaining; /* Groups that have not replied. Negative if replies precede confirms_expect(). */
    uint16_t exchange;
    uint8_t state;   /* enum publish_state */
    uint8_t outcome; /* enum confirm_outcome */
    bool definite, is_barrier;
};

void confirms_init(struct confirms *c)
{
    *c = (struct confirms){.first = 1, .next = 1};
}

void confirms_close(struct confirms *c)
{
    mem_free(c->ring);
    mem_free(c->early);
    confirms_init(c);
}

void confirms_enable(struct confirms *c)
{
    if (c->enabled) return;
    c->enabled = true;
    c->base = c->next - 1;
}

static inline struct outstanding_publish *publish_at(const struct confirms *c, uint64_t tag)
{
    return &c->ring[tag & (c->capacity - 1)];
}

static bool is_reported(const struct confirms *c, uint64_t tag)
{
    return c->enabled && tag > c->base && !publish_at(c, tag)->is_barrier;
}

uint64_t confirms_add(struct confirms *c, uint64_t now_ms, uint32_t bytes, uint16_t exchange, bool definite)
{
    if (c->next - c->first == c->capacity)
        c->ring = circular_grow(c->ring, sizeof *c->ring, &c->capacity, CAPACITY_MIN, c->first, c->next);
    *publish_at(c, c->next) = (struct outstanding_publish){
        .published_ms = (uint32_t)now_ms, .bytes = bytes, .exchange = exchange, .definite = definite};
    c->bytes += bytes;
    return c->next++;
}

static void complete(struct confirms *c, uint64_t tag)
{
    struct outstanding_publish *p = publish_at(c, tag);
    c->bytes -= p->bytes;
    if (p->outcome != CONFIRM_STORED && tag > c->last_failed) c->last_failed = tag;
    if (!is_reported(c, tag)) {
        p->state = PUBLISH_REPORTED;
        while (c->first < c->next && publish_at(c, c->first)->state == PUBLISH_REPORTED) c->first++;
        return;
    }
    p->state = PUBLISH_COMPLETE;
    if (tag == c->first) return;
    if (c->early_count == c->early_capacity)
        c->early = mem_grow(c->early, &c->early_capacity, c->early_count + 1, sizeof *c->early);
    c->early[c->early_count++] = tag;
}

bool confirms_expect(struct confirms *c, uint64_t tag, unsigned groups)
{
    struct outstanding_publish *p = publish_at(c, tag);
    CHECK(p->state == PUBLISH_WAITING);
    p->remaining = (int16_t)(p->remaining + (int)groups);
    if (p->remaining) return false;
    complete(c, tag);
    return true;
}

void confirms_add_barrier(struct confirms *c, uint64_t now_ms, unsigned groups)
{
    uint64_t tag = confirms_add(c, now_ms, 0, 0, true);
    publish_at(c, tag)->is_barrier = true;
    confirms_expect(c, tag, groups);
}

bool confirms_reply(struct confirms *c, uint64_t tag, bool stored)
{
    if (tag < c->first || tag >= c->next) return false;
    struct outstanding_publish *p = publish_at(c, tag);
    if (p->state != PUBLISH_WAITING) return false;
    if (!stored) p->outcome = CONFIRM_REFUSED;
    if (--p->remaining) return false;
    complete(c, tag);
    return true;
}

bool confirms_next(struct confirms *c, struct confirm *confirm)
{
    while (c->first < c->next) {
        const struct outstanding_publish *p = publish_at(c, c->first);
        if (p->state == PUBLISH_WAITING) break;
        *confirm = (struct confirm){c->first++, p->exchange, p->outcome, true};
        if (p->state == PUBLISH_COMPLETE) return true;
    }
    if (c->first == c->next) c->early_reported = c->early_count;
    while (c->early_reported < c->early_count) {
        uint64_t tag = c->early[c->early_reported++];
        if (tag < c->first) continue; /* It has been reported in order. */
        struct outstanding_publish *p = publish_at(c, tag);
        p->state = PUBLISH_REPORTED;
        *confirm = (struct confirm){tag, p->exchange, p->outcome, false};
        return true;
    }
    c->early_count = c->early_reported = 0;
    return false;
}

static bool is_overdue(const struct outstanding_publish *p, uint64_t now_ms, uint64_t timeout_ms)
{
    return (uint32_t)((uint32_t)now_ms - p->published_ms) >= timeout_ms;
}

bool confirms_overdue(const struct confirms *c, uint64_t now_ms, uint64_t timeout_ms)
{
    for (uint64_t tag = c->first; tag < c->next; tag++)
        if (publish_at(c, tag)->state == PUBLISH_WAITING) return is_overdue(publish_at(c, tag), now_ms, timeout_ms);
    return false;
}

bool confirms_expire(struct confirms *c, uint64_t now_ms, uint64_t timeout_ms)
{
    for (uint64_t tag = c->first; tag < c->next; tag++) {
        struct outstanding_publish *p = publish_at(c, tag);
        if (p->state != PUBLISH_WAITING) continue;
        if (!is_overdue(p, now_ms, timeout_ms)) break;
        if (p->definite || !is_reported(c, tag)) return false;
        p->outcome = CONFIRM_TIMED_OUT;
        complete(c, tag);
    }
    return true;
}
