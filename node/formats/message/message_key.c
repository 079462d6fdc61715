#include "node/formats/message/message_key.h"

#include <stdio.h>

#include "node/formats/message/properties.h"

struct slice message_key_of_value(const struct table_value *value, struct key_digits *digits)
{
    if (value->type == 'S' || value->type == 'x') return value->bytes;
    if (value->type == 't') return slice_str(value->integer ? "true" : "false");
    if (!table_value_is_integer(value)) return (struct slice){0};
    snprintf(digits->text, sizeof digits->text, "%lld", (long long)value->integer);
    return slice_str(digits->text);
}

static bool spells(struct slice name, const char *property)
{
    if (name.size != strlen(property)) return false;
    for (size_t i = 0; i < name.size; i++) {
        int c = name.data[i] >= 'A' && name.data[i] <= 'Z' ? name.data[i] - 'A' + 'a' : name.data[i];
        if ((c == '-' ? '_' : c) != property[i]) return false;
    }
    return true;
}

struct slice message_key_find(struct slice name, struct slice routing_key, struct slice properties,
                              struct key_digits *digits)
{
    struct amqp_properties p;
    struct table_value header;
    if (amqp_properties_decode(properties, &p)) return (struct slice){0};
    if (spells(name, "message_id") && p.message_id.size) return p.message_id;
    if (spells(name, "correlation_id") && p.correlation_id.size) return p.correlation_id;
    if (spells(name, "routing_key") && routing_key.size) return routing_key;
    return table_find(p.headers, name, &header) ? message_key_of_value(&header, digits) : (struct slice){0};
}
