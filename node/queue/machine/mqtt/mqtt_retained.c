/* A vhost's retained messages, sorted by topic. */
#include "base/mem.h"
#include "base/split.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/queues/queues.h"

enum { SECOND_MS = 1000 };

static struct mqtt_retained *owner_of(struct slice *topic)
{
    return topic ? LIST_ITEM(topic, struct mqtt_retained, topic) : NULL;
}

static const struct mqtt_retained *find(const struct mqtt_vhost *v, struct slice topic)
{
    return owner_of(sorted_set_find(&v->retained, topic));
}

const struct mqtt_retained *mqtt_retained_next(const struct mqtt_vhost *v, struct sorted_cursor *cursor)
{
    return owner_of(sorted_set_next(&v->retained, cursor));
}

struct sorted_cursor mqtt_retained_after(const struct mqtt_vhost *v, struct slice topic)
{
    struct sorted_cursor at = sorted_set_seek(&v->retained, topic), next = at;
    const struct mqtt_retained *kept = mqtt_retained_next(v, &next);
    return kept && slice_equal(kept->topic, topic) ? next : at;
}

bool mqtt_retained_fits(const struct mqtt_vhost *v, struct slice topic, uint64_t size,
                        struct mqtt_retained_limits limits)
{
    if (!v) return limits.messages && size <= limits.bytes;
    const struct mqtt_retained *kept = find(v, topic);
    if (!kept) return v->retained_count < limits.messages && v->retained_bytes + size <= limits.bytes;
    uint64_t replaced = kept->message->content.size;
    return size <= replaced || v->retained_bytes - replaced + size <= limits.bytes;
}

struct mqtt_retained *mqtt_retained_create(struct mqtt_vhost *v, struct slice topic, uint64_t serial)
{
    CHECK(topic.size);
    struct mqtt_retained *kept = mem_zalloc(sizeof *kept + topic.size);
    kept->timer = (struct mqtt_timer){.serial = serial, .vhost = v};
    kept->topic = slice_of(memcpy(kept + 1, topic.data, topic.size), topic.size);
    kept->message = mem_zalloc(sizeof *kept->message);
    sorted_set_add(&v->retained, &kept->topic);
    v->retained_count++;
    return kept;
}

bool mqtt_retained_exists(const struct mqtt_vhost *v, struct slice topic)
{
    return find(v, topic) != NULL;
}

void mqtt_retained_remove(struct queue_machine *m, struct mqtt_vhost *v, struct slice topic, enum removal_reason reason)
{
    struct mqtt_retained *kept = owner_of(sorted_set_remove(&v->retained, topic));
    if (!kept) return;
    v->retained_count--;
    CHECK(v->retained_bytes >= kept->message->content.size);
    v->retained_bytes -= kept->message->content.size;
    mqtt_timer_set(m, &kept->timer, 0);
    ledger_remove_kept(m, reason);
    kept_message_release(m, kept->message);
    mem_free(kept);
}

uint64_t mqtt_retained_discard(struct queue_machine *m, const struct content_range *range)
{
    uint64_t removed = 0;
    LIST_FOR_SAFE(&m->mqtt->vhost_order, link) {
        struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        const struct mqtt_retained *kept;
        for (struct sorted_cursor at = {0}; (kept = mqtt_retained_next(v, &at));) {
            if (!content_range_has(range, kept->timer.serial)) continue;
            const struct mqtt_retained *next = mqtt_retained_next(v, &at);
            mqtt_retained_remove(m, v, kept->topic, REMOVED_DAMAGED);
            if (next) at = sorted_set_seek(&v->retained, next->topic);
            removed++;
            if (!next) break;
        }
        mqtt_vhost_release(m, v);
    }
    return removed;
}

/* A deletion takes no serial number, so the barrier takes one. A replica that has reached it has all earlier changes. */
void mqtt_retained_barrier(struct queue_machine *m, struct machine_port *port, uint64_t number,
                           const struct command_mqtt *c, struct effects *effects)
{
    const struct mqtt_vhost *v = mqtt_vhost_find(m, c->vhost, c->vhost_id, false);
    uint64_t awaited = c->queue ? queue_machine_awaited_by(m, c->queue, c->number) : 0;
    uint8_t code = !v || !v->retained_count ? REPLY_EMPTY : awaited ? REPLY_IN_USE : REPLY_OK;
    port_table_reply(port_base_of(port), number, code,
                     REPLY_RESULT(.mqtt_barrier = {++m->mqtt->serial, {awaited ? awaited : m->now_ms}}),
                     (struct slice){0}, effects);
}

