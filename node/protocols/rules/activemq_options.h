/* ActiveMQ's options for a consumer. They follow the name of a destination, as in "orders?consumer.exclusive=true", or
 * are headers of STOMP's SUBSCRIBE, as in "activemq.exclusive:true".
 *
 * Pure; any thread. All arguments are borrowed. */
#ifndef WARREN_NODE_RULES_ACTIVEMQ_OPTIONS_H
#define WARREN_NODE_RULES_ACTIVEMQ_OPTIONS_H

#include "base/slice.h"
#include "node/protocols/rules/rule.h"

/* All zero is a consumer without options. */
struct activemq_options {
    bool is_exclusive; /* One such consumer gets all messages of its queue. */
    int8_t priority;
    uint16_t prefetch; /* 0: no limit */
};

/* Returns true if options follow the name. */
bool activemq_has_options(struct slice name);

/* Removes the options from the end of `*name`, and returns them without the question mark. They may be empty. */
struct slice activemq_cut_options(struct slice *name);

/* Adds the result of activemq_cut_options() to `options`. Refuses an option that is unknown or invalid, or without which
 * the consumer would get other messages than it expects. Never waits. */
enum rule_result activemq_read_options(struct slice text, struct activemq_options *options, struct refusal *refusal);

/* The same for one header. A header that is no known option has no effect, as in ActiveMQ. */
enum rule_result activemq_read_option_header(struct slice name, struct slice value, struct activemq_options *options,
                                             struct refusal *refusal);

#endif
