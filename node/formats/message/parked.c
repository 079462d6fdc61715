#include "node/formats/message/parked.h"

#include "base/check.h"
#include "base/split.h"

const char *parked_reason_name(enum parked_reason reason)
{
    static const char *const names[PARKED_REASONS] = {[PARKED_UNROUTABLE] = "unroutable",
                                                      [PARKED_CYCLE] = "cycle",
                                                      [PARKED_DELIVERY_LIMIT] = "delivery_limit",
                                                      [PARKED_ABANDONED] = "abandoned",
                                                      [PARKED_REJECTED] = "rejected",
                                                      [PARKED_NO_EXCHANGE] = "no_exchange"};
    CHECK(reason < PARKED_REASONS);
    return names[reason];
}

static struct slice text_of(struct slice headers, const char *key)
{
    struct slice text;
    return amqp_table_find_string(headers, key, &text) ? text : (struct slice){0};
}

struct parked_headers parked_headers_read(struct slice headers)
{
    return (struct parked_headers){text_of(headers, "x-parked-reason"), text_of(headers, "x-parked-origin"),
                                   text_of(headers, "x-parked-destination"), text_of(headers, "x-parked-resume")};
}

bool parked_is_dead_letter(struct slice headers)
{
    struct parked_headers parked = parked_headers_read(headers);
    return slice_is(parked.resume, PARKED_RESUME_ROUTE) && !slice_is(parked.reason, parked_reason_name(PARKED_ABANDONED)) &&
           split_prefix(&parked.origin, "queue ") && slice_equal(parked.origin, text_of(headers, "x-last-death-queue"));
}

static bool is_replaced(struct slice key)
{
    return slice_is(key, "x-parked-reason") || slice_is(key, "x-parked-origin") || slice_is(key, "x-parked-destination") ||
           slice_is(key, "x-parked-resume");
}

void parked_headers_replace(struct buf *table, struct slice headers, const struct parked_headers *parked)
{
    struct slice key;
    struct amqp_value value;
    for (struct reader r = reader_of(headers); amqp_table_next(&r, &key, &value);)
        if (parked ? !is_replaced(key) : !split_begins(key, "x-parked-")) amqp_table_put_value(table, key, &value);
    if (!parked) return;
    amqp_table_put_string(table, "x-parked-reason", parked->reason);
    amqp_table_put_string(table, "x-parked-origin", parked->origin);
    amqp_table_put_string(table, "x-parked-destination", parked->destination);
    amqp_table_put_string(table, "x-parked-resume", parked->resume);
}
