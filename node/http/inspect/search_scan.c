/* The leader's part of a search: it filters the messages of one source, and describes the matches. */
#include "base/hash.h"
#include "base/utf8.h"
#include "node/formats/json/json_properties.h"
#include "node/formats/json/schedule_definition.h"
#include "node/formats/message/properties.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/protocols/rules/publish_internal.h"
#include "node/queue/inspect/filter.h"
#include "node/queue/leader/deaths.h"
#include "node/sites/backup/export_line.h"
#include "router/route.h"
#include "router/route_limit.h"

enum {
    DEFAULT_PAYLOAD_BYTES = 50000,
    ENTRY_TEXT_MAX = 24 << 20 /* bytes of base64, so that the reply fits PEERS_ANSWER_MAX */
};

static bool is_named(unsigned state, const json_t *name)
{
    return state != MESSAGE_NONE && slice_is(slice_json(name), message_state_name(state));
}

unsigned message_states_of(const json_t *names)
{
    unsigned states = names ? 0 : (1U << MESSAGE_STATES) - 1;
    for (size_t i = 0; i < json_array_size(names); i++) {
        unsigned state = 0;
        while (state < MESSAGE_STATES && !is_named(state, json_array_get(names, i))) state++;
        if (state == MESSAGE_STATES) return 0;
        states |= 1U << state;
    }
    return states;
}

void search_read_filter(const json_t *object, struct buf *headers, struct message_filter *filter)
{
    if (json_object_get(object, "headers")) table_of_json(headers, json_object_get(object, "headers"));
    *filter = (struct message_filter){text_at(object, "message_id"), text_at(object, "correlation_id"),
                                      text_at(object, "routing_key"), buf_slice(headers), text_at(object, "text")};
}

struct search {
    struct scan scan;
    const json_t *source, *request;
    struct message_filter filter;
    unsigned states;
    uint64_t due_before_ms; /* 0: any time */
    bool shows_bcc; /* The readers of a queue must not learn who else has received a message. */
    json_t *found;
    uint64_t count_max, bytes, too_large;
    struct map_u64 incomplete; /* by position: matches that still need their holder or their due time */
    uint64_t routed_to;        /* the queue that delayed and half messages must be bound for; 0: any */
    struct map_u64 verdicts;   /* on that, by the hash of the routing key: JSON true or false */
};

/* --- routing --- */

struct routing {
    struct route_query query;
    uint64_t queue;
    bool reaches_queue, depends_only_on_key;
};

static void find_route(struct shard *s, void *arg)
{
    struct routing *r = arg;
    struct route route = {0};
    int64_t steps_left = ROUTE_SELECTOR_STEPS_MAX;
    route_find_within(broker_topology(shard_broker(s)), &r->query, &route, &steps_left);
    r->reaches_queue |= steps_left < 0; /* A search must not hide a message that may reach the queue. */
    for (size_t i = 0; i < route.count; i++) r->reaches_queue |= route.targets[i].queue == r->queue;
    r->depends_only_on_key = route_is_lasting(&route);
    route_close(&route);
}

static bool is_bound_for_queue(struct search *s, const struct content *content)
{
    struct amqp_properties_brief brief = {0};
    amqp_properties_brief(content->properties, &brief);
    struct routing r = {{s->scan.request.source.vhost, s->scan.name, content->routing_key, brief.headers,
                         content->properties, .further = {publish_copy_keys(brief.headers, "CC"), content->bcc},
                         .envelope = content->envelope},
                        s->routed_to};
    bool has_one_key = !r.query.further[0].size && !content->bcc.size;
    uint64_t key = hash_slice(content->routing_key);
    const json_t *verdict = has_one_key ? map_u64_get(&s->verdicts, key) : NULL;
    if (verdict) return json_is_true(verdict);
    shard_call_any(s->scan.shard, find_route, &r);
    if (has_one_key && r.depends_only_on_key) map_u64_set(&s->verdicts, key, json_boolean(r.reaches_queue));
    return r.reaches_queue;
}

/* --- describing a match --- */

