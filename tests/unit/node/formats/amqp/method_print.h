/* Prints a method on one line, such as "basic.ack delivery_tag=3 multiple=true". Passwords are left out. */
#ifndef WARREN_TESTS_UNIT_NODE_FORMATS_AMQP_METHOD_PRINT_H
#define WARREN_TESTS_UNIT_NODE_FORMATS_AMQP_METHOD_PRINT_H

#include "node/formats/amqp/method.h"
#include "node/formats/amqp/method_internal.h"
#include "node/formats/message/table.h"

static inline void amqp_text_print(struct buf *b, struct slice s)
{
    buf_put_u8(b, '"');
    for (size_t i = 0; i < s.size; i++) {
        uint8_t c = s.data[i];
        if (c >= ' ' && c < 0x7f && c != '"' && c != '\\') buf_put_u8(b, c);
        else buf_printf(b, "\\x%02x", c);
    }
    buf_put_u8(b, '"');
}

static inline void amqp_method_print(struct buf *b, const struct amqp_method *m)
{
    const struct amqp_method_description *d = amqp_method_describe(amqp_method_number(m));
    if (!d) {
        buf_printf(b, "%u.%u", m->class_id, m->method_id);
        return;
    }
    buf_printf(b, "%s", d->name);
    for (const struct amqp_field *f = d->fields; f && f->name; f++) {
        const void *in = (const char *)m + f->offset;
        buf_printf(b, " %s=", f->name);
        switch ((enum amqp_field_type)f->type) {
        case AMQP_FIELD_OCTET:
            buf_printf(b, "%u", *(const uint8_t *)in);
            break;
        case AMQP_FIELD_SHORT:
            buf_printf(b, "%u", *(const uint16_t *)in);
            break;
        case AMQP_FIELD_LONG:
            buf_printf(b, "%u", *(const uint32_t *)in);
            break;
        case AMQP_FIELD_LONGLONG:
            buf_printf(b, "%llu", (unsigned long long)*(const uint64_t *)in);
            break;
        case AMQP_FIELD_BIT:
            buf_printf(b, "%s", *(const bool *)in ? "true" : "false");
            break;
        case AMQP_FIELD_SHORTSTR:
        case AMQP_FIELD_LONGSTR:
            amqp_text_print(b, *(const struct slice *)in);
            break;
        case AMQP_FIELD_SECRET:
            buf_printf(b, "***");
            break;
        case AMQP_FIELD_TABLE:
            amqp_table_print(b, *(const struct slice *)in);
            break;
        }
    }
}

#endif
