/* Evaluates all expressions of a filter at once. A NULL filter passes every message. */
#ifndef WARREN_TESTS_UNIT_NODE_FORMATS_AMQP10_FILTER_MATCH_H
#define WARREN_TESTS_UNIT_NODE_FORMATS_AMQP10_FILTER_MATCH_H

#include "node/formats/amqp10/filter.h"

static inline bool amqp10_filter_matches(const struct amqp10_filter *filter, const struct amqp10_message *message,
                                         int64_t wall_ms)
{
    for (size_t part = 0; filter && part < amqp10_filter_part_count(filter); part++)
        if (!amqp10_filter_part_matches(filter, part, message, wall_ms)) return false;
    return true;
}

#endif
