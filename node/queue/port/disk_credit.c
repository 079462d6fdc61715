#include "node/queue/port/disk_credit.h"

#include "base/u64.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/disk_grants.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"

enum {
    RENEW_MS = 5000,
    SMALL_GRANT_BYTES = 64 << 20,
    SMALL_RENEW_MS = 300,  /* On a short disk, busy shards need what idle ones hold. */
    SILENCE_MS = 1000,     /* A node that hangs must not stop the others' publishers. */
    LOAN_WANTED_MS = 3000, /* A lane with a large message tries again only after a pause. */
    LOCAL_WANTED_MS = 3000,
    YIELD_EVERY = 8,    /* Otherwise two large messages could each hold the space that the other lacks. */
    OVERDRAFT_PART = 4, /* of the space above the floor, which all shards are offered at once */
    CHUNK_COST_MIN = 16 << 10,
    CHUNK_COST_MAX = 4 << 20,
};

struct grant {
    uint64_t limit;     /* for `charged` */
    uint64_t bytes;     /* that were left when it arrived */
    uint64_t loan_limit;     /* for `charged`, if the space that the node has lent may be used */
    struct disk_offer offer; /* as limits for `charged`; nothing of it is reserved */
    uint64_t exempt;    /* charged since the last request, for groups in which the node has stepped aside */
    uint64_t asked_ms;  /* of the last request */
    uint64_t asked_for; /* the sum that demand() returned at that time */
    unsigned requests;  /* in a row for the same */
    bool is_awaited;
    bool has_replied;
    bool binds; /* The node replies. */
};

struct disk_credit {
    uint64_t charged, settled; /* since the start */
    uint64_t wanted;           /* the smallest charge that was refused in this version, or 0 */
    uint64_t limit, renew_at;  /* the lowest of all grants that bind every group */
    uint64_t version;
    uint64_t wanted_loan, wanted_loan_ms; /* the smallest overdraft that was refused since the last one fitted, or 0 */
    struct {
        uint64_t unsettled;
        uint64_t unreported;        /* charged since the last request */
        uint64_t wanted, wanted_ms; /* the last charge, if it was refused */
    } local;                        /* These lower the grant of the shard's own node instead of raising `charged`. */
    uint8_t shortest_node;
    struct grant grants[BROKER_NODES_MAX];
    struct disk_grants given, lent;
};

void disk_credit_open(struct broker *b)
{
    struct disk_credit *c = b->ports->disk_credit = mem_zalloc(sizeof *c);
    c->grants[b->params.node].binds = true;
    b->ports->chunk_cost_max = CHUNK_COST_MAX;
    if (!b->io->disk_offer) c->limit = c->renew_at = UINT64_MAX;
}

void disk_credit_close(struct broker *b)
{
    disk_grants_close(&b->ports->disk_credit->given);
    disk_grants_close(&b->ports->disk_credit->lent);
    mem_free(b->ports->disk_credit);
}

/* Returns the nodes whose grants do not bind some group. */
static uint64_t partly_exempt_nodes(const struct broker *b)
{
    return b->alarms.spared & b->alarms.low_disks;
}

/* A leader cannot decline an entry, so its grant binds until it has handed over. */
static uint64_t exempt_nodes(const struct broker *b, uint32_t group)
{
    if (!partly_exempt_nodes(b)) return 0;
    return alarms_spared_nodes(b, group) & partly_exempt_nodes(b) & ~(UINT64_C(1) << b->leaders[group].node);
}

static bool binds(const struct disk_credit *c, const struct grant *g, uint64_t exempt)
{
    return g->binds && !(exempt >> (g - c->grants) & 1);
}

static uint64_t limit_without(const struct broker *b, uint64_t exempt, uint8_t *shortest_node)
{
    const struct disk_credit *c = b->ports->disk_credit;
    uint64_t limit = c->limit;
    for (uint64_t nodes = partly_exempt_nodes(b) & ~exempt; nodes; nodes &= nodes - 1) {
        uint8_t node = (uint8_t)__builtin_ctzll(nodes);
        if (!c->grants[node].binds || c->grants[node].limit >= limit) continue;
        limit = c->grants[node].limit;
        if (shortest_node) *shortest_node = node;
    }
    return limit;
}

static void extend(struct grant *g, uint64_t bytes)
{
    g->limit += bytes;
    g->loan_limit += bytes;
    g->offer = (struct disk_offer){g->limit, g->offer.overdraft + bytes, g->offer.spare + bytes, g->offer.lendable + bytes};
}

