/* Requests in, answers out, by libmicrohttpd. Which path goes to whom: node/http/route_table.c.
 *
 * Each connection has a thread, because a request may wait for a majority or for a peer; health checks must not. */
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include <microhttpd.h>

#include "base/mem.h"
#include "node/http/request/interruption.h"
#include "node/http/server/closer.h"
#include "node/http/server/lobby.h"
#include "node/http/server/local.h"
#include "node/http/server/local_default.h"
#include "node/http/server/server.h"
#include "node/runtime/shard/descriptors.h"
#include "node/system/net/socket_buffers.h"
#include "replication/sys/socket.h"

/* The response takes over the body's memory. */
static enum MHD_Result send_answer(const struct request *r, struct answer *a)
{
    struct MHD_Response *response =
        a->stream.self ? stream_response(&a->stream, stream_takes_gzip(request_header(r, "Accept-Encoding")))
                       : MHD_create_response_from_buffer_with_free_callback(a->body.size, a->body.data, mem_free);
    if (!response) return MHD_NO;
    headers_add(r, a, response);
    if (!a->stream.self) buf_init(&a->body);
    enum MHD_Result result = MHD_queue_response(r->connection, a->status, response);
    MHD_destroy_response(response);
    return result;
}

/* What is beyond the bound is read and forgotten: the answer at the end says so. Who sends it, is asked when it counts. */
static void take_body(struct request *r, const char *data, size_t size)
{
    size_t whole = r->bytes.size + size;
    bool much = whole > HTTP_STRANGER_BODY_MAX && !r->http->routes->knows_caller(r);
    r->too_large = r->too_large || much || whole > (uint64_t)r->http->params.management->body_max + r->body_allowance;
    if (!r->too_large) buf_put(&r->bytes, data, size);
    else buf_close(&r->bytes);
}

static void be_served(const struct request *r, bool served)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    if (r->local) return; /* Its connections are not in the lobby, and their state is another one. */
    if (info && info->socket_context) lobby_serve(r->http->lobby, info->socket_context, served);
}

/* On the connection's own thread; the node does not wait for it when it stops. A connection that the lobby has
 * shut down must free its thread at once. */
static void let_wait(const struct request *r)
{
    enum { STEP_MS = 50 };
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct pollfd hangup = {.fd = info ? info->connect_fd : -1};
    for (uint32_t waited = 0; waited < r->refused_after_ms && !http_is_interrupted(r->http); waited += STEP_MS)
        if (poll(&hangup, 1, STEP_MS) > 0) return;
}

/* The request is counted before the flag is read, so a stopping node either waits for it or refuses it. */
static bool admit(struct request *r, const char *method)
{
    if (!strcmp(method, "GET") || !strcmp(method, "HEAD") || !strcmp(method, "OPTIONS")) return true;
    if (!r->is_counted) atomic_fetch_add(&r->http->unanswered_changes, 1);
    r->is_counted = true;
    return !atomic_load(&r->http->refuses_changes) || (r->pattern && strstr(r->pattern, "this-node/stop"));
}

static enum MHD_Result answer_request(struct request *r, const char *method)
{
    struct answer a = {.status = 200, .content_type = "application/json"};
    if (!r->is_answering) atomic_fetch_add(&r->http->unanswered_requests, 1);
    r->is_answering = true;
    be_served(r, true);
    if (admit(r, method)) r->http->routes->answer(r, method, &a);
    else answer_error(&a, 503, "service_unavailable", "this node is shutting down, and the request has had no effect");
    be_served(r, false);
    let_wait(r);
    enum MHD_Result result = send_answer(r, &a);
    buf_close(&a.body);
    mem_free(a.location);
    return result;
}

