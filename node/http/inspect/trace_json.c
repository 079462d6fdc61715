/* The records of a trace as the events of the API, each with a sentence for people. */
#include <inttypes.h>

#include "node/http/inspect/inspect_internal.h"
#include "node/queue/machine/pending_kind.h"

struct event {
    json_t *o;
    struct buf description;
};

static void begin(struct event *e, const char *name, const char *description)
{
    json_put(e->o, "event", json_string(name));
    buf_put_slice(&e->description, slice_str(description));
}

/* The description leaves out an empty value. */
static void mention(struct event *e, const char *key, const char *introduction, struct slice value)
{
    json_put(e->o, key, json_slice(value));
    if (!value.size) return;
    buf_printf(&e->description, "%s '", introduction);
    buf_put_slice(&e->description, value);
    buf_put_u8(&e->description, '\'');
}

static void mention_client(struct event *e, const char *introduction, const struct trace_record *record)
{
    struct port_client client = port_client_decode(record->client);
    mention(e, "user", introduction, client.user);
    mention(e, "connection", " on connection", client.connection);
}

static void describe_arrival(struct event *e, const struct trace_record *record)
{
    struct reader route = reader_of(record->text);
    if (record->client.size) {
        begin(e, "published", "Published");
        mention_client(e, " by user", record);
    } else {
        begin(e, "arrived", "Forwarded into this queue by the broker");
    }
    mention(e, "exchange", ", exchange", reader_bytes(&route, reader_u8(&route)));
    mention(e, "routing_key", ", routing key", reader_bytes(&route, reader_u8(&route)));
}

static void describe_settlement(struct event *e, const struct trace_record *record)
{
    if (record->detail == SETTLE_ACK) begin(e, "acked", "Acknowledged");
    else if (record->detail == SETTLE_REJECT) begin(e, "rejected", "Rejected");
    else begin(e, "requeued", "Requeued");
    /* A closed channel and a consumer timeout end a delivery in the same way as a client's request. */
    mention_client(e, record->detail <= SETTLE_REJECT ? " by user" : " after its delivery to user", record);
}

static void describe_dead_letter(struct event *e, const struct trace_record *record)
{
    static const char *const reasons[DEAD_LETTER_REASONS] = {"rejected", "expired", "maxlen", "delivery_limit"};
    begin(e, "dead_lettered", "Dead-lettered");
    mention(e, "exchange", " to exchange", record->text);
    mention(e, "reason", " with reason", slice_str(reasons[record->detail % DEAD_LETTER_REASONS]));
}

static bool describe_parking(struct event *e, uint8_t kind)
{
    if (kind == PENDING_RESUMED) begin(e, "resumed", "Sent on from the parking queue");
    else if (kind == PENDING_OVER_LIMIT || kind == PENDING_TURNED_DOWN) begin(e, "parked", "Parked");
    else return false;
    return true;
}

static void describe_removal(struct event *e, enum removal_reason reason)
{
    if (!removal_discards(reason)) {
        begin(e, "forwarded", "Forwarding from this queue has finished");
        json_set_u64(e->o, "order", 2);
        return;
    }
    begin(e, "discarded", "Discarded");
    mention(e, "reason", " with reason", slice_str(reason < REMOVAL_REASONS ? removal_reason_name(reason) : "unknown"));
}

static void describe(struct event *e, const struct trace_record *record, struct slice target)
{
    switch (record->event) {
    case TRACE_ENQUEUED:
    case TRACE_NOT_ENQUEUED:
        describe_arrival(e, record);
        return;
    case TRACE_DELIVERED:
        begin(e, "delivered", record->text.size ? "Delivered" : "Delivered with basic.get");
        mention_client(e, " to user", record);
        if (record->text.size) mention(e, "consumer_tag", ", consumer", record->text);
        return;
    case TRACE_SETTLED:
        describe_settlement(e, record);
        return;
    case TRACE_DEAD_LETTERED:
        describe_dead_letter(e, record);
        return;
    case TRACE_MOVED:
        if (describe_parking(e, record->detail)) return;
        begin(e, "moved",
              target.size ? "Moved by an operator" : "Moved by an operator to a queue that no longer exists");
        mention(e, "to", " to queue", target);
        return;
    case TRACE_REMOVED:
        describe_removal(e, record->detail);
        return;
    case TRACE_DELETED:
        begin(e, "deleted", "Deleted by an operator");
        return;
    default:
        begin(e, "tracing_stopped", "Tracing was turned off while the queue had the message");
    }
}

static void add_event(json_t *events, const json_t *common, const struct trace_record *record, struct slice target)
{
    struct event e = {json_deep_copy(common)};
    describe(&e, record, target);
    json_put(e.o, "description", json_slice(buf_slice(&e.description)));
    json_array_append_new(events, e.o);
    buf_close(&e.description);
}

void trace_events_add(json_t *events, const json_t *source, const struct trace_record *record,
                      const struct followed_message *message, struct slice target)
{
    bool is_refused = record->event == TRACE_NOT_ENQUEUED;
    json_t *common = json_pack("{s:O}", "queue", json_object_get(source, "name"));
    json_set_u64(common, "time_ms", record->wall_ms);
    json_set_u64(common, "order", record->wall_ms == message->forwarded_wall_ms); /* after its departure elsewhere */
    json_put(common, "message",
             json_sprintf("%" PRIx64 "%c%" PRIx64, json_get_u64(source, "id"), is_refused ? '@' : '-',
                          is_refused ? record->wall_ms : message->position));
    add_event(events, common, record, target);
    struct trace_record outcome = {TRACE_REMOVED, record->detail};
    if (record->detail == REMOVED_DEAD_LETTERED) outcome = (struct trace_record){TRACE_DEAD_LETTERED, DEAD_MAXLEN};
    if (is_refused) add_event(events, common, &outcome, target);
    json_decref(common);
}
