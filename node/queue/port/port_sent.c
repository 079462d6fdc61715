/* What a port wrote and its group has not applied: kept in a ring, so that it can go again. It counts for the client's
 * connection, which is not read while it has too much of it, and for the shard, whose bound its clients share. */
#include "base/circular.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/stranded.h"

enum { SENT_CAPACITY_MIN = 4 };

void port_count_bytes(struct port *p, int64_t bytes)
{
    struct broker *b = p->broker;
    struct broker_connection *c = p->channel ? p->channel->connection : NULL;
    CHECK(bytes >= 0 || p->sent_bytes >= (uint64_t)-bytes);
    p->sent_bytes += (uint64_t)bytes;
    if (p->kind == PORT_OF_CHANNEL) b->ports->sent_bytes += (uint64_t)bytes;
    if (c) connection_count_unanswered(c, bytes);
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
    chunk.size = chunk.blob->size;
    stranded_charge(p, &chunk);
    *port_sent_at(p, p->sent_count++) = chunk;
    port_count_bytes(p, chunk.size);
}

/* Returns the chunk's size. */
static uint32_t remove_first(struct port *p)
{
    struct sent_chunk *chunk = port_sent_at(p, 0);
    p->sent_head = (p->sent_head + 1) & (p->sent_capacity - 1);
    p->sent_count--;
    admission_release(p, chunk);
    port_count_bytes(p, -(int64_t)chunk->size);
    stranded_end_charge(p, chunk);
    if (chunk->stranded) stranded_release(chunk);
    blob_unref(chunk->blob);
    return chunk->size;
}

void port_sent_applied(struct port *p, uint64_t number)
{
    bool waited = p->sent_count > 0;
    while (p->sent_count && p->sent[p->sent_head].last <= number) pace_answered(p, remove_first(p));
    struct broker_connection *c = p->channel ? p->channel->connection : NULL;
    if (c && c->quota_pause_ms && !c->unanswered_bytes) quota_note_applied(c);
    pace_resume(p);
    if (waited) reach_answered(p->broker, p->group, !p->sent_count);
}

void port_sent_drop(struct port *p)
{
    p->broker->ports->open_bytes -= p->open_bytes;
    p->open_bytes = 0;
    pace_forget(p);
    admission_close(p);
    if (p->sent_count) reach_waits_no_more(p->broker, p->group);
    while (p->sent_count) remove_first(p);
}
