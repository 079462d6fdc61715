#include "node/sites/backup/export_line.h"

#include <stdio.h>

#include "base/utf8.h"
#include "node/formats/calendar/recurrence.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/json/json_properties.h"
#include "node/formats/kafka/batch.h"
#include "node/queue/machine/half_owner.h"
#include "node/queue/port/log_entry.h"
#include "router/kafka_topic.h"

enum { KEY_SIZE = 32 };

void export_put_base64(json_t *line, const char *key, struct slice bytes)
{
    struct buf text = {0};
    base64_encode(&text, bytes);
    json_put(line, key, json_stringn_nocheck(text.size ? (const char *)text.data : "", text.size));
    buf_close(&text);
}

void export_put_name(json_t *line, const char *key, struct slice name)
{
    char exact_key[KEY_SIZE];
    json_put(line, key, json_slice(name));
    if (!name.size || (utf8_is_valid(name) && !memchr(name.data, 0, name.size))) return;
    CHECK(snprintf(exact_key, sizeof exact_key, "%s_base64", key) < KEY_SIZE);
    export_put_base64(line, exact_key, name);
}

void export_put_content(json_t *line, const struct content *content)
{
    export_put_name(line, "exchange", content->exchange);
    export_put_name(line, "routing_key", content->routing_key);
    json_put(line, "properties", json_properties(content->properties));
    export_put_base64(line, "properties_base64", content->properties);
    if (content->bcc.size) export_put_base64(line, "bcc_base64", content->bcc);
    if (content->envelope.size) export_put_base64(line, "envelope_base64", content->envelope);
    if (content->mqtt.size) export_put_base64(line, "mqtt_base64", content->mqtt);
}

/* A filter value from the stream protocol is stored only in the filter bits of its batch. */
void export_put_entry(json_t *line, const struct run_line *batch, struct slice entry)
{
    export_put_base64(line, "entry_base64", entry);
    if (!(batch->flags & RUN_FILTERED)) return;
    export_put_base64(line, "filter_base64", slice_of(batch->filter, sizeof batch->filter));
    json_put(line, "unfiltered", json_boolean(batch->flags & RUN_UNVALUED));
}

static bool can_be_rebuilt(const struct run_line *batch, const struct log_message *message,
                           const struct content *content)
{
    struct buf entry = {0}, originals = {0};
    if (message->is_content) return true;
    if ((batch->flags & RUN_FILTERED) && !log_entry_value(content->properties).data) return false;
    log_entry_put(&entry, &originals, 0, content);
    bool is_equal = slice_equal(slice_of(entry.data + RUN_ENTRY_HEAD, entry.size - RUN_ENTRY_HEAD), message->bytes);
    buf_close(&entry);
    buf_close(&originals);
    return is_equal;
}

/* The value is left out, because the line has it as the body. */
static void put_kafka_record(json_t *line, struct kafka_record record)
{
    struct kafka_batch_builder builder;
    struct buf batch = {0};
    record.value.size = 0;
    kafka_batch_begin(&builder, &batch, 0);
    if (record.has_append_time) builder.batch.attributes = KAFKA_BATCH_LOG_APPEND_TIME;
    kafka_batch_add(&builder, &record);
    kafka_batch_end(&builder);
    export_put_base64(line, "kafka_base64", buf_slice(&batch));
    buf_close(&batch);
}

void export_put_stored_form(json_t *line, const struct run_line *batch, const struct log_message *message,
                            const struct content *content)
{
    struct buf entry = {0};
    if (message->record) put_kafka_record(line, *message->record);
    if (message->record || can_be_rebuilt(batch, message, content)) return;
    buf_put_be32(&entry, (uint32_t)message->bytes.size);
    buf_put_slice(&entry, message->bytes);
    export_put_entry(line, batch, buf_slice(&entry));
    if (message->original.data) json_put(line, "has_original_properties", json_true());
    buf_close(&entry);
}

/* Jansson would look for characters to escape in the body, which takes five times as long as encoding it. */
void export_line_encode(const json_t *line, const struct slice *body, struct buf *out)
{
    CHECK(json_object_size(line) > 0);
    buf_put_u8(out, '{');
    CHECK(json_dump_callback(line, json_append_to_buf, out, JSON_COMPACT | JSON_EMBED) == 0);
    if (body) {
        buf_put_slice(out, slice_str(",\"body_base64\":\""));
        base64_encode(out, *body);
        buf_put_u8(out, '"');
    }
    buf_put_slice(out, slice_str("}\n"));
}

json_t *export_line_begin(json_t *origin)
{
    json_t *line = json_pack("{s:s, s:i}", "type", "begin", "format", EXPORT_FORMAT);
    json_object_update_new(line, origin);
    return line;
}

json_t *export_line_queue(const struct topology *t, const struct queue_record *queue)
{
    json_t *line = json_pack("{s:s}", "type", "queue");
    export_put_name(line, "vhost", queue->vhost);
    export_put_name(line, "queue", queue->name);
    json_put(line, "stream", json_boolean(queue->is_log));
    json_put(line, "durable", json_boolean(queue->durable));
    json_put(line, "auto_delete", json_boolean(queue->auto_delete));
    json_put(line, "arguments", json_table_for_export(queue->arguments));
    /* A topic's original retention could delete the records that its altered one has kept. */
    struct slice config = t && queue->is_log ? kafka_topic_config(t, queue) : (struct slice){0};
    if (config.size) json_put(json_object_get(line, "arguments"), KAFKA_CONFIG_ARGUMENT, json_slice(config));
    return line;
}

json_t *export_line_end(uint64_t messages)
{
    return json_pack("{s:s, s:o}", "type", "end", "messages", json_number(messages));
}

json_t *export_line_message(struct slice kind, struct slice vhost)
{
    json_t *line = json_pack("{s:s, s:o}", "type", "message", "kind", json_slice(kind));
    export_put_name(line, "vhost", vhost);
    return line;
}

static json_t *line_to(const char *kind, struct slice vhost, const char *key, struct slice destination)
{
    json_t *line = export_line_message(slice_str(kind), vhost);
    export_put_name(line, key, destination);
    return line;
}

json_t *export_line_to_queue(const char *kind, const struct queue_record *queue)
{
    return line_to(kind, queue->vhost, "queue", queue->name);
}

json_t *export_line_to_exchange(const char *kind, struct slice vhost, struct slice exchange)
{
    return line_to(kind, vhost, "to_exchange", exchange);
}

void export_put_user(json_t *line, struct slice stored)
{
    struct half_owner owner = half_owner_read(stored);
    export_put_name(line, "user", owner.user);
    if (owner.realm != HALF_ANY_REALM) export_put_name(line, "user_backend", slice_str(half_realm_name(owner.realm)));
}

void export_put_recurrence(json_t *line, struct slice rule, uint64_t published)
{
    struct recurrence rest;
    struct buf encoded = {0};
    if (!recurrence_decode(rule, &rest)) return;
    if (rest.count > published) rest.count -= published;
    recurrence_encode(&encoded, &rest);
    export_put_base64(line, "recurrence_base64", buf_slice(&encoded));
    buf_close(&encoded);
}
