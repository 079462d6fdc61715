#include "node/queue/leader/will_permission.h"

#include "node/access/auth/auth.h"
#include "node/access/auth/owner.h"
#include "node/formats/mqtt/will_owner.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/connections.h"

/* Returns true if all users of the realm have their permissions in the registry. */
static bool registry_decides(const struct session_settings *settings, enum auth_backend_kind realm)
{
    bool is_configured = !settings->auth_chain_count && realm == AUTH_BACKEND_INTERNAL;
    for (size_t i = 0; i < settings->auth_chain_count; i++) {
        const struct auth_chain_entry *entry = &settings->auth_chain[i];
        if (auth_realm_of(entry->authn, entry->authz) != realm) continue;
        if (entry->authz != AUTH_BACKEND_INTERNAL) return false;
        is_configured = true;
    }
    return is_configured;
}

bool will_is_revoked(struct broker *b, struct slice vhost, struct slice stored)
{
    struct content will;
    struct mqtt_will_owner owner;
    enum auth_backend_kind realm;
    if (!content_decode(stored, &will) || !mqtt_will_owner_take(&will.mqtt, &owner)) return false;
    struct auth *auth = broker_auth(b);
    struct auth_client client = {.vhost = vhost, .id = owner.client_id};
    if (auth_is_open(auth) || !auth_split_owner(owner.user, &client.user, &realm)) return false;
    if (realm == AUTH_BACKEND_INTERNAL && !auth_has_user(auth, client.user)) return true;
    if (!registry_decides(b->params.session_settings, realm)) return false;
    if (!auth_client_may(auth, &client, AUTH_WRITE, will.exchange)) return true;
    const struct exchange *x = topology_exchange(b->params.topology, vhost, will.exchange);
    return x && slice_is(x->type, "topic") &&
           !auth_client_may_topic(auth, &client, AUTH_WRITE, will.exchange, will.routing_key);
}
