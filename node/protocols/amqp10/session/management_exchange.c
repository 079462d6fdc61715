/* Management requests for exchanges and bindings. */
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/split.h"
#include "node/formats/amqp10/table.h"
#include "node/protocols/amqp10/session/management.h"
#include "router/vhost_objects.h"

enum { HASH_TEXT_SIZE = 17 };

static bool has_asked(const struct amqp10_call *call)
{
    return call->connection->request.step == AMQP10_CALL_ASKED;
}

static enum amqp10_progress report(struct amqp10_call *call)
{
    struct refusal refusal;
    if (amqp10_read_reply(call->connection, false, &refusal) != RULE_DONE) return amqp10_call_refuse(call, &refusal);
    return amqp10_call_respond(call, STATUS_NO_CONTENT);
}

enum amqp10_progress amqp10_put_exchange(struct amqp10_call *call)
{
    struct exchange request = {.name = amqp10_name_slice(&call->name), .type = slice_str("direct"), .durable = true};
    const struct amqp10_call_key keys[] = {{"type", NULL, &request.type},
                                           {"durable", &request.durable},
                                           {"auto_delete", &request.auto_delete},
                                           {"internal", &request.internal},
                                           {0}};
    struct declare_plan plan;
    struct refusal refusal;
    if (has_asked(call)) return report(call);
    if (!amqp10_call_read_body(call, keys)) return AMQP10_DONE;
    request.arguments = buf_slice(&call->arguments);
    enum rule_result result = declare_exchange(&call->connection->principal, &request, &plan, &refusal);
    return amqp10_call_follow(call, amqp10_submit(call->link->session, result, &plan), &refusal);
}

enum amqp10_progress amqp10_delete_exchange(struct amqp10_call *call)
{
    struct declare_plan plan;
    struct refusal refusal;
    if (has_asked(call)) return report(call);
    enum rule_result result =
        declare_delete_exchange(&call->connection->principal, amqp10_name_slice(&call->name), false, &plan, &refusal);
    return amqp10_call_follow(call, amqp10_submit(call->link->session, result, &plan), &refusal);
}

/* --- Bindings --- */

static enum amqp10_progress change_binding(struct amqp10_call *call, struct binding binding, bool unbind)
{
    struct declare_plan plan;
    struct refusal refusal;
    binding.arguments = buf_slice(&call->arguments);
    enum rule_result result = declare_binding(&call->connection->principal, &binding, unbind, &plan, &refusal);
    return amqp10_call_follow(call, amqp10_submit(call->link->session, result, &plan), &refusal);
}

enum amqp10_progress amqp10_post_binding(struct amqp10_call *call)
{
    struct binding binding = {0};
    struct slice exchange = {0};
    const struct amqp10_call_key keys[] = {{"source", NULL, &binding.source},
                                           {"binding_key", NULL, &binding.routing_key},
                                           {"destination_queue", NULL, &binding.destination},
                                           {"destination_exchange", NULL, &exchange},
                                           {0}};
    if (has_asked(call)) return report(call);
    if (!amqp10_call_read_body(call, keys)) return AMQP10_DONE;
    if (!binding.source.data || !binding.destination.data == !exchange.data)
        return amqp10_call_fail(call, STATUS_BAD_REQUEST,
                                "a binding needs source, and destination_queue or destination_exchange");
    binding.to_exchange = exchange.data != NULL;
    if (binding.to_exchange) binding.destination = exchange;
    return change_binding(call, binding, false);
}

/* The bindings that a query or a path names. `binding` borrows from the names. */
struct selection {
    struct amqp10_name source, destination, key;
    struct slice hash;
    struct binding binding;
};

/* Parses "src=X&dstq=Q&key=K", or "src=X;dstq=Q;key=K;args=HASH" in a path. */
static bool read_selection(struct slice text, bool is_query, struct selection *s)
{
    *s = (struct selection){0};
    while (text.size) {
        struct slice value = split_next(&text, is_query ? '&' : ';'), key = split_next(&value, '=');
        struct amqp10_name *name = slice_is(key, "src") ? &s->source : slice_is(key, "key") ? &s->key : NULL;
        if (slice_is(key, "dstq") || slice_is(key, "dste")) name = &s->destination;
        if (slice_is(key, "dste")) s->binding.to_exchange = true;
        if (slice_is(key, "args")) s->hash = value;
        else if (!name || !amqp10_name_decode(name, value, is_query)) return false;
    }
    s->binding.source = amqp10_name_slice(&s->source);
    s->binding.destination = amqp10_name_slice(&s->destination);
    s->binding.routing_key = amqp10_name_slice(&s->key);
    return s->source.size && s->destination.size;
}

