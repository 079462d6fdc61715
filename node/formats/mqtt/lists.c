#include "node/formats/mqtt/lists.h"

#include "base/bisect.h"

void mqtt_list_cut(struct buf *list, size_t at, size_t size)
{
    CHECK(size);
    CHECK(at + size <= list->size);
    memmove(list->data + at, list->data + at + size, list->size - at - size);
    list->size -= size;
}

/* --- Subscriptions --- */

void mqtt_subscription_put(struct buf *list, const struct mqtt_subscription *subscription)
{
    buf_put_counted(list, subscription->filter);
    buf_put_u8(list, subscription->options);
    buf_put_varint(list, subscription->id);
    if (subscription->options & MQTT_OPTION_COPYING) buf_put_counted(list, subscription->copied);
}

bool mqtt_subscription_next(struct reader *r, struct mqtt_subscription *subscription)
{
    if (!reader_left(r)) return false;
    subscription->filter = reader_counted(r);
    subscription->options = reader_u8(r);
    subscription->id = (uint32_t)reader_varint(r);
    subscription->copied = subscription->options & MQTT_OPTION_COPYING ? reader_counted(r) : (struct slice){0};
    return !r->failed;
}

bool mqtt_subscription_find(struct slice list, struct slice filter, struct mqtt_subscription *subscription)
{
    for (struct reader r = reader_of(list); mqtt_subscription_next(&r, subscription);)
        if (slice_equal(subscription->filter, filter)) return true;
    return false;
}

void mqtt_subscription_remove(struct buf *list, struct slice filter)
{
    struct reader r = reader_of(buf_slice(list));
    struct mqtt_subscription subscription;
    for (size_t left = list->size; mqtt_subscription_next(&r, &subscription); left = reader_left(&r)) {
        if (!slice_equal(subscription.filter, filter)) continue;
        mqtt_list_cut(list, list->size - left, left - reader_left(&r));
        return;
    }
}

void mqtt_subscriptions_index(struct slice list, struct map_str *index)
{
    struct reader r = reader_of(list);
    struct mqtt_subscription sub;
    map_str_guard(index);
    for (const uint8_t *at = r.at; mqtt_subscription_next(&r, &sub); at = r.at)
        map_str_set(index, sub.filter, (void *)at);
}

struct buf mqtt_subscriptions_merge(struct slice list, struct slice changes, bool adds, bool *has_new)
{
    struct reader r = reader_of(list);
    struct mqtt_subscription sub;
    struct map_str changed = {0};
    struct buf merged = {0};
    size_t replaced = 0;
    mqtt_subscriptions_index(changes, &changed);
    while (mqtt_subscription_next(&r, &sub)) {
        if (map_str_get(&changed, sub.filter)) replaced++;
        else mqtt_subscription_put(&merged, &sub);
    }
    r = reader_of(changes);
    for (const uint8_t *at = r.at; adds && mqtt_subscription_next(&r, &sub); at = r.at)
        if (map_str_get(&changed, sub.filter) == at) mqtt_subscription_put(&merged, &sub);
    if (has_new) *has_new = changed.count > replaced;
    map_str_close(&changed);
    return merged;
}

/* --- Packet IDs, in rising order --- */

static uint16_t id_at(const struct buf *ids, size_t index)
{
    uint16_t id;
    memcpy(&id, ids->data + index * sizeof id, sizeof id);
    return id;
}

/* Sets *at to the offset at which the ID is or belongs. */
static bool locate(const struct buf *ids, uint16_t id, size_t *at)
{
    size_t low = BISECT(i, 0, mqtt_ids_count(ids), id_at(ids, i) < id);
    *at = low * sizeof id;
    return low < mqtt_ids_count(ids) && id_at(ids, low) == id;
}

bool mqtt_ids_have(const struct buf *ids, uint16_t id)
{
    size_t at;
    return locate(ids, id, &at);
}

bool mqtt_ids_add(struct buf *ids, uint16_t id)
{
    size_t at;
    if (locate(ids, id, &at)) return false;
    buf_reserve(ids, sizeof id);
    memmove(ids->data + at + sizeof id, ids->data + at, ids->size - at);
    memcpy(ids->data + at, &id, sizeof id);
    ids->size += sizeof id;
    return true;
}

bool mqtt_ids_remove(struct buf *ids, uint16_t id)
{
    size_t at;
    if (!locate(ids, id, &at)) return false;
    mqtt_list_cut(ids, at, sizeof id);
    if (!ids->size) buf_close(ids);
    return true;
}
