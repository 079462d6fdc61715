#include "node/http/api/guards.h"

#include "node/http/api/families.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"

static bool needs(struct request *r, enum auth_permission permission, enum resource_kind kind, struct slice name,
                  struct answer *a)
{
    struct refusal why;
    if (!vhost_answer(r, r->captures[0], a) || !name_fits(name, a)) return false;
    if (kind == RESOURCE_EXCHANGE) name = exchange_name_of(name);
    if (operation_check_permission(r, r->captures[0], permission, kind, name, &why)) return true;
    answer_refusal(a, &why);
    return false;
}

bool guard_link(struct request *r, struct answer *a)
{
    return (!r->captures[0].size && caller_has(r, TAG_ADMINISTRATOR)) || vhost_answer(r, r->captures[0], a);
}

bool guard_queue(struct request *r, struct answer *a)
{
    return r->method == HTTP_GET || needs(r, AUTH_CONFIGURE, RESOURCE_QUEUE, r->captures[1], a);
}

bool guard_exchange(struct request *r, struct answer *a)
{
    return r->method == HTTP_GET || needs(r, AUTH_CONFIGURE, RESOURCE_EXCHANGE, r->captures[1], a);
}

bool guard_queue_read(struct request *r, struct answer *a)
{
    if (!needs(r, AUTH_READ, RESOURCE_QUEUE, r->captures[1], a)) return false;
    if (!caller_is_kept_from(r, r->captures[1])) return true;
    answer_error(a, 401, "not_authorised", "only its MQTT client and administrators can read the queue of a session");
    return false;
}

bool guard_queue_write(struct request *r, struct answer *a)
{
    return needs(r, AUTH_WRITE, RESOURCE_QUEUE, r->captures[1], a);
}

bool guard_queue_read_write(struct request *r, struct answer *a)
{
    return guard_queue_read(r, a) && guard_queue_write(r, a);
}

bool guard_tracking(struct request *r, struct answer *a)
{
    const char *type = request_query(r, "type");
    return needs(r, type && !strcmp(type, "writer") ? AUTH_WRITE : AUTH_READ, RESOURCE_QUEUE, r->captures[1], a);
}

bool guard_exchange_write(struct request *r, struct answer *a)
{
    return needs(r, AUTH_WRITE, RESOURCE_EXCHANGE, r->captures[1], a);
}

bool guard_binding(struct request *r, struct answer *a)
{
    enum resource_kind kind = slice_is(r->captures[2], "e") ? RESOURCE_EXCHANGE : RESOURCE_QUEUE;
    return r->method == HTTP_GET ||
           (needs(r, AUTH_WRITE, kind, r->captures[3], a) && needs(r, AUTH_READ, RESOURCE_EXCHANGE, r->captures[1], a));
}

bool guard_queue_action(struct request *r, struct answer *a)
{
    struct slice action = body_text(r, "action", ""), to = body_text(r, "to", "");
    bool pauses = slice_is(action, "pause") || slice_is(action, "resume");
    bool unparks = slice_is(action, "unpark"), moves = slice_is(action, "move") || slice_is(action, "return");
    if (!pauses && !unparks && !moves && !slice_is(action, "replay")) return true; /* it changes nothing */
    if (!caller_has(r, TAG_POLICYMAKER)) {
        answer_error(a, 401, "not_authorised", "Not policymaker user");
        return false;
    }
    if (pauses) return needs(r, AUTH_CONFIGURE, RESOURCE_QUEUE, r->captures[1], a);
    if (unparks) to = r->captures[1];
    return guard_queue_read(r, a) && (!to.size || needs(r, AUTH_WRITE, RESOURCE_QUEUE, to, a));
}
