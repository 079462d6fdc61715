#include "node/runtime/start/ports.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "replication/sys/socket.h"

static void print_address(char *text, size_t size, const char *ip, int64_t port)
{
    bool v6 = strchr(ip, ':') != NULL;
    *text = 0;
    if (port) snprintf(text, size, v6 ? "[%s]:%lld" : "%s:%lld", ip, (long long)port);
}

void ports_fill(struct http_addresses *a, const struct config *c)
{
    print_address(a->https, sizeof a->https, c->management_ssl_ip, c->management_ssl_port);
    print_address(a->metrics, sizeof a->metrics, c->prometheus_tcp_ip, c->prometheus_tcp_port);
    print_address(a->metrics_https, sizeof a->metrics_https, c->prometheus_ssl_ip, c->prometheus_ssl_port);
}

int ports_check_free(const struct http_addresses *a, const struct config *c, struct err *err)
{
    const struct {
        const char *key, *address;
    } ports[] = {{"management.tcp", c->management_tcp},
                 {"management.ssl.port", a->https},
                 {"prometheus.tcp", a->metrics},
                 {"prometheus.ssl.port", a->metrics_https}};
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        int fd;
        if (!*ports[i].address) continue;
        int code = socket_listen(ports[i].address, 1, &fd, err);
        if (code) return (int)err_wrap(err, "%s", ports[i].key);
        close(fd);
    }
    return 0;
}

void ports_drop_implicit_if_taken(struct config *c)
{
    int fd;
    struct err err;
    if (!c->cluster_listen_is_implicit) return;
    if (!socket_listen(c->cluster_listen, 1, &fd, &err)) {
        close(fd);
        return;
    }
    fprintf(stderr,
            "warrend: warning: %s; this node cannot be part of a cluster until RABBITMQ_DIST_PORT is a free port\n",
            err.text);
    *c->cluster_listen = '\0';
}