/* The grants of the exempt nodes move along, so that they stay whole for the groups that need those nodes. */
static void add_charge(struct disk_credit *c, uint64_t bytes, uint64_t exempt)
{
    c->charged += bytes;
    for (; exempt; exempt &= exempt - 1) {
        struct grant *g = &c->grants[__builtin_ctzll(exempt)];
        extend(g, bytes);
        g->exempt += bytes;
    }
}

bool disk_credit_charge(struct broker *b, uint32_t group, uint64_t bytes)
{
    struct disk_credit *c = b->ports->disk_credit;
    uint64_t exempt = exempt_nodes(b, group);
    bool fits = !bytes || c->charged + bytes <= limit_without(b, exempt, &c->shortest_node);
    if (fits) add_charge(c, bytes, exempt);
    else if (!c->wanted || bytes < c->wanted) c->wanted = bytes;
    return fits;
}

void disk_credit_settle(struct broker *b, uint64_t bytes)
{
    struct disk_credit *c = b->ports->disk_credit;
    c->settled += bytes;
    CHECK(c->settled <= c->charged);
}

bool disk_credit_is_short(const struct broker *b)
{
    return b->io->disk_offer && b->ports->disk_credit->grants[b->params.node].bytes < SMALL_GRANT_BYTES;
}

bool disk_credit_is_silent(const struct broker *b, uint8_t node)
{
    const struct grant *grants = b->ports->disk_credit->grants;
    return node < BROKER_NODES_MAX && grants[node].has_replied && !grants[node].binds;
}

struct disk_offer disk_credit_offer(const struct broker *b, uint32_t group)
{
    const struct disk_credit *c = b->ports->disk_credit;
    uint64_t exempt = exempt_nodes(b, group);
    struct disk_offer offer = {u64_minus(limit_without(b, exempt, NULL), c->charged), UINT64_MAX, UINT64_MAX, UINT64_MAX};
    for (const struct grant *g = c->grants; g < c->grants + BROKER_NODES_MAX; g++) {
        if (!binds(c, g, exempt)) continue;
        offer.overdraft = u64_min(offer.overdraft, u64_minus(g->offer.overdraft, c->charged));
        offer.spare = u64_min(offer.spare, u64_minus(g->offer.spare, c->charged));
        offer.lendable = u64_min(offer.lendable, u64_minus(g->offer.lendable, c->charged));
    }
    return offer;
}

bool disk_credit_overdraw(struct broker *b, uint32_t group, uint64_t bytes)
{
    struct disk_credit *c = b->ports->disk_credit;
    uint64_t exempt = exempt_nodes(b, group);
    bool fits = true;
    for (const struct grant *g = c->grants; g < c->grants + BROKER_NODES_MAX; g++)
        fits &= !binds(c, g, exempt) || c->charged + bytes <= g->loan_limit;
    if (fits) {
        add_charge(c, bytes, exempt);
        if (bytes >= c->wanted_loan) c->wanted_loan = 0;
    } else if (!c->wanted_loan || bytes <= c->wanted_loan) {
        c->wanted_loan = bytes;
        c->wanted_loan_ms = b->now_ms;
    }
    return fits;
}

uint64_t disk_credit_version(const struct broker *b)
{
    return b->ports->disk_credit->version;
}

uint8_t disk_credit_shortest_node(const struct broker *b)
{
    return b->ports->disk_credit->shortest_node;
}

uint64_t disk_cost_in_queue(const struct broker *b, uint64_t queue, uint64_t messages, uint64_t bytes)
{
    const struct queue_record *q = topology_queue_by_id(b->params.topology, queue);
    bool has_own_copy = (q && q->is_log) || quota_queue_keeps_copies(b, queue);
    return messages * QUEUED_INDEX_BYTES + (has_own_copy ? bytes : 0);
}

/* --- grants --- */

static uint64_t renewal_point(const struct grant *g)
{
    return g->limit - g->bytes / 2;
}