static json_t *holder_json(const struct message_details *details)
{
    return json_pack("{s:o, s:o, s:o}", "user", text_or_null(details->holder.user), "connection",
                     text_or_null(details->holder.connection), "consumer_tag", text_or_null(details->consumer_tag));
}

/* The state can have changed since the batch was read. */
static void put_details(void *message, const struct message_details *details)
{
    const char *key = details->is_held ? "holder" : "due_at_ms";
    if (json_object_get(message, key))
        json_put(message, key, details->is_held ? holder_json(details) : json_number(details->due_wall_ms));
}

static void find_details(struct shard *shard, void *arg)
{
    const struct search *s = arg;
    const struct queue_machine *m = broker_queues(shard_broker(shard), s->scan.request.group);
    if (m) queue_machine_browse_details(m, s->scan.request.source.queue, &s->incomplete, put_details);
}

static void put_schedule(json_t *o, const struct browsed_message *m)
{
    struct recurrence rule;
    if (!recurrence_decode(m->name, &rule)) return;
    json_put(o, "schedule", schedule_rule_json(&rule));
    json_set_u64(json_object_get(o, "schedule"), "published", m->delivery_count);
    if (!m->wall_ms) json_put(o, "due_at_ms", json_null());
}

static void put_state(struct search *s, json_t *o, const struct browsed_message *m)
{
    json_put(o, "state", json_string(message_state_name(m->state)));
    export_put_name(o, source_is_exchange(m->state) ? "to_exchange" : "queue", s->scan.name);
    json_put(o, "redelivered", json_boolean(m->redelivered));
    if (m->state < MESSAGE_STREAM) json_set_u64(o, "delivery_count", m->delivery_count);
    if (m->state == MESSAGE_UNACKED) json_put(o, "holder", holder_json(&(struct message_details){0}));
    if (m->state == MESSAGE_RETRY) json_put(o, "due_at_ms", json_null());
    if (m->state == MESSAGE_UNACKED || m->state == MESSAGE_RETRY) map_u64_set(&s->incomplete, m->position, o);
    if (message_state_has_offset(m->state)) json_set_u64(o, "offset", m->position);
    if (message_state_has_offset(m->state)) json_set_u64(o, "timestamp_ms", m->wall_ms);
    if (m->state == MESSAGE_DELAYED) json_set_u64(o, "due_at_ms", m->wall_ms);
    if (m->state == MESSAGE_DELAYED) put_schedule(o, m);
    if (m->state == MESSAGE_DELAYED && json_is_true(json_object_get(s->request, "export")))
        export_put_recurrence(o, m->name, m->delivery_count);
    if (m->state == MESSAGE_HALF || (m->state >= MESSAGE_KEPT && m->name.size)) export_put_user(o, m->name);
}

struct slice whole_characters(struct slice cut)
{
    for (size_t less = 0; less < 4 && less < cut.size; less++)
        if (utf8_is_valid(slice_of(cut.data, cut.size - less))) return slice_of(cut.data, cut.size - less);
    return cut;
}

static void put_content(struct search *s, json_t *o, const struct content *content)
{
    struct reader body = reader_of(content->body);
    uint64_t size =
        json_object_get(s->request, "truncate") ? json_get_u64(s->request, "truncate") : DEFAULT_PAYLOAD_BYTES;
    reader_bytes(&body, json_get_u64(s->request, "payload_offset"));
    struct slice payload = reader_bytes(&body, size < reader_left(&body) ? size : reader_left(&body));
    if (json_is_true(json_object_get(s->request, "exact"))) {
        export_put_content(o, content);
    } else {
        json_put(o, "exchange", json_slice(content->exchange));
        json_put(o, "routing_key", json_slice(content->routing_key));
        json_put(o, "properties", json_properties(content->properties));
    }
    json_set_u64(o, "payload_bytes", content->body.size);
    bool as_base64 = slice_is(text_at(s->request, "encoding"), "base64");
    message_put_payload(o, as_base64 || !reader_left(&body) ? payload : whole_characters(payload), as_base64);
    s->bytes += payload.size + content->properties.size + content->bcc.size + content->mqtt.size;
}

