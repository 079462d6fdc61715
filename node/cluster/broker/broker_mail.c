/* Mail that came by ring or link, to the room that it is for. */
#include "node/cluster/broker/broker_internal.h"
#include "node/cluster/broker/lease_renewal.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/kafka_consumers.h"
#include "node/queue/port/quota.h"
#include "replication/group/generation.h"

/* Mail for a group that came by ring or link: this is the group's shard. */
static void group_mail(struct broker *b, struct mail *m, bool from_sibling)
{
    const struct leader *leader = m->group < b->params.group_count ? &b->leaders[m->group] : NULL;
    bool here = leader && shard_of_group(b, m->group) == b->params.shard && m->term == leader->term;
    if (here && leader->node == b->params.node) host_mail(b->hosts[m->group], m);
    else if (here && from_sibling && leader->node) broker_send_mail(b, leader->node, m);
    else mail_destroy(m);
}

/* The replica of a group that was recreated stays open for a moment, and has other messages at the same offsets. */
static bool has_current_replica(const struct broker *b, uint32_t group)
{
    uint32_t generation = generation_of_term(b->leaders[group].term);
    struct group_status status;
    if (!b->hosts[group] || !generation) return b->hosts[group];
    group_status(host_group(b->hosts[group]), &status);
    return generation_of_term(status.term) >= generation;
}

/* A reader of this node or of another one. */
void broker_take_read(struct broker *b, struct mail *m)
{
    bool here = m->group < b->params.group_count && shard_of_group(b, m->group) == b->params.shard;
    uint8_t leader = here ? b->leaders[m->group].node : 0;
    bool may_forward = leader && leader != b->params.node && port_id_node(m->port) == b->params.node;
    bool stalled = b->disk_stalled || m->avoids_own_disk || (here && alarms_replica_may_lag(b, m->group));
    if (here && has_current_replica(b, m->group) && !(may_forward && stalled)) host_read(b->hosts[m->group], m);
    else if (may_forward) broker_send_mail(b, leader, m);
    else mail_destroy(m); /* it asks again */
}

static void reader_mail(struct broker *b, struct mail *m)
{
    uint16_t shard = port_shard(m->port);
    if (shard == b->params.shard) readers_mail(b, m);
    else if (shard < b->params.shard_count) b->io->post(b->io->self, shard, m);
    else mail_destroy(m);
}

static void take(struct broker *b, struct mail *m, bool from_sibling)
{
    switch (m->type) {
    case MAIL_CHUNK:
    case MAIL_HELLO:
    case MAIL_SEEK:
        group_mail(b, m, from_sibling);
        return;
    case MAIL_EFFECTS:
    case MAIL_WELCOME:
        broker_port_mail(b, m);
        return;
    case MAIL_READ:
    case MAIL_RETAINED_READ:
    case MAIL_BROWSE:
    case MAIL_STREAM_QUERY:
        broker_take_read(b, m);
        return;
    case MAIL_PIECE:
    case MAIL_PLACE:
    case MAIL_PAGE:
    case MAIL_STREAM_RESULTS:
        reader_mail(b, m);
        return;
    case MAIL_LEADER:
        leaders_heard(b, m);
        break;
    case MAIL_VOTERS:
        voters_heard(b, m, from_sibling);
        break;
    case MAIL_LEADER_QUERY:
        if (!from_sibling) leader_search_query(b, m);
        break;
    case MAIL_LEADER_REPLY:
        leader_search_reply(b, m, from_sibling);
        break;
    case MAIL_TOPOLOGY:
    case MAIL_TOPOLOGY_WHOLE:
        if (from_sibling) topology_spread_mail(b, m);
        break;
    case MAIL_TOPOLOGY_APPLIED:
        topology_spread_mail(b, m);
        break;
    case MAIL_LEASE_REQUEST:
    case MAIL_LEASE_REPLY:
    case MAIL_LEASE:
        lease_renewal_mail(b, m, from_sibling);
        break;
    case MAIL_CENSUS:
        if (m->group) quota_heard(b, m, from_sibling);
        else census_heard(b, m, from_sibling);
        break;
    case MAIL_KAFKA_CONSUMERS:
        kafka_consumers_heard(b, m, from_sibling);
        break;
    case MAIL_DISK_REQUEST:
    case MAIL_DISK_GRANT:
        disk_credit_mail(b, m);
        return;
    case MAIL_OWNER:
    case MAIL_OWNER_IS:
        owners_mail(b, m);
        return;
    case MAIL_META_SILENT:
        if (from_sibling) leaders_suspend(b);
        break;
    case MAIL_DISK_STALLED:
        leaders_note_peer_stall(b);
        break;
    case MAIL_EPOCH:
        if (from_sibling) broker_take_epoch(b, m->epoch.epoch);
        break;
    case MAIL_STANDBY:
        if (!b->take_for_standby) break;
        b->take_for_standby(b->standby, m);
        return;
    case MAIL_GROUP_REPORT:
    case MAIL_GROUP_ORDER:
    case MAIL_QUORUM_REQUEST:
    case MAIL_QUORUM_REPLY:
    case MAIL_USAGE_HISTORY:
    case MAIL_READ_USAGE:
    case MAIL_GROUP_USAGE:
    case MAIL_NODE_USAGE:
    case MAIL_COPY_PROGRESS:
        membership_mail(b, m);
        return;
    default:
        break;
    }
    mail_destroy(m);
}

void broker_mail(struct broker *b, struct mail *m)
{
    take(b, m, true);
}

void broker_frame(struct broker *b, uint8_t node, struct blob *blob, uint32_t offset, uint32_t size)
{
    struct mail *m = mail_decode(blob, offset, size);
    if (!m) {
        broker_note(b, 1, "broker mail_unreadable node=%u size=%u", node, size);
        return;
    }
    m->node = node;
    take(b, m, false);
}