/* Only a user who may remove the bindings may see them. */
static enum rule_result check_selection(struct principal *p, const struct selection *s, struct refusal *refusal)
{
    enum rule_result result = declare_check_binding(p, &s->binding, refusal);
    return result == RULE_DONE ? access_when_current(p, RULE_DONE) : result;
}

static bool next_selected(const struct principal *p, const struct binding *wanted, uint64_t *cursor, struct binding *b)
{
    struct binding near = *wanted;
    near.vhost = access_vhost(p);
    while (vhost_next_binding(access_topology(p), &near, cursor, b))
        if (slice_equal(b->destination, wanted->destination) && slice_equal(b->source, wanted->source) &&
            slice_equal(b->routing_key, wanted->routing_key) && b->to_exchange == wanted->to_exchange &&
            slice_equal(b->vhost, access_vhost(p)))
            return true;
    return false;
}

/* The text that stands for a binding's arguments in its path. Clients expect an empty one if there are none. */
static const char *hash_of(struct slice arguments, char text[HASH_TEXT_SIZE])
{
    if (!arguments.size) return "";
    snprintf(text, HASH_TEXT_SIZE, "%016" PRIx64, hash_slice(arguments));
    return text;
}

static void put_binding(struct amqp10_call *call, const struct binding *b)
{
    enum { ENTRIES = 5 };
    char hash[HASH_TEXT_SIZE];
    struct buf location = {0};
    buf_printf(&location, "/bindings/src=");
    amqp10_name_encode(&location, b->source);
    buf_printf(&location, ";dst%c=", b->to_exchange ? 'e' : 'q');
    amqp10_name_encode(&location, b->destination);
    buf_printf(&location, ";key=");
    amqp10_name_encode(&location, b->routing_key);
    buf_printf(&location, ";args=%s", hash_of(b->arguments, hash));
    size_t map = amqp10_open_map(&call->body);
    amqp10_text_put(amqp10_call_put_key(call, "source"), b->source);
    amqp10_text_put(amqp10_call_put_key(call, b->to_exchange ? "destination_exchange" : "destination_queue"),
                    b->destination);
    amqp10_text_put(amqp10_call_put_key(call, "binding_key"), b->routing_key);
    amqp10_table_to_map(amqp10_call_put_key(call, "arguments"), b->arguments);
    amqp10_text_put(amqp10_call_put_key(call, "location"), buf_slice(&location));
    amqp10_close(&call->body, map, 2 * ENTRIES);
    buf_close(&location);
}

enum amqp10_progress amqp10_get_bindings(struct amqp10_call *call)
{
    struct principal *p = &call->connection->principal;
    struct selection selection;
    struct binding found;
    struct refusal refusal;
    uint32_t count = 0;
    if (!read_selection(call->argument, true, &selection))
        return amqp10_call_fail(call, STATUS_BAD_REQUEST,
                                "expected the query src=EXCHANGE&dstq=QUEUE&key=KEY, or dste for an exchange");
    enum rule_result result = check_selection(p, &selection, &refusal);
    if (result != RULE_DONE) return amqp10_call_follow(call, result, &refusal);
    size_t list = amqp10_open_list(&call->body);
    for (uint64_t cursor = 0; next_selected(p, &selection.binding, &cursor, &found); count++) put_binding(call, &found);
    amqp10_close(&call->body, list, count);
    return amqp10_call_respond(call, STATUS_OK);
}

enum amqp10_progress amqp10_delete_binding(struct amqp10_call *call)
{
    struct principal *p = &call->connection->principal;
    struct selection selection;
    struct binding found;
    struct refusal refusal;
    char hash[HASH_TEXT_SIZE];
    if (has_asked(call)) return report(call);
    if (!read_selection(call->argument, false, &selection))
        return amqp10_call_fail(call, STATUS_BAD_REQUEST, "bad binding path segment '%.*s'", SLICE_ARG(call->argument));
    if (!selection.hash.size) return change_binding(call, selection.binding, true);
    enum rule_result result = check_selection(p, &selection, &refusal);
    if (result != RULE_DONE) return amqp10_call_follow(call, result, &refusal);
    for (uint64_t cursor = 0; next_selected(p, &selection.binding, &cursor, &found);) {
        if (!slice_is(selection.hash, hash_of(found.arguments, hash))) continue;
        buf_set(&call->arguments, found.arguments);
        return change_binding(call, selection.binding, true);
    }
    return amqp10_call_respond(call, STATUS_NO_CONTENT);
}
