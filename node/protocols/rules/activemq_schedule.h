/* The properties of ActiveMQ's scheduler, as a delay, a recurring message or its cancellation. The protocols decide which clients
 * get them. Thread: the session's. */
#ifndef WARREN_NODE_RULES_ACTIVEMQ_SCHEDULE_H
#define WARREN_NODE_RULES_ACTIVEMQ_SCHEDULE_H

#include "node/protocols/rules/publish.h"

struct activemq_schedule {
    uint64_t delay_ms;            /* of a message that is delivered once */
    struct recurrence recurrence; /* Its `first_ms` is 0 unless the message recurs. It borrows from the headers. */
    struct amqp_mark removed_job; /* The message is only a request to cancel the one with this key. */
};

/* Reads a message's field table at the wall time `now_ms`. Refuses invalid values. Never waits. */
enum rule_result activemq_read_schedule(struct slice headers, uint64_t now_ms, struct activemq_schedule *schedule,
                                        struct refusal *refusal);

/* Returns whether consumers must not see this header or annotation, so that passing the message on does not schedule it again. */
bool activemq_schedule_hides(const struct activemq_schedule *schedule, struct slice name);

/* Lets `request` borrow the recurrence and the cancellation. */
void activemq_schedule_apply(const struct activemq_schedule *schedule, struct publish_request *request);

#endif
