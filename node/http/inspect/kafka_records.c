/* Shows a page of a partition's records, as a Kafka consumer would receive them. */
#include "base/split.h"
#include "base/u64.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/inspect/kafka_positions.h"
#include "node/http/request/budget.h"
#include "node/http/state/caller.h"
#include "router/kafka_topic.h"

enum {
    RECORDS_DEFAULT = 20,
    RECORDS_MAX = 100,
    VALUE_SHOWN_MAX = 32 << 10, /* bytes */
    KEY_SHOWN_MAX = 1 << 10,    /* also of a header's name and value */
    HEADERS_SHOWN_MAX = 32,
    READ_BYTES = 256 << 10,
    /* A page is shorter than requested if it takes more than these. */
    READS_MAX = 512,
    READ_BYTES_MAX = 128 << 20,
};

/* Has all records from the offset `start` to before `end`. */
struct record_page {
    json_t *records;
    uint64_t start, end;
};

struct browser {
    struct request *request;
    struct answer *answer;
    struct kafka_position *partition;
    uint64_t reads, bytes;
};

/* --- One record --- */

static json_t *bytes_json(struct slice bytes, size_t shown_max)
{
    if (!bytes.data) return json_null();
    json_t *o = json_pack("{s:o}", "payload_bytes", json_number(bytes.size));
    message_put_payload(o, bytes.size > shown_max ? whole_characters(slice_of(bytes.data, shown_max)) : bytes, false);
    return o;
}

static json_t *record_json(const struct kafka_record *record)
{
    json_t *o = json_pack("{s:I}", "offset", (json_int_t)record->offset), *headers = json_array();
    struct slice name, value;
    json_put(o, "timestamp", record->timestamp < 0 ? json_null() : json_integer(record->timestamp));
    json_put(o, "key", bytes_json(record->key, KEY_SHOWN_MAX));
    json_put(o, "value", bytes_json(record->value, VALUE_SHOWN_MAX));
    struct reader r = reader_of(record->headers);
    for (uint32_t i = 0; i < record->header_count && i < HEADERS_SHOWN_MAX && kafka_header_next(&r, &name, &value);
         i++) {
        if (name.size > KEY_SHOWN_MAX) name = whole_characters(slice_of(name.data, KEY_SHOWN_MAX));
        json_array_append_new(
            headers, json_pack("{s:o, s:o}", "name", json_slice(name), "value", bytes_json(value, KEY_SHOWN_MAX)));
    }
    json_put(o, "headers", headers);
    json_put(o, "header_count", json_number(record->header_count));
    return o;
}

/* --- Reading --- */

struct page_fill {
    struct record_page *page;
    uint64_t before;
    size_t count;
};

static bool is_full(const struct page_fill *fill)
{
    return json_array_size(fill->page->records) >= fill->count || fill->page->end >= fill->before;
}

static bool add_record(void *arg, const struct kafka_record *record)
{
    struct page_fill *fill = arg;
    if ((uint64_t)record->offset < fill->before) json_array_append_new(fill->page->records, record_json(record));
    fill->page->end = u64_min((uint64_t)record->offset + 1, fill->before);
    return !is_full(fill);
}

static bool may_read(const struct browser *b)
{
    return b->reads < READS_MAX && b->bytes < READ_BYTES_MAX;
}

static bool read_once(struct browser *b, struct page_fill *fill)
{
    struct record_page *page = fill->page;
    struct stream_query_item item = {0, READ_BYTES, b->partition->stream, page->end};
    struct stream_results results;
    bool is_done = stream_queries_run(b->request, b->request->captures[0], STREAM_QUERY_READ, READ_BYTES, &item, 1,
                                      &results, b->answer);
    b->reads++;
    for (size_t i = 0; is_done && i < results.count && !is_full(fill); i++) {
        const struct stream_result *result = &results.items[i];
        b->bytes += result->range.size;
        b->partition->first = u64_max(b->partition->first, result->first);
        is_done = kafka_result_visit(result, page->end, add_record, fill, b->answer);
        if (is_full(fill)) break;
        page->end = u64_min(fill->before, u64_max(page->end, u64_max(result->first, result->reached)));
    }
    stream_results_close(&results);
    return is_done;
}

/* Fills a new page with at most `count` records from `from` to before `before`. The caller frees its records. */
static bool read_forward(struct browser *b, uint64_t from, uint64_t before, size_t count, struct record_page *page)
{
    struct page_fill fill = {page, before, count};
    *page = (struct record_page){json_array(), from, from};
    while (!is_full(&fill) && may_read(b))
        if (!read_once(b, &fill)) return false;
    return true;
}

