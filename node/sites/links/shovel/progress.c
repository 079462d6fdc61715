#include "node/sites/links/shovel/progress.h"

#include "base/hash.h"
#include "node/formats/message/table.h"
#include "node/sites/links/bridge/stream_source.h"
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

static void read_position(struct shovel_progress *p, const json_t *o, json_int_t start)
{
    read_part(o, "start", start, "stream", &p->stream_id);
    read_part(o, "start", start, "fork", &p->fork_id);
    read_part(o, "start", start, "restart", &p->restart_id);
    p->has_offset = read_part(o, "start", start, "offset", &p->offset);
}

/* After a change of the definition, a start that is relative to the present would skip what has not been copied yet. An
 * unknown host may be another broker, where the offset means nothing, so the shovel reads the whole stream there. */
static void inherit_position(struct shovel_progress *p, const json_t *o, const struct shovel_definition *d)
{
    struct stream_source wanted;
    stream_source_init(&wanted, buf_slice(&d->src_consumer_args));
    json_int_t start = json_integer_value(json_object_get(o, "start"));
    bool is_relative = wanted.starts_next || (start == start_of(d) && (wanted.starts_last || wanted.age_ms));
    if (!is_relative || wanted.named || json_integer_value(json_object_get(o, "source")) != source_of(d)) return;
    p->has_offset = true;
    for (size_t i = 0; i < d->src_uris.count; i++)
        if (json_integer_value(json_object_get(o, "host")) == host_of(&d->src_uris.uris[i])) read_position(p, o, start);
}

void shovel_progress_read(struct shovel_progress *p, const char *text, const struct shovel_definition *d)
{
    json_t *o = text ? json_of(slice_str(text), NULL) : NULL;
    *p = (struct shovel_progress){.serial = (uint64_t)json_integer_value(json_object_get(o, "serial")),
                                  .remaining = PROGRESS_UNLIMITED};
    if (o && json_integer_value(json_object_get(o, "route")) == route_of(d)) {
        read_part(o, "limit", limit_of(d), "remaining", &p->remaining);
        read_part(o, "duration", d->delete_after_duration_s, "ends", &p->ends_ms);
        read_part(o, "duration", d->delete_after_duration_s, "backup", &p->backup_ms);
        read_part(o, "start", start_of(d), "began", &p->began_ms);
        p->clock_id = (uint64_t)json_integer_value(json_object_get(o, "clock"));
        p->wall_ms = (uint64_t)json_integer_value(json_object_get(o, "saved"));
        read_position(p, o, start_of(d));
    }
    if (o && !p->has_offset) inherit_position(p, o, d);
    json_decref(o);
}

char *shovel_progress_text(const struct shovel_progress *p, const struct shovel_definition *d, const char *vhost,
                           const char *name)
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
    if (p->has_offset || p->began_ms) json_set_u64(o, "start", (uint64_t)start_of(d));
    if (p->began_ms) json_set_u64(o, "began", p->began_ms);
    if (p->clock_id && (p->ends_ms || p->began_ms)) {
        json_set_u64(o, "clock", p->clock_id);
        json_set_u64(o, "saved", p->wall_ms);
    }
    if (p->has_offset) {
        json_set_u64(o, "offset", p->offset);
        json_set_u64(o, "source", (uint64_t)source_of(d));
        json_set_u64(o, "host", (uint64_t)host_of(&d->src_uris.uris[0]));
        json_set_u64(o, "stream", p->stream_id);
        if (p->fork_id) json_set_u64(o, "fork", p->fork_id);
        if (p->restart_id) json_set_u64(o, "restart", p->restart_id);
    }
    char *text = json_dumps(o, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
    return text;
}
