/* Queues: declare, find and delete. The checks come in RabbitMQ's order, which shows when two of them fail. */
#include "base/field_table.h"
#include "base/split.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/declare_internal.h"
#include "node/protocols/rules/object_budget.h"
#include "router/cluster_settings.h"
#include "router/parking.h"
#include "router/policy.h"
#include "router/queue_arguments.h"
#include "router/queue_defaults.h"
#include "router/queue_update.h"
#include "router/replicas.h"
#include "router/vhost_defaults.h"

static const char generated_prefix[] = "amq.gen-";

enum { NAME_PREFIX_MAX = 64 }; /* bytes of x-name-prefix, as in RabbitMQ */

static bool is_locked(const struct principal *p, const struct queue_record *queue)
{
    return queue->exclusive && queue->owner != p->connection;
}

static enum rule_result refuse_locked(const struct principal *p, struct slice name, struct refusal *refusal)
{
    return rule_refuse(
        refusal, REFUSED_LOCKED,
        "cannot obtain exclusive access to locked queue '%.*s' in vhost '%.*s'. It could be originally declared "
        "on another connection or the exclusive property value does not match that of the original declaration.",
        SLICE_ARG(name), SLICE_ARG(p->vhost));
}

/* --- Finding --- */

enum rule_result declare_find_queue(struct principal *p, struct slice name, enum queue_use use,
                                    const struct queue_record **queue, struct refusal *refusal)
{
    if (use != QUEUE_USE_INSPECT) {
        enum rule_result result = access_check(p, AUTH_READ, RESOURCE_QUEUE, name, refusal);
        if (result == RULE_DONE) result = access_check_session_queue(p, name, refusal);
        if (result != RULE_DONE) return result;
    }
    *queue = access_find_queue(p, name);
    if (!*queue) return declare_refuse_missing(p, RESOURCE_QUEUE, name, refusal);
    if (is_locked(p, *queue)) return refuse_locked(p, name, refusal);
    if (!(*queue)->is_log || use < QUEUE_USE_GET) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED,
                       "%s not supported by stream queues queue '%.*s' in vhost '%.*s'",
                       use == QUEUE_USE_GET ? "basic.get" : "queue.purge", SLICE_ARG(name), SLICE_ARG(p->vhost));
}

enum rule_result declare_find_stream(struct principal *p, struct slice name, enum auth_permission permission,
                                     const struct queue_record **stream, struct refusal *refusal)
{
    enum rule_result result = access_check(p, permission, RESOURCE_QUEUE, name, refusal);
    if (result != RULE_DONE) return result;
    *stream = access_find_queue(p, name);
    return *stream && (*stream)->is_log ? RULE_DONE : declare_refuse_missing(p, RESOURCE_QUEUE, name, refusal);
}

/* --- Placement --- */

/* An argument goes before a policy, and a policy before the node's configuration. Each has a new and an old name. */
static bool wants_local_leader(const struct principal *p, const struct queue_record *queue)
{
    static const char *const arguments[] = {"x-queue-leader-locator", "x-queue-master-locator"};
    static const char *const keys[] = {"queue-leader-locator", "queue-master-locator"};
    struct slice value;
    struct policy_match policy;
    for (size_t i = 0; i < sizeof arguments / sizeof *arguments; i++)
        if (amqp_table_find_string(queue->arguments, arguments[i], &value)) return slice_is(value, "client-local");
    policy_of_queue(access_topology(p), queue, &policy);
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        const char *text = json_string_value(policy_key_value(&policy, keys[i]));
        if (text) return strcmp(text, "client-local") == 0;
    }
    return p->settings->leaders_local;
}

struct group_search {
    const struct principal *principal;
    struct replica_wish wish;
};

/* A group without a leader would leave the declare without a reply. */
static bool group_fits(void *arg, uint32_t group)
{
    const struct group_search *search = arg;
    const struct backend *backend = search->principal->backend;
    return backend->led(backend->self, group) &&
           !topology_group_is_too_small(access_topology(search->principal), group, &search->wish);
}

/* The group 0 lets the topology choose. */
void declare_place_queue(const struct principal *p, struct topology_command *command)
{
    const struct backend *backend = p->backend;
    struct topology *t = access_topology(p);
    struct queue_record queue = {.vhost = command->vhost, .name = command->name, .arguments = command->arguments};
    struct group_search search = {.principal = p};
    bool local = wants_local_leader(p, &queue) && topology_wants_usual(t, &queue);
    command->group = local ? topology_emptiest_group(t, backend->leads, backend->self) : 0;
    if (!backend->led) return;
    replica_wish_of_queue(t, &queue, &search.wish);
    if (!command->group) command->group = topology_group_instead(t, &queue, group_fits, &search);
    command->avoided_spares = topology_avoided_spares(t, group_fits, &search);
}

