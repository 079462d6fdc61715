#include "node/http/state/operations.h"

#include "node/formats/json/json_amqp.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/rules/forwarding.h"
/* --- Permissions --- */

struct check {
    enum auth_permission permission;
    enum resource_kind kind;
    struct slice name, routing_key;
};

static enum rule_result check_vhost(struct api_client *c, void *arg, struct refusal *refusal)
{
    (void)arg;
    return access_check_connection(&c->principal, shard_now_ms(c->shard), refusal);
}

static enum rule_result check_permission(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct check *check = arg;
    return access_check(&c->principal, check->permission, check->kind, check->name, refusal);
}

static enum rule_result check_all_topics(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct slice *exchange = arg;
    return access_check_topic_by_name(&c->principal, AUTH_READ, *exchange, slice_str("#"), refusal);
}

static enum rule_result check_forwarding(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct check *check = arg;
    return forwarding_check_topics(&c->principal, check->name, check->routing_key, refusal);
}

static enum rule_result check_user_id(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct slice *user_id = arg;
    if (access_may_claim_user(&c->principal, *user_id)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_ACCESS, "user_id property set to '%.*s' but authenticated user was '%.*s'",
                       SLICE_ARG(*user_id), SLICE_ARG(c->principal.identity.user));
}

static enum rule_result check_binding(struct api_client *c, void *arg, struct refusal *refusal)
{
    return declare_check_binding(&c->principal, arg, refusal);
}

bool operation_check_vhost(struct request *r, struct slice vhost, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_vhost};
    return api_session_once(r, vhost, &operation, NULL, refusal);
}

bool operation_check_permission(struct request *r, struct slice vhost, enum auth_permission permission,
                                enum resource_kind kind, struct slice name, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_permission};
    struct check check = {.permission = permission, .kind = kind, .name = name};
    return api_session_once(r, vhost, &operation, &check, refusal);
}

bool operation_check_all_topics(struct request *r, struct slice vhost, struct slice exchange, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_all_topics};
    return api_session_once(r, vhost, &operation, &exchange, refusal);
}

bool operation_check_forwarding(struct request *r, struct slice vhost, struct slice exchange, struct slice routing_key,
                                struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_forwarding};
    struct check check = {.name = exchange, .routing_key = routing_key};
    return api_session_once(r, vhost, &operation, &check, refusal);
}

bool operation_check_user_id(struct request *r, struct slice vhost, struct slice user_id, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_user_id};
    return api_session_once(r, vhost, &operation, &user_id, refusal);
}

bool operation_check_declare(struct request *r, struct slice vhost, struct change *change, struct refusal *refusal)
{
    static const struct api_operation bind = {.start = check_binding};
    if (change->kind == CHANGE_BIND) return api_session_once(r, vhost, &bind, &change->binding, refusal);
    if (change->kind == CHANGE_DECLARE_QUEUE || change->kind == CHANGE_QUEUE_ARGUMENTS)
        return operation_check_permission(r, vhost, AUTH_CONFIGURE, RESOURCE_QUEUE, change->queue.name, refusal);
    CHECK(change->kind == CHANGE_DECLARE_EXCHANGE);
    return operation_check_permission(r, vhost, AUTH_CONFIGURE, RESOURCE_EXCHANGE, change->exchange.name, refusal);
}

/* --- Changes --- */

enum rule_result operation_check_frame(const struct principal *p, const char *what, struct slice encoded,
                                       struct refusal *refusal)
{
    enum { FRAME_EXTRA = 20 /* bytes of a content header frame besides the properties */ };
    uint32_t frame_max = p->settings->frame_max;
    if (!frame_max || encoded.size + FRAME_EXTRA <= frame_max) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "frame_too_large: the %s take %zu bytes, but frame_max is %u bytes", what, encoded.size,
                       frame_max);
}

static struct slice arguments_of(const struct change *change)
{
    if (change->kind == CHANGE_DECLARE_QUEUE || change->kind == CHANGE_QUEUE_ARGUMENTS) return change->queue.arguments;
    if (change->kind == CHANGE_DECLARE_EXCHANGE) return change->exchange.arguments;
    if (change->kind == CHANGE_CREATE_SUPER_STREAM) return change->super_stream.arguments;
    return change->kind == CHANGE_BIND ? change->binding.arguments : (struct slice){0};
}

static enum rule_result plan_arguments(struct principal *p, struct queue_request request, struct declare_plan *plan,
                                       struct refusal *refusal)
{
    const struct queue_record *queue = topology_queue(access_topology(p), buf_slice(&p->vhost), request.name);
    struct buf arguments = {0};
    json_table_restore_types(&arguments, request.arguments, queue ? queue->arguments : (struct slice){0});
    request.arguments = buf_slice(&arguments);
    enum rule_result result = declare_queue_arguments(p, &request, plan, refusal);
    buf_close(&arguments);
    return result;
}

