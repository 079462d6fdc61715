/* POST /api/messages/VHOST/delayed: deletes the delayed message with the given ID, or sends it now.
 *
 * The message is read first. That proves that its ID still means the same content, and shows the exchange and the routing key for
 * which the user needs the write permission. */
#include "node/formats/json/schedule_definition.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/message_operations.h"

static void answer_result(struct answer *a, const char *result)
{
    answer_json(a, json_pack("{s:s}", "result", result));
}

static void act(struct request *r, const json_t *message, bool deletes, uint64_t serial, struct answer *a)
{
    struct buf exchange_bytes = {0}, key_bytes = {0};
    struct slice exchange = source_name(message, "to_exchange", &exchange_bytes);
    struct api_session *s = api_session_open(r, r->captures[0]);
    struct refusal why;
    bool is_done, is_known = operation_act_on_delayed(s, exchange, source_name(message, "routing_key", &key_bytes),
                                                      deletes ? SCHEDULE_CANCEL : SCHEDULE_SEND, serial, &is_done, &why);
    api_session_close(s);
    if (is_known) answer_result(a, is_done ? "done" : "gone");
    else answer_refusal(a, &why);
    if (is_known ? is_done : why.code == REFUSED_OUTCOME_UNKNOWN) {
        struct audit_event *e = audit_begin(r, deletes ? "exchange.message.deleted" : "exchange.message.sent");
        e->unconfirmed = !is_known;
        audit_event_put(e, "vhost", r->captures[0]);
        audit_event_put(e, "name", exchange);
        audit_put_json(e, "id", json_object_get(message, "id"));
        audit_report(r, e);
    }
    buf_close(&exchange_bytes);
    buf_close(&key_bytes);
}

/* The leader would store the message of a schedule again, so its definition has to go. */
static void delete_definition(struct request *r, struct slice name, struct answer *a)
{
    struct refusal why;
    if (!caller_has(r, TAG_POLICYMAKER) && !caller_has(r, TAG_ADMINISTRATOR))
        answer_error(a, 401, "not_authorised", "deleting a schedule requires the policymaker tag");
    else if (item_clear_quietly(r, (struct item_name){REGISTRY_PARAMETER, r->captures[0], slice_str(SCHEDULE_COMPONENT), name}, &why))
        answer_result(a, "done");
    else if (why.code == 404) answer_result(a, "gone");
    else answer_refusal(a, &why);
}

void api_delayed_act(struct request *r, struct answer *a)
{
    bool deletes = slice_is(body_text(r, "action", ""), "delete");
    struct source_list sources;
    struct place place;
    if (!vhost_answer(r, r->captures[0], a)) return;
    if ((!deletes && !slice_is(body_text(r, "action", ""), "send")) || json_object_size(r->body) != 2 ||
        !place_parse(json_object_get(r->body, "id"), &place)) {
        answer_bad(a, "the request must have only 'action', which is delete or send, and the 'id' of a delayed message");
        return;
    }
    if (!source_list_open(&sources, r, false, a)) return;
    json_object_update_new(r->body, json_pack("{s:b, s:i, s:[s]}", "exact", true, "truncate", 0, "states", "delayed"));
    json_t *task = json_pack("{s:s}", "work", "search"), *reply = walk_sources(r, &sources, task, 1, "messages", NULL, a);
    const json_t *message = json_array_get(json_object_get(reply, "messages"), 0);
    const json_t *gap = json_array_get(json_object_get(reply, "skipped"), 0);
    struct slice schedule = text_at(json_object_get(message, "schedule"), "name");
    if (deletes && schedule.size) delete_definition(r, schedule, a);
    else if (message) act(r, message, deletes, place.position, a);
    else if (slice_is(text_at(gap, "reason"), "not_permitted")) answer_result(a, "not_permitted");
    else if (reply) answer_result(a, gap || !json_is_null(json_object_get(reply, "next")) ? "unavailable" : "gone");
    json_decref(reply);
    json_decref(task);
    source_list_close(&sources);
}