/* --- Declaring --- */

/* Appends the start of a generated name to `prefix`, as a C string. The names of the broker's own queues stay reserved. */
static enum rule_result choose_prefix(const struct queue_request *request, struct buf *prefix, struct refusal *refusal)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct slice given;
    if (request->generated_prefix || !amqp_table_find_string(request->arguments, "x-name-prefix", &given) || !given.size) {
        buf_printf(prefix, "%s", request->generated_prefix ? request->generated_prefix : generated_prefix);
        return RULE_DONE;
    }
    if (given.size > NAME_PREFIX_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "Queue name prefix '%.*s' exceeds the %d-byte limit", SLICE_ARG(given),
                           NAME_PREFIX_MAX);
    given = declare_strip_name(given, space);
    if (declare_name_is_reserved(given) && !split_begins(given, "amq.gen"))
        return rule_refuse(refusal, REFUSED_ACCESS, "queue name '%.*s' contains reserved prefix 'amq.*'", SLICE_ARG(given));
    buf_printf(prefix, "%.*s-", SLICE_ARG(given));
    return RULE_DONE;
}

/* A repeated request has to use the same generated name, because the HTTP auth backend was asked about that name. */
static enum rule_result choose_name(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                                    struct refusal *refusal)
{
    struct slice *name = &plan->command.name;
    if (name->size) {
        bool restored = p->kind != PRINCIPAL_CLIENT && split_begins(*name, generated_prefix);
        if (!declare_name_is_reserved(*name) || restored || parking_is_queue(*name)) return RULE_DONE;
        return rule_refuse(refusal, REFUSED_ACCESS, "queue name '%.*s' contains reserved prefix 'amq.*'",
                           SLICE_ARG(*name));
    }
    if (queue_arguments_of_log(request->arguments))
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "Cannot declare a server-named queue for type rabbit_stream_queue");
    struct buf prefix = {0};
    if (choose_prefix(request, &prefix, refusal) != RULE_DONE) return RULE_REFUSED;
    *name = p->generated_name.size ? declare_strip_name(buf_slice(&p->generated_name), plan->name)
                                   : declare_generate_name(p, (const char *)prefix.data, plan->name);
    buf_close(&prefix);
    buf_close(&p->generated_name);
    return RULE_DONE;
}

/* A queue without x-queue-type gets the default type of its vhost, or else of the node. Flags that only classic queues
 * allow make it a classic queue. Returns the request's arguments, or a copy in `space`. */
static struct slice with_default_type(const struct principal *p, const struct queue_request *request, struct buf *space)
{
    struct amqp_value given;
    if (amqp_table_find(request->arguments, "x-queue-type", &given)) return request->arguments;
    const char *type = vhost_default_queue_type(access_topology(p), access_vhost(p));
    if (!type) type = p->settings->default_queue_type;
    if (!type || !*type) return request->arguments;
    if (!request->durable || request->exclusive || request->auto_delete) type = "classic";
    buf_put_slice(space, request->arguments);
    amqp_table_put_string(space, "x-queue-type", slice_str(type));
    return buf_slice(space);
}

static bool is_quorum(struct slice arguments)
{
    struct slice type;
    return amqp_table_find_string(arguments, "x-queue-type", &type) && slice_is(type, "quorum");
}

/* Adds the argument to a new quorum queue. */
static void record_defaults(const struct principal *p, const struct queue_request *request, struct declare_plan *plan)
{
    struct topology_command *c = &plan->command;
    struct amqp_value given;
    if (!is_quorum(c->arguments)) return;
    const char *defaults = request->defaults ? request->defaults : vhost_queue_defaults(access_topology(p), access_vhost(p));
    if (!defaults)
        defaults = cluster_setting_text(access_topology(p), SETTING_QUEUE_DEFAULTS, p->settings->queue_defaults);
    if (!defaults || strcmp(defaults, queue_defaults_names[DEFAULTS_OF_3_13]) == 0) return;
    if (amqp_table_find(c->arguments, QUEUE_DEFAULTS_ARGUMENT, &given)) return;
    if (!plan->arguments.size) buf_put_slice(&plan->arguments, c->arguments); /* Otherwise they are there already. */
    amqp_table_put_string(&plan->arguments, QUEUE_DEFAULTS_ARGUMENT, slice_str(defaults));
    c->arguments = buf_slice(&plan->arguments);
}

