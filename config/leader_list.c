#include "config/leader_list.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

static struct slice trimmed(struct slice text)
{
    while (text.size && isspace(text.data[0])) text = slice_of(text.data + 1, text.size - 1);
    while (text.size && isspace(text.data[text.size - 1])) text.size--;
    return text;
}

static struct leader_item item_of(struct slice text)
{
    const uint8_t *colon = text.size ? memchr(text.data, ':', text.size) : NULL;
    size_t before = colon ? (size_t)(colon - text.data) : 0;
    struct slice kind = trimmed(slice_of(text.data, before));
    if (!colon || kind.size != strlen("zone") || strncasecmp((const char *)kind.data, "zone", kind.size) != 0)
        return (struct leader_item){.name = trimmed(text)};
    return (struct leader_item){.is_zone = true, .name = trimmed(slice_of(colon + 1, text.size - before - 1))};
}

int leader_list_add(struct leader_list *list, struct slice item, struct err *err)
{
    struct leader_item added = item_of(item);
    uint32_t number = list->count + 1;
    if (list->count == LEADER_LIST_ITEMS_MAX)
        return (int)err_set(err, ERR_INVALID, "the list has more than %d items", LEADER_LIST_ITEMS_MAX);
    if (!added.name.size)
        return (int)err_set(err, ERR_INVALID, "item %u has no name; write a node name or zone:NAME", number);
    if (added.name.size > LEADER_LIST_NAME_MAX)
        return (int)err_set(err, ERR_INVALID, "item %u is longer than %d bytes", number, LEADER_LIST_NAME_MAX);
    for (size_t i = 0; i < added.name.size; i++)
        if (iscntrl(added.name.data[i]))
            return (int)err_set(err, ERR_INVALID, "item %u contains a control character", number);
    for (uint32_t i = 0; i < list->count; i++)
        if (list->items[i].is_zone == added.is_zone && slice_equal(list->items[i].name, added.name))
            return (int)err_set(err, ERR_INVALID, "item %u repeats item %u", number, i + 1);
    list->items[list->count++] = added;
    return 0;
}

int leader_list_parse(struct leader_list *list, const char *text, struct err *err)
{
    list->count = 0;
    while (*text) {
        size_t size = strcspn(text, ",");
        int code = leader_list_add(list, slice_of((const uint8_t *)text, size), err);
        if (code) return code;
        text += size + (text[size] == ',');
    }
    return 0;
}
