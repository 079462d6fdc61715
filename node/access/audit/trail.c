#include "node/access/audit/trail.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/mem.h"

enum { RING_COUNT = 2 };

struct entry {
    struct audit_event *event; /* NULL: the slot was never used */
    uint64_t at_ms, number;
};

struct ring {
    struct entry entries[AUDIT_TRAIL_MAX];
    size_t next;
};

struct audit_trail {
    pthread_mutex_t lock;
    struct ring rings[RING_COUNT];
    uint64_t last_number;
};

struct audit_trail *audit_trail_create(void)
{
    struct audit_trail *t = mem_zalloc(sizeof *t);
    pthread_mutex_init(&t->lock, NULL);
    return t;
}

void audit_trail_destroy(struct audit_trail *t)
{
    for (size_t r = 0; r < RING_COUNT; r++)
        for (size_t i = 0; i < AUDIT_TRAIL_MAX; i++) audit_event_destroy(t->rings[r].entries[i].event);
    pthread_mutex_destroy(&t->lock);
    mem_free(t);
}

void audit_trail_add(struct audit_trail *t, const struct audit_event *e, uint64_t at_ms)
{
    struct ring *ring = &t->rings[strcmp(e->actor.protocol, AUDIT_PROTOCOL_HTTP) == 0];
    struct audit_event *copy = audit_event_copy(e);
    pthread_mutex_lock(&t->lock);
    struct audit_event *oldest = ring->entries[ring->next].event;
    ring->entries[ring->next] = (struct entry){copy, at_ms, ++t->last_number};
    ring->next = (ring->next + 1) % AUDIT_TRAIL_MAX;
    pthread_mutex_unlock(&t->lock);
    audit_event_destroy(oldest);
}

static int by_number(const void *a, const void *b)
{
    const struct entry *left = a, *right = b;
    return (left->number > right->number) - (left->number < right->number);
}

/* Shards add events, so the lock is held only to copy them. */
void audit_trail_walk(struct audit_trail *t, void (*each)(void *arg, const struct audit_event *e, uint64_t at_ms),
                      void *arg)
{
    struct entry *copies = mem_alloc(sizeof *copies * RING_COUNT * AUDIT_TRAIL_MAX);
    size_t count = 0;
    pthread_mutex_lock(&t->lock);
    for (size_t r = 0; r < RING_COUNT; r++) {
        for (size_t i = 0; i < AUDIT_TRAIL_MAX && t->rings[r].entries[i].event; i++) {
            copies[count] = t->rings[r].entries[i];
            copies[count].event = audit_event_copy(copies[count].event);
            count++;
        }
    }
    pthread_mutex_unlock(&t->lock);
    qsort(copies, count, sizeof *copies, by_number);
    for (size_t i = 0; i < count; i++) {
        each(arg, copies[i].event, copies[i].at_ms);
        audit_event_destroy(copies[i].event);
    }
    mem_free(copies);
}
