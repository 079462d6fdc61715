#include "node/formats/message/delay.h"

#include "node/formats/message/marks.h"

bool delay_header_is_key(struct slice name)
{
    return slice_is(name, DELAY_KEY_HEADER) || slice_is(name, "x-schedule-cancel") || slice_is(name, "x-schedule-send");
}

bool delay_header_is_spent(struct slice name)
{
    return slice_is(name, "x-opt-delivery-delay") || slice_is(name, DELAY_KEY_HEADER);
}

uint64_t delay_header_due_ms(struct slice name, const struct amqp_value *value)
{
    int64_t ms;
    bool is_time = slice_is(name, "x-opt-delivery-time");
    if (value->type == 'V') return 0;
    if (!is_time && !slice_is(name, "x-opt-delivery-delay")) return delay_header_is_key(name) ? UINT64_MAX : 0;
    if (!amqp_mark_number(value, &ms)) return UINT64_MAX;
    if (ms <= 0) return 0;
    return is_time ? (uint64_t)ms : UINT64_MAX;
}
