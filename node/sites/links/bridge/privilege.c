#include "node/sites/links/bridge/privilege.h"

#include "base/split.h"
#include "node/access/auth/owner.h"
#include "node/access/auth/scopes.h"
#include "router/json.h"
#include "router/registry.h"

static bool is_administrator(const struct topology *t, struct slice user);
static bool grants_administrator(struct slice grant);

enum link_privilege link_privilege_of(const struct topology *t, struct slice owner)
{
    enum auth_backend_kind realm = AUTH_BACKEND_INTERNAL;
    struct slice user = owner, grant;
    if (!owner.size) return LINK_PRIVILEGED;
    if (!auth_split_owner(owner, &user, &realm) && scopes_split_owner(owner, &user, &grant))
        return grants_administrator(grant) ? LINK_EXTERNAL_OWNER : LINK_UNPRIVILEGED;
    if (realm != AUTH_BACKEND_INTERNAL) return LINK_EXTERNAL_OWNER;
    return is_administrator(t, user) ? LINK_PRIVILEGED : LINK_UNPRIVILEGED;
}

const char *link_privilege_obstacle(enum link_privilege privilege, const struct client_uri *uri)
{
    if (privilege == LINK_PRIVILEGED || uri->local) return NULL;
    if (privilege == LINK_UNPRIVILEGED && (uri->certfile || uri->keyfile))
        return "only an administrator's link can use certfile and keyfile; set the link as an administrator";
    bool sends_password = uri->mechanisms & (CLIENT_PLAIN | CLIENT_AMQPLAIN);
    if (sends_password && (!uri->user || !strcmp(uri->user, "guest")))
        return "only an administrator's link can log in as guest; name another user in the URI, or omit the host for "
               "this cluster";
    return NULL;
}

static bool is_administrator(const struct topology *t, struct slice user)
{
    const struct registry_item *item = registry_find(t, REGISTRY_USER, (struct slice){0}, user, (struct slice){0});
    json_t *value = item ? json_of(item->value, NULL) : NULL;
    const json_t *tags = json_object_get(value, "tags");
    bool found = false;
    for (size_t i = 0; i < json_array_size(tags); i++)
        found |= slice_is(slice_json(json_array_get(tags, i)), "administrator");
    json_decref(value);
    return found;
}

static bool grants_administrator(struct slice grant)
{
    struct buf tags = {0};
    bool found = false;
    scopes_tags(grant, &tags);
    for (struct slice rest = buf_slice(&tags); rest.size;) found |= slice_is(split_next(&rest, ' '), "administrator");
    buf_close(&tags);
    return found;
}
