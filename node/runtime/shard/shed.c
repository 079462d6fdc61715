#include "node/runtime/shard/shed.h"

#include "node/runtime/shard/shard_internal.h"

enum {
    SHED_AFTER_S = 5,              /* without progress */
    SHED_ORDER_S = 2,              /* for every shard to see a decision */
    SHED_PROGRESS_BYTES = 1 << 20, /* While memory use falls by this much, the alarm may end by itself. */
    SHED_BYTES_MIN = 16 << 10,     /* A connection that holds less is not worth closing. */
};

struct survey {
    struct shed *order;
    uint64_t held_bytes[SHED_CLASSES];
};

static bool choose_or_count(void *arg, size_t bytes)
{
    struct survey *survey = arg;
    if (bytes < SHED_BYTES_MIN) return false;
    unsigned size_class = SHED_CLASSES - 1 - (unsigned)__builtin_clzll(bytes);
    unsigned last = atomic_load(&survey->order->last_class);
    if (last && size_class > last) return true;
    if (size_class == last && atomic_fetch_sub(&survey->order->quota_bytes, (long long)bytes) > 0) return true;
    survey->held_bytes[size_class] += bytes;
    return false;
}

/* Returns the class down to which connections must go to free `*bytes`, and leaves that class's part there. Returns 0 if
 * all of them together hold too little. */
static unsigned find_last_class(const struct shard *s, uint64_t *bytes)
{
    for (unsigned size_class = SHED_CLASSES - 1; size_class; size_class--) {
        uint64_t held = 0;
        for (uint16_t i = 0; i < s->settings->shard_count; i++)
            held += atomic_load(&node_shard(s->node, i)->shed.held_bytes[size_class]);
        if (held >= *bytes) return size_class;
        *bytes -= held;
    }
    return 0;
}

static void decide(struct shard *s, uint64_t excess)
{
    struct shed *shed = &s->shed;
    shed->seconds++;
    if (excess && atomic_load(&shed->last_class) && shed->seconds < SHED_ORDER_S) return;
    atomic_store(&shed->last_class, 0);
    uint64_t quota = excess;
    unsigned last = excess ? find_last_class(s, &quota) : 0;
    if (last && shed->excess_bytes && excess + SHED_PROGRESS_BYTES > shed->excess_bytes) {
        if (shed->seconds < SHED_AFTER_S) return;
        logger_printf(s->settings->logger, LOG_WARN, s->id, "alarm closing_publishers excess_bytes=%llu",
                      (unsigned long long)excess);
        atomic_store(&shed->quota_bytes, (long long)quota);
        atomic_store(&shed->last_class, last);
    }
    shed->seconds = 0;
    shed->excess_bytes = excess;
}

void shed_second(struct shard *s)
{
    struct survey survey = {.order = &node_shard(s->node, 0)->shed};
    bool has_alarm = shard_alarms(s, s->settings->node) & ALARM_MEMORY;
    if (s->id == 0) decide(s, has_alarm ? alarm_memory_excess(s, true) : 0);
    if (has_alarm) connections_shed(s, choose_or_count, &survey);
    for (unsigned i = 0; i < SHED_CLASSES; i++) atomic_store(&s->shed.held_bytes[i], survey.held_bytes[i]);
}
