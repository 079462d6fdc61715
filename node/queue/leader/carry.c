/* Carries effects to the ports they are for: by call, by ring or by link. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/delivery_reports.h"
#include "node/queue/machine/pending_kind.h"

enum { CARRY_BYTES_MAX = 1 << 20 }; /* contents in one mail; more go in the next, so that a frame stays small */

/* Where a port lives. A group as sender (dead letters) is at the leader of that group. */
static uint8_t node_of(struct broker *b, uint64_t port, uint16_t *shard)
{
    if (port_id_node(port) != PORT_NODE_GROUP) {
        *shard = port_shard(port);
        return port_id_node(port);
    }
    uint32_t source = port_id_counter(port);
    if (source >= b->params.group_count) return 0;
    *shard = shard_of_group(b, source);
    return b->leaders[source].node;
}

uint8_t carry_node(struct broker *b, uint64_t port)
{
    uint16_t shard;
    uint8_t node = node_of(b, port, &shard);
    return node < BROKER_NODES_MAX ? node : 0;
}

static struct mail *effects_mail(struct host *h, uint8_t type)
{
    struct mail *m = mail_create(type);
    m->group = h->id;
    m->term = h->term;
    m->node = h->broker->params.node;
    m->shard = h->broker->params.shard;
    return m;
}

static void send_off(struct host *h, struct mail *m, uint8_t node, uint16_t shard)
{
    struct broker *b = h->broker;
    bool own = node == b->params.node;
    if (h->meta && meta_wait_hold(h, m, own ? 0 : node)) return;
    if (!own) broker_send_mail(b, node, m);
    else if (shard == b->params.shard) broker_port_mail(b, m);
    else b->io->post(b->io->self, shard, m);
}

static void send_outbox(struct host *h, struct mail **box, uint8_t node, uint16_t shard)
{
    struct mail *m = *box;
    if (!m) return;
    *box = NULL;
    send_off(h, m, node, shard);
}

void carry_flush(struct host *h)
{
    struct broker *b = h->broker;
    while (h->addressed) {
        uint8_t node = (uint8_t)__builtin_ctzll(h->addressed);
        h->addressed &= h->addressed - 1;
        send_outbox(h, &h->outbox_nodes[node], node, 0);
        if (h->bulks) send_outbox(h, &h->bulks[node].outbox, node, 0);
    }
    for (uint16_t shard = 0; shard < b->params.shard_count; shard++) send_outbox(h, &h->outbox_shards[shard], b->params.node, shard);
}

/* Whether contents of so many bytes for a port of another node take the way of large deliveries. */
static bool goes_in_bulk(struct host *h, uint8_t node, uint64_t port, uint64_t bytes)
{
    if (bulk_has_port(h, node, port)) return true;
    if (!bulk_is_large(h->broker, bytes)) return false;
    send_outbox(h, &h->outbox_nodes[node], node, 0);
    return bulk_add_port(h, node, port);
}

void carry_effect(struct host *h, const struct effect *e)
{
    struct broker *b = h->broker;
    uint16_t shard = 0;
    uint8_t node = node_of(b, e->port, &shard);
    if (!node || node >= BROKER_NODES_MAX) { /* its sender asks again: dead_letter_tick() */
        if (e->type == EFFECT_REFUSED) map_u64_set(&h->missed_refusals, e->port, h);
        return;
    }
    /* It would confirm the refused command too. The port says hello when it hears nothing. */
    if (e->type == EFFECT_APPLIED && h->missed_refusals.count && map_u64_get(&h->missed_refusals, e->port)) return;
    bool own = node == b->params.node;
    if (own && shard >= b->params.shard_count) return;
    if (own && shard == b->params.shard && !h->meta) {
        bool of_group = port_id_node(e->port) == PORT_NODE_GROUP;
        struct host *source = of_group ? b->hosts[port_id_counter(e->port)] : NULL;
        if (e->type == EFFECT_FORWARDED) {
            if (source) forward_effect(source, e);
            return;
        }
        struct port *p = !of_group ? broker_port(b, e->port) : source ? source->dead_letter_ports[h->id] : NULL;
        if (p) port_effect(p, e);
        return;
    }
    bool bulk = !own && goes_in_bulk(h, node, e->port, e->content.size);
    struct mail **box = own ? &h->outbox_shards[shard] : bulk ? &h->bulks[node].outbox : &h->outbox_nodes[node];
    if (!*box) *box = effects_mail(h, MAIL_EFFECTS);
    if (!own) h->addressed |= UINT64_C(1) << node;
    mail_add_effect(*box, e);
    (*box)->batch.bytes += e->content.size + e->text.size;
    (*box)->batch.is_bulk = bulk;
    if (bulk && e->type == EFFECT_APPLIED && e->code == APPLIED_CLOSE) bulk_forget_port(h, node, e->port);
    if ((*box)->batch.bytes >= CARRY_BYTES_MAX) send_outbox(h, box, node, shard);
}

