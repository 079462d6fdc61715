#include "node/sites/links/shovel/progress.h"

#include <stdio.h>

#include "base/hash.h"
#include "node/formats/message/table.h"
#include "router/json.h"

static uint64_t add_text(uint64_t hash, const char *text)
{
    return text ? hash_bytes(text, strlen(text), hash) : hash_u64(hash);
}

/* Progress belongs to a source and a destination. It outlasts changes of passwords, ports, rates and the like, and
 * further addresses in a list. */
static json_int_t route_of(const struct shovel_definition *d)
{
    const struct client_uri *from = &d->src_uris.uris[0], *to = &d->dest_uris.uris[0];
    const char *const texts[] = {from->host, from->vhost, d->src_queue,  d->src_exchange,
                                 to->host,   to->vhost,   d->dest_queue, d->dest_exchange};
    uint64_t hash = 0;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) hash = add_text(hash, texts[i]);
    if (d->src_address) hash = add_text(hash, d->src_address);
    if (d->dest_address) hash = add_text(hash, d->dest_address);
    return (json_int_t)(hash >> 1);
}

/* The source by its name alone, because a broker can have several addresses. */
static json_int_t source_of(const struct shovel_definition *d)
{
    return (json_int_t)(add_text(add_text(add_text(0, d->src_uris.uris[0].vhost), d->src_queue), d->src_address) >> 1);
}

static json_int_t host_of(const struct client_uri *uri)
{
    return (json_int_t)(add_text(0, uri->host) >> 1);
}

/* Where the consumer's arguments start the stream. */
static json_int_t start_of(const struct shovel_definition *d)
{
    struct buf start = {0};
    struct amqp_value value;
    struct slice arguments = buf_slice(&d->src_consumer_args);
    if (amqp_table_find(arguments, "x-replay-from", &value) || amqp_table_find(arguments, "x-stream-offset", &value))
        amqp_array_put_value(&start, &value);
    uint64_t hash = start.size ? hash_slice(buf_slice(&start)) : 0;
    buf_close(&start);
    return (json_int_t)(hash >> 1);
}

/* Returns a hash of the consumer's arguments if they have a filter, or else 0. */
static json_int_t filter_of(const struct shovel_definition *d)
{
    struct stream_source source;
    stream_source_init(&source, buf_slice(&d->src_consumer_args));
    return source.filtered ? (json_int_t)(hash_slice(buf_slice(&d->src_consumer_args)) >> 1) : 0;
}

static json_int_t limit_of(const struct shovel_definition *d)
{
    return d->delete_after == SHOVEL_COUNT ? d->delete_after_count : -1 - (json_int_t)d->delete_after;
}

/* Leaves `*number` alone unless the object has the member `key`, and its member `setting` equals `expected`. */
static bool read_part(const json_t *o, const char *setting, json_int_t expected, const char *key, uint64_t *number)
{
    const json_t *value = json_object_get(o, key);
    if (json_integer_value(json_object_get(o, setting)) != expected || !json_is_integer(value)) return false;
    *number = (uint64_t)json_integer_value(value);
    return true;
}

/* --- Positions: one for each stream that the shovel has read --- */

static json_int_t number_of(const json_t *o, const char *key)
{
    return json_integer_value(json_object_get(o, key));
}

/* Returns a new array, with the latest position first. That one is a part of the stored object itself. */
static json_t *positions_of(const json_t *stored)
{
    static const char *const keys[] = {"route",  "source", "host",    "start", "began",       "offset",
                                       "stream", "fork",   "restart", "seen",  "fingerprint", "filter"};
    json_t *positions = json_array(), *latest = json_object();
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++)
        json_object_set(latest, keys[i], json_object_get(stored, keys[i]));
    if (json_object_get(latest, "start")) json_array_append(positions, latest);
    json_decref(latest);
    json_array_extend(positions, json_object_get(stored, "former"));
    return positions;
}

static bool is_in_source(const json_t *position, const struct shovel_definition *d)
{
    if (number_of(position, "route") == route_of(d)) return true;
    for (size_t i = 0; i < d->src_uris.count; i++)
        if (number_of(position, "host") == host_of(&d->src_uris.uris[i]))
            return number_of(position, "source") == source_of(d);
    return false;
}

/* A start that is relative to the present would skip what has not been copied yet. */
static bool start_would_skip(const json_t *position, const struct shovel_definition *d)
{
    struct stream_source wanted;
    stream_source_init(&wanted, buf_slice(&d->src_consumer_args));
    bool is_unchanged = number_of(position, "start") == start_of(d);
    return !wanted.named && (wanted.starts_next || (is_unchanged && (wanted.starts_last || wanted.age_ms)));
}

static bool continues_at(const json_t *position, const struct shovel_definition *d)
{
    if (number_of(position, "route") == route_of(d) && number_of(position, "start") == start_of(d)) return true;
    return is_in_source(position, d) && start_would_skip(position, d);
}

static void read_position(struct shovel_progress *p, const json_t *position)
{
    p->has_offset = json_object_get(position, "offset") != NULL;
    p->offset = (uint64_t)number_of(position, "offset");
    p->began_ms = (uint64_t)number_of(position, "began");
    p->stream_id = (uint64_t)number_of(position, "stream");
    p->fork_id = (uint64_t)number_of(position, "fork");
    p->restart_id = (uint64_t)number_of(position, "restart");
    p->fingerprint.next_offset = (uint64_t)number_of(position, "seen");
    p->fingerprint.hash = (uint64_t)number_of(position, "fingerprint");
}

