#include "node/http/state/ends.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/formats/json/json_amqp.h"

/* "127.0.0.1:40312" or "[::1]:40312" */
static void put_address(json_t *o, const char *host, const char *port, struct slice text)
{
    size_t colon = text.size;
    while (colon && text.data[colon - 1] != ':') colon--;
    struct slice name = slice_of(text.data, colon ? colon - 1 : 0);
    if (name.size > 2 && name.data[0] == '[') name = slice_of(name.data + 1, name.size - 2);
    json_put(o, host, json_slice(name));
    char digits[8] = "";
    snprintf(digits, sizeof digits, "%.*s", (int)(text.size - colon), (const char *)text.data + colon);
    json_put(o, port, json_integer(atoi(digits)));
}

void connection_put_ends(json_t *o, const char *name)
{
    const char *arrow = strstr(name, " -> ");
    if (!arrow) return;
    put_address(o, "peer_host", "peer_port", slice_of(name, (size_t)(arrow - name)));
    put_address(o, "host", "port", slice_str(arrow + 4));
}

json_t *channel_details(struct shard *s, const struct shard_connection_info *c, uint16_t number)
{
    char name[160];
    json_t *o = json_object();
    const char *arrow = strstr(c->session.peer, " -> ");
    snprintf(name, sizeof name, "%s (%u)", c->session.peer, number);
    json_put(o, "name", json_string(name));
    json_put(o, "number", json_integer(number));
    json_put(o, "connection_name", json_string(c->session.peer));
    json_put(o, "user", json_slice(c->session.user));
    json_put(o, "node", json_string(shard_settings(s)->name));
    const char *colon = arrow ? memrchr(c->session.peer, ':', (size_t)(arrow - c->session.peer)) : NULL;
    if (colon) {
        json_put(o, "peer_host", json_slice(slice_of(c->session.peer, (size_t)(colon - c->session.peer))));
        json_put(o, "peer_port", json_integer(atoi(colon + 1)));
    }
    return o;
}
