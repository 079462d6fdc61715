#include "node/queue/machine/mqtt_sessions.h"

#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/queues.h"

void queue_machine_visit_mqtt_sessions(const struct queue_machine *m, mqtt_session_visitor *visit, void *arg)
{
    LIST_FOR(&m->mqtt->vhost_order, at) {
        const struct mqtt_vhost *v = LIST_ITEM(at, struct mqtt_vhost, link);
        LIST_FOR(&v->session_order, link) {
            const struct mqtt_record *s = LIST_ITEM(link, struct mqtt_record, link);
            CHECK(s->timer.vhost == v);
            visit(arg, &(struct mqtt_session_name){v->name, v->id, buf_slice(&s->client_id)}, buf_slice(&s->user));
        }
    }
}

bool queue_machine_mqtt_session(struct queue_machine *m, const struct mqtt_session_name *name,
                                struct mqtt_session_stat *stat)
{
    const struct mqtt_vhost *v = mqtt_vhost_find(m, name->vhost, name->vhost_id, false);
    const struct mqtt_record *s = v ? map_str_get(&v->sessions, name->client_id) : NULL;
    if (!s) return false;
    CHECK(!s->port || !s->expires_ms);
    *stat = (struct mqtt_session_stat){.owner = buf_slice(&s->user),
                                       .subscriptions = buf_slice(&s->subscriptions),
                                       .node = s->port ? port_id_node(port_base_of(s->port)->id) : 0,
                                       .has_will = s->will.size > 0,
                                       .expiry_s = s->expiry_s,
                                       .expires_ms = s->expires_ms,
                                       .queue = s->queue};
    return true;
}
