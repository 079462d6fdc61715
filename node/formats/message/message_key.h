/* The values by which people look for a message. Pure; any thread. */
#ifndef WARREN_NODE_MESSAGE_MESSAGE_KEY_H
#define WARREN_NODE_MESSAGE_MESSAGE_KEY_H

#include "base/field_table.h"

struct key_digits {
    char text[sizeof "-9223372036854775808"];
};

/* Returns a string, an integer or a Boolean as text, which may borrow from `digits`. Otherwise its data is NULL. */
struct slice message_key_of_value(const struct table_value *value, struct key_digits *digits);

/* Returns the value that `name` selects: message_id, correlation_id, routing_key, or else a header. The three are
 * recognized in any letter case and with a hyphen, and select a header only if the message lacks the property. The
 * result is empty if the message has no such value. */
struct slice message_key_find(struct slice name, struct slice routing_key, struct slice properties,
                              struct key_digits *digits);

#endif
