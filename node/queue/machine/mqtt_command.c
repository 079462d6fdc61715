#include "node/queue/machine/mqtt_command.h"

#include "base/split.h"
#include "router/topology.h"

void command_mqtt_encode(struct chunk_writer *w, const struct command_mqtt *c)
{
    const uint64_t numbers[] = {c->packet_id, c->expiry_s,        c->will_delay_s, c->vhost_id,  c->queue,
                                c->number,    c->limits.messages, c->limits.bytes, c->generation};
    const struct slice texts[] = {c->vhost, c->name, c->user, c->data};
    size_t size = 2;
    CHECK(c->op && c->op < MQTT_OPS);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) size += buf_varint_size(numbers[i]);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) size += buf_varint_size(texts[i].size) + texts[i].size;
    chunk_writer_begin_command(w, 0, COMMAND_MQTT, size);
    buf_put_u8(&w->bytes, c->op);
    buf_put_u8(&w->bytes, c->flags);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) buf_put_varint(&w->bytes, numbers[i]);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) buf_put_counted(&w->bytes, texts[i]);
}

bool command_mqtt_decode(struct slice payload, struct command_mqtt *c)
{
    struct reader r = reader_of(payload);
    c->op = reader_u8(&r);
    c->flags = reader_u8(&r);
    c->packet_id = (uint16_t)reader_varint(&r);
    c->expiry_s = (uint32_t)reader_varint(&r);
    c->will_delay_s = (uint32_t)reader_varint(&r);
    c->vhost_id = reader_varint(&r);
    c->queue = reader_varint(&r);
    c->number = reader_varint(&r);
    c->limits.messages = reader_varint(&r);
    c->limits.bytes = reader_varint(&r);
    c->generation = reader_varint(&r);
    c->vhost = reader_counted(&r);
    c->name = reader_counted(&r);
    c->user = reader_counted(&r);
    c->data = reader_counted(&r);
    return !r.failed && !reader_left(&r) && c->op && c->op < MQTT_OPS && c->vhost.size <= UINT8_MAX;
}

struct slice mqtt_share_queue_name(struct slice filter, struct mqtt_name *space)
{
    static const char prefix[] = TOPOLOGY_MQTT_SHARE_PREFIX;
    size_t size = sizeof prefix - 1;
    split_next(&filter, '/');
    if (!filter.data || size + filter.size > sizeof space->bytes) return (struct slice){0};
    if (memchr(filter.data, '\r', filter.size) || memchr(filter.data, '\n', filter.size)) return (struct slice){0};
    memcpy(space->bytes, prefix, size);
    memcpy(space->bytes + size, filter.data, filter.size);
    return slice_of(space->bytes, size + filter.size);
}

bool mqtt_outbound_next(struct reader *r, struct mqtt_outbound *outbound)
{
    if (!r->at || !reader_left(r)) return false;
    outbound->id = reader_le16(r);
    outbound->is_qos_1 = !outbound->id;
    if (outbound->is_qos_1) outbound->id = reader_le16(r);
    outbound->place = reader_varint(r);
    return !r->failed;
}