/* The cluster's limit is this node's setting. The vhost's limit is the topology's, which is asked with a plain queue. */
static enum rule_result check_limits(const struct principal *p, struct slice name, struct refusal *refusal)
{
    uint64_t max = p->settings->cluster_queue_max;
    if (max && topology_queue_count(access_topology(p)) >= max)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "cannot declare queue '%.*s': queue limit in cluster (%llu) is reached", SLICE_ARG(name),
                           (unsigned long long)max);
    struct topology_command plain = {
        .type = TOPOLOGY_QUEUE_DECLARE, .vhost = access_vhost(p), .name = name, .group = 1};
    struct topology_result result;
    return declare_examine(p, &plain, &result, refusal);
}

static enum rule_result check_stream_flags(const struct principal *p, const struct queue_request *request,
                                           struct slice name, struct refusal *refusal)
{
    const char *invalid = NULL;
    if (request->auto_delete) invalid = "auto-delete";
    else if (request->exclusive) invalid = "exclusive-owner";
    else if (!request->durable) invalid = "non-durable";
    else return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid property '%s' for queue '%.*s' in vhost '%.*s'", invalid,
                       SLICE_ARG(name), SLICE_ARG(p->vhost));
}

static enum rule_result plan_new(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                                 struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    enum rule_result result = check_limits(p, c->name, refusal);
    if (result == RULE_DONE)
        result = declare_check_forwarding(p, RESOURCE_QUEUE, c->name, c->arguments, "x-dead-letter-exchange", refusal);
    if (result == RULE_DONE) result = arguments_check_queue(p, c->name, c->arguments, refusal);
    if (result == RULE_DONE && queue_arguments_of_log(c->arguments)) {
        result = check_stream_flags(p, request, c->name, refusal);
        if (result == RULE_DONE) result = arguments_check_stream_sizes(c->arguments, refusal);
    }
    if (result == RULE_DONE) result = object_admit_declaration(p, c, refusal);
    if (result != RULE_DONE) return result;
    record_defaults(p, request, plan);
    declare_place_queue(p, c);
    return declare_examine(p, c, &examined, refusal);
}

/* Returns the queue with the arguments that a declaration is compared with: the previous ones if it repeats those. */
static struct queue_record as_declared(const struct principal *p, const struct queue_record *queue, struct slice given)
{
    struct queue_record previous = *queue;
    struct buf aligned = {0};
    if (!queue->previous_arguments.data) return *queue;
    previous.arguments = queue->previous_arguments;
    if (queue->is_log) arguments_align_stream(&aligned, given, previous.arguments);
    bool repeats = queue_update_is_equivalent(access_topology(p), queue->is_log ? buf_slice(&aligned) : given, previous.arguments) &&
                   arguments_check_in_force(p, &previous, given, &(struct refusal){0}) == RULE_DONE;
    buf_close(&aligned);
    return repeats ? previous : *queue;
}

static enum rule_result plan_existing(struct principal *p, struct declare_plan *plan, struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    struct queue_record declared = as_declared(p, plan->queue, c->arguments);
    if (plan->queue->is_log) {
        struct buf aligned = {0};
        arguments_align_stream(&aligned, c->arguments, declared.arguments);
        buf_close(&plan->arguments);
        plan->arguments = aligned;
        c->arguments = buf_slice(&plan->arguments);
    }
    /* The owner may be this client, back after its connection broke. The broker asks whether the owner is still there. */
    if (c->exclusive && is_locked(p, plan->queue) && amqp_table_equal(c->arguments, plan->queue->arguments))
        return RULE_DONE;
    if (declare_examine(p, c, &examined, refusal) != RULE_DONE) return RULE_REFUSED;
    /* A link or an import inside the node has no application that relies on its arguments, and must not stop. */
    if (p->kind == PRINCIPAL_CLIENT && arguments_check_in_force(p, &declared, c->arguments, refusal) != RULE_DONE)
        return access_when_current(p, RULE_REFUSED);
    if (!examined.renewed) plan->action = DECLARE_COUNT;
    return RULE_DONE;
}

static enum rule_result plan_named(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                                   struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, c->name, refusal);
    if (result != RULE_DONE) return result;
    c->durable = request->durable && !request->exclusive; /* An exclusive queue ends with its connection. */
    c->exclusive = request->exclusive;
    c->auto_delete = request->auto_delete;
    c->compares_labels = p->settings->compares_labels;
    c->arguments = with_default_type(p, request, &plan->arguments);
    plan->queue = access_find_queue(p, c->name);
    return plan->queue ? plan_existing(p, plan, refusal) : plan_new(p, request, plan, refusal);
}

