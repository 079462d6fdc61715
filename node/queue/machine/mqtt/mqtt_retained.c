/* A vhost's retained messages. They are sorted by topic, so a filter is compared only with the topics that begin with
 * its text before the first wildcard. */
#include "base/mem.h"
#include "node/protocols/mqtt/codec/topic.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/queues/queues.h"

enum { SECOND_MS = 1000 };

/* Sets *at to the index at which the topic is or belongs. */
static bool locate(const struct mqtt_vhost *v, struct slice topic, size_t *at)
{
    *at = 0;
    for (size_t high = v->retained_count; *at < high;) {
        size_t middle = *at + (high - *at) / 2;
        if (slice_compare(v->retained[middle]->topic, topic) < 0) *at = middle + 1;
        else high = middle;
    }
    return *at < v->retained_count && slice_equal(v->retained[*at]->topic, topic);
}

bool mqtt_retained_fits(const struct mqtt_vhost *v, struct slice topic, uint64_t size,
                        struct mqtt_retained_limits limits)
{
    size_t at;
    if (!v) return limits.messages && size <= limits.bytes;
    if (!locate(v, topic, &at)) return v->retained_count < limits.messages && v->retained_bytes + size <= limits.bytes;
    uint64_t replaced = v->retained[at]->message->content.size;
    return size <= replaced || v->retained_bytes - replaced + size <= limits.bytes;
}

struct mqtt_retained *mqtt_retained_create(struct mqtt_vhost *v, struct slice topic, uint64_t serial)
{
    size_t at;
    CHECK(topic.size);
    CHECK(!locate(v, topic, &at));
    struct mqtt_retained *kept = mem_zalloc(sizeof *kept + topic.size);
    kept->timer = (struct mqtt_timer){.serial = serial, .vhost = v};
    kept->topic = slice_of(memcpy(kept + 1, topic.data, topic.size), topic.size);
    kept->message = mem_zalloc(sizeof *kept->message);
    v->retained = (struct mqtt_retained **)mem_grow((void *)v->retained, &v->retained_capacity, v->retained_count + 1,
                                                    sizeof(struct mqtt_retained *));
    memmove((void *)&v->retained[at + 1], (void *)&v->retained[at],
            (v->retained_count++ - at) * sizeof(struct mqtt_retained *));
    v->retained[at] = kept;
    return kept;
}

bool mqtt_retained_exists(const struct mqtt_vhost *v, struct slice topic)
{
    return locate(v, topic, &(size_t){0});
}

void mqtt_retained_remove(struct queue_machine *m, struct mqtt_vhost *v, struct slice topic, enum removal_reason reason)
{
    size_t at;
    if (!locate(v, topic, &at)) return;
    struct mqtt_retained *kept = v->retained[at];
    memmove((void *)&v->retained[at], (void *)&v->retained[at + 1],
            (--v->retained_count - at) * sizeof(struct mqtt_retained *));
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
        for (size_t i = v->retained_count; i-- > 0;) {
            if (!content_range_has(range, v->retained[i]->timer.serial)) continue;
            mqtt_retained_remove(m, v, v->retained[i]->topic, REMOVED_DAMAGED);
            removed++;
        }
        mqtt_vhost_release(m, v);
    }
    return removed;
}

/* --- Copies for a new subscription --- */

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

static bool begins_with(struct slice topic, struct slice prefix)
{
    return topic.size >= prefix.size && slice_equal(slice_of(topic.data, prefix.size), prefix);
}

/* Returns the topic to continue after, or nothing at the end. */
static struct slice fetch(struct queue_machine *m, const struct mqtt_vhost *v, const struct command_mqtt *c,
                          struct effects *effects)
{
    CHECK(mqtt_filter_is_valid(c->name));
    struct slice prefix = literal_prefix(c->name);
    bool has_wildcard = prefix.size < c->name.size;
    size_t at, copies = 0;
    /* One topic can match without beginning with the prefix: the parent of a `#`. */
    struct slice single = has_wildcard && prefix.size ? slice_of(prefix.data, prefix.size - 1) : prefix;
    if (!c->data.size && locate(v, single, &at)) copies += copy_if_wanted(m, v->retained[at], c, effects);
    if (!has_wildcard) return (struct slice){0};
    if (locate(v, c->data.size ? c->data : prefix, &at) && c->data.size) at++;
    for (size_t examined = 1; at < v->retained_count && begins_with(v->retained[at]->topic, prefix); at++, examined++) {
        copies += copy_if_wanted(m, v->retained[at], c, effects);
        if (copies >= bound_or(m->bounds.due_per_entry, MQTT_FETCH_COPIES_MAX) || examined == MQTT_FETCH_EXAMINED_MAX)
            return v->retained[at]->topic;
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
    port_table_reply(port_base_of(port), number, code, 0, 0, after, effects);
}