/* A message of the stream protocol can have more than AMQP 0-9-1 shows. Returns false if that is too large. */
static bool put_stored_form(struct search *s, json_t *o, const struct content *content)
{
    struct run_line line;
    if (!json_is_true(json_object_get(s->request, "exact")) || json_get_u64(s->request, "payload_offset")) return true;
    struct log_message stored = batch_stored_message(s->scan.current, &line);
    export_put_stored_form(o, &line, &stored, content);
    size_t size = text_at(o, "entry_base64").size + text_at(o, "kafka_base64").size;
    s->bytes += size;
    return size <= ENTRY_TEXT_MAX;
}

/* Dead-lettering routes by these keys, so an export must know that they are missing. */
static void withhold_bcc(json_t *o, const struct content *content)
{
    if (!json_object_del(o, "bcc_base64") && deaths_without_recent(content->bcc).size)
        json_put(o, "bcc_withheld", json_true());
}

static void add_match(struct search *s, const struct browsed_message *m, const struct content *content)
{
    struct slice stored =
        m->content.blob ? part_slice(m->content) : batch_stored_message(s->scan.current, &(struct run_line){0}).bytes;
    json_t *id = place_json(s->source, m->position, (uint32_t)hash_slice(stored), "");
    json_t *o = json_pack("{s:o}", "id", id), *wanted = json_object_get(s->request, "id");
    if (!wanted || json_equal(wanted, id)) {
        put_state(s, o, m);
        put_content(s, o, content);
        if (!s->shows_bcc) withhold_bcc(o, content);
        if (m->state != MESSAGE_STREAM || put_stored_form(s, o, content)) json_array_append(s->found, o);
        else s->too_large++;
    }
    json_decref(o);
}

/* --- scanning --- */

/* An export of the definitions has the message of a schedule already. */
static bool is_left_to_definition(const struct search *s, const struct browsed_message *m)
{
    return json_is_true(json_object_get(s->request, "export")) && recurrence_is_defined(m->name);
}

/* Returns false if the scan must stop. */
static bool search_batch(struct search *s)
{
    struct browsed_message m;
    struct content content;
    while (batch_next_message(s->scan.current, s->scan.name, &m, &content)) {
        if (m.position >= s->scan.end) return false;
        s->scan.scanned++;
        if (!(s->states >> m.state & 1) || !message_filter_matches(&s->filter, &content)) continue;
        if (s->due_before_ms && (!m.wall_ms || m.wall_ms >= s->due_before_ms)) continue;
        if (m.state == MESSAGE_DELAYED && is_left_to_definition(s, &m)) continue;
        bool needs_route = source_is_exchange(m.state) && s->routed_to;
        if (!needs_route || is_bound_for_queue(s, &content)) add_match(s, &m, &content);
        if (json_array_size(s->found) >= s->count_max || s->bytes >= INSPECT_RESULT_BYTES) return false;
        if (needs_route && node_uptime_ms(s->scan.http->params.node) > s->scan.until_ms + INSPECT_MS) return false;
    }
    return true;
}

json_t *search_here(struct http *h, const json_t *task)
{
    const json_t *request = json_object_get(task, "request");
    struct search s = {.source = json_object_get(task, "source"),
                       .request = request,
                       .states = message_states_of(json_object_get(request, "states")),
                       .due_before_ms = json_get_u64(request, "due_before_ms"),
                       .shows_bcc = json_get_u64(task, "shows_bcc"),
                       .count_max = json_get_u64(task, "count"),
                       .routed_to = json_get_u64(task, "routed_to")};
    struct buf headers = {0};
    if (!scan_open(&s.scan, h, task)) return NULL;
    search_read_filter(request, &headers, &s.filter);
    s.found = json_array();
    while (scan_next_batch(&s.scan) && search_batch(&s)) continue;
    if (s.incomplete.count) shard_call_any(s.scan.shard, find_details, &s);
    json_t *reply = scan_close(&s.scan, s.found);
    json_set_u64(reply, "bytes", s.bytes);
    json_set_u64(reply, "too_large", s.too_large);
    map_u64_close(&s.incomplete);
    map_u64_close(&s.verdicts);
    buf_close(&headers);
    return reply;
}
