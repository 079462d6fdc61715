/* The lists that both a connection and its replicated session keep: subscriptions, and sets of packet IDs.
 *
 * Each list is a struct buf in its stored form (docs/internals/formats/mqtt.md). Pure; any thread. */
#ifndef WARREN_NODE_MQTT_LISTS_H
#define WARREN_NODE_MQTT_LISTS_H

#include "base/buf.h"
#include "base/map.h"
#include "base/reader.h"

enum { MQTT_SUBSCRIPTIONS_BYTES_MAX = 256 << 10 /* of one session's list */ };

/* In `options`, where no client can set them. */
enum {
    MQTT_OPTION_COPYING = 0x40, /* The client has yet to get the retained messages after the topic `copied`. */
    MQTT_OPTION_ENDING = 0x80,  /* UNSUBSCRIBE has begun, so the binding may go at any time. */
};

struct mqtt_subscription {
    struct slice filter;
    uint8_t options; /* MQTT_OPTION_ bits, with the granted QoS */
    uint32_t id;     /* The subscription identifier; 0: none. */
    struct slice copied;
};

/* Appends a subscription. */
void mqtt_subscription_put(struct buf *list, const struct mqtt_subscription *subscription);

/* Reads a subscription, which borrows from the list. Returns false at the end, and if `r` fails. */
bool mqtt_subscription_next(struct reader *r, struct mqtt_subscription *subscription);

/* Returns true if the list has the filter, and then fills `subscription`. */
bool mqtt_subscription_find(struct slice list, struct slice filter, struct mqtt_subscription *subscription);

/* Removes the filter if the list has it. `filter` must not borrow from the list. */
void mqtt_subscription_remove(struct buf *list, struct slice filter);

/* Fills an empty map, which borrows from the list, from each filter to the first byte of its last subscription. */
void mqtt_subscriptions_index(struct slice list, struct map_str *index);

/* Returns the list without the filters of `changes` and, if `adds`, with the last change of each instead. The caller
 * closes the result. `has_new` may be NULL, and says whether `changes` has a filter that the list had not. */
struct buf mqtt_subscriptions_merge(struct slice list, struct slice changes, bool adds, bool *has_new);

/* Returns the number of IDs in a set. */
static inline size_t mqtt_ids_count(const struct buf *ids)
{
    return ids->size / sizeof(uint16_t);
}

/* Returns true if the set has the ID. */
bool mqtt_ids_have(const struct buf *ids, uint16_t id);

/* Returns false if the set already had the ID. */
bool mqtt_ids_add(struct buf *ids, uint16_t id);

/* Returns false if the set did not have the ID. Frees the memory of a set that becomes empty. */
bool mqtt_ids_remove(struct buf *ids, uint16_t id);

/* Removes `size` bytes at `at` from any list. */
void mqtt_list_cut(struct buf *list, size_t at, size_t size);

#endif
