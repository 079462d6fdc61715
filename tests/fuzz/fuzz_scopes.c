// room: node_access_auth
/* Four lines: a vhost, a name, a routing key and a grant. The narrower permissions imply the wider ones, and a link's
 * owner gives back its user whatever the name is. */
#include "base/split.h"
#include "node/access/auth/scopes.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice grant = slice_of(data, size), user, found;
    struct slice vhost = split_next(&grant, '\n'), name = split_next(&grant, '\n'), key = split_next(&grant, '\n');
    struct buf text = {0};
    for (enum auth_permission permission = AUTH_CONFIGURE; permission < AUTH_PERMISSION_COUNT; permission++) {
        bool allowed = scopes_allow(grant, permission, vhost, name);
        CHECK(allowed || !scopes_allow_topic(grant, permission, vhost, name, key));
        CHECK(!allowed || scopes_allow_vhost(grant, vhost));
    }
    scopes_tags(grant, &text);
    scopes_split_owner(grant, &user, &found);
    buf_clear(&text);
    scopes_put_owner(&text, name, slice_str("read:*/*"));
    CHECK(scopes_split_owner(buf_slice(&text), &user, &found));
    CHECK(slice_equal(user, name) && slice_is(found, "read:*/*"));
    buf_close(&text);
    return 0;
}
