/* What in a message's headers steers the broker besides CC and BCC: deduplication, a producer's sequence, delay.
 *
 *     x-deduplication-header   any value: which message this is, for exchanges and queues that deduplicate
 *     x-cache-ttl              ms for which the exchange remembers it
 *     x-producer-id            text or integer ...
 *     x-producer-sequence      ... and an integer from 0 on: each queue drops what is not above the producer's last one
 *     x-delay                  ms, for exchanges of type x-delayed-message; minus that once it is over
 *     x-recent-history-no-store  true: exchanges of type x-recent-history forget it
 *     x-opt-delivery-..., x-schedule-...  a delay at any exchange, and its key (node/protocols/rules/publish_delay.c)
 *     x-half-...               it waits for its transaction, or says how one ended (half.h)
 *
 * Numbers may be of any type, and text: some clients know nothing else. Pure; any thread; no allocation. Values of other
 * types are as good as absent, as with RabbitMQ's plugins. */
#ifndef WARREN_NODE_MESSAGE_MARKS_H
#define WARREN_NODE_MESSAGE_MARKS_H

#include "node/formats/message/table.h"

enum { AMQP_MARK_SIZE_MAX = 128 /* bytes of a key or producer; of a longer one its type and hashes stand for it */ };
#define AMQP_DELAY_MS_MAX INT64_C(315360000000) /* ten years */

struct amqp_mark {
    uint8_t size; /* 0: there is none */
    uint8_t bytes[AMQP_MARK_SIZE_MAX];
};

struct amqp_marks {
    struct amqp_mark key;
    uint64_t key_ttl_ms; /* 0: not given */
    struct amqp_mark producer;
    uint64_t sequence; /* when there is a producer */
    uint64_t delay_ms; /* 0: none; above AMQP_DELAY_MS_MAX: it is refused, as is text that says no number */
    bool no_store;
    bool half; /* headers that begin with x-half-: node/formats/message/half.h reads them */
    bool schedule; /* headers that begin with x-opt-delivery- or x-schedule-, which count only when a client publishes */
    /* The rules for publishing set these. */
    uint8_t schedule_action; /* enum schedule_action; 0: none, and the next two are not valid */
    struct amqp_mark schedule_key;
    uint64_t schedule_serial;
    struct slice recurrence; /* the encoded rule of a recurring message, borrowed; otherwise empty */
};

/* `headers`: a table without its length, validated. False: nothing of all this is in it. */
bool amqp_marks_find(struct slice headers, struct amqp_marks *marks);

/* What a number says, whatever its type; cut to whole ones and to what fits. False: it is none. */
bool amqp_mark_number(const struct amqp_value *v, int64_t *number);

static inline struct slice amqp_mark_slice(const struct amqp_mark *m)
{
    return m->size ? slice_of(m->bytes, m->size) : slice_of(NULL, 0);
}

#endif
