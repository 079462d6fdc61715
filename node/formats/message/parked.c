#include "node/formats/message/parked.h"

#include "base/check.h"
#include "base/split.h"

#define PREFIX "x-parked-"

const char *parked_reason_name(enum parked_reason reason)
{
    static const char *const names[PARKED_REASONS] = {[PARKED_UNROUTABLE] = "unroutable",
                                                      [PARKED_CYCLE] = "cycle",
                                                      [PARKED_DELIVERY_LIMIT] = "delivery_limit",
                                                      [PARKED_ABANDONED] = "abandoned",
                                                      [PARKED_REJECTED] = "rejected"};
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
    return (struct parked_headers){text_of(headers, PREFIX "reason"), text_of(headers, PREFIX "origin"),
                                   text_of(headers, PREFIX "destination"), text_of(headers, PREFIX "resume")};
}

static bool is_replaced(struct slice key)
{
    return slice_is(key, PREFIX "reason") || slice_is(key, PREFIX "origin") || slice_is(key, PREFIX "destination") ||
           slice_is(key, PREFIX "resume");
}

void parked_headers_replace(struct buf *table, struct slice headers, const struct parked_headers *parked)
{
    struct slice key;
    struct amqp_value value;
    for (struct reader r = reader_of(headers); amqp_table_next(&r, &key, &value);)
        if (parked ? !is_replaced(key) : !split_begins(key, PREFIX)) amqp_table_put_value(table, key, &value);
    if (!parked) return;
    amqp_table_put_string(table, PREFIX "reason", parked->reason);
    amqp_table_put_string(table, PREFIX "origin", parked->origin);
    amqp_table_put_string(table, PREFIX "destination", parked->destination);
    amqp_table_put_string(table, PREFIX "resume", parked->resume);
}
