/* POST /api/cluster/messages/VHOST: takes messages in the form of an export (docs/reference/backup-tools.md). */
#include <stdio.h>

#include "base/mem.h"
#include "base/u64.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/json/json_properties.h"
#include "node/formats/kafka/batch.h"
#include "node/http/api/handlers.h"
#include "node/http/state/caller.h"
#include "node/http/state/message_import.h"
#include "node/queue/leader/deaths.h"
#include "node/queue/machine/half_owner.h"
#include "replication/store/run.h"
#include "replication/sys/clock.h"
#include "router/json.h"

enum { IMPORT_MESSAGES_MAX = 4096, KEY_SIZE = 32 };

/* Decodes the messages of one request. After a failure it has answered, and its functions do nothing. */
struct decoder {
    struct answer *answer;
    bool has_failed;
    size_t index; /* of the current message */
    const json_t *line;
    struct reader bodies; /* what follows the JSON in a binary request */
    uint64_t now_ms;      /* wall time */
    uint8_t **owned;      /* what the messages borrow */
    size_t owned_count, owned_capacity;
};

static void fail(struct decoder *d, const char *key)
{
    if (!d->has_failed) answer_bad(d->answer, "message %zu: '%s' is missing or invalid", d->index + 1, key);
    d->has_failed = true;
}

/* Takes over `bytes`. The data of the result is never NULL. */
static struct slice keep(struct decoder *d, struct buf bytes)
{
    d->owned = mem_grow(d->owned, &d->owned_capacity, d->owned_count + 1, sizeof *d->owned);
    d->owned[d->owned_count++] = bytes.data;
    return bytes.size ? buf_slice(&bytes) : slice_str("");
}

/* The data of the result is NULL if the key is absent. */
static struct slice read_base64(struct decoder *d, const char *key)
{
    const json_t *value = json_object_get(d->line, key);
    struct buf bytes = {0};
    if (!value) return (struct slice){0};
    if (!json_is_string(value) || !base64_decode(&bytes, slice_json(value))) fail(d, key);
    return keep(d, bytes);
}

/* The same for a name, whose exact bytes have precedence over its text. */
static struct slice read_name(struct decoder *d, const char *key)
{
    char exact_key[KEY_SIZE];
    const json_t *text = json_object_get(d->line, key);
    snprintf(exact_key, sizeof exact_key, "%s_base64", key);
    struct slice name = read_base64(d, exact_key);
    if (!name.data) name = slice_json(text);
    if (name.size > UINT8_MAX || (text && !json_is_string(text))) fail(d, key);
    return name;
}

static struct slice read_properties(struct decoder *d)
{
    struct slice exact = read_base64(d, "properties_base64");
    const json_t *object = json_object_get(d->line, "properties");
    struct buf headers = {0}, encoded = {0};
    struct amqp_properties_brief brief;
    if (exact.data && amqp_properties_brief(exact, &brief)) fail(d, "properties_base64");
    if (object && !json_is_object(object)) fail(d, "properties");
    if (exact.data || d->has_failed) return exact;
    struct err err;
    d->has_failed = !properties_of_json(object, &headers, &encoded, &err);
    if (d->has_failed) answer_bad(d->answer, "%s", err.text);
    buf_close(&headers);
    return keep(d, encoded);
}

static struct slice read_body(struct decoder *d)
{
    const json_t *size = json_object_get(d->line, "body_size");
    if (!size) return read_base64(d, "body_base64");
    bool fits = json_is_integer(size) && (uint64_t)json_integer_value(size) <= reader_left(&d->bodies);
    if (!fits) fail(d, "body_size");
    return fits && json_integer_value(size) ? reader_bytes(&d->bodies, (size_t)json_integer_value(size))
                                            : slice_str("");
}

static void read_content(struct decoder *d, struct content *content)
{
    struct amqp_value key;
    content->exchange = read_name(d, "exchange");
    content->routing_key = read_name(d, "routing_key");
    content->properties = read_properties(d);
    content->bcc = read_base64(d, "bcc_base64");
    bool is_edited = !json_object_get(d->line, "properties_base64"); /* The envelope has the old properties. */
    if (!is_edited) content->envelope = read_base64(d, "envelope_base64");
    if (!is_edited || slice_is(slice_json(json_object_get(d->line, "kind")), "retained"))
        content->mqtt = read_base64(d, "mqtt_base64");
    if (!content->exchange.data) content->exchange = slice_str("");
    if (!content->routing_key.data) content->routing_key = slice_str("");
    struct reader keys = reader_of(content->bcc);
    while (amqp_array_next(&keys, &key)) continue;
    if (keys.failed) fail(d, "bcc_base64");
    content->bcc = deaths_without_recent(content->bcc); /* As after a move, taking the same path again is no cycle. */
}

