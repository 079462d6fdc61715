#include "node/queue/inspect/filter.h"

#include <stdlib.h>

#include "node/formats/message/message_key.h"
#include "node/formats/message/properties.h"

static bool equals(struct slice wanted, struct slice value)
{
    return !wanted.data || slice_equal(wanted, value);
}

static bool spells_real(struct slice text, const struct table_value *real)
{
    char digits[TABLE_VALUE_TEXT_MAX] = "", *end;
    if (!text.size || text.size >= sizeof digits) return false;
    memcpy(digits, text.data, text.size);
    double number = real->type == 'f' ? (double)strtof(digits, &end) : strtod(digits, &end);
    return end == digits + text.size && number == real->real;
}

/* An operator rarely knows whether the publisher has sent 4711 as a number or as a string. */
static bool is_same_value(const struct table_value *a, const struct table_value *b)
{
    struct key_digits digits[2];
    if (table_value_equal(a, b)) return true;
    if (a->type == 'S' && (b->type == 'f' || b->type == 'd')) return spells_real(a->bytes, b);
    if (table_value_is_number(a) && table_value_is_number(b)) return false;
    struct slice left = message_key_of_value(a, &digits[0]), right = message_key_of_value(b, &digits[1]);
    return left.data && right.data && slice_equal(left, right);
}

static bool has_properties(const struct message_filter *filter, struct slice encoded)
{
    struct amqp_properties p;
    struct table_value wanted, value;
    struct slice name;
    if (!filter->message_id.data && !filter->correlation_id.data && !filter->headers.size) return true;
    if (amqp_properties_decode(encoded, &p)) return false;
    for (struct reader r = reader_of(filter->headers); table_next(&r, &name, &wanted);)
        if (!table_find(p.headers, name, &value) || !is_same_value(&wanted, &value)) return false;
    return equals(filter->message_id, p.message_id) && equals(filter->correlation_id, p.correlation_id);
}

bool message_filter_matches(const struct message_filter *filter, const struct content *message)
{
    struct slice body = message->body, text = filter->text;
    if (!equals(filter->routing_key, message->routing_key) || !has_properties(filter, message->properties))
        return false;
    return !text.size || (body.size && memmem(body.data, body.size, text.data, text.size));
}
