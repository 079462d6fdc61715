/* How far the readers of log queues are, in listings of queues and of consumers: each node knows its own clients' places, and
 * the end of each log that it has a replica of. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/queue_json.h"
#include "node/http/api/streams.h"
#include "node/http/request/budget.h"
#include "node/http/request/rows.h"
#include "node/http/state/log_lags.h"
#include "node/http/state/log_readers.h"
#include "node/http/state/peers.h"
#include "node/http/stats/stream_reads.h"

static uint64_t take_number(json_t *o, const char *name)
{
    uint64_t value = (uint64_t)json_integer_value(json_object_get(o, name));
    json_object_del(o, name);
    return value;
}

/* --- queues --- */

static void put_readers(struct http *h, json_t *queue, uint64_t id, const json_t *row)
{
    json_t *readers = json_object_get(row, "readers"), *value;
    uint64_t count = 0, end = (uint64_t)json_integer_value(json_object_get(queue, "next_offset")), lowest = end;
    const char *node;
    json_object_foreach(readers, node, value)
    {
        uint64_t next = (uint64_t)json_integer_value(json_object_get(json_object_get(row, "next"), node));
        count += (uint64_t)json_integer_value(value);
        if (next < lowest) lowest = next;
    }
    json_put(queue, "readers", readers ? json_incref(readers) : json_object());
    /* The number so far is that of Kafka's consumers, which includes the members of groups that are not fetching. */
    if (count > json_get_u64(queue, "consumers")) json_put(queue, "consumers", json_number(count));
    const json_t *unreadable = json_object_get(queue, LOG_UNREADABLE);
    uint64_t lag = log_lag(unreadable, lowest, end);
    json_t *lags = json_object();
    if (lag) log_lags_want(lags, id, lowest);
    log_lags_find(h, lags);
    json_put(queue, "max_offset_lag", json_number(lag));
    json_put(queue, "max_lag_seconds", lag ? log_lags_get(lags, id, lowest) : json_real(0));
    json_decref(lags);
    json_object_del(queue, LOG_UNREADABLE);
}

void log_readers_put(struct request *r, struct log_readers *readers, json_t *queue)
{
    char id[24];
    if (!json_object_get(queue, LOG_ID)) return;
    struct stat_scope scope = {.kind = slice_str(READS_OF_STREAM), .name = buf_slice(&readers->ids)};
    if (!readers->table) readers->table = stream_reads_everywhere(r, scope);
    uint64_t stream = take_number(queue, LOG_ID);
    snprintf(id, sizeof id, "%llu", (unsigned long long)stream);
    stream_reads_add(readers->table, READS_OF_STREAM, slice_str(id), queue);
    json_t *row = stat_table_get(readers->table, slice_str(READERS_OF_STREAM), slice_str(id));
    put_readers(r->http, queue, stream, row);
    json_decref(row);
}

void log_readers_close(struct log_readers *readers)
{
    stat_table_destroy(readers->table);
    buf_close(&readers->ids);
}

/* --- consumers --- */

json_t *log_ends_here(struct http *h, struct slice ids)
{
    struct log_uses uses = {0};
    json_t *ends = json_object();
    char *text = mem_strndup(ids.data ? (const char *)ids.data : "", ids.size), *end, id[24];
    for (const char *at = text;; at = end) {
        uint64_t queue = strtoull(at, &end, 10);
        if (end == at) break;
        log_use_of(&uses, queue);
    }
    mem_free(text);
    log_uses_find_ends(&uses, h);
    for (size_t i = 0; i < uses.count; i++) {
        if (uses.items[i].end == UINT64_MAX) continue;
        snprintf(id, sizeof id, "%llu", (unsigned long long)uses.items[i].queue);
        json_t *next = json_number(uses.items[i].end);
        json_put(ends, id, uses.items[i].unreadable ? json_pack("[o, O]", next, uses.items[i].unreadable) : next);
    }
    log_uses_close(&uses);
    return ends;
}