enum rule_result declare_queue(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                               struct refusal *refusal)
{
    enum rule_result result = declare_plan_init(p, TOPOLOGY_QUEUE_DECLARE, request->name, plan, refusal);
    if (result == RULE_DONE && request->keep_line_breaks) plan->command.name = request->name;
    bool server_named = !plan->command.name.size;
    if (result == RULE_DONE) result = choose_name(p, request, plan, refusal);
    if (result == RULE_DONE) result = plan_named(p, request, plan, refusal);
    if (result == RULE_WAIT && server_named) buf_set(&p->generated_name, plan->command.name);
    return result;
}

void declare_reply_queue(const struct principal *p, struct declare_plan *plan)
{
    *plan = (struct declare_plan){.action = DECLARE_CHANGE,
                                  .command = {.type = TOPOLOGY_QUEUE_DECLARE,
                                              .vhost = access_vhost(p),
                                              .exclusive = true,
                                              .auto_delete = true,
                                              .connection = p->connection}};
    plan->command.name = declare_generate_name(p, "amq.rabbitmq.reply-to.", plan->name);
    declare_place_queue(p, &plan->command);
}

/* --- Changing arguments --- */

/* The new arguments are checked like those of a new queue. */
static enum rule_result check_new_arguments(struct principal *p, const struct declare_plan *plan, struct refusal *refusal)
{
    const struct topology_command *c = &plan->command;
    struct topology_result examined = {0};
    if (is_locked(p, plan->queue)) return refuse_locked(p, c->name, refusal);
    enum rule_result result = declare_check_forwarding(p, RESOURCE_QUEUE, c->name, c->arguments, "x-dead-letter-exchange", refusal);
    if (result == RULE_DONE) result = arguments_check_queue(p, c->name, c->arguments, refusal);
    if (result == RULE_DONE && plan->queue->is_log) result = arguments_check_stream_sizes(c->arguments, refusal);
    if (result == RULE_DONE) result = object_admit_arguments(p, plan->queue, c->arguments, refusal);
    if (result != RULE_DONE) return result;
    /* Even an outdated copy must refuse, because a node of an older version could not apply the command. */
    if (queue_update_check(plan->queue, c->arguments, &examined)) topology_examine(access_topology(p), c, &examined);
    return examined.reply_code ? access_when_current(p, rule_refuse_text(refusal, examined.reply_code, slice_str(examined.text)))
                               : RULE_DONE;
}

enum rule_result declare_queue_arguments(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                                         struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    if (declare_plan_init(p, TOPOLOGY_QUEUE_ARGUMENTS, request->name, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (access_find_queue(p, request->name)) c->name = request->name; /* The name of a stream can contain line breaks. */
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, c->name, refusal);
    if (result != RULE_DONE) return result;
    plan->queue = access_find_queue(p, c->name);
    if (!plan->queue) return declare_refuse_missing(p, RESOURCE_QUEUE, c->name, refusal);
    queue_update_complete(plan->queue, request->arguments, &plan->arguments);
    c->queue_id = plan->queue->id;
    c->arguments = buf_slice(&plan->arguments);
    if (!table_means_same(c->arguments, plan->queue->arguments)) return check_new_arguments(p, plan, refusal);
    plan->action = DECLARE_NOTHING;
    return access_when_current(p, RULE_DONE);
}

/* --- Deleting --- */

enum rule_result declare_delete_queue(struct principal *p, struct slice name, uint8_t flags, struct declare_plan *plan,
                                      struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    if (declare_plan_init(p, TOPOLOGY_QUEUE_DELETE, name, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    /* The stream protocol creates streams whose names contain line breaks. */
    if (c->name.size < name.size && access_find_queue(p, name))
        c->name = slice_of(memcpy(plan->name, name.data, name.size), name.size);
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, c->name, refusal);
    if (result != RULE_DONE) return result;
    plan->queue = access_find_queue(p, c->name);
    if (!plan->queue) {
        plan->action = DECLARE_NOTHING;
        return access_when_current(p, RULE_DONE);
    }
    if (is_locked(p, plan->queue)) return refuse_locked(p, c->name, refusal);
    c->queue_id = plan->queue->id;
    if (flags & DELETE_IF_EMPTY) flags |= DELETE_COUNTS_UNACKED;
    plan->delete_flags = flags;
    return declare_examine(p, c, &examined, refusal);
}