static void combine_grants(const struct broker *b)
{
    struct ports *ports = b->ports;
    struct disk_credit *c = ports->disk_credit;
    uint64_t before = c->limit, smallest = CHUNK_COST_MAX;
    c->limit = c->renew_at = UINT64_MAX;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        const struct grant *g = &c->grants[node];
        if (partly_exempt_nodes(b) >> node & 1) continue;
        if (g->binds && renewal_point(g) < c->renew_at) c->renew_at = renewal_point(g);
        if (g->binds && g->bytes < smallest) smallest = g->bytes;
        if (!g->binds || g->limit >= c->limit) continue;
        c->limit = g->limit;
        c->shortest_node = (uint8_t)node;
    }
    ports->chunk_cost_max = smallest < CHUNK_COST_MIN ? CHUNK_COST_MIN : smallest;
    if (c->limit <= before) return;
    c->wanted = 0;
    c->version++;
}

/* Closes `fields`. */
static void send_fields(struct broker *b, uint8_t type, uint8_t node, uint16_t shard, struct buf *fields)
{
    struct mail *m = mail_create(type);
    m->disk.to_shard = shard;
    mail_take_part(m, fields);
    if (node == b->params.node) disk_credit_mail(b, m);
    else broker_send_mail(b, node, m);
}

/* Changes whenever a node may give another answer. */
static uint64_t demand(const struct disk_credit *c)
{
    return c->charged + c->settled + c->wanted + c->wanted_loan;
}

static void request(struct broker *b, uint8_t node)
{
    struct disk_credit *c = b->ports->disk_credit;
    struct grant *g = &c->grants[node];
    struct buf fields = {0};
    g->requests = c->wanted && g->asked_for == demand(c) ? g->requests + 1 : 1;
    g->is_awaited = true;
    g->asked_ms = b->now_ms;
    g->exempt = 0;
    g->asked_for = demand(c);
    uint64_t unsettled = c->charged - c->settled, wanted = c->wanted;
    if (node == b->params.node) {
        unsettled += c->local.unsettled;
        c->local.unreported = 0;
        if (!wanted && b->now_ms < c->local.wanted_ms + LOCAL_WANTED_MS) wanted = c->local.wanted;
    }
    buf_put_u8(&fields, b->params.node);
    buf_put_le16(&fields, b->params.shard);
    buf_put_varint(&fields, c->charged);
    buf_put_varint(&fields, unsettled);
    buf_put_varint(&fields, g->requests % YIELD_EVERY ? wanted : 0);
    buf_put_varint(&fields, g->requests % YIELD_EVERY ? c->wanted_loan : 0);
    send_fields(b, MAIL_DISK_REQUEST, node, 0, &fields);
}

static void take_request(struct broker *b, uint8_t node, struct reader *r)
{
    struct disk_credit *c = b->ports->disk_credit;
    struct disk_request asked = {node, reader_le16(r)};
    uint64_t charged = reader_varint(r);
    struct buf fields = {0};
    asked.unsettled = reader_varint(r);
    asked.wanted = reader_varint(r);
    struct disk_request loan = {node, asked.shard, asked.unsettled, reader_varint(r)};
    if (r->failed || b->params.shard) return;
    struct disk_offer offer = b->io->disk_offer(b->io->self);
    buf_put_u8(&fields, b->params.node);
    buf_put_varint(&fields, charged + disk_grants_give(&c->given, asked, offer.grantable, b->now_ms));
    buf_put_varint(&fields, charged + disk_grants_give(&c->lent, loan, offer.lendable, b->now_ms));
    buf_put_varint(&fields, charged + u64_minus(offer.overdraft, c->given.bytes) / OVERDRAFT_PART);
    buf_put_varint(&fields, charged + u64_minus(offer.spare, c->given.bytes));
    buf_put_varint(&fields, charged + u64_minus(offer.lendable, c->given.bytes));
    send_fields(b, MAIL_DISK_GRANT, node, asked.shard, &fields);
}

static void take_grant(struct broker *b, uint8_t node, struct reader *r)
{
    struct disk_credit *c = b->ports->disk_credit;
    struct grant *g = &c->grants[node];
    uint64_t limit = reader_varint(r), loan_limit = reader_varint(r);
    uint64_t overdraft = reader_varint(r), spare = reader_varint(r), lendable = reader_varint(r);
    if (r->failed) return;
    if (node == b->params.node) limit = u64_minus(limit, c->local.unreported);
    g->limit = limit;
    g->loan_limit = loan_limit;
    g->offer = (struct disk_offer){limit, overdraft, spare, lendable};
    extend(g, g->exempt);
    g->bytes = u64_minus(g->limit, c->charged);
    g->is_awaited = false;
    g->binds = g->has_replied = true;
    combine_grants(b);
}

