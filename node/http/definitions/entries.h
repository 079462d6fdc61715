/* What is looked at in each entry of a file of definitions before it is carried out: whether its members are of the
 * right type, and whether it is something that Warren has. Pure. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_ENTRIES_H
#define WARREN_NODE_HTTP_DEFINITIONS_ENTRIES_H

#include <jansson.h>
#include <stdbool.h>

#include "base/err.h"

/* False: a member is missing, is misspelled or has the wrong type; `why` names it, and what it should be. `section`: "queues",
 * "parameters" ... */
bool definitions_entry_is_sound(const char *section, const json_t *entry, struct err *why);
/* Returns false, and names the member in `why`, if the entry has one that neither an export nor the manual gives its section. */
bool definitions_entry_has_known_members(const char *section, const json_t *entry, struct err *why);
/* RabbitMQ has it, Warren has not: the sentence that says so, and the way out. NULL: it may be carried out. The rest of
 * the file does not need such an entry. */
const char *definitions_not_there(const char *section, const json_t *entry);

#endif
