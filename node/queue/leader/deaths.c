#include "node/queue/leader/deaths.h"

#include "base/split.h"
#include "node/formats/message/table.h"

enum { DEATHS_GROUPED_MAX = 256 /* entries that are compared with each other; RabbitMQ never writes so many */ };

static struct slice deaths_of(struct slice headers)
{
    struct amqp_value v;
    if (amqp_table_find(headers, "x-death", &v) && v.type == 'A') return v.bytes;
    return (struct slice){0};
}

/* Some clients send text back as bytes. */
static struct slice text_of(struct slice entry, const char *key)
{
    struct amqp_value v;
    if (amqp_table_find(entry, key, &v) && (v.type == 'S' || v.type == 'x')) return v.bytes;
    return (struct slice){0};
}

static bool entry_is(struct slice entry, struct slice queue, struct slice reason)
{
    return slice_equal(text_of(entry, "queue"), queue) && slice_equal(text_of(entry, "reason"), reason);
}

struct slice deaths_latest_queue(struct slice headers)
{
    struct amqp_value deaths, latest;
    if (!amqp_table_find(headers, "x-death", &deaths) || deaths.type != 'A') return (struct slice){0};
    struct reader r = reader_of(deaths.bytes);
    return amqp_array_next(&r, &latest) && latest.type == 'F' ? text_of(latest.bytes, "queue") : (struct slice){0};
}

/* --- counts --- */

/* Digits count, too: some clients make text of all headers. */
static bool count_of(struct slice entry, int64_t *count)
{
    if (amqp_table_find_integer(entry, "count", count)) return true;
    struct slice text = text_of(entry, "count");
    return text.size && text.size <= 18 && split_decimal(text, INT64_MAX, (uint64_t *)count);
}

static void put_count(struct buf *b, int64_t count)
{
    amqp_table_put_value(b, slice_str("count"), &(struct amqp_value){.type = 'l', .integer = count});
}

static void put_with_count(struct buf *b, struct slice entry, int64_t count)
{
    put_count(b, count);
    amqp_table_put_without(b, entry, "count");
}

/* --- entries --- */

struct group {
    struct slice first; /* data NULL: there is none */
    int64_t size;       /* old versions of RabbitMQ wrote an entry for each death, without a count */
    size_t at;          /* of the first among all items */
};

static struct group group_of(struct slice deaths, struct slice queue, struct slice reason)
{
    struct group g = {0};
    struct reader r = reader_of(deaths);
    struct amqp_value v;
    for (size_t at = 0; amqp_array_next(&r, &v); at++) {
        if (v.type != 'F' || !entry_is(v.bytes, queue, reason)) continue;
        if (!g.size++) g.first = v.bytes, g.at = at;
    }
    return g;
}

static size_t items_in(struct slice deaths)
{
    struct reader r = reader_of(deaths);
    struct amqp_value v;
    size_t items = 0;
    while (amqp_array_next(&r, &v)) items++;
    return items;
}

/* An entry without a count stands for as many deaths as there are entries like it; alone, RabbitMQ takes it for none. */
static int64_t counted_before(const struct group *g, size_t items)
{
    int64_t count = 0;
    if (g->size && !count_of(g->first, &count) && items > 1) count = g->size;
    return count < INT64_MAX ? count : INT64_MAX - 1; /* A client can send any count, and one more is added. */
}

static void put_routing_keys(struct buf *b, const struct death_event *e)
{
    size_t at = amqp_table_open_array(b, "routing-keys");
    amqp_array_put_string(b, e->message->routing_key);
    struct amqp_value cc;
    if (amqp_table_find(e->headers, "CC", &cc) && cc.type == 'A') {
        struct reader r = reader_of(cc.bytes);
        struct amqp_value key;
        while (amqp_array_next(&r, &key))
            if (key.type == 'S') amqp_array_put_string(b, key.bytes);
    }
    amqp_nested_close(b, at);
}

static void put_new(struct buf *b, const struct death_event *e)
{
    put_count(b, 1);
    amqp_table_put_string(b, "reason", slice_str(e->reason));
    amqp_table_put_string(b, "queue", e->queue);
    amqp_table_put_timestamp(b, "time", e->clock_ms / 1000);
    amqp_table_put_string(b, "exchange", e->message->exchange);
    put_routing_keys(b, e);
    if (e->expiration.size) amqp_table_put_string(b, "original-expiration", e->expiration);
}

/* Those before this death, without the entry that it takes the place of; several of a kind become one. */
static void put_others(struct buf *b, const struct death_event *e, struct slice deaths, size_t items)
{
    struct reader r = reader_of(deaths);
    struct amqp_value v;
    for (size_t at = 0; amqp_array_next(&r, &v); at++) {
        if (v.type != 'F') {
            amqp_array_put_value(b, &v);
            continue;
        }
        if (entry_is(v.bytes, e->queue, slice_str(e->reason))) continue;
        struct group g = {.first = v.bytes, .size = 1, .at = at};
        if (items > 1 && items <= DEATHS_GROUPED_MAX)
            g = group_of(deaths, text_of(v.bytes, "queue"), text_of(v.bytes, "reason"));
        int64_t count;
        if (g.at != at) continue;
        if (count_of(v.bytes, &count) || items == 1) {
            amqp_array_put_value(b, &v);
            continue;
        }
        size_t entry = amqp_array_open_table(b);
        put_with_count(b, v.bytes, g.size);
        amqp_nested_close(b, entry);
    }
}

uint64_t deaths_put(struct buf *table, const struct death_event *e, uint64_t recent)
{
    struct slice deaths = deaths_of(e->headers);
    size_t items = items_in(deaths);
    struct group before = group_of(deaths, e->queue, slice_str(e->reason));
    size_t array = amqp_table_open_array(table, "x-death");
    size_t entry = amqp_array_open_table(table);
    /* It goes on telling of the first time, and counts one more. */
    if (before.size) put_with_count(table, before.first, counted_before(&before, items) + 1);
    else put_new(table, e);
    amqp_nested_close(table, entry);
    put_others(table, e, deaths, items);
    amqp_nested_close(table, array);
    return before.size && before.at < recent ? recent : recent + 1;
}

/* --- since the client published it --- */

uint64_t deaths_recent(struct slice copies)
{
    struct reader r = reader_of(copies);
    struct amqp_value v;
    return amqp_array_next(&r, &v) && v.type == 'l' && v.integer > 0 ? (uint64_t)v.integer : 0;
}

struct slice deaths_without_recent(struct slice copies)
{
    struct reader r = reader_of(copies);
    struct amqp_value v;
    return amqp_array_next(&r, &v) && v.type == 'l' ? reader_bytes(&r, reader_left(&r)) : copies;
}

void deaths_put_copies(struct buf *copies, uint64_t recent, struct slice original)
{
    struct reader r = reader_of(original);
    struct amqp_value v;
    amqp_array_put_value(copies, &(struct amqp_value){.type = 'l', .integer = (int64_t)recent});
    while (amqp_array_next(&r, &v))
        if (v.type == 'S') amqp_array_put_value(copies, &v);
}

bool deaths_are_cycle(struct slice headers, uint64_t recent, struct slice queue)
{
    struct reader r = reader_of(deaths_of(headers));
    struct amqp_value v;
    for (uint64_t i = 0; i < recent && amqp_array_next(&r, &v); i++) {
        if (v.type != 'F') return false;
        if (slice_is(text_of(v.bytes, "reason"), "rejected")) return false;
        if (slice_equal(text_of(v.bytes, "queue"), queue)) return true;
    }
    return false;
}
