#include "node/runtime/start/waiting_http.h"

#include <unistd.h>

#include "base/list.h"
#include "base/mem.h"
#include "replication/sys/listener.h"
#include "replication/sys/short_conn.h"
#include "replication/sys/tls.h"

enum { CLIENTS_MAX = 64, REQUEST_MAX = 64 << 10, REQUEST_TIMEOUT_MS = 5000 };

struct waiting_http {
    struct uv_loop_s *loop;
    struct listener *listener;
    struct tls_context *tls;
    const char *reason;
    struct list clients;
    unsigned client_count;
};

struct client {
    struct waiting_http *http;
    struct list link;
    struct short_conn *conn;
};

/* The path may have management.path_prefix in front. */
static bool asks_for_liveness(struct slice request_line)
{
    return memmem(request_line.data, request_line.size, "/health/live ", strlen("/health/live ")) ||
           memmem(request_line.data, request_line.size, "/health/live?", strlen("/health/live?"));
}

static void put_failure(struct buf *body, const char *reason)
{
    buf_printf(body, "{\"status\":\"failed\",\"reason\":\"");
    for (const char *at = reason; *at; at++)
        buf_put_u8(body, *at < ' ' || *at > '~' || strchr("\"\\", *at) ? '?' : *at);
    buf_printf(body, "\"}");
}

static void on_received(void *self, struct buf *input)
{
    struct client *c = self;
    struct buf body = {0};
    struct buf reply = {0};
    if (!memmem(input->data, input->size, "\r\n\r\n", 4)) return;
    const uint8_t *line_end = memchr(input->data, '\r', input->size);
    bool is_live = asks_for_liveness(slice_of(input->data, (size_t)(line_end - input->data)));
    if (is_live) buf_printf(&body, "{\"status\":\"ok\"}");
    else put_failure(&body, c->http->reason);
    buf_printf(&reply,
               "HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n",
               is_live ? "200 OK" : "503 Service Unavailable", body.size);
    if (memcmp(input->data, "HEAD", 4) != 0) buf_put_slice(&reply, buf_slice(&body));
    short_conn_send(c->conn, buf_slice(&reply));
    short_conn_finish(c->conn);
    buf_close(&body);
    buf_close(&reply);
}

static void on_ended(void *self, const char *why, struct slice raw)
{
    struct client *c = self;
    (void)why, (void)raw;
    list_remove(&c->link);
    c->http->client_count--;
    mem_free(c);
}

static void on_accepted(void *self, int fd)
{
    struct waiting_http *http = self;
    if (http->client_count == CLIENTS_MAX) short_conn_abort(LIST_ITEM(http->clients.next, struct client, link)->conn);
    struct client *c = mem_zalloc(sizeof *c);
    struct short_conn_params params = {.loop = http->loop,
                                       .timeout_ms = REQUEST_TIMEOUT_MS,
                                       .input_max = REQUEST_MAX,
                                       .self = c,
                                       .received = on_received,
                                       .ended = on_ended};
    c->http = http;
    list_append(&http->clients, &c->link);
    http->client_count++;
    c->conn = short_conn_accept(&params, fd);
    if (http->tls) short_conn_secure(c->conn, tls_accept(http->tls));
}

int waiting_http_open(struct waiting_http **out, struct uv_loop_s *loop, const char *address, struct tls_context *tls,
                      const char *reason, struct err *err)
{
    struct waiting_http *http = mem_alloc(sizeof *http);
    *http = (struct waiting_http){.loop = loop, .tls = tls, .reason = reason};
    list_init(&http->clients);
    int code = listener_open(&http->listener, loop, address, CLIENTS_MAX, on_accepted, http, err);
    if (code) mem_free(http);
    else *out = http;
    return code;
}

void waiting_http_close(struct waiting_http *http)
{
    if (!http) return;
    LIST_FOR_SAFE(&http->clients, link) short_conn_abort(LIST_ITEM(link, struct client, link)->conn);
    listener_close(http->listener, mem_free);
}
