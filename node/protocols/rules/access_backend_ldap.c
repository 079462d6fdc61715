/* Users and permissions from an LDAP directory. node/access/ldap answers the questions. */
#include "node/access/auth/ldap_question.h"
#include "node/protocols/rules/access_internal.h"

enum { CREDENTIAL_SIZE_MAX = 1024 /* bytes of a user name or password that is sent to the directory */ };

/* Directories ignore spaces around a name, which would give one user any number of names. */
static bool is_valid_name(struct slice name)
{
    if (!name.size || name.size > CREDENTIAL_SIZE_MAX) return false;
    for (size_t i = 0; i < name.size; i++)
        if (name.data[i] < ' ') return false;
    return name.data[0] != ' ' && name.data[name.size - 1] != ' ';
}

/* A server may take an empty password for an anonymous bind and report success (RFC 4513, section 5.1.2). */
static bool is_valid_password(struct slice password)
{
    return password.size && password.size <= CREDENTIAL_SIZE_MAX && !memchr(password.data, 0, password.size);
}

/* A user of the registry keeps the registry's name, even if the directory spells it differently. */
static bool takes_name(const struct principal *p, const struct access_identity *identity, struct slice name)
{
    if (identity->authn == AUTH_BACKEND_INTERNAL) return false;
    return identity->authz != AUTH_BACKEND_INTERNAL || auth_has_user(access_auth(p), name);
}

static enum auth_word log_in(struct principal *p, const struct auth_ldap_question *q, struct access_identity *identity)
{
    struct slice data = {0};
    if (!is_valid_name(q->user)) return AUTH_NO;
    auth_ldap_question_write(&p->query, q);
    enum auth_word reply = access_cached_reply(p, &data);
    if (reply != AUTH_YES) return reply;
    struct auth_ldap_login login = auth_ldap_login_read(data);
    if (p->kind == PRINCIPAL_CLIENT && !p->backend->may_come(p->backend->self, login.user, p->loopback)) return AUTH_NO;
    buf_set(&identity->given_name, q->user);
    if (takes_name(p, identity, login.user)) buf_set(&identity->user, login.user);
    identity->may_lack_tags = login.may_lack_tags && identity->authz != AUTH_BACKEND_INTERNAL;
    if (identity->authz == AUTH_BACKEND_INTERNAL) login.tags = (struct slice){0};
    if (identity->tags.size && login.tags.size) buf_put_u8(&identity->tags, ' ');
    buf_put_slice(&identity->tags, login.tags);
    if (login.needs_password) login.password = q->password;
    auth_ldap_login_write(&identity->authz_data, &login);
    return AUTH_YES;
}

static enum auth_word authenticate(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    if (!c->certificate && !is_valid_password(c->password)) return AUTH_NO;
    if (!p->backend->may_come(p->backend->self, c->user, p->loopback)) return AUTH_NO;
    struct auth_ldap_question q = {.kind = c->certificate ? AUTH_LDAP_ADMIT : AUTH_LDAP_LOGIN,
                                   .has_fallback = access_is_internal_login(p, c),
                                   .user = c->user};
    if (!c->certificate) q.password = c->password;
    return log_in(p, &q, identity);
}

static enum auth_word admit(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    struct auth_ldap_question q = {.kind = AUTH_LDAP_ADMIT, .user = buf_slice(&identity->user)};
    if (c && !c->certificate && identity->authn != AUTH_BACKEND_OAUTH2 && is_valid_password(c->password))
        q.password = c->password;
    return log_in(p, &q, identity);
}

static bool allows_all(const struct principal *p, enum auth_ldap_kind kind)
{
    return auth_ldap_login_read(buf_slice(&p->identity.authz_data)).allows_all >> kind & 1;
}

static enum auth_word ask(struct principal *p, struct auth_ldap_question q)
{
    if (allows_all(p, q.kind)) return AUTH_YES;
    struct auth_ldap_login login = auth_ldap_login_read(buf_slice(&p->identity.authz_data));
    q.user = buf_slice(&p->identity.given_name);
    q.canonical_user = login.user;
    if (login.needs_client_id >> q.kind & 1) q.client_id = p->client_id;
    q.user_dn = login.user_dn;
    q.password = login.password;
    auth_ldap_question_write(&p->query, &q);
    return access_cached_reply(p, NULL);
}

static enum auth_word may_use_vhost(struct principal *p, struct slice vhost)
{
    return ask(p, (struct auth_ldap_question){.kind = AUTH_LDAP_VHOST, .vhost = vhost});
}

static enum auth_word may_use(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name)
{
    return ask(p, (struct auth_ldap_question){.kind = AUTH_LDAP_RESOURCE,
                                              .vhost = access_vhost(p),
                                              .resource = slice_str(access_resource_name(kind)),
                                              .name = name.size ? name : slice_str("amq.default"),
                                              .permission = slice_str(access_permission_name(permission))});
}

static enum auth_word may_use_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key)
{
    return ask(p, (struct auth_ldap_question){.kind = AUTH_LDAP_TOPIC,
                                              .vhost = access_vhost(p),
                                              .resource = slice_str("topic"),
                                              .name = exchange,
                                              .permission = slice_str(access_permission_name(permission)),
                                              .routing_key = routing_key});
}

static bool has_topic_permissions(const struct principal *p, struct slice exchange)
{
    (void)exchange;
    return !allows_all(p, AUTH_LDAP_TOPIC);
}

enum auth_word access_ldap_knows_user(struct principal *p, const char **reason)
{
    *reason = "is no longer in the LDAP directory, or is disabled there";
    if (!p->identity.authz_data.size) return AUTH_YES; /* A link whose permissions come from another backend. */
    struct auth_ldap_login login = auth_ldap_login_read(buf_slice(&p->identity.authz_data));
    if (!login.can_recheck) return AUTH_YES;
    if (login.needs_password)
        *reason = "is refused by the LDAP directory: the password has changed, or the user is removed or disabled";
    struct auth_ldap_question q = {
        .kind = AUTH_LDAP_RECHECK, .user = buf_slice(&p->identity.given_name), .password = login.password};
    auth_ldap_question_write(&p->query, &q);
    return access_cached_reply(p, NULL);
}

const struct access_backend access_backend_ldap = {
    .authenticate = authenticate,
    .admit = admit,
    .may_use_vhost = may_use_vhost,
    .may_use = may_use,
    .may_use_topic = may_use_topic,
    .has_topic_permissions = has_topic_permissions,
    .permits_expire = true,
};
