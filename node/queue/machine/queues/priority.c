/* The priority at which a message is stored, and the priority that is delivered next. */
#include "node/formats/message/properties.h"
#include "node/queue/machine/queues/lookahead.h"

enum {
    NORMAL_PRIORITY = 4, /* the default of AMQP 1.0 and JMS */
    NORMAL_LEVEL = 0,
    HIGH_LEVEL = 1,
    NORMAL_TURN = 2, /* Of three deliveries, the first two prefer the high priority. */
};

static bool has_two_priorities(const struct queue *q)
{
    return q->settings.rules & RULE_TWO_PRIORITIES;
}

static bool has_priority_property(const struct command_enqueue *c)
{
    struct content content;
    if (!content_decode(c->content, &content)) return false;
    struct reader properties = reader_of(content.properties);
    return reader_be16(&properties) & AMQP_HAS_PRIORITY;
}

uint8_t priority_level(const struct queue *q, const struct command_enqueue *c)
{
    uint8_t priority = c->priority;
    if (has_two_priorities(q)) priority = priority > NORMAL_PRIORITY ? HIGH_LEVEL : NORMAL_LEVEL;
    else if ((q->settings.rules & RULE_ABSENT_PRIORITY_IS_NORMAL) && !priority && !has_priority_property(c))
        priority = NORMAL_PRIORITY;
    return priority > q->settings.max_priority ? q->settings.max_priority : priority;
}

void priority_note_arrival(struct queue *q, uint8_t level)
{
    if (!has_two_priorities(q) || level != NORMAL_LEVEL || q->levels[NORMAL_LEVEL]->ready) return;
    if (q->level_count > HIGH_LEVEL && q->levels[HIGH_LEVEL]) q->turns.older_high_end = q->levels[HIGH_LEVEL]->next;
}

static inline bool find_oldest(struct queue_machine *m, struct queue *q, struct group_choice *next)
{
    if (!queue_front(m, q, &next->level, &next->number, &next->slot)) return false;
    if (q->turns.position != NORMAL_TURN || next->level != HIGH_LEVEL) return true;
    CHECK(has_two_priorities(q));
    if (next->slot->redelivered || next->number < q->turns.older_high_end) return true;
    struct group_choice normal = {.consumer = next->consumer, .level = NORMAL_LEVEL};
    struct level *l = q->levels[NORMAL_LEVEL];
    if (l && level_front(l, m->store, &normal.number, &normal.slot)) *next = normal;
    return true;
}

bool priority_next(struct queue_machine *m, struct queue *q, struct group_choice *next)
{
    if (!find_oldest(m, q, next)) return false;
    return !q->fair || (fair_next(m, q, NULL, NULL, next) && !lookahead_holds_back(m, q, next));
}

void priority_note_delivery(struct queue *q, const struct slot *slot)
{
    CHECK(q->turns.position <= NORMAL_TURN);
    if (!has_two_priorities(q) || slot->redelivered) return;
    q->turns.position = q->turns.position == NORMAL_TURN ? 0 : q->turns.position + 1;
}

void priority_encode(const struct queue *q, struct buf *b)
{
    if (!has_two_priorities(q)) return;
    buf_put_u8(b, q->turns.position);
    buf_put_varint(b, q->turns.older_high_end);
}

void priority_restore(struct queue *q, struct reader *r)
{
    if (!has_two_priorities(q)) return;
    struct slice position = reader_bytes(r, 1);
    if (!position.size || position.data[0] > NORMAL_TURN) reader_fail(r);
    else q->turns = (struct priority_turns){.older_high_end = reader_varint(r), .position = position.data[0]};
}
