/* Plans, the broker's replies to them, and names. */
#include "base/split.h"
#include "node/access/auth/keys.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/declare_internal.h"
#include "node/protocols/rules/forwarding.h"
#include "node/queue/machine/effect.h"
#include "router/creator.h"

enum { GENERATED_NAME_BYTES = 16 };

bool declare_name_is_reserved(struct slice name)
{
    return split_begins(name, "amq.");
}

struct slice declare_strip_name(struct slice name, uint8_t space[TOPOLOGY_NAME_MAX])
{
    size_t size = 0;
    CHECK(name.size <= TOPOLOGY_NAME_MAX);
    for (size_t i = 0; i < name.size; i++)
        if (name.data[i] != '\r' && name.data[i] != '\n') space[size++] = name.data[i];
    return slice_of(space, size);
}

struct slice declare_generate_name(const struct principal *p, const char *prefix, uint8_t space[TOPOLOGY_NAME_MAX])
{
    uint8_t random[GENERATED_NAME_BYTES];
    struct buf name = {0};
    p->backend->random_bytes(p->backend->self, random, sizeof random);
    buf_put_slice(&name, slice_str(prefix));
    base64url_encode(&name, slice_of(random, sizeof random));
    size_t size = name.size;
    memcpy(space, name.data, size);
    buf_close(&name);
    return slice_of(space, size);
}

enum rule_result declare_check_length(struct slice name, struct refusal *refusal)
{
    if (name.size <= TOPOLOGY_NAME_MAX) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION, "the name '%.32s...' is longer than %d bytes",
                       (const char *)name.data, TOPOLOGY_NAME_MAX);
}

enum rule_result declare_plan_init(const struct principal *p, uint8_t type, struct slice name,
                                   struct declare_plan *plan, struct refusal *refusal)
{
    *plan = (struct declare_plan){.action = DECLARE_CHANGE,
                                  .command = {.type = type, .vhost = access_vhost(p), .connection = p->connection}};
    if (declare_check_length(name, refusal) != RULE_DONE) return RULE_REFUSED;
    plan->command.name = declare_strip_name(name, plan->name);
    if (type == TOPOLOGY_QUEUE_DECLARE || type == TOPOLOGY_EXCHANGE_DECLARE)
        plan->command.source = creator_to_record(access_topology(p), buf_slice(&p->identity.user));
    return RULE_DONE;
}

void declare_plan_close(struct declare_plan *plan)
{
    buf_close(&plan->arguments);
}

enum rule_result declare_examine(const struct principal *p, const struct topology_command *command,
                                 struct topology_result *result, struct refusal *refusal)
{
    *result = (struct topology_result){.renewed = true};
    if (!p->backend->topology_is_fresh(p->backend->self)) return RULE_DONE;
    topology_examine(access_topology(p), command, result);
    return result->reply_code ? rule_refuse_text(refusal, result->reply_code, slice_str(result->text)) : RULE_DONE;
}

enum rule_result declare_check_forwarding(struct principal *p, enum resource_kind kind, struct slice name,
                                          struct slice arguments, const char *key, struct refusal *refusal)
{
    struct slice target, routing_key;
    if (!amqp_table_find_string(arguments, key, &target)) return RULE_DONE;
    if (target.size > TOPOLOGY_NAME_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "invalid arg '%s': an exchange name must be at most %d bytes long", key, TOPOLOGY_NAME_MAX);
    enum rule_result result = access_check(p, AUTH_READ, kind, name, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, target, refusal);
    if (kind != RESOURCE_QUEUE || !amqp_table_find_string(arguments, "x-dead-letter-routing-key", &routing_key))
        routing_key = (struct slice){0};
    return result == RULE_DONE ? forwarding_check_topics(p, target, routing_key, refusal) : result;
}

void declare_submit(const struct principal *p, struct backend_channel *channel, const struct declare_plan *plan)
{
    const struct backend *backend = p->backend;
    CHECK(plan->action != DECLARE_NOTHING);
    if (plan->action == DECLARE_CHANGE) backend->change(backend->self, channel, &plan->command, plan->delete_flags);
    else backend->stat(backend->self, channel, plan->queue->group, plan->queue->id, &plan->command);
}

static enum rule_result refuse_not_found(const struct principal *p, enum resource_kind kind, struct slice name,
                                         struct refusal *refusal)
{
    return rule_refuse(refusal, REFUSED_NOT_FOUND, "no %s '%.*s' in vhost '%.*s'",
                       kind == RESOURCE_QUEUE ? "queue" : "exchange", SLICE_ARG(name), SLICE_ARG(p->vhost));
}

enum rule_result declare_refuse_missing(struct principal *p, enum resource_kind kind, struct slice name,
                                        struct refusal *refusal)
{
    return access_when_current(p, refuse_not_found(p, kind, name, refusal));
}

static enum rule_result refuse_queue(const struct principal *p, uint16_t code, struct slice name, const char *state,
                                     struct refusal *refusal)
{
    return rule_refuse(refusal, code, "queue '%.*s' in vhost '%.*s' %s", SLICE_ARG(name), SLICE_ARG(p->vhost), state);
}

enum rule_result declare_read_reply(const struct principal *p, struct slice name, bool deleting,
                                    const struct backend_reply *reply, struct refusal *refusal)
{
    uint16_t code = reply->reply_code;
    if (!code && (reply->code == REPLY_OK || reply->code == REPLY_EMPTY)) return RULE_DONE;
    if (!code && reply->code == REPLY_REFUSED) code = (uint16_t)reply->result.refusal.code;
    if (code && reply->text.size) return rule_refuse_text(refusal, code, reply->text);
    switch (reply->code) {
    case REPLY_NOT_FOUND:
        return deleting ? RULE_DONE : refuse_not_found(p, RESOURCE_QUEUE, name, refusal);
    case REPLY_EXCLUSIVE:
        return refuse_queue(p, REFUSED_ACCESS, name, "in exclusive use", refusal);
    case REPLY_IN_USE:
        return refuse_queue(p, REFUSED_PRECONDITION, name, "in use", refusal);
    case REPLY_NOT_EMPTY:
        return refuse_queue(p, REFUSED_PRECONDITION, name, "not empty", refusal);
    default:
        if (code == REFUSED_NOT_FOUND) return refuse_not_found(p, RESOURCE_QUEUE, name, refusal);
        return rule_refuse(refusal, code ? code : REFUSED_OUTCOME_UNKNOWN,
                           "the broker could not carry out the operation");
    }
}
