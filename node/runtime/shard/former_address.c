#include "node/runtime/shard/former_address.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>

#include "node/queue/machine/command.h"
#include "replication/log/log.h"
#include "replication/sys/socket.h"
#include "router/members.h"

enum { ADDRESS_SIZE = TOPOLOGY_NAME_MAX + 1 };

static void scan_chunk(struct slice bytes, uint8_t node, char address[static ADDRESS_SIZE])
{
    struct chunk chunk;
    struct chunk_cursor cursor;
    struct command command;
    struct topology_command c;
    if (!chunk_decode(bytes, &chunk)) return;
    chunk_cursor_init(&cursor, &chunk);
    while (chunk_cursor_next(&cursor, &command)) {
        if (command.type != COMMAND_TOPOLOGY || !topology_command_decode(command.payload, &c)) continue;
        if (c.type == TOPOLOGY_MEMBERS && c.node == node && c.source.size)
            snprintf(address, ADDRESS_SIZE, "%.*s", (int)c.source.size, (const char *)c.source.data);
    }
}

/* The topology has only the last checkpoint until there is a leader, and that needs the peers' addresses. */
static void scan_log(struct log *log, uint8_t node, char address[static ADDRESS_SIZE])
{
    struct log_group_state state;
    log_group_state(log, 0, &state);
    for (uint64_t index = state.first_index; index && index <= state.last_index; index++) {
        struct entry_cursor cursor;
        struct part chunk;
        struct err ignored;
        struct entry *e = log_entry(log, 0, index, &ignored);
        bool has_chunks = e && e->type == ENTRY_COMMAND && !entry_cursor_init(&cursor, e);
        while (has_chunks && entry_cursor_next(&cursor, &chunk)) scan_chunk(part_slice(chunk), node, address);
        entry_unref(e);
    }
}

/* Names are not resolved, because a cloned server may map the original's name to itself. */
static bool has_interface(const char *host)
{
    struct ifaddrs *list = NULL;
    bool is_found = false;
    if (getifaddrs(&list)) return false;
    for (const struct ifaddrs *at = list; at && !is_found; at = at->ifa_next) {
        char text[NI_MAXHOST];
        if (!at->ifa_addr) continue;
        socklen_t size = at->ifa_addr->sa_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
        is_found = !getnameinfo(at->ifa_addr, size, text, sizeof text, NULL, 0, NI_NUMERICHOST) && !strcmp(text, host);
    }
    freeifaddrs(list);
    return is_found;
}

bool former_address_is_local(const struct engine *engine, uint8_t node, const char *listen)
{
    char address[ADDRESS_SIZE];
    struct socket_address former;
    struct socket_address listener;
    memcpy(address, topology_member(engine_topology(engine), node)->address, sizeof address);
    scan_log(engine_log(engine), node, address);
    if (!socket_address_is_wildcard(listen)) return !strcmp(address, listen);
    if (socket_address_parse(address, &former, NULL) || socket_address_parse(listen, &listener, NULL)) return false;
    return !strcmp(former.port, listener.port) && has_interface(former.host);
}
