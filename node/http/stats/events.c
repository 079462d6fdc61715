#include "node/http/stats/events.h"

#include "base/check.h"
#include "base/mem.h"

enum { NODES = 64 };

const char *const event_names[EVENT_KINDS] = {
    [EVENT_STARTED] = "started",
    [EVENT_DOWN] = "down",
    [EVENT_BACK] = "back",
    [EVENT_LEADS] = "leads",
    [EVENT_DISK_ALARM] = "disk_alarm",
    [EVENT_DISK_ALARM_OVER] = "disk_alarm_over",
    [EVENT_MEMORY_ALARM] = "memory_alarm",
    [EVENT_MEMORY_ALARM_OVER] = "memory_alarm_over",
    [EVENT_DRAINED] = "drained",
    [EVENT_REVIVED] = "revived",
};

struct events {
    uint8_t self;
    uint32_t group_count;
    uint8_t *leaders; /* the last that were known; 0: none yet */
    uint64_t up, met; /* met: was in touch at some time since this node started */
    bool disk_alarm, memory_alarm, drains;
    size_t first, count;
    struct event kept[EVENTS_KEPT_MAX]; /* a ring */
};

static void add(struct events *e, struct event event)
{
    CHECK(event.node);
    if (e->count == EVENTS_KEPT_MAX) e->first = (e->first + 1) % EVENTS_KEPT_MAX;
    else e->count++;
    e->kept[(e->first + e->count - 1) % EVENTS_KEPT_MAX] = event;
}

struct events *events_create(uint8_t self, uint64_t started_ms, uint32_t group_count)
{
    struct events *e = mem_zalloc(sizeof *e);
    e->self = self;
    e->group_count = group_count;
    e->leaders = mem_zalloc(group_count);
    add(e, (struct event){.at_ms = started_ms, .kind = EVENT_STARTED, .node = self});
    return e;
}

void events_destroy(struct events *e)
{
    if (!e) return;
    mem_free(e->leaders);
    mem_free(e);
}

/* A node that was not met since this one started has not gone, and does not come back. */
static void look_at_others(struct events *e, uint64_t up, uint64_t at_ms)
{
    for (unsigned node = 1; node < NODES; node++) {
        uint64_t bit = UINT64_C(1) << node;
        if (node == e->self || !(e->met & bit) || !((e->up ^ up) & bit)) continue;
        add(e, (struct event){.at_ms = at_ms, .kind = up & bit ? EVENT_BACK : EVENT_DOWN, .node = (uint8_t)node});
    }
    e->up = up;
    e->met |= up;
}

/* One event for all that came from the same node: a node that dies hands over many groups at once. */
static void look_at_leaders(struct events *e, const uint8_t *leaders, uint64_t at_ms)
{
    uint32_t taken[NODES] = {0};
    for (uint32_t group = 0; group < e->group_count; group++) {
        uint8_t before = e->leaders[group], now = leaders[group];
        if (!now) continue; /* an election is on */
        if (now == e->self && before && before != now) taken[before % NODES]++;
        e->leaders[group] = now;
    }
    for (unsigned node = 1; node < NODES; node++)
        if (taken[node])
            add(e, (struct event){.at_ms = at_ms,
                                  .kind = EVENT_LEADS,
                                  .node = e->self,
                                  .from = (uint8_t)node,
                                  .groups = taken[node]});
}

/* `kind` says that it began; the one behind it that it is over. */
static void look_at_state(struct events *e, bool *known, bool now, enum event_kind kind, uint64_t at_ms)
{
    if (*known != now) add(e, (struct event){.at_ms = at_ms, .kind = now ? kind : kind + 1, .node = e->self});
    *known = now;
}

void events_look(struct events *e, const struct sight *now, uint64_t at_ms)
{
    look_at_others(e, now->up, at_ms);
    look_at_leaders(e, now->leaders, at_ms);
    look_at_state(e, &e->disk_alarm, now->disk_alarm, EVENT_DISK_ALARM, at_ms);
    look_at_state(e, &e->memory_alarm, now->memory_alarm, EVENT_MEMORY_ALARM, at_ms);
    look_at_state(e, &e->drains, now->drains, EVENT_DRAINED, at_ms);
}

const struct event *events_at(const struct events *e, size_t index)
{
    return index < e->count ? &e->kept[(e->first + index) % EVENTS_KEPT_MAX] : NULL;
}
