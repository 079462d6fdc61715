/* The headers that ask for a delay, for those who remove or refuse them. node/protocols/rules/publish_delay.c obeys them.
 *
 * Pure; any thread; no allocation. */
#ifndef WARREN_NODE_MESSAGE_DELAY_H
#define WARREN_NODE_MESSAGE_DELAY_H

#include "node/formats/message/table.h"

#define DELAY_KEY_HEADER "x-schedule-key"
#define DELAY_OCCURRENCE_HEADER "x-schedule-time"
#define DELAY_JOB_HEADER "scheduledJobId" /* ActiveMQ's name for the key of a recurring message */

/* Returns true if the value of this header is the key of a delayed message. */
bool delay_header_is_key(struct slice name);

/* Returns true for a header that consumers do not get, because it would act again if they published a copy. */
bool delay_header_is_spent(struct slice name);

/* Returns the time since 1970 before which this header forbids a delivery. That is 0 for other headers, and UINT64_MAX for a
 * relative delay, a key, or a value that is no number. */
uint64_t delay_header_due_ms(struct slice name, const struct amqp_value *value);

#endif