void carry_read_reports(struct host *h, uint64_t queue, uint64_t first, uint64_t end)
{
    struct effects reports;
    effects_init(&reports);
    queue_machine_report_read(h->queues, queue, first, end, &reports);
    for (size_t i = 0; i < reports.count; i++) {
        uint16_t shard = 0;
        uint8_t node = node_of(h->broker, reports.items[i].port, &shard);
        if (!node || node >= BROKER_NODES_MAX) continue;
        struct mail *m = effects_mail(h, MAIL_EFFECTS);
        m->term = h->broker->leaders[h->id].term; /* This replica may be a follower. */
        mail_add_effect(m, &reports.items[i]);
        send_off(h, m, node, shard);
    }
    effects_close(&reports);
}

static void carry_one(struct host *h, struct effect *e)
{
    switch (e->type) {
    case EFFECT_DEAD_LETTER:
        h->dead_letter_wake = true;
        forward_effect(h, e);
        return;
    case EFFECT_UNROUTED:
    case EFFECT_LANE:
        forward_effect(h, e);
        return;
    case EFFECT_QUEUE_UNUSED:
        /* A later command may have taken the report back, even in the same entry (machine_upgrade()). */
        if (queue_machine_keeps_queue(h->queues, e->queue)) return;
        if (!lease_ignore_unused(h)) doomed_delete(h, e->queue);
        return;
    case EFFECT_HANDOVER:
        handovers_wake(h);
        return;
    default:
        if (!load_defer(h, e)) carry_effect(h, e);
    }
}

/* The answer to the cancel, or the end of the port, that has just made a queue go. */
static bool is_promise(const struct effect *e)
{
    return e->type == EFFECT_REPLY || (e->type == EFFECT_APPLIED && e->code == APPLIED_CLOSE);
}

/* Tells Kafka's producers how many servers have stored every committed entry: a majority, of which one can be the witness. */
static void add_copies(const struct host *h, struct effects *effects)
{
    uint32_t copies = 0;
    for (size_t i = 0; i < effects->count; i++) {
        if (effects->items[i].type != EFFECT_APPENDED) continue;
        if (!copies) {
            struct group_status status;
            uint32_t voters = 0;
            group_status(h->group, &status);
            for (uint32_t m = 0; m < status.member_count; m++) voters += status.members[m].role == GROUP_VOTER;
            copies = (voters / 2) + (!status.degraded || voters < 2);
        }
        effects->items[i].consumer = copies;
    }
}

void carry_effects(struct host *h, struct effects *effects)
{
    add_copies(h, effects);
    uint64_t leaver = 0; /* the port whose consumer was the last of a queue that goes */
    uint64_t letter = 0; /* the half message that the next port to be answered has committed */
    for (size_t i = 0; i < effects->count; i++) {
        struct effect *e = &effects->items[i];
        if (e->type == EFFECT_QUEUE_UNUSED) leaver = e->unused.last_port;
        if (e->type == EFFECT_DEAD_LETTER && pending_kind_has(e->code, PENDING_DELAYS_CONFIRM)) letter = e->number;
        if (e->type == EFFECT_REPLY && e->queue) { /* a declare: answered when it can make the queue anew */
            e->code = REPLY_NOT_FOUND;
            e->queue = 0;
            doomed_keep(h, e);
        } else if (leaver && e->port == leaver && is_promise(e)) doomed_keep(h, e);
        else if (e->type == EFFECT_APPLIED && (letter || committed_holds(h, e->port))) committed_keep(h, letter, e);
        else carry_one(h, e);
        if (e->type == EFFECT_APPLIED) letter = 0;
    }
    carry_flush(h);
}

/* The answer to a hello: what may have been missed, then (WELCOME itself) the port's turn to send again. Deliveries
 * whose content must be read first follow later; they are in order all the same. */
void carry_welcome(struct host *h, uint64_t port, struct effects *effects)
{
    struct broker *b = h->broker;
    uint16_t shard = 0;
    uint8_t node = node_of(b, port, &shard);
    if (!node || node >= BROKER_NODES_MAX) return;
    if (h->missed_refusals.count) map_u64_remove(&h->missed_refusals, port);
    add_copies(h, effects);
    struct mail *m = effects_mail(h, MAIL_WELCOME);
    m->port = port;
    uint64_t bytes = 0;
    for (size_t i = 0; i < effects->count; i++) {
        if (load_defer(h, &effects->items[i])) continue;
        mail_add_effect(m, &effects->items[i]);
        bytes += effects->items[i].content.size;
    }
    m->batch.is_bulk = node != b->params.node && goes_in_bulk(h, node, port, bytes);
    send_off(h, m, node, shard);
}
