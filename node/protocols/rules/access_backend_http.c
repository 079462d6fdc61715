/* Users and permissions that an HTTP server decides about. node/runtime/shard/outside_http.c sends the questions. */
#include "node/protocols/rules/access_internal.h"

static enum auth_word reply_for_client(struct principal *p, struct slice *tags)
{
    auth_ask_for_client(&p->query, p->client_id);
    return access_cached_reply(p, tags);
}

static enum auth_word authenticate(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    struct slice tags = {0};
    if (!p->backend->may_come(p->backend->self, c->user, p->loopback)) return AUTH_NO;
    auth_ask_user(&p->query, c->user, c->certificate ? NULL : &c->password);
    if (access_is_internal_login(p, c)) p->query.data[0] = AUTH_PATH_USER_WITH_FALLBACK;
    enum auth_word reply = reply_for_client(p, &tags);
    if (reply == AUTH_YES && tags.size) buf_set(&identity->tags, tags);
    return reply;
}

static enum auth_word admit(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    (void)p, (void)c, (void)identity;
    return AUTH_YES;
}

static enum auth_word may_use_vhost(struct principal *p, struct slice vhost)
{
    auth_ask_vhost(&p->query, access_user(p), buf_slice(&p->identity.tags), vhost, access_host_of(p->peer));
    return reply_for_client(p, NULL);
}

static enum auth_word may_use(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name)
{
    auth_ask_resource(&p->query, access_user(p), buf_slice(&p->identity.tags), access_vhost(p),
                      access_resource_name(kind), name, permission);
    return reply_for_client(p, NULL);
}

static bool has_topic_permissions(const struct principal *p, struct slice exchange)
{
    (void)exchange;
    return p->settings->topics_outside;
}

static enum auth_word may_use_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key)
{
    if (!has_topic_permissions(p, exchange)) return AUTH_YES;
    auth_ask_topic(&p->query, access_user(p), buf_slice(&p->identity.tags), access_vhost(p), exchange, permission,
                   routing_key);
    return reply_for_client(p, NULL);
}

const struct access_backend access_backend_http = {
    .authenticate = authenticate,
    .admit = admit,
    .may_use_vhost = may_use_vhost,
    .may_use = may_use,
    .may_use_topic = may_use_topic,
    .has_topic_permissions = has_topic_permissions,
    .permits_expire = true,
};
