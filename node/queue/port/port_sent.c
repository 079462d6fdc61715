/* What a port wrote and its group has not applied: kept in a ring, so that it can go again. It counts for the client's
 * connection, which is not read while it has too much of it, and for the shard, whose bound its clients share. */
#include "base/circular.h"
#include "base/memory_claim.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/uncommitted.h"

enum { SENT_CAPACITY_MIN = 4, UNCOMMITTED_BYTES_MIN = 8 << 20 /* of a shard */ };

void port_count_bytes(struct port *p, int64_t bytes)
{
    struct broker *b = p->broker;
    struct broker_connection *c = p->channel ? p->channel->connection : NULL;
    CHECK(bytes >= 0 || p->sent_bytes >= (uint64_t)-bytes);
    p->sent_bytes += (uint64_t)bytes;
    if (p->kind == PORT_OF_CHANNEL) b->ports->sent_bytes += (uint64_t)bytes;
    if (c) connection_count_unanswered(c, bytes);
}

uint64_t broker_connection_uncommitted_bytes(const struct broker_connection *c)
{
    return c->unanswered_bytes;
}

void uncommitted_set_budget(struct broker *b, uint64_t bytes)
{
    b->ports->uncommitted_max = bytes > UNCOMMITTED_BYTES_MIN ? bytes : UNCOMMITTED_BYTES_MIN;
}

bool uncommitted_exceeds_budget(const struct broker *b)
{
    const struct ports *ports = b->ports;
    return ports->uncommitted_max && ports->sent_bytes + ports->open_bytes > ports->uncommitted_max;
}

/* `c` has so many bytes more, or less, without an answer. */
void connection_count_unanswered(struct broker_connection *c, int64_t bytes)
{
    struct broker *b = c->broker;
    bool before = c->unanswered_bytes > 0;
    c->unanswered_bytes += (uint64_t)bytes;
    b->ports->unanswered_bytes += (uint64_t)bytes;
    b->ports->unanswered_connections += (unsigned)(c->unanswered_bytes > 0) - (unsigned)before;
}

static void grow(struct port *p)
{
    p->sent = circular_grow(p->sent, sizeof *p->sent, &p->sent_capacity, SENT_CAPACITY_MIN, p->sent_head,
                            p->sent_head + p->sent_count);
}

void port_sent_add(struct port *p, struct sent_chunk chunk)
{
    if (p->sent_count == p->sent_capacity) grow(p);
    if (!p->sent_count) reach_waits(p->broker, p->group);
    p->sent[(p->sent_head + p->sent_count++) & (p->sent_capacity - 1)] = chunk;
    port_count_bytes(p, chunk.blob->size);
}

void port_sent_applied(struct port *p, uint64_t number)
{
    bool waited = p->sent_count > 0;
    while (p->sent_count && p->sent[p->sent_head].last <= number) {
        struct blob *chunk = p->sent[p->sent_head].blob;
        admission_release(p, &p->sent[p->sent_head]);
        p->sent_head = (p->sent_head + 1) & (p->sent_capacity - 1);
        p->sent_count--;
        pace_answered(p, chunk->size);
        port_count_bytes(p, -(int64_t)chunk->size);
        blob_unref(chunk);
    }
    struct broker_connection *c = p->channel ? p->channel->connection : NULL;
    if (c && c->quota_pause_ms && !c->unanswered_bytes) quota_note_applied(c);
    pace_resume(p);
    if (waited) reach_answered(p->broker, p->group, !p->sent_count);
}

void port_sent_close(struct port *p)
{
    p->broker->ports->open_bytes -= p->open_bytes;
    p->open_bytes = 0;
    pace_forget(p);
    admission_close(p);
    for (size_t i = 0; i < p->sent_count; i++)
        admission_release(p, &p->sent[(p->sent_head + i) & (p->sent_capacity - 1)]);
    if (p->sent_count) reach_waits_no_more(p->broker, p->group);
    port_count_bytes(p, -(int64_t)p->sent_bytes);
    for (; p->sent_count; p->sent_count--) {
        blob_unref(p->sent[p->sent_head].blob);
        p->sent_head = (p->sent_head + 1) & (p->sent_capacity - 1);
    }
    mem_free(p->sent);
}

/* --- Unavailable Raft groups --- */

static bool is_stranded(const struct port *p)
{
    return p->sent_bytes && p->broker->now_ms >= p->broker->ports->reach[p->group].available_ms + MEMORY_TIMEOUT_MS;
}

uint64_t uncommitted_stranded_bytes(const struct broker_connection *c)
{
    uint64_t bytes = 0;
    if (!c->unanswered_bytes) return 0;
    LIST_FOR(&c->channels, link) {
        for (uint32_t group = 1; group < c->broker->params.group_count; group++) {
            const struct port *p = channel_port_or_null(LIST_ITEM(link, struct backend_channel, link), group);
            if (p && is_stranded(p)) bytes += p->sent_bytes;
        }
    }
    return bytes;
}

static bool has_unposted_commands(const struct port *p)
{
    return p->kind == PORT_OF_CHANNEL && p->last_number > p->posted_up_to && !parting_is_awaited(p) && is_stranded(p);
}

/* A leader may have the chunks that were ever posted, so they stay. The port's close takes the number that follows them. */
static void drop_unposted(struct port *p)
{
    port_send_now(p);
    admission_close(p);
    while (p->sent_count) {
        const struct sent_chunk *last = &p->sent[(p->sent_head + p->sent_count - 1) & (p->sent_capacity - 1)];
        if (last->last <= p->posted_up_to) break;
        admission_release(p, last);
        port_count_bytes(p, -(int64_t)last->blob->size);
        blob_unref(last->blob);
        if (!--p->sent_count) reach_waits_no_more(p->broker, p->group);
    }
    CHECK(p->pace.count <= p->sent_count);
    CHECK(p->applied <= p->posted_up_to);
    p->last_number = p->admission.last_number = p->posted_up_to;
    p->orderly.kind = 0;
    port_close(p);
}

void uncommitted_tick(struct broker *b)
{
    struct ports *ports = b->ports;
    struct memory_account *account = memory_account_of(b);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct reach *r = &ports->reach[group];
        if (!r->available_ms || (broker_group_is_led(b, group) && (!r->ports || reach_moves(b, group, REACH_SILENT_MS))))
            r->available_ms = b->now_ms;
    }
    if (list_empty(&ports->closing) || (!memory_claims_waiting(account, USE_INPUT) && !memory_account_is_short(account, b->now_ms)))
        return;
    struct list dropped; /* Closing one port can free others. */
    uint64_t before = ports->sent_bytes;
    list_init(&dropped);
    LIST_FOR_SAFE(&ports->closing, link) {
        if (!has_unposted_commands(LIST_ITEM(link, struct port, closing_link))) continue;
        list_remove(link);
        list_append(&dropped, link);
    }
    while (!list_empty(&dropped)) drop_unposted(LIST_ITEM(dropped.next, struct port, closing_link));
    if (ports->sent_bytes < before)
        broker_note(b, 1,
                    "node publishes_dropped bytes=%llu action=\"memory is short, so the unconfirmed messages of closed channels "
                    "no longer wait for their unavailable Raft groups; restore the majority of those groups\"",
                    (unsigned long long)(before - ports->sent_bytes));
}