enum rule_result operation_plan(struct principal *p, struct change *change, struct declare_plan *plan,
                                struct refusal *refusal)
{
    *plan = (struct declare_plan){0};
    if (operation_check_frame(p, "arguments", arguments_of(change), refusal) != RULE_DONE) return RULE_REFUSED;
    switch (change->kind) {
    case CHANGE_DECLARE_QUEUE:
        return declare_queue(p, &change->queue, plan, refusal);
    case CHANGE_QUEUE_ARGUMENTS:
        return plan_arguments(p, change->queue, plan, refusal);
    case CHANGE_DELETE_QUEUE:
        return declare_delete_queue(p, change->queue.name, change->delete_flags, plan, refusal);
    case CHANGE_DECLARE_EXCHANGE:
        return declare_exchange(p, &change->exchange, plan, refusal);
    case CHANGE_DELETE_EXCHANGE:
        return declare_delete_exchange(p, change->exchange.name, change->delete_flags & DELETE_IF_UNUSED, plan,
                                       refusal);
    case CHANGE_BIND:
    case CHANGE_UNBIND:
        return declare_binding(p, &change->binding, change->kind == CHANGE_UNBIND, plan, refusal);
    case CHANGE_BIND_VIRTUAL:
        return activemq_plan_virtual(p, change->binding.source, change->binding.destination, change->key_space, plan,
                                     refusal);
    case CHANGE_CREATE_SUPER_STREAM:
        change->has_more_steps = change->step + 1 < super_stream_create_steps(&change->super_stream);
        return super_stream_create(p, &change->super_stream, change->step, plan, refusal);
    case CHANGE_DELETE_SUPER_STREAM:
        break;
    }
    enum rule_result result = super_stream_delete(p, change->super_stream.name, change->step, plan, refusal);
    change->has_more_steps = !super_stream_delete_ends(plan);
    return result;
}

static enum rule_result start_change(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct declare_plan plan;
    enum rule_result result = operation_plan(&c->principal, arg, &plan, refusal);
    c->submitted = result == RULE_DONE && plan.action != DECLARE_NOTHING && !c->is_dry_run;
    if (c->submitted) declare_submit(&c->principal, c->publisher.channel, &plan);
    declare_plan_close(&plan);
    return result;
}

static enum rule_result end_change(struct api_client *c, void *arg, const struct backend_reply *reply,
                                   struct refusal *refusal)
{
    const struct change *change = arg;
    bool declares_queue =
        change->kind == CHANGE_DECLARE_QUEUE || (change->kind == CHANGE_CREATE_SUPER_STREAM && change->step % 2);
    bool deletes_queue =
        change->kind == CHANGE_DELETE_QUEUE || (change->kind == CHANGE_DELETE_SUPER_STREAM && change->has_more_steps);
    bool names_queue =
        change->kind == CHANGE_DECLARE_QUEUE || change->kind == CHANGE_DELETE_QUEUE || change->kind == CHANGE_QUEUE_ARGUMENTS;
    struct slice name = names_queue ? change->queue.name : (struct slice){0};
    if (declare_read_reply(&c->principal, name, deletes_queue, reply, refusal) != RULE_DONE) return RULE_REFUSED;
    c->stats.queues_declared += declares_queue;
    c->stats.queues_created += declares_queue && reply->created;
    c->stats.queues_deleted += deletes_queue;
    return RULE_DONE;
}

void operation_start_change(struct api_session *s, struct change *change)
{
    static const struct api_operation operation = {.start = start_change, .reply = end_change};
    api_session_start(s, &operation, change);
}

bool operation_change(struct api_session *s, struct change *change, struct refusal *refusal)
{
    for (change->step = 0;; change->step++) {
        operation_start_change(s, change);
        if (!api_session_wait(s, refusal)) return false;
        if (!change->has_more_steps) return true;
    }
}

bool operation_change_or_answer(struct request *r, struct slice vhost, struct change *change, struct answer *a)
{
    struct refusal refusal;
    struct api_session *s = api_session_open(r, vhost);
    bool done = operation_change(s, change, &refusal);
    api_session_close(s);
    if (!done) answer_refusal(a, &refusal);
    return done;
}

/* --- Purging --- */

static enum rule_result start_purge(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct backend *backend = c->principal.backend;
    const struct queue_record *queue = NULL;
    enum rule_result result = declare_find_queue(&c->principal, *(struct slice *)arg, QUEUE_USE_PURGE, &queue, refusal);
    if (result != RULE_DONE || c->is_dry_run) return result;
    c->submitted = true;
    backend->purge(backend->self, c->publisher.channel, queue->group, queue->id);
    return RULE_DONE;
}

static enum rule_result end_purge(struct api_client *c, void *arg, const struct backend_reply *reply,
                                  struct refusal *refusal)
{
    return declare_read_reply(&c->principal, *(struct slice *)arg, false, reply, refusal);
}

bool operation_purge(struct request *r, struct slice vhost, struct slice queue, struct refusal *refusal)
{
    static const struct api_operation operation = {.start = start_purge, .reply = end_purge};
    return api_session_once(r, vhost, &operation, &queue, refusal);
}
