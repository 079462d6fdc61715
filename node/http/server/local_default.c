#include "node/http/server/local_default.h"

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/http/server/local.h"

enum { BACKLOG = 128, PROC_PATH_SIZE = 64 };

static unsigned port_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    return (uint16_t)strtoul(colon ? colon + 1 : address, NULL, 10);
}

int local_default_listen(const char *node_name, const char *amqp_address, const char *management_address, int *fd,
                         struct err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char *name = address.sun_path + 1; /* The leading zero byte makes the name abstract. */
    const size_t capacity = sizeof address.sun_path - 1;
    unsigned long long random;
    if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random)
        return (int)err_set_errno(err, errno, "generate a name for the local socket");
    size_t size = (size_t)snprintf(name, capacity, "warren/%016llx/%u/%u/", random, port_of(amqp_address),
                                   port_of(management_address));
    if (size + strlen(node_name) < capacity) size += (size_t)snprintf(name + size, capacity - size, "%s", node_name);
    socklen_t address_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + size);
    *fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (*fd >= 0 && !bind(*fd, (const struct sockaddr *)&address, address_size) && !listen(*fd, BACKLOG)) return 0;
    int code = (int)err_set_errno(err, errno, "open the local socket");
    if (*fd >= 0) close(*fd);
    return code;
}

/* Returns the number of PID namespaces in which the process has an ID, or 0 if /proc does not say. */
static unsigned namespace_depth(pid_t pid)
{
    static const char field[] = "NSpid:";
    char path[PROC_PATH_SIZE], *line = NULL;
    size_t capacity = 0;
    unsigned depth = 0;
    snprintf(path, sizeof path, "/proc/%ld/status", (long)pid);
    FILE *status = fopen(path, "re");
    if (!status) return 0;
    while (!depth && getline(&line, &capacity, status) > 0) {
        if (strncmp(line, field, sizeof field - 1) != 0) continue;
        for (const char *at = line; *at; at++) depth += *at == '\t';
    }
    free(line);
    fclose(status);
    return depth;
}

/* Containers that share the node's network see its abstract sockets, and their root is not the node's root. The
 * kernel reports PID 0 for a peer outside the node's PID namespace; a peer in a nested one has a greater depth. */
bool local_default_admits(int fd)
{
    struct ucred peer;
    socklen_t size = sizeof peer;
    if (!local_is_ours(fd) || getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) || peer.pid <= 0) return false;
    unsigned depth = namespace_depth(peer.pid);
    return depth && depth == namespace_depth(getpid());
}
