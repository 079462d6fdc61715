/* The queues that SEND and SUBSCRIBE declare, and the headers that describe them. */
#include "base/split.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/stomp/session_internal.h"
#include "router/setting_table.h"

enum { DECLARED_MAX = 65536 /* queues that a connection remembers; beyond that, it declares them again */ };

/* A value that should be a number but is none stays text, so that the rules refuse it with the usual error. */
void stomp_put_queue_arguments(struct buf *table, const struct stomp_frame *f, uint8_t kind)
{
    buf_clear(table);
    FOR_SETTINGS(row) {
        if (!(row->flags & IN_STOMP)) continue;
        struct slice text = split_trim(stomp_header(f, row->argument));
        struct amqp_value number = {.type = 'l'};
        if (setting_is_number(row) && stomp_parse_integer(text, INT64_MIN, INT64_MAX, &number.integer))
            amqp_table_put_value(table, slice_str(row->argument), &number);
        else if (text.data) amqp_table_put_string(table, row->argument, text);
    }
    if (kind != STOMP_TO_QUEUE)
        client_selector_put(table, SUBSCRIPTION_SELECTOR_ARGUMENT, client_selector_of(stomp_header(f, "selector")));
}

bool stomp_is_durable(const struct stomp_frame *f)
{
    return stomp_header_bool(f, "durable", false) || stomp_header_bool(f, "persistent", false);
}

static void read_flags(const struct stomp_frame *f, uint8_t kind, struct queue_request *request)
{
    /* On a SEND, `persistent` describes the message. It must not create a queue that ends with the connection. */
    bool persistent = slice_is(f->command, "SEND") || stomp_header_bool(f, "persistent", true);
    bool shared = kind == STOMP_TO_TOPIC && stomp_header(f, "x-queue-name").data;
    request->durable = kind == STOMP_TO_QUEUE ? stomp_header_bool(f, "durable", persistent) : stomp_is_durable(f);
    request->auto_delete = stomp_header_bool(f, "auto-delete", !request->durable);
    request->exclusive = stomp_header_bool(f, "exclusive", !request->durable && !shared);
}

static enum stomp_progress submit(struct stomp_session *s, const struct queue_request *request)
{
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result = declare_queue(&s->principal, request, &plan, &refusal);
    return stomp_submit(s, result, &plan, STOMP_AWAITS_DECLARE, &refusal);
}

enum stomp_progress stomp_declare(struct stomp_session *s, const struct stomp_frame *f, uint8_t kind, struct slice name)
{
    struct queue_request request = {.name = name};
    stomp_put_queue_arguments(&s->table, f, kind);
    read_flags(f, kind, &request);
    bool described = s->table.size || stomp_header(f, "durable").data || stomp_header(f, "auto-delete").data ||
                     stomp_header(f, "exclusive").data;
    const struct queue_record *existing = access_find_queue(&s->principal, name);
    if (existing && kind != STOMP_TO_QUEUE && !stomp_header(f, "auto-delete").data) request.auto_delete = existing->auto_delete;
    /* A client that only names a queue need not know how another client has declared it. */
    if (existing && kind == STOMP_TO_QUEUE && (!described || stomp_has_declared(s, name))) {
        request.durable = existing->durable;
        request.auto_delete = existing->auto_delete;
        request.exclusive = existing->exclusive && existing->owner == s->principal.connection;
        buf_set(&s->table, existing->arguments);
    }
    request.arguments = buf_slice(&s->table);
    return submit(s, &request);
}

enum stomp_progress stomp_declare_temp_queue(struct stomp_session *s)
{
    return submit(s, &(struct queue_request){.exclusive = true, .auto_delete = true});
}

enum stomp_progress stomp_bind_virtual(struct stomp_session *s, struct slice queue)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct buf name = {0}; /* Submitting the plan frees the name in the request. */
    struct declare_plan plan;
    struct refusal refusal;
    buf_set(&name, queue);
    enum rule_result result = activemq_plan_virtual(&s->principal, slice_str(s->settings->topic_exchange),
                                                    buf_slice(&name), space, &plan, &refusal);
    enum stomp_progress progress = stomp_submit(s, result, &plan, STOMP_AWAITS_BIND, &refusal);
    buf_close(&name);
    return progress;
}

void stomp_declared(struct stomp_session *s, bool created)
{
    const struct queue_record *queue = access_find_queue(&s->principal, buf_slice(&s->request.queue_name));
    s->stats.queues_declared++;
    s->stats.queues_created += created;
    s->request.has_created = created;
    if (s->declared.count == DECLARED_MAX) map_u64_close(&s->declared);
    if (queue && !split_begins(queue->name, STOMP_SUBSCRIPTION_PREFIX)) map_u64_set(&s->declared, queue->id, s);
}

bool stomp_has_declared(const struct stomp_session *s, struct slice name)
{
    const struct queue_record *queue = access_find_queue(&s->principal, name);
    return queue && map_u64_get(&s->declared, queue->id);
}