/* Fills a new page with the last `count` records before `before`. Compaction and recoveries leave gaps of any size, so the
 * range of offsets that is tried doubles while it has too few records, and is halved when it has too many. */
static bool read_backward(struct browser *b, uint64_t before, size_t count, struct record_page *page)
{
    uint64_t lowest = 0, step = count; /* Once `lowest` is set, more than enough records are known to follow it. */
    *page = (struct record_page){json_array(), before, before};
    while (json_array_size(page->records) < count && page->start > b->partition->first && may_read(b)) {
        size_t wanted = count - json_array_size(page->records);
        struct record_page part;
        if (lowest) step = u64_max(wanted, (page->start - u64_min(page->start, lowest)) / 2);
        step = u64_min(step, page->start - b->partition->first);
        bool is_done = read_forward(b, page->start - step, page->start, wanted + 1, &part);
        if (is_done && json_array_size(part.records) > wanted) {
            lowest = json_get_u64(json_array_get(part.records, 0), "offset") + 1;
        } else if (is_done && (part.end == page->start || !json_array_size(page->records))) {
            json_array_extend(part.records, page->records);
            json_decref(page->records);
            uint64_t end = part.end == page->start ? page->end : part.end;
            *page = (struct record_page){json_incref(part.records), part.start, end};
            step *= 2;
        }
        json_decref(part.records);
        if (!is_done) return false;
    }
    return true;
}

/* --- The route --- */

struct page_request {
    int64_t count, from, before; /* An offset is negative if it was not given. */
    bool has_place;
    struct kafka_place place;
};

static int64_t query_number(struct request *r, const char *name, int64_t max)
{
    const char *text = request_query(r, name);
    return text ? split_number(slice_str(text), max) : -1;
}

static bool read_request(struct request *r, struct page_request *wanted, struct answer *a)
{
    const char *from = request_query(r, "from"), *before = request_query(r, "before");
    *wanted = (struct page_request){request_query(r, "count") ? query_number(r, "count", RECORDS_MAX) : RECORDS_DEFAULT,
                                    query_number(r, "from", INT64_MAX / 10), query_number(r, "before", INT64_MAX / 10)};
    wanted->has_place = from && wanted->from < 0;
    if (wanted->count < 1) answer_bad(a, "'count' must be a number from 1 to %d", RECORDS_MAX);
    else if (before && (from || wanted->before < 0)) answer_bad(a, "'before' must be an offset, and excludes 'from'");
    else if (wanted->has_place && !kafka_place_parse(slice_str(from), &wanted->place))
        answer_bad(a, "'from' must be an offset, " KAFKA_PLACE_HELP);
    else return true;
    return false;
}

static void answer_page(struct request *r, struct kafka_position *p, const struct page_request *wanted,
                        struct answer *a)
{
    struct browser b = {r, a, p};
    struct record_page page;
    bool is_forward = wanted->has_place || wanted->from >= 0;
    uint64_t offset = wanted->has_place ? p->offset : (uint64_t)(is_forward ? wanted->from : wanted->before);
    offset = u64_max(p->first, u64_min(offset, p->next)); /* Without any offset, that is the end. */
    struct memory_claim claim;
    if (!kafka_reads_reserve(r, &claim, a)) return;
    bool is_done = is_forward ? read_forward(&b, offset, p->next, (size_t)wanted->count, &page)
                              : read_backward(&b, offset, (size_t)wanted->count, &page);
    http_budget_end_load(r->http, &claim);
    if (is_done)
        answer_json(a, json_pack("{s:O, s:o, s:o, s:o, s:o}", "records", page.records, "start", json_number(page.start),
                                 "end", json_number(page.end), "first_offset", json_number(p->first), "next_offset",
                                 json_number(p->next)));
    json_decref(page.records);
}

void api_kafka_records_list(struct request *r, struct answer *a)
{
    struct page_request wanted;
    struct kafka_positions one = {0};
    int64_t partition = split_number(r->captures[2], KAFKA_TOPIC_PARTITIONS_MAX - 1);
    if (!vhost_answer(r, r->captures[0], a) || !name_fits(r->captures[1], a) || !read_request(r, &wanted, a)) return;
    json_t *topic = json_slice(r->captures[1]);
    if (partition < 0) answer_not_found(a);
    else if (kafka_positions_add(&one, r, topic, (int32_t)partition, a) &&
             kafka_positions_find_ends(&one, r, STREAM_QUERY_ENDS, a) &&
             (!wanted.has_place || kafka_positions_seek(&one, r, wanted.place, a)))
        answer_page(r, one.items, &wanted, a);
    kafka_positions_close(&one);
    json_decref(topic);
}
