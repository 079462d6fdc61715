/* Suspends this node's queues when the meta group's leader falls silent.
 *
 * A change of policy waits 2 s for a node and is then answered without it. A peer connection is declared dead only
 * after 5 s of silence, so without this check a node in a silent network partition would apply a lifted limit for
 * seconds. The queues resume when the meta group confirms the topology (node/queue/leader/settings.c). */
#include "node/cluster/broker/broker_internal.h"

enum { META_HEARTBEAT_GRACE_MS = 800 }; /* with heartbeats once a second, the node suspends its queues within 1.8 s */

uint64_t meta_silence_deadline_ms(const struct broker *b)
{
    uint64_t due_ms = b->hosts[0] ? group_heartbeat_due_ms(host_group(b->hosts[0])) : 0;
    uint64_t deadline_ms = due_ms + META_HEARTBEAT_GRACE_MS;
    return due_ms && deadline_ms != b->meta_silent_ms ? deadline_ms : UINT64_MAX;
}

void meta_silence_turn(struct broker *b)
{
    uint64_t deadline_ms = meta_silence_deadline_ms(b);
    if (b->now_ms < deadline_ms) return;
    CHECK(b->params.shard == 0);
    b->meta_silent_ms = deadline_ms;
    leaders_suspend(b);
    for (uint16_t shard = 1; shard < b->params.shard_count; shard++)
        b->io->post(b->io->self, shard, mail_create(MAIL_META_SILENT));
}
