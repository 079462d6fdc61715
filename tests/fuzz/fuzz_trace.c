// room: node_queue_inspect
/* The input is a block of a trace, a cursor's state, and the properties of a message that a search examines. */
#include "base/check.h"
#include "node/formats/message/message_key.h"
#include "node/queue/inspect/filter.h"
#include "node/queue/inspect/trace_lookup.h"
#include "node/queue/machine/port_client.h"

static void check_found(void *arg, const struct trace_record *record, const struct followed_message *message)
{
    (void)arg, (void)message;
    CHECK(record->event != TRACE_PAGE_REMOVED && record->event != TRACE_QUEUE_DELETED);
    CHECK(port_client_decode(record->client).user.size <= record->client.size);
}

static void check_round_trip(const struct trace_record *record)
{
    struct trace_writer w = {0};
    struct trace_record again;
    struct buf block = {0};
    trace_writer_add(&w, &(struct trace_record){TRACE_DELIVERED, .wall_ms = 1000, .text = record->text});
    trace_writer_add(&w, record);
    trace_writer_encode(&w, &block);
    struct trace_reader r = trace_reader_of(buf_slice(&block));
    CHECK(trace_reader_may_have_position(&r, record->position));
    CHECK(trace_reader_next(&r, &again));
    CHECK(trace_reader_next(&r, &again));
    CHECK(again.wall_ms == record->wall_ms && again.position == record->position);
    CHECK(slice_equal(again.client, record->client) && slice_equal(again.text, record->text) &&
          slice_equal(again.key, record->key));
    trace_writer_close(&w);
    buf_close(&block);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size), key = slice_str("k");
    struct trace_lookup lookup = {key, check_found};
    struct trace_record record;
    trace_lookup_load(&lookup, input);
    trace_lookup_read(&lookup, input);
    for (struct trace_reader r = trace_reader_of(input); trace_reader_next(&r, &record);)
        if (record.event > TRACE_NOT_ENQUEUED || (record.key.size && record.key.size <= TRACE_KEY_MAX))
            check_round_trip(&record);
    message_key_find(key, key, input, &(struct key_digits){0});
    message_filter_matches(&(struct message_filter){.headers = slice_of("\1kb7", 4), .text = key},
                           &(struct content){.properties = input, .body = input});
    return 0;
}
