/* Every shard's copy of the topology: shard 0 applies what the meta group commits and hands it to its siblings by
 * ring; when all have it, and the queues that they lead go by it, the node tells the meta leader. */
#include "node/cluster/broker/broker_internal.h"
#include "node/queue/port/rebind.h"
#include "node/queue/port/redirect.h"
#include "router/handover.h"
#include "router/policy.h"

static void tell_leader(struct broker *b)
{
    uint8_t leader = b->leaders[0].node;
    uint64_t index = b->topology_done[0];
    for (uint16_t shard = 1; shard < b->params.shard_count; shard++)
        if (b->topology_done[shard] < index) index = b->topology_done[shard];
    if (!leader || (leader == b->topology_told_to && index <= b->topology_told)) return;
    b->topology_told = index;
    b->topology_told_to = leader;
    if (leader == b->params.node) {
        if (b->hosts[0]) meta_wait_applied(b->hosts[0], leader, index);
        return;
    }
    struct mail *m = mail_create(MAIL_TOPOLOGY_APPLIED);
    m->topology.index = index;
    m->term = b->leaders[0].term;
    broker_send_mail(b, leader, m);
}

static void done(struct broker *b, uint16_t shard, uint64_t index)
{
    if (shard < BROKER_SHARDS_MAX && index > b->topology_done[shard]) b->topology_done[shard] = index;
    if (b->params.shard == 0) tell_leader(b);
}

void topology_spread_turn(struct broker *b)
{
    uint64_t index = topology_index(b->params.topology);
    uint16_t shard = b->params.shard;
    if (index <= b->topology_done[shard] || !leaders_settled(b)) return;
    done(b, shard, index);
    if (shard == 0) return;
    struct mail *m = mail_create(MAIL_TOPOLOGY_APPLIED);
    m->topology.index = index;
    b->io->post(b->io->self, 0, m);
}

void topology_spread_again(struct broker *b)
{
    done(b, b->params.shard, 0);
}

/* `command` is NULL if the topology has been replaced as a whole. */
static void note_move(struct broker *b, const struct topology_command *command)
{
    const struct queue_record *queue = command ? topology_queue_by_id(b->params.topology, command->queue_id) : NULL;
    bool has_moved = queue && command->node == HANDOVER_FINISH && queue->handover.finished_serial == command->connection;
    if (has_moved || !command) pins_note_moves(b);
    leaders_note_move(b, has_moved ? queue->group : command ? 0 : ALL_GROUPS);
}

/* What a change means beyond the records. */
static void note_change(struct broker *b, struct slice bytes)
{
    struct topology_command command;
    bool whole = !bytes.size || !topology_command_decode(bytes, &command);
    /* An import sets many policies in one entry. The connections are told once, at its end. */
    if (!whole && command.type == TOPOLOGY_SET && policy_is_changed_by(&command)) return;
    const struct queue_record *declared = !whole && command.type == TOPOLOGY_QUEUE_DECLARE
                                              ? topology_queue(b->params.topology, command.vhost, command.name)
                                              : NULL;
    if (whole || command.type == TOPOLOGY_SITE) hosts_review_gates(b);
    if (declared) leaders_note_birth(b, declared);
    rebind_note_change(b, whole ? NULL : &command);
    if (whole || command.type == TOPOLOGY_HANDOVER) note_move(b, whole ? NULL : &command);
    if (whole) {
        ports_topology_left(b);
        leaders_look_for_births(b);
    }
    bool deletes = whole || command.type == TOPOLOGY_QUEUE_DELETE ||
                   command.type == TOPOLOGY_EXCHANGE_DELETE || command.type == TOPOLOGY_UNBIND ||
                   command.type == TOPOLOGY_OWNERS_GONE ||
                   command.type == TOPOLOGY_ALIVE || command.type == TOPOLOGY_CLEAR || command.type == TOPOLOGY_SEED;
    ports_topology_changed(b, deletes);
    if (deletes) leaders_look_for_deleted(b);
}

/* Closes `bytes`. */
static void post_to_siblings(struct broker *b, uint8_t type, uint64_t index, struct buf *bytes)
{
    for (uint16_t shard = 1; shard < b->params.shard_count; shard++) {
        struct mail *m = mail_create(type);
        m->topology.index = index;
        m->part.blob = blob_copy(bytes->data, bytes->size);
        m->part.size = m->part.blob->size;
        b->io->post(b->io->self, shard, m);
    }
    buf_close(bytes);
}

/* Shard 0: the meta machine applied `command` to this shard's copy. */
void broker_topology_applied(struct broker *b, uint64_t index, struct slice command)
{
    note_change(b, command);
    if (b->params.shard_count > 1 && command.size) {
        buf_put_counted(&b->topology_commands, command);
    } else if (b->params.shard_count > 1) {
        struct buf whole = {0};
        topology_encode(b->params.topology, &whole);
        post_to_siblings(b, MAIL_TOPOLOGY_WHOLE, index, &whole);
    }
    topology_spread_turn(b);
}

void broker_topology_entry_applied(struct broker *b)
{
    ports_topology_changed(b, false);
    membership_topology_changed(b);
    if (b->topology_commands.size)
        post_to_siblings(b, MAIL_TOPOLOGY, topology_index(b->params.topology), &b->topology_commands);
}

/* A sibling's side, and the meta leader's. */
void topology_spread_mail(struct broker *b, struct mail *m)
{
    if (m->type == MAIL_TOPOLOGY_APPLIED) {
        if (m->node == b->params.node) done(b, m->shard, m->topology.index);
        else if (b->hosts[0] && host_leads(b->hosts[0]) && m->node < BROKER_NODES_MAX)
            meta_wait_applied(b->hosts[0], m->node, m->topology.index);
        return;
    }
    struct topology *t = b->params.topology;
    struct topology_result ignored;
    struct topology_command command;
    if (m->type == MAIL_TOPOLOGY_WHOLE) {
        struct err err;
        if (topology_restore(t, part_slice(m->part), &err))
            broker_note(b, 0, "broker topology_unreadable error=\"%s\"", err.text);
        note_change(b, (struct slice){0});
    } else {
        for (struct reader r = reader_of(part_slice(m->part)); reader_left(&r);) {
            struct slice bytes = reader_counted(&r);
            if (!topology_command_decode(bytes, &command)) continue;
            topology_apply(t, m->topology.index, &command, &ignored);
            note_change(b, bytes);
        }
        ports_topology_changed(b, false);
    }
    topology_spread_turn(b);
}
