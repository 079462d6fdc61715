/* The syntax of a list of preferred leaders, which the key cluster.preferred_leaders and the global parameter
 * preferred_leaders share. An item is a node name or zone:NAME. Pure; a list borrows the text of its items. */
#ifndef WARREN_CONFIG_LEADER_LIST_H
#define WARREN_CONFIG_LEADER_LIST_H

#include "base/buf.h"
#include "base/err.h"

enum { LEADER_LIST_ITEMS_MAX = 16, LEADER_LIST_NAME_MAX = 255 };

struct leader_list {
    uint32_t count;
    struct leader_item {
        bool is_zone;
        struct slice name;
    } items[LEADER_LIST_ITEMS_MAX];
};

/* Appends an item, without the spaces around its name. Returns ERR_INVALID, with the reason in `err`, if the item is
 * malformed or repeated, or if the list is full. */
int leader_list_add(struct leader_list *list, struct slice item, struct err *err);
/* Fills `list` from comma-separated items. An empty text is an empty list. Fails like leader_list_add(). */
int leader_list_parse(struct leader_list *list, const char *text, struct err *err);

#endif
