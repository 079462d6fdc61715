/* Memory that a burst has left free goes back to the system soon after it. The allocator would keep it for the next one: it
 * gives back only what lies at the end of its heaps. */
#include "node/queue/port/connections.h"
#include "node/queue/port/unacked_budget.h"
#include "node/runtime/shard/shard_internal.h"

enum {
    THRIFT_LOOK_S = 10,
    THRIFT_ROUNDS = 5,            /* after a burst: logs and queues let go of what they keep little by little */
    THRIFT_GROWN_BYTES = 4 << 20, /* since the last time; less is no burst */
    THRIFT_BUSY_PERMILLE = 500,   /* of a shard: above, memory is about to be used again */
};

static void give_back(struct job *job)
{
    (void)job;
    mem_give_back();
}

static void gave_back(struct job *job)
{
    struct thrift *t = (struct thrift *)job;
    t->running = false;
    t->left_bytes = process_resident_bytes();
}

static bool is_busy(const struct shard *s)
{
    for (uint16_t i = 0; i < s->settings->shard_count; i++)
        if (shard_busy_any(node_shard(s->node, i)) > THRIFT_BUSY_PERMILLE) return true;
    return false;
}

/* The allowance is the same on all shards, so each of them sees this. */
static bool limits_channels(struct memory_account *account, uint64_t now_ms)
{
    return memory_account_total(account, USE_UNACKED) >= memory_account_allowance(account, USE_UNACKED, now_ms);
}

void thrift_second(struct shard *s)
{
    struct thrift *t = &s->thrift;
    bool has_alarm = shard_alarms(s, s->settings->node) & ALARM_MEMORY;
    struct memory_account *account = memory_account_of(shard_broker(s));
    bool holds_publishers = unacked_budget_of(shard_broker(s))->vhosts.held_count > 0;
    bool stops_messages = has_alarm || holds_publishers || memory_account_total(account, USE_WANTED);
    /* A consumer can stay at its limit for days, so that is worth no checkpoints. */
    if (stops_messages) engine_release_memory(s->engine);
    /* Nobody may wait for memory that only the allocator keeps. */
    bool is_urgent = stops_messages || limits_channels(account, shard_now_ms(s));
    if (is_urgent) {
        ports_trim(shard_broker(s));
        mem_trim_own_arena();
    }
    if (s->id != 0 || t->running || s->phase != SHARD_RUNNING) return;
    if (!is_urgent && ++t->seconds % THRIFT_LOOK_S) return;
    /* The account takes what the allocator keeps for used, so clients could wait for memory that nobody holds. */
    bool is_needed = is_urgent || memory_account_free_bytes(account, shard_now_ms(s)) < account->usable_bytes / 2;
    if (!is_needed && is_busy(s)) return;
    if (is_needed || process_resident_bytes() >= t->left_bytes + THRIFT_GROWN_BYTES) t->rounds = THRIFT_ROUNDS;
    if (!t->rounds) return;
    t->rounds--;
    t->job = (struct job){.run = give_back, .done = gave_back};
    t->running = true;
    executor_submit(s->store_executor, &t->job);
}
