#include "node/protocols/common/log_filter.h"

#include <stddef.h>
#include <stdio.h>

#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/queue/machine/log_filter.h"
#include "router/route.h"

/* --- properties --- */

#define PREFIX "properties."
#define TEXT(flag, member)                                             \
    {                                                                  \
        flag, offsetof(struct amqp_properties, member), PREFIX #member \
    }

static bool names_properties(const struct table_value *table)
{
    struct reader r = reader_of(table->bytes);
    struct table_value value;
    struct slice name;
    while (table->type == 'F' && table_next(&r, &name, &value))
        if (name.size > sizeof PREFIX - 1 && !memcmp(name.data, PREFIX, sizeof PREFIX - 1)) return true;
    return false;
}

static void put_properties(struct buf *table, const struct amqp_properties *p)
{
    static const struct {
        uint16_t flag;
        size_t offset;
        const char *name;
    } texts[] = {
        TEXT(AMQP_HAS_CONTENT_TYPE, content_type),
        TEXT(AMQP_HAS_CONTENT_ENCODING, content_encoding),
        TEXT(AMQP_HAS_CORRELATION_ID, correlation_id),
        TEXT(AMQP_HAS_REPLY_TO, reply_to),
        TEXT(AMQP_HAS_EXPIRATION, expiration),
        TEXT(AMQP_HAS_MESSAGE_ID, message_id),
        TEXT(AMQP_HAS_TYPE, type),
        TEXT(AMQP_HAS_USER_ID, user_id),
        TEXT(AMQP_HAS_APP_ID, app_id),
        TEXT(AMQP_HAS_CLUSTER_ID, cluster_id),
    };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        const struct slice *text = (const void *)((const char *)p + texts[i].offset);
        if (p->flags & texts[i].flag) amqp_table_put_string(table, texts[i].name, *text);
    }
    if (p->flags & AMQP_HAS_DELIVERY_MODE) amqp_table_put_integer(table, PREFIX "delivery_mode", p->delivery_mode);
    if (p->flags & AMQP_HAS_PRIORITY) amqp_table_put_integer(table, PREFIX "priority", p->priority);
    if (p->flags & AMQP_HAS_TIMESTAMP) amqp_table_put_timestamp(table, PREFIX "timestamp", p->timestamp);
}

struct slice log_filter_see(const struct log_filter *f, struct slice properties, struct buf *space)
{
    struct amqp_properties p;
    if (amqp_properties_decode(properties, &p)) return (struct slice){0};
    if (!f->properties) return p.headers;
    buf_clear(space);
    buf_put_slice(space, p.headers);
    put_properties(space, &p);
    return buf_slice(space);
}

/* --- arguments --- */

static const char unsound[] = "expected a string, an array of strings or a table of headers";

static bool are_texts(const struct table_value *v)
{
    struct reader r = reader_of(v->bytes);
    struct table_value item;
    size_t count = 0;
    for (; table_item(&r, &item); count++)
        if (item.type != 'S') return false;
    return count && !r.failed;
}

/* NULL: it is one. */
static const char *why_no_filter(const struct table_value *v, char why[LOG_FILTER_WHY_MAX])
{
    struct topology_result refusal = {0};
    if (v->type == 'S' || (v->type == 'A' && are_texts(v))) return NULL;
    if (v->type != 'F') return unsound;
    if (route_headers_may_match(v->bytes, &refusal)) return NULL;
    const char *words = strstr(refusal.text, " - ");
    snprintf(why, LOG_FILTER_WHY_MAX, "%s", words ? words + 3 : refusal.text);
    return why;
}

bool log_filter_read(struct slice arguments, struct log_filter *f, const char **key, char why[LOG_FILTER_WHY_MAX])
{
    struct table_value v;
    *f = (struct log_filter){0};
    *key = "x-stream-filter";
    if (table_find(arguments, slice_str(*key), &v)) f->tags = v;
    if (f->tags.type && f->tags.type != 'S' && f->tags.type != 'A') {
        snprintf(why, LOG_FILTER_WHY_MAX, "invalid_filter");
        return false;
    }
    f->unfiltered = table_find(arguments, slice_str("x-stream-match-unfiltered"), &v) && v.type == 't' && v.integer;
    *key = "x-filter";
    if (!table_find(arguments, slice_str(*key), &v)) return true;
    f->another = v;
    f->properties = names_properties(&v);
    const char *wrong = why_no_filter(&f->another, why);
    if (wrong && wrong != why) snprintf(why, LOG_FILTER_WHY_MAX, "%s", wrong);
    return !wrong;
}

/* --- messages --- */

static bool has_tag(const struct table_value *wanted, struct slice tag)
{
    if (wanted->type == 'S') return slice_equal(wanted->bytes, tag);
    struct reader r = reader_of(wanted->bytes);
    struct table_value item;
    while (table_item(&r, &item))
        if (item.type == 'S' && slice_equal(item.bytes, tag)) return true;
    return false;
}

bool log_filter_takes(const struct log_filter *f, struct slice headers, bool hidden)
{
    struct table_value tag;
    if (!f->tags.type && !f->another.type) return true;
    if (f->another.type == 'F' && !route_headers_match(f->another.bytes, headers)) return false;
    if (!f->tags.type && f->another.type == 'F') return true;
    bool tagged = table_find(headers, slice_str("x-stream-filter-value"), &tag) && tag.type == 'S';
    bool unfiltered = f->unfiltered && (!tagged || !tag.bytes.size); /* As in RabbitMQ, an empty tag counts as none. */
    if (f->tags.type && !unfiltered && !(tagged ? has_tag(&f->tags, tag.bytes) : hidden)) return false;
    return !f->another.type || f->another.type == 'F' || (tagged && has_tag(&f->another, tag.bytes));
}

static bool may_have(const uint64_t bits[2], struct slice tag)
{
    uint64_t wanted[2] = {0};
    log_filter_add(wanted, tag);
    return log_filter_may_have(bits, wanted);
}

static bool may_have_any(const uint64_t bits[2], const struct table_value *wanted)
{
    if (wanted->type == 'S') return may_have(bits, wanted->bytes);
    struct reader r = reader_of(wanted->bytes);
    struct table_value item;
    while (table_item(&r, &item))
        if (item.type == 'S' && may_have(bits, item.bytes)) return true;
    return false;
}

bool log_filter_fits(const struct log_filter *f, const uint64_t bits[2], bool some_untagged)
{
    bool unfiltered = f->unfiltered && (some_untagged || may_have(bits, slice_str("")));
    if (f->tags.type && !unfiltered && !may_have_any(bits, &f->tags)) return false;
    return !f->another.type || f->another.type == 'F' || may_have_any(bits, &f->another);
}
