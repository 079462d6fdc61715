#include "node/queue/leader/will_permission.h"

#include "node/access/auth/auth.h"
#include "node/access/auth/owner.h"
#include "node/access/auth/scopes.h"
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

static bool is_revoked(struct broker *b, const struct auth_client *client, enum auth_backend_kind realm, struct slice exchange,
                       struct slice routing_key)
{
    struct auth *auth = broker_auth(b);
    if (auth_is_open(auth)) return false;
    if (realm == AUTH_BACKEND_INTERNAL && !auth_has_user(auth, client->user)) return true;
    if (!registry_decides(b->params.session_settings, realm)) return false;
    if (!auth_client_may(auth, client, AUTH_WRITE, exchange)) return true;
    const struct exchange *x = topology_exchange(b->params.topology, client->vhost, exchange);
    return x && slice_is(x->type, "topic") && !auth_client_may_topic(auth, client, AUTH_WRITE, exchange, routing_key);
}

bool will_is_revoked(struct broker *b, struct slice vhost, struct slice stored)
{
    struct content will;
    struct mqtt_will_owner owner;
    enum auth_backend_kind realm;
    if (!content_decode(stored, &will) || !mqtt_will_owner_take(&will.mqtt, &owner)) return false;
    struct auth_client client = {.vhost = vhost, .id = owner.client_id};
    return auth_split_owner(owner.user, &client.user, &realm) && is_revoked(b, &client, realm, will.exchange, will.routing_key);
}

bool schedule_is_revoked(struct broker *b, struct slice owner, struct slice vhost, struct slice exchange, struct slice routing_key)
{
    struct auth_client client = {.user = owner, .vhost = vhost};
    enum auth_backend_kind realm = AUTH_BACKEND_INTERNAL;
    struct slice user, grant;
    if (!owner.size || (!auth_split_owner(owner, &client.user, &realm) && scopes_split_owner(owner, &user, &grant))) return false;
    return is_revoked(b, &client, realm, exchange, routing_key);
}
