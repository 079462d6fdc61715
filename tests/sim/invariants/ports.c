#include "tests/sim/invariants/invariants.h"

#include "base/check.h"
#include "node/queue/port/port_internal.h"

static void check_chunks(const struct port *p)
{
    uint64_t number = p->applied, bytes = 0, posted = 0;
    for (size_t i = 0; i < p->sent_count; i++) {
        const struct sent_chunk *chunk = port_sent_at(p, i);
        CHECK(chunk->last > number);
        number = chunk->last;
        CHECK(!chunk->blob != !chunk->stranded);
        bytes += chunk->size;
        if (i < p->pace.count) posted = bytes;
    }
    CHECK(number <= p->last_number);
    CHECK(p->pace.count <= p->sent_count);
    CHECK(posted == p->pace.posted[PACE_SMALL_LANE] + p->pace.posted[PACE_LARGE_LANE]);
    if (!list_empty(&p->admission.held)) return;
    CHECK(bytes == p->sent_bytes);
    if (!p->writer_open) CHECK(number == p->last_number);
}

static void port_check(const struct port *p)
{
    check_chunks(p);
    if (p->state != PORT_SYNCED) CHECK(!p->pace.count);
    if (p->writer_open) CHECK(!list_empty(&p->dirty_link));
    if (p->tag_count) CHECK(p->tags[p->tag_head].number > p->applied);
    for (size_t i = 1; i < p->refused_count; i++) CHECK(p->refused[i] > p->refused[i - 1]);
    CHECK(p->received_told <= p->received);
    CHECK(p->received <= p->in_hand);
    if (p->closing) CHECK(!p->channel);
    if (p->close_written) CHECK(p->applied + 1 == p->last_number);
}

void ports_check(const struct broker *b)
{
    uint64_t sent_bytes = 0, unanswered_bytes = 0;
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        LIST_FOR(&b->ports->of_group[group], link) {
            const struct port *p = LIST_ITEM(link, struct port, group_link);
            port_check(p);
            if (p->kind == PORT_OF_CHANNEL) sent_bytes += p->sent_bytes;
            if (p->channel) unanswered_bytes += p->sent_bytes;
        }
    }
    CHECK(sent_bytes == b->ports->sent_bytes);
    CHECK(unanswered_bytes == b->ports->unanswered_bytes);
}
