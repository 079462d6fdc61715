#include "node/formats/amqp10/filter.h"

#include "base/mem.h"
#include "base/split.h"
#include "node/formats/amqp10/operand.h"
#include "node/formats/amqp10/sql.h"

enum filter_kind { FILTER_NONE, FILTER_PROPERTIES, FILTER_APPLICATION_PROPERTIES, FILTER_SQL };
enum field_match { MATCH_EQUAL, MATCH_PREFIX, MATCH_SUFFIX };

/* One entry of a property filter. */
struct field {
    struct operand wanted;
    struct slice key;
    uint8_t property; /* enum amqp10_property; AMQP10_PROPERTY_COUNT: the application property `key` */
    uint8_t match;    /* enum field_match */
};

struct amqp10_filter {
    struct buf copy; /* Of the filter set. The fields point into it. */
    struct field *fields;
    size_t field_count, field_capacity;
    struct sql *conditions[AMQP10_FILTER_EXPRESSIONS_MAX];
    size_t condition_count;
};

static enum filter_kind kind_of(const struct amqp10_value *value)
{
    static const struct {
        uint64_t code;
        const char *name;
    } descriptors[] = {
        [FILTER_PROPERTIES] = {0x173, "amqp:properties-filter"},
        [FILTER_APPLICATION_PROPERTIES] = {0x174, "amqp:application-properties-filter"},
        [FILTER_SQL] = {0x120, "amqp:sql-filter"},
    };
    for (unsigned kind = FILTER_PROPERTIES; value->described && kind <= FILTER_SQL; kind++)
        if (value->descriptor == descriptors[kind].code || slice_is(value->symbol, descriptors[kind].name))
            return (enum filter_kind)kind;
    return FILTER_NONE;
}

bool amqp10_filter_is_expression(const struct amqp10_value *value)
{
    return kind_of(value) != FILTER_NONE;
}

static int read_modifier(struct field *field, struct err *err)
{
    struct slice text = field->wanted.bytes;
    if (!split_begins_with(text, slice_str("&"))) return 0;
    if (split_begins_with(text, slice_str("&p:"))) field->match = MATCH_PREFIX;
    else if (split_begins_with(text, slice_str("&s:"))) field->match = MATCH_SUFFIX;
    else if (!split_begins_with(text, slice_str("&&")))
        return (int)err_set(err, ERR_INVALID,
                            "a property filter's value may begin with &p:, &s: or &&, but not with & alone");
    size_t skipped = field->match == MATCH_EQUAL ? strlen("&") : strlen("&p:");
    field->wanted.bytes = slice_of(text.data + skipped, text.size - skipped);
    return 0;
}

static int add_fields(struct amqp10_filter *filter, const struct amqp10_value *map, struct err *err)
{
    if (map->type != AMQP10_MAP || !map->count || map->count > 2 * AMQP10_FILTER_FIELDS_MAX)
        return (int)err_set(err, ERR_INVALID, "a property filter must be a map with 1 to %d entries",
                            AMQP10_FILTER_FIELDS_MAX);
    struct reader r = reader_of(map->bytes);
    struct amqp10_value key, value;
    while (amqp10_next(&r, &key) && amqp10_next(&r, &value)) {
        if (key.type != AMQP10_STRING && key.type != AMQP10_SYMBOL)
            return (int)err_set(err, ERR_INVALID, "a property filter's keys must be strings or symbols");
        struct field field = {.wanted = operand_of(&value), .key = key.bytes, .property = AMQP10_PROPERTY_COUNT};
        if (kind_of(map) == FILTER_PROPERTIES) {
            field.property = (uint8_t)operand_property_named(key.bytes, '-');
            if (field.property == AMQP10_PROPERTY_COUNT)
                return (int)err_set(err, ERR_INVALID,
                                    "amqp:properties-filter has a key that is not a field of the properties section, "
                                    "such as message-id");
        }
        if (field.wanted.kind == OPERAND_OTHER)
            return (int)err_set(err, ERR_INVALID, "a property filter cannot compare decimals, lists, maps or arrays");
        if (value.type == AMQP10_STRING && read_modifier(&field, err)) return ERR_INVALID;
        filter->fields = mem_grow(filter->fields, &filter->field_capacity, filter->field_count + 1, sizeof field);
        filter->fields[filter->field_count++] = field;
    }
    return 0;
}

