/* What a node does when the meta group's leader falls silent.
 *
 * A peer connection is declared dead only after 5 s of silence, and changes of the topology are answered without a node
 * sooner than that. The node therefore first doubts its topology, so that it asks before it refuses, drops or skips
 * anything. Then it suspends its queues, which could otherwise apply a lifted limit. They resume when the meta group
 * confirms the topology (node/queue/leader/settings.c). */
#include "node/cluster/broker/broker_internal.h"

#include "node/queue/leader/meta_wait.h"

enum { META_HEARTBEAT_GRACE_MS = 800 }; /* with heartbeats once a second, the node suspends its queues within 1.8 s */

static uint64_t heartbeat_due_ms(const struct broker *b)
{
    return b->hosts[0] ? group_heartbeat_due_ms(host_group(b->hosts[0])) : 0;
}

/* `b->meta_silent_ms` is the last deadline that has been acted on. */
static uint64_t deadline_after(const struct broker *b, uint64_t grace_ms)
{
    uint64_t due_ms = heartbeat_due_ms(b);
    return due_ms && due_ms + grace_ms > b->meta_silent_ms ? due_ms + grace_ms : UINT64_MAX;
}

static uint64_t doubt_deadline_ms(const struct broker *b)
{
    return deadline_after(b, TOPOLOGY_DOUBT_MS - GROUP_IDLE_MS);
}

uint64_t meta_silence_deadline_ms(const struct broker *b)
{
    uint64_t doubt_ms = doubt_deadline_ms(b);
    return doubt_ms != UINT64_MAX ? doubt_ms : deadline_after(b, META_HEARTBEAT_GRACE_MS);
}

static void doubt_topology(struct broker *b)
{
    const struct leader *leader = &b->leaders[0];
    b->meta_silent_ms = doubt_deadline_ms(b);
    if (leader->node && leader->node != b->params.node) leaders_set(b, 0, leader->node, leader->term); /* on all shards */
}

static void suspend_queues(struct broker *b)
{
    CHECK(b->params.shard == 0);
    b->meta_silent_ms = meta_silence_deadline_ms(b);
    leaders_suspend(b);
    for (uint16_t shard = 1; shard < b->params.shard_count; shard++)
        b->io->post(b->io->self, shard, mail_create(MAIL_META_SILENT));
}

void meta_silence_turn(struct broker *b)
{
    if (b->hosts[0]) meta_wait_note_leader(b->hosts[0]);
    if (b->now_ms >= doubt_deadline_ms(b)) doubt_topology(b);
    if (b->now_ms >= meta_silence_deadline_ms(b)) suspend_queues(b);
}
