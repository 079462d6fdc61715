#include "node/sites/backup/export_found.h"

#include "node/formats/json/json_amqp.h"
#include "router/json.h"

/* The other states are kinds too. */
static struct slice kind_of(struct slice state)
{
    if (slice_is(state, "ready") || slice_is(state, "unacked") || slice_is(state, "retry")) return slice_str("queued");
    bool is_forwarded = slice_is(state, "forwarding") || slice_is(state, "arriving") || slice_is(state, "unrouted");
    return is_forwarded ? slice_str("forwarded") : state;
}

static void move_key(json_t *from, const char *key, json_t *to, const char *new_key)
{
    json_t *value = json_object_get(from, key);
    if (value) json_object_set(to, new_key, value);
    json_object_del(from, key);
}

/* Returns a new object with the line, and with what the caller needs to complete or to skip it. */
static json_t *convert_message(json_t *message, struct slice vhost)
{
    struct slice state = slice_json(json_object_get(message, "state"));
    json_t *line = export_line_message(kind_of(state), vhost);
    json_t *item = json_pack("{s:o}", "line", line);
    json_object_update(line, message);
    move_key(line, "id", item, "id");
    move_key(line, "payload_bytes", item, "payload_bytes");
    move_key(line, "bcc_withheld", item, "bcc_withheld");
    move_key(line, "payload", line, "body_base64");
    json_object_del(line, "payload_encoding");
    json_object_del(line, "holder");
    json_object_del(line, "delivery_count");
    if (!json_is_object(json_object_get(line, "properties"))) json_put(line, "properties", json_object());
    if (!slice_is(kind_of(state), "queued")) json_object_del(line, "state");
    if (slice_is(state, "forwarding")) { /* An import must not put it back into the queue that it has left. */
        move_key(line, "queue", line, "from_queue");
        json_object_del(line, "queue_base64");
    }
    return item;
}

void export_found_convert(json_t *reply, struct slice vhost, uint64_t now_ms)
{
    json_t *messages = json_object_get(reply, "messages");
    for (size_t i = 0; i < json_array_size(messages); i++)
        json_array_set_new(messages, i, convert_message(json_array_get(messages, i), vhost));
    json_put(reply, "begin", export_line_begin(json_pack("{s:o}", "taken_at_ms", json_number(now_ms))));
    json_put(reply, "end", export_line_end(json_array_size(messages)));
    json_put(reply, "queues", json_array());
}
