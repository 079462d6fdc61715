#include "node/access/auth/ldap_question.h"

#include "base/reader.h"

/* Reserves the space at once, so that growing leaves no copy of a password in freed memory. */
static void write_fields(struct buf *out, const struct slice *fields, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) size += BUF_VARINT_MAX + fields[i].size;
    buf_reserve(out, size);
    for (size_t i = 0; i < count; i++) buf_put_counted(out, fields[i]);
}

void auth_ldap_question_write(struct buf *out, const struct auth_ldap_question *q)
{
    const struct slice fields[] = {q->user, q->password,   q->user_dn,     q->vhost,     q->resource,
                                   q->name, q->permission, q->routing_key, q->client_id, q->canonical_user};
    buf_clear(out);
    buf_put_slice(out, slice_str(AUTH_LDAP_LETTER));
    buf_put_u8(out, (uint8_t)q->kind);
    buf_put_u8(out, q->has_fallback);
    write_fields(out, fields, sizeof fields / sizeof fields[0]);
}

struct auth_ldap_question auth_ldap_question_read(struct slice bytes)
{
    struct auth_ldap_question q = {0};
    struct slice *fields[] = {&q.user, &q.password,   &q.user_dn,     &q.vhost,     &q.resource,
                              &q.name, &q.permission, &q.routing_key, &q.client_id, &q.canonical_user};
    CHECK(bytes.size > 3);
    q.kind = bytes.data[1];
    q.has_fallback = bytes.data[2];
    struct reader r = reader_of(slice_of(bytes.data + 3, bytes.size - 3));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) *fields[i] = reader_counted(&r);
    return q;
}

void auth_ldap_login_write(struct buf *out, const struct auth_ldap_login *login)
{
    const struct slice fields[] = {login->user, login->tags, login->user_dn, login->password};
    buf_clear(out);
    buf_put_u8(out, login->needs_password);
    buf_put_u8(out, login->allows_all);
    buf_put_u8(out, login->can_recheck);
    buf_put_u8(out, login->needs_client_id);
    buf_put_u8(out, login->may_lack_tags);
    write_fields(out, fields, sizeof fields / sizeof fields[0]);
}

struct auth_ldap_login auth_ldap_login_read(struct slice bytes)
{
    struct auth_ldap_login login;
    struct reader r = reader_of(bytes);
    CHECK(bytes.data);
    login.needs_password = reader_u8(&r);
    login.allows_all = reader_u8(&r);
    login.can_recheck = reader_u8(&r);
    login.needs_client_id = reader_u8(&r);
    login.may_lack_tags = reader_u8(&r);
    login.user = reader_counted(&r);
    login.tags = reader_counted(&r);
    login.user_dn = reader_counted(&r);
    login.password = reader_counted(&r);
    return login;
}
