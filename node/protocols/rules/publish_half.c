/* Half messages, and the commits and rollbacks that end their transactions (docs/internals/decisions/0017-half-messages.md).
 * The settings of status checks come from the message's headers, then the exchange's arguments, then its policy. */
#include "node/protocols/rules/publish_internal.h"
#include "node/queue/machine/half_owner.h"
#include "router/policy.h"

enum { DEFAULT_CHECK_AFTER_MS = 60000 };

static const struct exchange *find_exchange(const struct principal *p, struct slice name)
{
    return name.size ? topology_exchange(access_topology(p), access_vhost(p), name) : NULL;
}

static void add_exchange_arguments(const struct exchange *exchange, struct amqp_half_terms *terms)
{
    struct reader r = reader_of(exchange->arguments);
    struct amqp_half_terms arguments;
    struct slice key;
    struct amqp_value value;
    amqp_half_terms_init(&arguments);
    while (amqp_table_next(&r, &key, &value)) amqp_half_term(&arguments, key, &value);
    amqp_half_terms_fill(terms, &arguments);
}

/* A publisher can have its own message abandoned, which amounts to publishing it to the dead-letter exchange. Only an
 * exchange's argument, which needs the configure permission, can name an internal exchange. */
static enum rule_result check_dead_letter_exchange(struct principal *p, const struct publish_request *request,
                                                   struct slice name, bool from_header, struct refusal *refusal)
{
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, name, refusal);
    if (result == RULE_DONE && from_header) result = publish_check_not_internal(p, name, refusal);
    if (result != RULE_DONE || !access_has_topic_permissions(p, name)) return result;
    return publish_check_keys(p, name, request, refusal);
}

/* The broker will write to these objects on the user's behalf. Those that a policy names need no permission. */
static enum rule_result check_targets(struct principal *p, const struct publish_request *request,
                                      struct amqp_half *half, struct refusal *refusal)
{
    struct amqp_half_terms *terms = &half->terms;
    struct slice reply_to = request->brief->reply_to;
    if (half->verb > AMQP_HALF_KEEP) {
        if (!reply_to.size || slice_is(reply_to, PUBLISH_DIRECT_REPLY_TO)) return RULE_DONE;
        return access_check(p, AUTH_WRITE, RESOURCE_QUEUE, reply_to, refusal);
    }
    const struct exchange *exchange = find_exchange(p, request->exchange);
    enum rule_result result = RULE_DONE;
    bool from_header = terms->dead_letter_exchange.data != NULL;
    if (exchange) add_exchange_arguments(exchange, terms);
    if (terms->check_queue.data) result = access_check(p, AUTH_WRITE, RESOURCE_QUEUE, terms->check_queue, refusal);
    if (result == RULE_DONE && terms->dead_letter_exchange.data)
        result = check_dead_letter_exchange(p, request, terms->dead_letter_exchange, from_header, refusal);
    return result;
}

/* Earlier releases have stored transactions under the login's spelling. A canonical name could not commit those. */
static struct slice owner_name(const struct principal *p)
{
    return p->identity.given_name.size ? buf_slice(&p->identity.given_name) : access_user(p);
}

enum rule_result publish_half_check(struct principal *p, const struct publish_request *request, struct amqp_half *half,
                                    struct refusal *refusal)
{
    const char *invalid = amqp_half_read(request->brief->headers, half);
    if (invalid) return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid header '%s' in a half message", invalid);
    if (half->verb && request->transactional)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "half messages cannot be published on a transactional channel; use publisher confirms");
    if (half->verb && owner_name(p).size > TOPOLOGY_NAME_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "half messages need a user name of at most %d bytes",
                           TOPOLOGY_NAME_MAX);
    /* Checking this first keeps the exchange's arguments, and its existence, from a user who may not publish to it. */
    enum rule_result result = RULE_DONE;
    if (half->verb <= AMQP_HALF_KEEP)
        result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, request->exchange, refusal);
    return result == RULE_DONE ? check_targets(p, request, half, refusal) : result;
}

/* An imported policy can have a name that is too long for any queue or exchange. It is ignored. */
static struct slice policy_name(const struct policy_match *match, const char *key)
{
    const json_t *value = policy_key_value(match, key);
    bool is_name = json_is_string(value) && json_string_length(value) <= TOPOLOGY_NAME_MAX;
    return is_name ? slice_str(json_string_value(value)) : (struct slice){0};
}

/* Returns -1 if the policy does not have the key. */
static int64_t policy_number(const struct policy_match *match, const char *key, int64_t min, int64_t max)
{
    const json_t *value = policy_key_value(match, key);
    int64_t n = json_is_integer(value) ? json_integer_value(value) : -1;
    if (n < 0) return -1;
    if (n < min) return min;
    return n > max ? max : n;
}

static void add_policy(const struct principal *p, const struct exchange *exchange, struct amqp_half_terms *terms)
{
    struct policy_match match;
    policy_of_exchange(access_topology(p), exchange, &match);
    struct amqp_half_terms policy = {
        .check_queue = policy_name(&match, "half-check-queue"),
        .dead_letter_exchange = policy_name(&match, "half-dead-letter-exchange"),
        .check_after_ms = policy_number(&match, "half-check-after", AMQP_HALF_TIME_MS_MIN, AMQP_HALF_TIME_MS_MAX),
        .checks = policy_number(&match, "half-checks", 0, AMQP_HALF_CHECKS_MAX)};
    amqp_half_terms_fill(terms, &policy);
}

static struct enqueue_half hold_command(const struct principal *p, struct slice exchange_name,
                                        struct amqp_half_terms terms)
{
    const struct exchange *exchange = find_exchange(p, exchange_name);
    if (exchange) add_policy(p, exchange, &terms);
    return (struct enqueue_half){.check_queue = terms.check_queue,
                                 .dead_letter_exchange = terms.dead_letter_exchange,
                                 .check_after_ms =
                                     terms.check_after_ms < 0 ? DEFAULT_CHECK_AFTER_MS : (uint64_t)terms.check_after_ms,
                                 .checks = terms.checks < 0 ? HALF_CHECKS_DEFAULT : (uint32_t)terms.checks};
}

void publish_half_route(const struct principal *p, const struct publish_request *request, struct publish_plan *plan)
{
    struct enqueue_half *command = &plan->half_command;
    if (publish_is_returned(&plan->message)) {
        /* It will never be committed, so not even the history of an x-recent-history exchange may keep it. */
        plan->store_route = (struct route){0};
        plan->message.route = &plan->store_route;
        return;
    }
    if (plan->half.verb == AMQP_HALF_KEEP) *command = hold_command(p, request->exchange, plan->half.terms);
    else *command = (struct enqueue_half){.tell = request->brief->reply_to.size > 0};
    command->verb = plan->half.verb;
    command->user = owner_name(p);
    command->id = amqp_half_id(&plan->half);
    uint32_t group = topology_home_group(access_topology(p), access_vhost(p), command->id);
    publish_redirect(plan, (struct route_store){.group = group, .kind = ROUTE_STORE_HALF});
    plan->store.length = half_realm_of(access_realm(&p->identity));
    plan->message.publish.half = command;
}