/* An unknown host may be the same broker or another one, and versions before 1.0 did not record the source at all. In
 * such doubt the shovel reads the whole stream. */
static void find_position(struct shovel_progress *p, const json_t *stored, const struct shovel_definition *d)
{
    json_t *positions = positions_of(stored);
    for (size_t i = 0; i < json_array_size(positions); i++) {
        const json_t *position = json_array_get(positions, i);
        if (continues_at(position, d)) {
            read_position(p, position);
            /* Another filter may leave out the message that the fingerprint stands for. */
            if (filter_of(d) && number_of(position, "filter") != filter_of(d))
                p->fingerprint = (struct stream_fingerprint){0};
            break;
        }
        bool is_unnamed = i == 0 && json_object_get(position, "offset") && !json_object_get(position, "source");
        if ((is_unnamed || number_of(position, "source") == source_of(d)) && start_would_skip(position, d))
            p->has_offset = true;
    }
    json_decref(positions);
}

static void put_former_positions(json_t *o, const char *text, bool has_offset, const struct shovel_definition *d)
{
    json_t *stored = text ? json_of(slice_str(text), NULL) : NULL;
    json_t *positions = positions_of(stored), *former = json_array();
    for (size_t i = 0; i < json_array_size(positions) && json_array_size(former) < PROGRESS_FORMER_MAX; i++) {
        json_t *position = json_array_get(positions, i);
        bool is_replaced = has_offset ? is_in_source(position, d) : continues_at(position, d);
        if (!is_replaced) json_array_append(former, position);
    }
    if (json_array_size(former)) json_object_set(o, "former", former);
    json_decref(former);
    json_decref(positions);
    json_decref(stored);
}

/* --- The stored value --- */

void shovel_progress_read(struct shovel_progress *p, const char *text, const struct shovel_definition *d)
{
    json_t *o = text ? json_of(slice_str(text), NULL) : NULL;
    *p = (struct shovel_progress){.serial = (uint64_t)json_integer_value(json_object_get(o, "serial")),
                                  .remaining = PROGRESS_UNLIMITED};
    if (o && json_integer_value(json_object_get(o, "route")) == route_of(d)) {
        bool has_same_duration = number_of(o, "duration") == d->delete_after_duration_s;
        if (d->delete_after != SHOVEL_NEVER || has_same_duration) read_part(o, "limit", limit_of(d), "remaining", &p->remaining);
        read_part(o, "duration", d->delete_after_duration_s, "ends", &p->ends_ms);
        read_part(o, "duration", d->delete_after_duration_s, "backup", &p->backup_ms);
        p->clock_id = (uint64_t)json_integer_value(json_object_get(o, "clock"));
        p->wall_ms = (uint64_t)json_integer_value(json_object_get(o, "saved"));
    }
    find_position(p, o, d);
    for (size_t i = 0; i < PROGRESS_QUEUES_MAX; i++) {
        const char *queue = json_string_value(json_array_get(json_object_get(o, "queues"), i));
        if (queue) snprintf(p->queues[i], sizeof p->queues[i], "%s", queue);
    }
    json_decref(o);
}

char *shovel_progress_text(const struct shovel_progress *p, const char *stored, const struct shovel_definition *d,
                           const char *vhost, const char *name)
{
    json_t *o = json_object();
    if (*vhost) json_object_set_new(o, "vhost", json_string(vhost));
    json_object_set_new(o, "name", json_string(name));
    json_set_u64(o, "serial", p->serial);
    json_set_u64(o, "route", (uint64_t)route_of(d));
    if (p->remaining != PROGRESS_UNLIMITED) {
        json_set_u64(o, "limit", (uint64_t)limit_of(d));
        json_set_u64(o, "remaining", p->remaining);
    }
    if (p->ends_ms) {
        json_set_u64(o, "duration", (uint64_t)d->delete_after_duration_s);
        json_set_u64(o, "ends", p->ends_ms);
        if (p->backup_ms) json_set_u64(o, "backup", p->backup_ms);
    }
    if (p->has_offset || p->began_ms) {
        json_set_u64(o, "start", (uint64_t)start_of(d));
        json_set_u64(o, "source", (uint64_t)source_of(d));
        json_set_u64(o, "host", (uint64_t)host_of(&d->src_uris.uris[0]));
    }
    if (p->began_ms) json_set_u64(o, "began", p->began_ms);
    if (p->clock_id && (p->ends_ms || p->began_ms)) {
        json_set_u64(o, "clock", p->clock_id);
        json_set_u64(o, "saved", p->wall_ms);
    }
    if (p->has_offset) {
        json_set_u64(o, "offset", p->offset);
        json_set_u64(o, "stream", p->stream_id);
        if (p->fork_id) json_set_u64(o, "fork", p->fork_id);
        if (p->restart_id) json_set_u64(o, "restart", p->restart_id);
    }
    if (p->has_offset && p->fingerprint.next_offset) {
        json_set_u64(o, "seen", p->fingerprint.next_offset);
        json_set_u64(o, "fingerprint", p->fingerprint.hash);
        if (filter_of(d)) json_set_u64(o, "filter", (uint64_t)filter_of(d));
    }
    if (*p->queues[0]) json_object_set_new(o, "queues", json_array());
    for (size_t i = 0; i < PROGRESS_QUEUES_MAX && *p->queues[i]; i++)
        json_array_append_new(json_object_get(o, "queues"), json_string(p->queues[i]));
    put_former_positions(o, stored, p->has_offset, d);
    char *text = json_dumps(o, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
    return text;
}