json_t *log_ends_find(struct http *h, const json_t *readers)
{
    static const char words[] = "log ends\n";
    struct log_uses uses = {0};
    struct buf question = {0};
    for (size_t i = 0; i < json_array_size(readers); i++) {
        const json_t *id = json_object_get(json_array_get(readers, i), LOG_ID);
        if (id) log_use_of(&uses, (uint64_t)json_integer_value(id));
    }
    buf_printf(&question, "%s", words);
    for (size_t i = 0; i < uses.count; i++) buf_printf(&question, "%llu ", (unsigned long long)uses.items[i].queue);
    size_t before = sizeof words - 1;
    json_t *ends = log_ends_here(h, slice_of(question.data + before, question.size - before));
    if (json_object_size(ends) < uses.count) {
        buf_put_u8(&question, 0);
        json_t *answers = peers_ask(h->peers, (const char *)question.data);
        for (size_t i = 0; i < json_array_size(answers); i++)
            if (json_is_object(json_array_get(answers, i)))
                json_object_update_missing(ends, json_array_get(answers, i));
        json_decref(answers);
    }
    buf_close(&question);
    log_uses_close(&uses);
    return ends;
}

const json_t *log_end_take(const json_t *ends, json_t *reader, const json_t **unreadable)
{
    char id[24];
    snprintf(id, sizeof id, "%llu", (unsigned long long)take_number(reader, LOG_ID));
    const json_t *entry = json_object_get(ends, id);
    *unreadable = json_array_get(entry, 1);
    return *unreadable ? json_array_get(entry, 0) : entry;
}

static void keep_reader(struct lag_search *search, const json_t *reader)
{
    json_t *stream = json_object_get(reader, LOG_ID);
    char id[24];
    if (!search->readers) {
        search->readers = rows_create(SIZE_MAX, false);
        search->streams = json_object();
        search->lags = json_object();
    }
    if (rows_bytes(search->readers) > HTTP_SMALL_BYTES_MAX && !http_budget_acquire(search->request)) return;
    snprintf(id, sizeof id, "%llu", (unsigned long long)json_integer_value(stream));
    if (!json_object_get(search->streams, id)) json_put(search->streams, id, json_pack("{s:O}", LOG_ID, stream));
    log_lags_want(search->lags, json_get_u64(reader, LOG_ID), json_get_u64(reader, LOG_PLACE));
    rows_add(search->readers, slice_str(""), reader);
    search->count++;
}

static void keep_readers(void *self, json_t *batch)
{
    struct lag_search *search = self;
    json_t *others = json_array();
    for (size_t i = 0; i < json_array_size(batch); i++) {
        json_t *o = json_array_get(batch, i);
        if (json_object_get(o, LOG_ID)) keep_reader(search, o);
        else json_array_append(others, o);
    }
    json_decref(batch);
    search->next.add(search->next.self, others);
}

struct sink lag_sink(struct lag_search *search)
{
    return (struct sink){keep_readers, search};
}

static json_t *with_lag(json_t *reader, const json_t *ends, const json_t *lags)
{
    uint64_t next = take_number(reader, LOG_PLACE), stream = json_get_u64(reader, LOG_ID);
    const json_t *unreadable;
    uint64_t end = (uint64_t)json_integer_value(log_end_take(ends, reader, &unreadable));
    json_put(reader, "offset", json_number(next ? next - 1 : 0)); /* the last one that it got */
    uint64_t lag = log_lag(unreadable, next, end);
    json_put(reader, "offset_lag", json_number(lag));
    json_put(reader, "lag_seconds", end && !lag ? json_real(0) : log_lags_get(lags, stream, next));
    return reader;
}

void lag_search_finish(struct lag_search *search)
{
    if (!search->readers) return;
    json_t *streams = json_array(), *stream;
    const char *id;
    json_object_foreach(search->streams, id, stream) json_array_append(streams, stream);
    json_decref(search->streams);
    json_t *ends = log_ends_find(search->request->http, streams);
    json_decref(streams);
    log_lags_find(search->request->http, search->lags);
    for (size_t i = 0; i < search->count;) {
        json_t *batch = json_array();
        for (size_t end = i + HTTP_SLICE / 4; i < end && i < search->count; i++)
            json_array_append_new(batch, with_lag(rows_get(search->readers, i), ends, search->lags));
        search->next.add(search->next.self, batch);
    }
    json_decref(ends);
    json_decref(search->lags);
    rows_destroy(search->readers);
}
