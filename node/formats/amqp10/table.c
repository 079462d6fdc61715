#include "node/formats/amqp10/table.h"

#include "node/formats/amqp10/content_internal.h"
#include "node/formats/message/table.h"

bool amqp10_table_from_map(struct buf *table, struct slice items)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    while (amqp10_next(&r, &key) && amqp10_next(&r, &value)) {
        if ((key.type != AMQP10_STRING && key.type != AMQP10_SYMBOL) || key.bytes.size > UINT8_MAX) return false;
        amqp10_header_put(table, key.bytes, &value);
    }
    return !amqp_table_validate(buf_slice(table));
}

void amqp10_table_to_map(struct buf *out, struct slice table)
{
    amqp10_header_value_put(out, &(struct amqp_value){.type = 'F', .bytes = table});
}
