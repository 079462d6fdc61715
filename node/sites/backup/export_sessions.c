/* Exports the persistent MQTT sessions of a Raft group. Their messages are exported with their queues. */
#include "node/formats/mqtt/lists.h"
#include "node/queue/machine/mqtt_sessions.h"
#include "node/sites/backup/export_internal.h"

static json_t *subscriptions_json(struct slice list)
{
    json_t *all = json_array();
    struct mqtt_subscription sub;
    for (struct reader r = reader_of(list); mqtt_subscription_next(&r, &sub);) {
        if (sub.options & MQTT_OPTION_ENDING) continue;
        json_array_append_new(all, json_pack("{s:o, s:i, s:o}", "filter", json_slice(sub.filter), "options",
                                             sub.options & ~MQTT_OPTION_COPYING, "identifier", json_number(sub.id)));
    }
    return all;
}

static void add_session(void *arg, const struct mqtt_session_name *name, struct slice owner)
{
    struct exporter *e = arg;
    struct mqtt_session_stat stat;
    if (name->vhost_id != topology_vhost_id(e->backup->topology, name->vhost)) return; /* Its vhost is deleted. */
    if (!queue_machine_mqtt_session(e->replica.machine, name, &stat) || !stat.expiry_s) return;
    json_t *session = json_object();
    json_put(session, "vhost", json_slice(name->vhost));
    json_put(session, "client_id", json_slice(name->client_id));
    json_put(session, "owner", json_slice(owner));
    json_put(session, "expiry_interval_s", json_number(stat.expiry_s));
    json_put(session, "subscriptions", subscriptions_json(stat.subscriptions));
    json_array_append_new(e->sessions, session);
}

void export_sessions(struct exporter *e)
{
    queue_machine_visit_mqtt_sessions(e->replica.machine, add_session, e);
}
