// room: node_formats_amqp10
/* Filter expressions. The input is a filter set or a SQL condition, then a byte 0xfe, then a message. */
#include "node/formats/amqp10/filter.h"
#include "node/formats/amqp10/sql.h"
#include "tests/unit/node/formats/amqp10/filter_match.h"

/* A condition and its negation are never both true. */
static void check_condition(struct slice text, const struct amqp10_message *message)
{
    struct err err;
    struct sql *condition = sql_create(text, &err);
    if (!condition) return;
    struct buf negated = {0};
    buf_printf(&negated, "NOT (");
    buf_put_slice(&negated, text);
    buf_printf(&negated, ")");
    struct sql *negation = sql_create(buf_slice(&negated), &err);
    if (negation) {
        CHECK(!sql_matches(condition, message, 1) || !sql_matches(negation, message, 1));
        sql_destroy(negation);
    }
    sql_destroy(condition);
    buf_close(&negated);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *separator = size ? memchr(data, 0xfe, size) : NULL;
    struct slice first = slice_of(data, separator ? (size_t)(separator - data) : size);
    struct amqp10_message message;
    struct amqp10_filter *filter;
    struct err err;
    if (!separator || !amqp10_message_read(slice_of(separator + 1, size - first.size - 1), &message))
        message = (struct amqp10_message){0};
    check_condition(first, &message);
    int code = amqp10_filter_create(first, &filter, &err);
    CHECK(!code || !filter);
    CHECK(amqp10_filter_matches(filter, &message, 1) || filter);
    amqp10_filter_destroy(filter);
    return 0;
}
