/* Converts the MQTT state that earlier versions have stored. */
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

/* The record does not say who chose its expiry. Whoever chose exactly this time gets it back with the next connection. */
enum { FORMER_DEFAULT_EXPIRY_S = 24 * 3600 };

static void lift_sessions(struct queue_machine *m, struct mqtt_vhost *v)
{
    LIST_FOR(&v->session_order, link) {
        struct mqtt_record *s = LIST_ITEM(link, struct mqtt_record, link);
        if (s->expiry_s != FORMER_DEFAULT_EXPIRY_S || s->port) continue; /* A connected client has met version 1.3 already. */
        s->expiry_s = MQTT_NEVER_EXPIRES;
        s->expires_ms = 0;
        mqtt_record_schedule(m, s);
    }
}

/* The queue's timer is only a lower bound, so it can stay. */
static void lift_members(struct mqtt_share *share)
{
    for (size_t i = 0; share && i < share->count; i++)
        if (share->members[i].expiry_s == FORMER_DEFAULT_EXPIRY_S) share->members[i].expiry_s = share->longest_s = MQTT_NEVER_EXPIRES;
}

void mqtt_lift_former_expiry(struct queue_machine *m)
{
    CHECK(m->version == MACHINE_VERSION_1_3);
    LIST_FOR(&m->mqtt->vhost_order, link) lift_sessions(m, LIST_ITEM(link, struct mqtt_vhost, link));
    for (size_t i = 0; i < m->queue_count; i++) lift_members(queue_parts_of(m->order[i])->mqtt_share);
}
