#include "node/access/auth/stored_login.h"

#include "base/reader.h"
#include "node/access/auth/ldap_question.h"
#include "node/access/auth/outside.h"

void stored_login_put(struct buf *out, const struct stored_login *login)
{
    const struct slice fields[] = {login->tags, login->address, login->given_name, login->ldap_name, login->user_dn};
    buf_put_u8(out, login->checks);
    buf_put_u8(out, login->allows_all);
    buf_put_u8(out, login->needs_client_id);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) buf_put_counted(out, fields[i]);
}

bool stored_login_read(struct slice bytes, struct stored_login *login)
{
    struct slice *fields[] = {&login->tags, &login->address, &login->given_name, &login->ldap_name, &login->user_dn};
    if (!bytes.size) return false;
    struct reader r = reader_of(bytes);
    login->checks = reader_u8(&r);
    login->allows_all = reader_u8(&r);
    login->needs_client_id = reader_u8(&r);
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) *fields[i] = reader_counted(&r);
    return !r.failed;
}

static void put_http(struct buf *out, struct buf *request, struct slice client_id)
{
    auth_ask_for_client(request, client_id);
    buf_put_counted(out, buf_slice(request));
}

static void list_http(const struct stored_login *login, const struct stored_login_publish *p, struct buf *out)
{
    struct buf request = {0};
    auth_ask_vhost(&request, p->user, login->tags, p->vhost, login->address);
    put_http(out, &request, p->client_id);
    auth_ask_resource(&request, p->user, login->tags, p->vhost, "exchange", p->exchange, AUTH_WRITE);
    put_http(out, &request, p->client_id);
    if (p->is_topic_exchange && p->http_checks_topics) {
        auth_ask_topic(&request, p->user, login->tags, p->vhost, p->exchange, AUTH_WRITE, p->routing_key);
        put_http(out, &request, p->client_id);
    }
    buf_close(&request);
}

static void put_ldap(struct buf *out, const struct auth_ldap_question *q)
{
    struct buf request = {0};
    auth_ldap_question_write(&request, q);
    buf_put_counted(out, buf_slice(&request));
    buf_close(&request);
}

static void list_ldap(const struct stored_login *login, const struct stored_login_publish *p, struct buf *out)
{
    enum auth_ldap_kind last = p->is_topic_exchange ? AUTH_LDAP_TOPIC : AUTH_LDAP_RESOURCE;
    for (enum auth_ldap_kind kind = AUTH_LDAP_VHOST; kind <= last; kind++) {
        if (login->allows_all >> kind & 1) continue;
        struct auth_ldap_question q = {.kind = kind,
                                       .user = login->given_name,
                                       .canonical_user = login->ldap_name,
                                       .user_dn = login->user_dn,
                                       .vhost = p->vhost};
        if (login->needs_client_id >> kind & 1) q.client_id = p->client_id;
        if (kind != AUTH_LDAP_VHOST) {
            q.resource = slice_str(kind == AUTH_LDAP_TOPIC ? "topic" : "exchange");
            q.name = p->exchange.size ? p->exchange : slice_str("amq.default");
            q.permission = slice_str("write");
        }
        if (kind == AUTH_LDAP_TOPIC) q.routing_key = p->routing_key;
        put_ldap(out, &q);
    }
}

void stored_login_list_requests(const struct stored_login *login, const struct stored_login_publish *publish,
                                struct buf *out)
{
    if (login->checks & LOGIN_LDAP_USER)
        put_ldap(out, &(struct auth_ldap_question){.kind = AUTH_LDAP_RECHECK, .user = login->given_name});
    if (login->checks & LOGIN_LDAP_PERMISSIONS) list_ldap(login, publish, out);
    if (login->checks & LOGIN_HTTP_PERMISSIONS) list_http(login, publish, out);
}