static void read_entry(struct decoder *d, struct imported_message *m)
{
    struct slice filter = read_base64(d, "filter_base64");
    struct reader r = reader_of(m->batch.entries);
    struct run_entry entry;
    if (!run_entry_next(&r, &entry) || reader_left(&r)) fail(d, "entry_base64");
    m->batch_messages = entry.messages;
    if (json_is_true(json_object_get(d->line, "has_original_properties"))) {
        struct buf originals = {0};
        buf_put_varint(&originals, 0);
        buf_put_counted(&originals, m->content.properties);
        m->batch.originals = keep(d, originals);
    }
    if (filter.data && filter.size != sizeof m->batch.filter) fail(d, "filter_base64");
    if (!filter.data || d->has_failed) return;
    memcpy(m->batch.filter, filter.data, sizeof m->batch.filter);
    m->batch.flags = APPEND_VALUED | (json_is_true(json_object_get(d->line, "unfiltered")) ? APPEND_UNVALUED : 0);
}

/* Rebuilds a Kafka record, with the body as its value. Edited properties replace the record's key and headers. */
static void read_kafka_record(struct decoder *d, struct imported_message *m)
{
    struct slice exported = read_base64(d, "kafka_base64");
    struct buf scratch = {0}, rebuilt = {0};
    struct kafka_batch batch;
    struct kafka_batch_builder builder;
    struct kafka_records records;
    struct kafka_record record;
    struct reader unchecked = reader_of(exported); /* Validation leaves out the type of the timestamp. */
    const char *reason;
    if (!exported.data || !json_object_get(d->line, "properties_base64")) return;
    if (kafka_batch_validate(exported, exported.size, &scratch, &batch, &reason) == KAFKA_OK && batch.count == 1 &&
        kafka_batch_next(&unchecked, &batch) && kafka_records_open(&records, &batch, &scratch) && kafka_records_next(&records, &record)) {
        if (record.value.data || m->content.body.size) record.value = m->content.body;
        kafka_batch_begin(&builder, &rebuilt, 0);
        if (record.has_append_time) builder.batch.attributes = KAFKA_BATCH_LOG_APPEND_TIME;
        kafka_batch_add(&builder, &record);
        kafka_batch_end(&builder);
        m->batch.flags = APPEND_KAFKA;
        m->batch.entries = keep(d, rebuilt);
        m->batch.record_ms = record.timestamp > 0 ? (uint64_t)record.timestamp : 0;
        m->batch_messages = 1;
    } else {
        fail(d, "kafka_base64");
    }
    buf_close(&scratch);
}

static uint64_t read_number(struct decoder *d, const char *key)
{
    const json_t *value = json_object_get(d->line, key);
    if (!json_is_integer(value) || json_integer_value(value) < 0) fail(d, key);
    return (uint64_t)json_integer_value(value);
}

/* An entry from another broker's stream keeps its timestamp, and is stored once however often it is sent. */
static void read_copy_keys(struct decoder *d, struct command_append *batch)
{
    if (json_object_get(d->line, "stored_at_ms")) {
        batch->flags |= APPEND_STAMPED;
        batch->stamp_ms = read_number(d, "stored_at_ms");
    }
    batch->producer = read_name(d, "producer");
    if (!batch->producer.data) return;
    if (!batch->producer.size || batch->originals.size) fail(d, "producer");
    struct buf id = {0};
    buf_put_le64(&id, read_number(d, "sequence"));
    batch->flags |= APPEND_PRODUCER;
    batch->ids = keep(d, id);
}

/* A message that is overdue still passes through its exchange, which then marks its delay as over. */
static uint64_t read_delay_ms(struct decoder *d)
{
    const json_t *due = json_object_get(d->line, "due_at_ms");
    json_int_t due_ms = json_integer_value(due);
    if (!json_is_integer(due) || due_ms > (json_int_t)d->now_ms + AMQP_DELAY_MS_MAX) fail(d, "due_at_ms");
    return due_ms > (json_int_t)d->now_ms ? (uint64_t)due_ms - d->now_ms : 1;
}

/* The rule must be one that a client could have given. */
static void read_recurrence(struct decoder *d, struct recurrence *rule)
{
    struct slice encoded = read_base64(d, "recurrence_base64");
    struct err err;
    if (!encoded.data) return;
    bool is_valid = recurrence_decode(encoded, rule) && !rule->name.size && !rule->time_zone.size &&
                    (rule->cron.size || rule->count || rule->interval_ms >= RECURRENCE_INTERVAL_MIN_MS);
    rule->first_ms = u64_max(read_number(d, "due_at_ms"), 1);
    if (!is_valid || !recurrence_next(rule, d->now_ms, &(uint64_t){0}, &err)) fail(d, "recurrence_base64");
}

static uint8_t read_half_realm(struct decoder *d)
{
    struct slice name = read_name(d, "user_backend");
    for (unsigned realm = 1; realm <= HALF_REALM_MAX; realm++)
        if (slice_is(name, half_realm_name((uint8_t)realm))) return (uint8_t)realm;
    if (name.data) fail(d, "user_backend");
    return HALF_ANY_REALM;
}