static int add_condition(struct amqp10_filter *filter, const struct amqp10_value *text, struct err *err)
{
    if (text->type != AMQP10_STRING) return (int)err_set(err, ERR_INVALID, "amqp:sql-filter must be a string");
    struct sql *condition = sql_create(text->bytes, err);
    if (!condition) return (int)err_wrap(err, "invalid SQL filter");
    filter->conditions[filter->condition_count++] = condition;
    return 0;
}

static int add_expressions(struct amqp10_filter *filter, struct err *err)
{
    struct reader r = reader_of(buf_slice(&filter->copy));
    struct amqp10_value set, name, value;
    unsigned count = 0;
    int code = 0;
    if (!amqp10_is_valid(buf_slice(&filter->copy)) || !amqp10_next(&r, &set) || set.type != AMQP10_MAP)
        return (int)err_set(err, ERR_INVALID, "the filter set is not a map");
    for (r = reader_of(set.bytes); !code && amqp10_next(&r, &name) && amqp10_next(&r, &value);) {
        if (!amqp10_filter_is_expression(&value)) continue;
        if (++count > AMQP10_FILTER_EXPRESSIONS_MAX)
            return (int)err_set(err, ERR_INVALID, "the filter set has more than %d filter expressions",
                                AMQP10_FILTER_EXPRESSIONS_MAX);
        code = kind_of(&value) == FILTER_SQL ? add_condition(filter, &value, err) : add_fields(filter, &value, err);
    }
    return code;
}

int amqp10_filter_create(struct slice filter_set, struct amqp10_filter **filter, struct err *err)
{
    *filter = NULL;
    if (!filter_set.size) return 0;
    struct amqp10_filter *created = mem_zalloc(sizeof *created);
    buf_set(&created->copy, filter_set);
    int code = add_expressions(created, err);
    if (!code && (created->field_count || created->condition_count)) *filter = created;
    else amqp10_filter_destroy(created);
    return code;
}

void amqp10_filter_destroy(struct amqp10_filter *filter)
{
    if (!filter) return;
    for (size_t i = 0; i < filter->condition_count; i++) sql_destroy(filter->conditions[i]);
    mem_free(filter->fields);
    buf_close(&filter->copy);
    mem_free(filter);
}

static bool field_matches(const struct field *field, const struct amqp10_message *message)
{
    struct operand found;
    if (field->property < AMQP10_PROPERTY_COUNT) found = operand_at(message->properties, field->property);
    else if (!operand_find(message->application_properties, field->key, &found)) return false;
    if (field->wanted.kind == OPERAND_NULL) return true;
    if (field->match == MATCH_EQUAL) return operand_equal(field->wanted, found);
    struct slice part = field->wanted.bytes;
    if (found.kind != OPERAND_BYTES || found.bytes.size < part.size) return false;
    size_t at = field->match == MATCH_SUFFIX ? found.bytes.size - part.size : 0;
    return slice_equal(slice_of(found.bytes.data + at, part.size), part);
}

size_t amqp10_filter_part_count(const struct amqp10_filter *filter)
{
    return filter->field_count + filter->condition_count;
}

bool amqp10_filter_part_matches(const struct amqp10_filter *filter, size_t part, const struct amqp10_message *message,
                                int64_t wall_ms)
{
    if (part < filter->field_count) return field_matches(&filter->fields[part], message);
    return sql_matches(filter->conditions[part - filter->field_count], message, wall_ms);
}
