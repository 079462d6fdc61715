/* Topic aliases in both directions (section 3.3.2.3.4). */
#include "node/protocols/mqtt/session/session_internal.h"

enum { ASSIGNED_MAX = 64 /* aliases towards the client, which are searched one by one */ };

static void set_alias(struct mqtt_aliases *aliases, size_t alias, struct slice topic)
{
    aliases->topics = mem_grow(aliases->topics, &aliases->capacity, alias, sizeof *aliases->topics);
    while (aliases->count < alias) aliases->topics[aliases->count++] = (struct buf){0};
    buf_set(&aliases->topics[alias - 1], topic);
}

uint8_t mqtt_resolve_alias(struct mqtt_session *s, struct mqtt_message *m)
{
    struct mqtt_aliases *aliases = &s->aliases_in;
    if (mqtt_has(&m->properties, MQTT_TOPIC_ALIAS)) {
        uint32_t alias = mqtt_number(&m->properties, MQTT_TOPIC_ALIAS, 0);
        if (!alias || alias > s->settings->topic_alias_max) return MQTT_INVALID_ALIAS;
        if (m->topic.size) set_alias(aliases, alias, m->topic);
        else if (alias <= aliases->count) m->topic = buf_slice(&aliases->topics[alias - 1]);
    }
    return m->topic.size ? MQTT_SUCCESS : MQTT_PROTOCOL_ERROR;
}

/* The first topics get the aliases, and keep them. */
uint16_t mqtt_assign_alias(struct mqtt_session *s, struct slice topic, bool *is_known)
{
    struct mqtt_aliases *aliases = &s->aliases_out;
    size_t at = 0;
    while (at < aliases->count && !slice_equal(buf_slice(&aliases->topics[at]), topic)) at++;
    *is_known = at < aliases->count;
    if (at == s->sending.alias_max || at == ASSIGNED_MAX) return 0;
    if (!*is_known) set_alias(aliases, at + 1, topic);
    return (uint16_t)(at + 1);
}

void mqtt_aliases_close(struct mqtt_aliases *aliases)
{
    for (size_t i = 0; i < aliases->count; i++) buf_close(&aliases->topics[i]);
    mem_free(aliases->topics);
}