static void read_message(struct decoder *d, struct imported_message *m)
{
    struct slice kind = slice_json(json_object_get(d->line, "kind"));
    m->queue = read_name(d, "queue");
    m->to_exchange = read_name(d, "to_exchange");
    if (!m->queue.data == !m->to_exchange.data) fail(d, "queue");
    m->content.body = read_body(d);
    m->batch.entries = read_base64(d, "entry_base64");
    if (m->content.body.data) read_content(d, &m->content);
    else if (!m->batch.entries.data) fail(d, "body_base64");
    if (m->batch.entries.data) read_entry(d, m);
    if (m->batch.entries.data) read_copy_keys(d, &m->batch);
    else read_kafka_record(d, m);
    if (slice_is(kind, "stream") && json_object_get(d->line, "offset") && !m->content.envelope.size)
        m->offset = read_number(d, "offset");
    if (slice_is(kind, "delayed")) m->delay_ms = read_delay_ms(d);
    if (m->delay_ms) read_recurrence(d, &m->recurrence);
    if (slice_is(kind, "half") && !(m->half_user = read_name(d, "user")).data) fail(d, "user");
    if (m->half_user.data) m->half_realm = read_half_realm(d);
    for (unsigned kept = CONTENT_HISTORY; kept < CONTENT_KINDS; kept++)
        if (slice_is(kind, content_kind_name(kept))) m->kept_as = kept;
}

static json_t *outcome_json(const struct import_item *items, size_t count)
{
    json_t *failed = json_array();
    for (size_t i = 0; i < count; i++)
        if (items[i].failure)
            json_array_append_new(failed, json_pack("{s:o, s:o}", "index", json_number(i), "reason",
                                                    json_slice(slice_str(items[i].failure))));
    return json_pack("{s:o, s:o}", "stored", json_number(count - json_array_size(failed)), "failed", failed);
}

static void import(struct request *r, struct import_item *items, size_t count, struct answer *a)
{
    struct api_session *s = api_session_open(r, r->captures[0]);
    struct refusal why;
    const struct node_settings *settings = node_settings(r->http->params.node);
    for (size_t i = 0; i < count; i++) {
        items[i].message.mqtt_exchange = slice_str(settings->mqtt.exchange);
        items[i].message.mqtt_key_style = settings->mqtt.key_style;
    }
    if (operation_import(s, items, count, &why)) answer_json(a, outcome_json(items, count));
    else answer_refusal(a, &why);
    api_session_close(s);
}

/* A binary request has one line of JSON, and then the bodies. Parsing them as JSON strings is five times slower. Returns
 * NULL if the JSON is invalid. */
static json_t *parse_request(const struct request *r, struct reader *bodies)
{
    const char *type = request_header(r, "Content-Type");
    bool is_binary = type && !strcmp(type, "application/octet-stream");
    const uint8_t *line_end = is_binary && r->bytes.size ? memchr(r->bytes.data, '\n', r->bytes.size) : NULL;
    struct buf text = {0};
    struct err err;
    *bodies = reader_of(buf_slice(&r->bytes));
    buf_put_slice(&text, reader_bytes(bodies, line_end ? (size_t)(line_end - r->bytes.data) + 1 : r->bytes.size));
    json_t *request = json_of_file(&text, &err);
    buf_close(&text);
    return request;
}

static void decode_and_import(struct request *r, const json_t *lines, struct decoder *d)
{
    size_t count = json_array_size(lines);
    struct import_item *items = mem_zalloc((count + 1) * sizeof *items);
    for (; d->index < count && !d->has_failed; d->index++) {
        d->line = json_array_get(lines, d->index);
        read_message(d, &items[d->index].message);
    }
    if (!d->has_failed && reader_left(&d->bodies))
        answer_bad(d->answer, "the request is longer than the sum of its messages' 'body_size'");
    else if (!d->has_failed) import(r, items, count, d->answer);
    for (size_t i = 0; i < count; i++) mem_free(items[i].failure);
    for (size_t i = 0; i < d->owned_count; i++) mem_free(d->owned[i]);
    mem_free(d->owned);
    mem_free(items);
}

void api_messages_import(struct request *r, struct answer *a)
{
    struct decoder d = {.answer = a, .now_ms = clock_wall_ms()};
    if (!vhost_answer(r, r->captures[0], a)) return;
    json_t *request = parse_request(r, &d.bodies);
    const json_t *lines = json_object_get(request, "messages");
    if (json_is_array(lines) && json_array_size(lines) <= IMPORT_MESSAGES_MAX) decode_and_import(r, lines, &d);
    else answer_bad(a, "the request must be a JSON object with a list of at most %d 'messages'", IMPORT_MESSAGES_MAX);
    json_decref(request);
}