/* --- Copies through the subscriber's queue, which connections request below feature level 13 --- */

/* The copy takes the same lane to the queue as every retained message of the vhost, so it cannot follow a newer one.
 * Returns 1 if it is made. */
static unsigned copy_if_wanted(struct queue_machine *m, const struct mqtt_retained *kept, const struct command_mqtt *c,
                               struct effects *effects)
{
    CHECK(c->queue);
    uint64_t due_ms = kept->timer.due_ms;
    if ((due_ms && due_ms <= m->now_ms) || !mqtt_filter_matches(c->name, kept->topic)) return 0;
    struct pending_message *d = pending_create(PENDING_MQTT_COPY);
    uint32_t left_s = due_ms ? (uint32_t)((due_ms - m->now_ms + SECOND_MS - 1) / SECOND_MS) : 0;
    d->owner = c->vhost_id;
    d->details.retained_copy = mqtt_copy_value(mqtt_filter_hash(c->name), left_s);
    d->kept.content = stored_copy(m, &kept->message->content);
    pending_set_destination(d, c->vhost, slice_str(""));
    pending_set_targets(d, slice_of(&c->queue, sizeof c->queue));
    ledger_accept(m, NULL, 1);
    pending_submit(m, d, effects);
    return 1;
}

static struct slice literal_prefix(struct slice filter)
{
    size_t size = 0;
    while (size < filter.size && filter.data[size] != '+' && filter.data[size] != '#') size++;
    return slice_of(filter.data, size);
}

/* Returns the topic to continue after, or nothing at the end. */
static struct slice fetch(struct queue_machine *m, const struct mqtt_vhost *v, const struct command_mqtt *c,
                          struct effects *effects)
{
    CHECK(mqtt_filter_is_valid(c->name));
    struct slice prefix = literal_prefix(c->name);
    bool has_wildcard = prefix.size < c->name.size;
    size_t copies = 0;
    /* One topic can match without beginning with the prefix: the parent of a `#`. */
    struct slice single = has_wildcard && prefix.size ? slice_of(prefix.data, prefix.size - 1) : prefix;
    const struct mqtt_retained *kept = c->data.size ? NULL : find(v, single);
    if (kept) copies += copy_if_wanted(m, kept, c, effects);
    if (!has_wildcard) return (struct slice){0};
    struct sorted_cursor at = c->data.size ? mqtt_retained_after(v, c->data) : sorted_set_seek(&v->retained, prefix);
    for (size_t examined = 1; (kept = mqtt_retained_next(v, &at)) && split_begins_with(kept->topic, prefix);
         examined++) {
        copies += copy_if_wanted(m, kept, c, effects);
        if (copies >= bound_or(m->bounds.due_per_entry, MQTT_FETCH_COPIES_MAX) || examined == MQTT_FETCH_EXAMINED_MAX)
            return kept->topic;
    }
    return (struct slice){0};
}

void mqtt_retained_fetch(struct queue_machine *m, struct machine_port *port, uint64_t number,
                         const struct command_mqtt *c, struct effects *effects)
{
    const struct mqtt_vhost *v = mqtt_vhost_find(m, c->vhost, c->vhost_id, false);
    struct slice after = {0};
    uint8_t code = c->queue && mqtt_filter_is_valid(c->name) ? REPLY_OK : REPLY_INVALID;
    if (!code && v && v->retained_count) {
        uint64_t backlog = queue_machine_backlog_to(m, c->queue, false, MQTT_FETCH_BACKLOG_MAX);
        if (backlog >= MQTT_FETCH_BACKLOG_MAX) code = REPLY_IN_USE;
        else after = fetch(m, v, c, effects);
    }
    port_table_reply(port_base_of(port), number, code, NO_RESULT, after, effects);
}