bool disk_credit_charge_local(struct broker *b, uint64_t bytes)
{
    struct disk_credit *c = b->ports->disk_credit;
    struct grant *g = &c->grants[b->params.node];
    if (!b->io->disk_offer) return true;
    bool fits = c->charged + bytes <= g->limit;
    c->local.wanted = fits ? 0 : bytes;
    c->local.wanted_ms = b->now_ms;
    if (fits) {
        c->local.unsettled += bytes;
        c->local.unreported += bytes;
        g->limit -= bytes;
        g->bytes = u64_minus(g->bytes, bytes);
        combine_grants(b);
    }
    if (!g->is_awaited) request(b, b->params.node);
    return fits;
}

void disk_credit_settle_local(struct broker *b, uint64_t bytes)
{
    if (!b->io->disk_offer) return;
    CHECK(bytes <= b->ports->disk_credit->local.unsettled);
    b->ports->disk_credit->local.unsettled -= bytes;
}

void disk_credit_mail(struct broker *b, struct mail *m)
{
    if (m->disk.to_shard != b->params.shard && m->disk.to_shard < b->params.shard_count) {
        b->io->post(b->io->self, m->disk.to_shard, m);
        return;
    }
    struct reader r = reader_of(m->part.blob ? part_slice(m->part) : slice_str(""));
    uint8_t node = reader_u8(&r);
    if (node && node < BROKER_NODES_MAX && m->disk.to_shard == b->params.shard && b->io->disk_offer) {
        if (m->type == MAIL_DISK_REQUEST) take_request(b, node, &r);
        else take_grant(b, node, &r);
    }
    mail_destroy(m);
}

/* Nodes that start together on short disks would otherwise each spend the same space. */
void disk_credit_node_up(struct broker *b, uint8_t node)
{
    struct disk_credit *c = b->ports->disk_credit;
    if (!b->io->disk_offer || node >= BROKER_NODES_MAX) return;
    request(b, b->params.node);
    c->grants[node] = (struct grant){.limit = c->charged, .binds = disk_credit_is_short(b)};
    request(b, node);
    combine_grants(b);
}

void disk_credit_follow_alarms(struct broker *b)
{
    struct disk_credit *c = b->ports->disk_credit;
    if (!b->io->disk_offer) return;
    for (uint8_t node = 1; b->alarms.low_disks && node < (uint8_t)BROKER_NODES_MAX; node++)
        if (c->grants[node].binds && !c->grants[node].is_awaited) request(b, node);
    combine_grants(b);
}

bool disk_credit_has_alarm(const struct broker *b)
{
    return b->alarms.blocking_alarms & ALARM_DISK;
}

void disk_credit_flush(struct broker *b)
{
    struct disk_credit *c = b->ports->disk_credit;
    for (uint8_t node = 1; node < BROKER_NODES_MAX && c->charged + c->wanted > c->renew_at; node++) {
        const struct grant *g = &c->grants[node];
        bool has_changed = g->asked_for != demand(c);
        if (partly_exempt_nodes(b) >> node & 1) continue;
        if (g->binds && !g->is_awaited && has_changed && c->charged + c->wanted > renewal_point(g)) request(b, node);
    }
}

void disk_credit_tick(struct broker *b)
{
    struct disk_credit *c = b->ports->disk_credit;
    if (!b->io->disk_offer) return;
    for (uint8_t node = 1; node < (uint8_t)BROKER_NODES_MAX; node++) {
        struct grant *g = &c->grants[node];
        uint64_t age_ms = g->asked_ms ? b->now_ms - g->asked_ms : UINT64_MAX;
        if (node != b->params.node && !b->io->connected(b->io->self, node)) {
            *g = (struct grant){0};
        } else if (g->is_awaited) {
            if (age_ms < SILENCE_MS || node == b->params.node) continue;
            g->binds = false;
            request(b, node);
        } else if (c->wanted || age_ms >= (g->bytes < SMALL_GRANT_BYTES ? SMALL_RENEW_MS : RENEW_MS)) {
            request(b, node);
        }
    }
    combine_grants(b);
    if (b->now_ms - c->wanted_loan_ms >= LOAN_WANTED_MS) c->wanted_loan = 0;
    c->wanted = 0; /* Whoever still waits asks again. */
    c->version++;
}