/* Called when the head was read, for each piece of the body, and at its end. */
static enum MHD_Result on_request(void *self, struct MHD_Connection *connection, const char *path, const char *method,
                                  const char *version, const char *data, size_t *data_size, void **state)
{
    (void)version;
    struct request *r = *state;
    if (!r) {
        *state = r = mem_zalloc(sizeof *r);
        r->http = self;
        r->connection = connection;
        return MHD_YES;
    }
    r->http->routes->look(r, method, path);
    if (!*data_size) return answer_request(r, method);
    bool may_log_in =
        r->login == LOGIN_NOT_TRIED && !r->too_large && r->bytes.size + *data_size > HTTP_STRANGER_BODY_MAX;
    if (may_log_in) be_served(r, true); /* Its thread cannot leave while it waits for an auth backend. */
    take_body(r, data, *data_size);
    if (may_log_in) be_served(r, false);
    *data_size = 0;
    return MHD_YES;
}

/* The port of metrics alone, as RabbitMQ's 15692. Its paths may have another beginning (prometheus.path). */
static enum MHD_Result on_metrics(void *self, struct MHD_Connection *connection, const char *path, const char *method,
                                  const char *version, const char *data, size_t *data_size, void **state)
{
    const struct http *h = self;
    char known[512] = "/";
    bool first = !*state;
    size_t size = strlen(h->params.metrics_path);
    while (size && h->params.metrics_path[size - 1] == '/') size--;
    if (!strncmp(path, h->params.metrics_path, size) && (!path[size] || path[size] == '/'))
        snprintf(known, sizeof known, "/metrics%s", path + size + (path[size] == '/' && !path[size + 1]));
    enum MHD_Result result = on_request(self, connection, known, method, version, data, data_size, state);
    if (first && *state) ((struct request *)*state)->metrics_only = true;
    return result;
}

/* The socket of this machine. */
static enum MHD_Result on_local(void *self, struct MHD_Connection *connection, const char *path, const char *method,
                                const char *version, const char *data, size_t *data_size, void **state)
{
    const struct http *h = self;
    bool first = !*state;
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    if (h->params.default_socket && !(info && info->socket_context)) return MHD_NO; /* see on_local_connection() */
    enum MHD_Result result = on_request(self, connection, path, method, version, data, data_size, state);
    if (first && *state) ((struct request *)*state)->local = true;
    return result;
}

static void on_completed(void *self, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode code)
{
    (void)self;
    (void)connection;
    (void)code;
    struct request *r = *state;
    if (!r) return;
    if (r->is_counted) atomic_fetch_sub(&r->http->unanswered_changes, 1);
    if (r->is_answering) atomic_fetch_sub(&r->http->unanswered_requests, 1);
    request_free(r);
    *state = NULL;
}

/* A connection that is refused here is closed at once. The library does not show its descriptor, so the next free one
 * stands in for it. */
static enum MHD_Result may_connect(void *self, const struct sockaddr *peer, socklen_t size)
{
    const struct http *h = self;
    (void)peer;
    (void)size;
    struct logger *logger = node_settings(h->params.node)->logger;
    return descriptors_admit(logger, descriptors_next(), DESCRIPTORS_HTTP) ? MHD_YES : MHD_NO;
}

/* The socket of this machine is not crowded by strangers. */
static void on_connection(void *self, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode what)
{
    struct http *h = self;
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        if (info) net_limit_unsent(info->connect_fd, HTTP_UNSENT_BYTES_MAX);
        *state = info ? lobby_enter(h->lobby, info->connect_fd) : NULL;
    } else if (*state) {
        if (info) closer_linger(h->closer, info->connect_fd);
        lobby_leave(h->lobby, *state);
        *state = NULL;
    }
}

/* Any process can connect to the default socket. Admitted connections get a state. The others are shut down at once,
 * so that they hold no connection slot; what they have already sent can still be read, so on_local() checks too. */
