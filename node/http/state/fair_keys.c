#include "node/http/state/fair_keys.h"

#include "node/formats/json/json_amqp.h"

static json_t *backlog_json(const struct fair_backlog *backlog)
{
    static const char *const kinds[] = {
        [FAIR_KIND_KEY] = "key",
        [FAIR_KIND_NO_KEY] = "no_key",
        [FAIR_KIND_EARLIER] = "earlier",
        [FAIR_KIND_SHARED] = "shared",
    };
    json_t *o = json_object();
    json_put(o, "kind", json_string(kinds[backlog->kind]));
    json_put(o, "key", backlog->name.size ? json_slice(backlog->name) : json_null());
    json_put(o, "priority", json_number(backlog->priority));
    json_put(o, "messages_ready", json_number(backlog->ready));
    json_put(o, "message_bytes_ready", json_number(backlog->ready_bytes));
    json_put(o, "messages_unacknowledged", json_number(backlog->unacked));
    return o;
}

json_t *fair_keys_json(const struct queue_machine *m, uint64_t queue)
{
    struct fair_backlogs backlogs;
    if (!queue_machine_fair_backlogs(m, queue, &backlogs)) return NULL;
    json_t *largest = json_array();
    for (size_t i = 0; i < backlogs.count; i++) json_array_append_new(largest, backlog_json(&backlogs.largest[i]));
    return json_pack("{s:o, s:o}", "count", json_number(backlogs.lanes), "largest", largest);
}
