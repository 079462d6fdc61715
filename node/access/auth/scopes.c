/* Matches names against the scopes of a grant. */
#include "node/access/auth/scopes.h"

#include "base/hex.h"
#include "base/split.h"

enum { ESCAPE_SIZE = 3 };

static const char owner_infix[] = " (token: ";

static struct slice skip(struct slice text, size_t count)
{
    return slice_of(text.data + count, text.size - count);
}

/* Removes the first item of the pattern, which is not a wildcard, and what it matches of the text. As in RabbitMQ, a
 * pattern is decoded as a URL's query is, so a plus sign means a space. */
static bool match_item(struct slice *pattern, struct slice *text, struct slice vhost)
{
    uint8_t byte = pattern->data[0];
    struct slice wanted = slice_of(&byte, 1);
    if (split_prefix(pattern, "{vhost}")) {
        wanted = vhost;
    } else if (byte == '%') {
        if (hex_escape(*pattern, 0) < 0) return false;
        byte = (uint8_t)hex_escape(*pattern, 0);
        *pattern = skip(*pattern, ESCAPE_SIZE);
    } else {
        if (byte == '+') byte = ' ';
        *pattern = skip(*pattern, 1);
    }
    if (text->size < wanted.size || !slice_equal(slice_of(text->data, wanted.size), wanted)) return false;
    if (wanted.size) *text = skip(*text, wanted.size);
    return true;
}

/* After a mismatch only the last wildcard takes one more byte, so the time is at most quadratic. */
static bool matches(struct slice pattern, struct slice text, struct slice vhost)
{
    struct slice after_wildcard = {0}, retry_from = {0};
    while (pattern.size || text.size) {
        if (split_prefix(&pattern, "*")) {
            if (!pattern.size) return true;
            after_wildcard = pattern;
            retry_from = text;
        } else if (!pattern.size || !match_item(&pattern, &text, vhost)) {
            if (!retry_from.size) return false;
            pattern = after_wildcard;
            text = retry_from = skip(retry_from, 1);
        }
    }
    return true;
}

bool scope_parse(struct slice text, struct scope *scope)
{
    if (split_prefix(&text, "read:")) scope->permission = AUTH_READ;
    else if (split_prefix(&text, "write:")) scope->permission = AUTH_WRITE;
    else if (split_prefix(&text, "configure:")) scope->permission = AUTH_CONFIGURE;
    else return false;
    scope->vhost = split_next(&text, '/');
    scope->name = split_next(&text, '/');
    scope->routing_key = split_next(&text, '/');
    return scope->name.data && !text.data;
}

bool scopes_next(struct slice *grant, struct scope *scope)
{
    while (grant->size)
        if (scope_parse(split_next(grant, ' '), scope)) return true;
    return false;
}

void scopes_tags(struct slice grant, struct buf *tags)
{
    while (grant.size) {
        struct slice tag = split_next(&grant, ' ');
        if (!split_prefix(&tag, "tag:")) continue;
        if (tags->size) buf_put_u8(tags, ' ');
        buf_put_slice(tags, tag);
    }
}

bool scopes_allow_vhost(struct slice grant, struct slice vhost)
{
    for (struct scope scope; scopes_next(&grant, &scope);)
        if (matches(scope.vhost, vhost, vhost)) return true;
    return false;
}

static bool covers(const struct scope *scope, enum auth_permission permission, struct slice vhost, struct slice name)
{
    return scope->permission == permission && matches(scope->vhost, vhost, vhost) &&
           matches(scope->name, name.size ? name : slice_str("amq.default"), vhost);
}

bool scopes_allow(struct slice grant, enum auth_permission permission, struct slice vhost, struct slice name)
{
    for (struct scope scope; scopes_next(&grant, &scope);)
        if (covers(&scope, permission, vhost, name)) return true;
    return false;
}

bool scopes_allow_topic(struct slice grant, enum auth_permission permission, struct slice vhost, struct slice exchange,
                        struct slice routing_key)
{
    for (struct scope scope; scopes_next(&grant, &scope);)
        if (scope.routing_key.data && covers(&scope, permission, vhost, exchange) &&
            matches(scope.routing_key, routing_key, vhost))
            return true;
    return false;
}

void scopes_put_owner(struct buf *owner, struct slice user, struct slice grant)
{
    buf_put_slice(owner, user);
    buf_put_slice(owner, slice_str(owner_infix));
    buf_put_slice(owner, grant);
    buf_put_u8(owner, ')');
}

/* The user's name may contain the infix, but a grant cannot, so the last one counts. */
bool scopes_split_owner(struct slice owner, struct slice *user, struct slice *grant)
{
    if (!owner.size || owner.data[owner.size - 1] != ')') return false;
    owner.size--;
    for (size_t at = owner.size; at-- > 0;) {
        *user = slice_of(owner.data, at);
        *grant = skip(owner, at);
        if (split_prefix(grant, owner_infix)) return true;
    }
    return false;
}
