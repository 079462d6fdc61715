#include "node/access/audit/event.h"

#include "base/log_format.h"
#include "base/mem.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

enum { DELIVERY_MODE_PERSISTENT = 2, FIELD_SIZE_MIN = 32 /* bytes left in a line that are worth another field */ };

static struct slice copy_of(struct slice text)
{
    return slice_of(mem_slice_dup(text), text.size);
}

struct audit_event *audit_event_create(const char *name, const struct audit_actor *actor, bool audited)
{
    static const struct audit_actor broker;
    struct audit_event *e = mem_zalloc(sizeof *e);
    if (!actor) actor = &broker;
    e->name = name;
    e->audited = audited;
    e->actor.user = copy_of(actor->user.size ? actor->user : slice_str(AUDIT_INTERNAL_USER));
    e->actor.address = copy_of(actor->address);
    e->actor.protocol = actor->protocol ? actor->protocol : "";
    return e;
}

struct audit_event *audit_event_copy(const struct audit_event *e)
{
    struct audit_event *copy = audit_event_create(e->name, &e->actor, e->audited);
    copy->unconfirmed = e->unconfirmed;
    buf_put_slice(&copy->fields, buf_slice(&e->fields));
    return copy;
}

void audit_event_destroy(struct audit_event *e)
{
    if (!e) return;
    mem_free((void *)e->actor.user.data);
    mem_free((void *)e->actor.address.data);
    buf_close(&e->fields);
    mem_free(e);
}

void audit_event_put(struct audit_event *e, const char *key, struct slice text)
{
    char description[FIELD_SIZE_MIN];
    if (text.size > AUDIT_VALUE_SIZE_MAX)
        text = slice_of(description, log_format(description, sizeof description, "(%zu bytes)", text.size));
    amqp_table_put_string(&e->fields, key, text);
}

/* A zero byte would end the text early, and make one name look like another. */
static const char *as_string(struct buf *scratch, struct slice text)
{
    buf_clear(scratch);
    for (size_t i = 0; i < text.size; i++) buf_put_u8(scratch, text.data[i] ? text.data[i] : ' ');
    buf_put_u8(scratch, 0);
    return (const char *)scratch->data;
}

static void put_array(struct buf *text, struct slice items)
{
    struct amqp_value item;
    for (struct reader r = reader_of(items); amqp_array_next(&r, &item);) {
        if (item.type != 'S') continue;
        if (text->size) buf_put_u8(text, ',');
        buf_put_slice(text, item.bytes);
    }
}

static size_t format_field(char *line, size_t size, struct slice key, const struct amqp_value *value)
{
    const char *name = (const char *)key.data;
    int name_size = (int)key.size;
    int64_t integer;
    if (size < key.size + FIELD_SIZE_MIN) return 0;
    if (value->type == 't')
        return log_format(line, size, " %.*s=%s", name_size, name, value->boolean ? "true" : "false");
    if (amqp_value_integer(value, &integer))
        return log_format(line, size, " %.*s=%lld", name_size, name, (long long)integer);
    struct buf text = {0}, scratch = {0};
    if (value->type == 'S') buf_put_slice(&text, value->bytes);
    if (value->type == 'F') amqp_table_print(&text, value->bytes);
    if (value->type == 'A') put_array(&text, value->bytes);
    size_t used = log_format(line, size, " %.*s=\"%s\"", name_size, name, as_string(&scratch, buf_slice(&text)));
    buf_close(&text);
    buf_close(&scratch);
    return used;
}

void audit_event_line(const struct audit_event *e, char *line, size_t size)
{
    const struct audit_actor *actor = &e->actor;
    struct buf scratch = {0};
    struct amqp_value value;
    struct slice key;
    size_t used =
        log_format(line, size, "audit %s by=\"%s\" source=\"%.*s\" protocol=\"%s\"%s", e->name,
                   as_string(&scratch, actor->user), (int)actor->address.size, (const char *)actor->address.data,
                   actor->protocol, e->unconfirmed ? " result=unknown" : "");
    for (struct reader r = reader_of(buf_slice(&e->fields)); amqp_table_next(&r, &key, &value);)
        used += format_field(line + used, size - used, key, &value);
    buf_close(&scratch);
}

void audit_event_properties(const struct audit_event *e, const char *node, uint64_t at_ms, struct buf *properties)
{
    struct buf headers = {0};
    buf_put_slice(&headers, buf_slice(&e->fields));
    amqp_table_put_string(&headers, "user_who_performed_action", e->actor.user);
    if (e->actor.address.size) amqp_table_put_string(&headers, "source_address", e->actor.address);
    amqp_table_put_string(&headers, "node", slice_str(node));
    amqp_table_put_integer(&headers, "timestamp_in_ms", (int64_t)at_ms);
    struct amqp_properties p = {.flags = AMQP_HAS_HEADERS | AMQP_HAS_DELIVERY_MODE | AMQP_HAS_TIMESTAMP,
                                .headers = buf_slice(&headers),
                                .delivery_mode = DELIVERY_MODE_PERSISTENT,
                                .timestamp = at_ms / 1000};
    amqp_properties_encode(properties, &p);
    buf_close(&headers);
}
