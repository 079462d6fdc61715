#include "node/sites/site_link/peers.h"

#include <stdio.h>
#include <stdlib.h>

#include "replication/sys/socket.h"

static bool is_separator(uint8_t c)
{
    return c == ',' || c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool read_address(struct slice item, char address[static SITE_ADDRESS_SIZE])
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%";
    struct socket_address parsed;
    if (item.size >= SOCKET_HOST_MAX + SOCKET_PORT_MAX) return false;
    snprintf(address, SITE_ADDRESS_SIZE, "%.*s", (int)item.size, (const char *)item.data);
    if (strspn(address, letters) != item.size) return false;
    if (strspn(address, "0123456789") == item.size) return false; /* a port without a host */
    const char *host_end = *address == '[' ? strchr(address, ']') : address;
    if (!host_end) return false;
    const char *colon = strchr(host_end, ':');
    if (colon != strrchr(host_end, ':')) return false;
    if (!colon) snprintf(address + item.size, SITE_ADDRESS_SIZE - item.size, ":%d", SITE_DEFAULT_PORT);
    return !socket_address_parse(address, &parsed, NULL) && !socket_address_is_wildcard(address) &&
           strtol(parsed.port, NULL, 10) > 0;
}

int site_peers_parse(struct slice text, struct site_peers *peers, struct err *err)
{
    size_t total = 0;
    peers->count = 0;
    for (size_t at = 0, end; at < text.size; at = end + 1) {
        for (end = at; end < text.size && !is_separator(text.data[end]);) end++;
        if (end == at) continue;
        if (peers->count == SITE_ADDRESSES_MAX)
            return (int)err_set(err, ERR_INVALID, "there are more than %d peer addresses", SITE_ADDRESSES_MAX);
        char *address = peers->addresses[peers->count++];
        if (!read_address(slice_of(text.data + at, end - at), address))
            return (int)err_set(err, ERR_INVALID,
                                "peer address %u is invalid; use HOST, HOST:PORT or [IPV6]:PORT of a node of the other "
                                "site",
                                peers->count);
        total += strlen(address) + 1;
    }
    if (!peers->count) return (int)err_set(err, ERR_INVALID, "no peer address is given");
    if (total > SITE_PEERS_MAX)
        return (int)err_set(err, ERR_INVALID, "the peer addresses have more than %d bytes together", SITE_PEERS_MAX);
    return 0;
}

void site_peers_format(const struct site_peers *peers, char text[static SITE_PEERS_MAX + 1])
{
    size_t size = 0;
    *text = 0;
    for (unsigned i = 0; i < peers->count; i++) {
        size += (size_t)snprintf(text + size, SITE_PEERS_MAX + 1 - size, "%s%s", i ? "," : "", peers->addresses[i]);
        CHECK(size <= SITE_PEERS_MAX);
    }
}