static void on_local_connection(void *self, struct MHD_Connection *connection, void **state,
                                enum MHD_ConnectionNotificationCode what)
{
    const struct http *h = self;
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    bool admitted = *state || !h->params.default_socket;
    if (what == MHD_CONNECTION_NOTIFY_CLOSED && admitted && info) closer_linger(h->closer, info->connect_fd);
    if (what != MHD_CONNECTION_NOTIFY_STARTED || !h->params.default_socket) return;
    *state = info && local_default_admits(info->connect_fd) ? self : NULL;
    if (info && !*state) server_send_away(info->connect_fd);
}

void server_send_away(int fd)
{
    shutdown(fd, SHUT_RDWR); /* its thread finds the end, and closes */
}

/* Paths keep their %XX until they are cut into segments: a vhost is "%2F". */
static size_t keep_escapes(void *self, struct MHD_Connection *connection, char *text)
{
    (void)self;
    (void)connection;
    return strlen(text);
}

/* Without a listener somebody else brings the clients: https.c. */
static struct MHD_Daemon *start(struct http *h, MHD_AccessHandlerCallback handler, int listener)
{
    unsigned flags = MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL | MHD_USE_ITC |
                     (listener < 0 ? MHD_USE_NO_LISTEN_SOCKET : 0);
    struct MHD_OptionItem listen[] = {{listener < 0 ? MHD_OPTION_END : MHD_OPTION_LISTEN_SOCKET, listener, NULL},
                                      {MHD_OPTION_END, 0, NULL}};
    size_t memory = node_settings(h->params.node)->identity_provider ? HTTP_TOKEN_HEAD_MEMORY : HTTP_HEAD_MEMORY;
    return MHD_start_daemon(
        flags, 0, handler == on_local ? NULL : may_connect, h, handler, h, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)(HTTP_CONNECTIONS_MAX + HTTP_LEAVING_MAX), MHD_OPTION_NOTIFY_CONNECTION,
        handler == on_local ? on_local_connection : on_connection, h, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned)HTTP_TIMEOUT_S, MHD_OPTION_UNESCAPE_CALLBACK, keep_escapes, NULL, MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, memory,
        MHD_OPTION_THREAD_STACK_SIZE, (size_t)HTTP_THREAD_STACK, MHD_OPTION_ARRAY, listen, MHD_OPTION_END);
}

struct MHD_Daemon *http_start(struct http *h, bool metrics, int listener)
{
    return start(h, metrics ? on_metrics : on_request, listener);
}

int server_open_plain(struct http *h, const char *text, bool metrics, struct MHD_Daemon **daemon, struct err *err)
{
    const char *key = metrics ? "prometheus.tcp" : "management.tcp";
    int fd, code = socket_listen(text, HTTP_BACKLOG, &fd, err);
    if (code) return (int)err_wrap(err, "%s", key);
    *daemon = http_start(h, metrics, fd);
    if (*daemon) return 0;
    close(fd);
    return (int)err_set(err, ERR_IO, "%s = %s: cannot start the HTTP server on this address", key, text);
}

int server_open_local(struct http *h, struct err *err)
{
    int fd, code = local_listen(h->params.socket, &fd, err);
    if (code) return code;
    h->local = start(h, on_local, fd);
    if (h->local) return 0;
    close(fd);
    return (int)err_set(err, ERR_IO, "management.socket = %s: cannot start the HTTP server on this socket",
                        h->params.socket);
}

void server_open_local_default(struct http *h)
{
    struct err err;
    int fd;
    const struct node_settings *settings = node_settings(h->params.node);
    const char *amqp = node_listener_addresses(h->params.node)->addresses[0];
    if (!local_default_listen(settings->name, amqp, h->address, &fd, &err)) {
        h->local = start(h, on_local, fd);
        if (h->local) return;
        close(fd);
        err_set(&err, ERR_IO, "cannot start the HTTP server on the local socket");
    }
    logger_printf(
        settings->logger, LOG_WARN, -1,
        "node local_socket_failed error=\"%s\" action=\"pass a user name and a password to command line tools\"",
        err.text);
}
