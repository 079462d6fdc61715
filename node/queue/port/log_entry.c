#include "node/queue/port/log_entry.h"

#include "node/formats/amqp10/content.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

void log_entry_put(struct buf *entries, struct buf *originals, uint32_t place, const struct content *c)
{
    size_t from = entries->size;
    struct amqp10_content content = {c->exchange, c->routing_key, c->properties, c->body, c->envelope};
    buf_put_be32(entries, 0);
    unsigned differs = amqp10_content_put(entries, &content);
    buf_set_be32(entries, from, (uint32_t)(entries->size - from - 4));
    if (!differs) return;
    buf_put_varint(originals, place);
    buf_put_counted(originals, c->properties);
}

struct slice log_entry_value(struct slice properties)
{
    struct amqp_properties_brief brief;
    struct slice value = {0};
    if (amqp_properties_brief(properties, &brief) || !brief.headers.size) return (struct slice){0};
    return amqp_table_find_string(brief.headers, "x-stream-filter-value", &value) ? value : (struct slice){0};
}
