#include "node/protocols/common/advertised.h"

#include <stdlib.h>

#include "node/protocols/rules/access.h"

struct slice advertised_without_brackets(struct slice host)
{
    return host.size > 2 && host.data[0] == '[' ? slice_of(host.data + 1, host.size - 2) : host;
}

struct advertised_address advertised_parse(const char *address)
{
    const char *colon = strrchr(address, ':');
    return (struct advertised_address){advertised_without_brackets(access_host_of(address)),
                                       (uint16_t)strtoul(colon ? colon + 1 : address, NULL, 10)};
}

struct advertised_address advertised_reached(const struct principal *p)
{
    const char *local = strstr(p->peer, " -> ");
    return advertised_parse(local ? local + strlen(" -> ") : "localhost:0");
}

struct advertised_address advertised_for_client(const struct principal *p, struct advertised_address configured)
{
    struct advertised_address address = advertised_reached(p);
    if (p->tls && p->tls->server_name.size) address.host = p->tls->server_name;
    if (configured.host.size) address.host = configured.host;
    if (configured.port) address.port = configured.port;
    return address;
}
