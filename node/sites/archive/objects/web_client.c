#include "node/sites/archive/objects/web_client.h"

#include <stdlib.h>
#include <strings.h>

enum { STALL_TIMEOUT_S = 30, IDLE_CONNECTIONS_MAX = 512 };

const char *web_variable(const char *name)
{
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

const char *web_text(struct buf *text)
{
    *buf_reserve(text, 1) = 0;
    return (const char *)text->data;
}

static struct http_transfer_options options_of(const struct web_client *client, struct web_request r, const char *proxy,
                                               struct buf *out)
{
    return (struct http_transfer_options){.url = r.url,
                                          .method = r.method,
                                          .headers = r.headers,
                                          .body = r.body,
                                          .has_body = r.method[0] == 'P',
                                          .out = out,
                                          .reply_max = client->reply_max,
                                          .proxy = proxy,
                                          .ca_file = client->ca_file,
                                          .uses_only_http1 = true,
                                          .connect_timeout_ms = client->connect_timeout_s * 1000,
                                          .timeout_ms = (uint64_t)client->timeout_s * 1000,
                                          .stall_timeout_s = STALL_TIMEOUT_S,
                                          .is_cancelled = client->is_cancelled};
}

static bool is_secure(const char *url)
{
    return !strncasecmp(url, "https:", strlen("https:"));
}

/* Inside a tunnel, only the server can reply. Without one, an error of the server has a code in XML. */
static bool is_from_server(const char *url, struct web_reply reply)
{
    return reply.status &&
           (is_secure(url) || reply.status / 100 == 2 || memmem(reply.body.data, reply.body.size, "<Code>", 6));
}

/* A proxy that merely cannot reach the server replies with a status of 500 or more. */
static bool is_refusal(long status)
{
    return status == 403 || status == 407 || status == 451;
}

static struct web_reply send_once(struct web_client *client, struct http_transfer_options o)
{
    size_t start = o.out->size;
    struct http_transfer *transfer = http_transfer_create(&o);
    http_transfer_start(transfer, client->pool);
    struct http_transfer_result result = http_transfer_wait(transfer);
    http_transfer_destroy(transfer);
    struct web_reply reply = {.status = result.status,
                              .body = slice_of(web_text(o.out) + start, o.out->size - start),
                              .failure = result.failure,
                              .route = o.proxy ? " through the proxy" : "",
                              .is_untrusted = result.is_untrusted};
    reply.is_forbidden =
        o.proxy && !is_from_server(o.url, reply) && is_refusal(result.failure ? result.tunnel_status : reply.status);
    if (reply.is_forbidden) {
        reply.status = 0;
        reply.failure = "the proxy refuses the request; check its rules and its login, or add the host to NO_PROXY";
    }
    return reply;
}

static const char *proxy_for(const char *url)
{
    const char *proxy = web_variable(is_secure(url) ? "https_proxy" : "http_proxy");
    return proxy ? proxy : web_variable(is_secure(url) ? "HTTPS_PROXY" : "HTTP_PROXY");
}

struct web_reply web_client_send(struct web_client *client, struct web_request request, struct buf *out)
{
    const char *proxy = client->is_direct ? NULL : proxy_for(request.url);
    size_t start = out->size;
    if (!client->pool) client->pool = http_pool_open(0, 0);
    struct web_reply reply = send_once(client, options_of(client, request, proxy, out));
    /* Many machines name a proxy for the internet, which cannot reach a store in their own network, or refuses to. Its
     * refusal of any other address is the operator's policy. */
    if (proxy && !client->has_answered && !is_from_server(request.url, reply)) {
        out->size = start;
        struct http_transfer_options options = options_of(client, request, NULL, out);
        options.uses_only_private_addresses = reply.is_forbidden;
        struct web_reply direct = send_once(client, options);
        if (reply.status) reply.failure = "the proxy has not passed the request on";
        reply.status = 0;
        reply.body = slice_str("");
        if (!direct.status) return reply;
        client->is_direct = true;
        reply = direct;
    }
    client->has_answered |= reply.status != 0;
    return reply;
}

void web_client_close(struct web_client *client)
{
    if (client->pool) http_pool_close(client->pool);
    if (client->parallel) http_pool_close(client->parallel);
    client->pool = client->parallel = NULL;
}

/* --- parallel requests --- */

void web_transfer_start(struct web_client *client, struct web_transfer *transfer, struct web_request request,
                        size_t reply_max)
{
    CHECK(client->has_answered);
    if (!client->parallel) client->parallel = http_pool_open(0, IDLE_CONNECTIONS_MAX);
    *transfer = (struct web_transfer){.reply_max = reply_max};
    struct http_transfer_options options =
        options_of(client, request, client->is_direct ? NULL : proxy_for(request.url), &transfer->body);
    options.reply_max = reply_max;
    options.omits_ca_folder = !client->needs_ca_folder; /* With the folder, each connection takes 40 ms of CPU time. */
    transfer->http = http_transfer_create(&options);
    http_transfer_start(transfer->http, client->parallel);
}

void web_client_advance(struct web_client *client)
{
    if (client->parallel) http_pool_advance(client->parallel, NULL);
}

struct web_reply web_transfer_wait(struct web_client *client, struct web_transfer *transfer)
{
    struct http_transfer_result result = http_transfer_wait(transfer->http);
    const char *body = web_text(&transfer->body);
    client->needs_ca_folder |= result.is_untrusted;
    return (struct web_reply){
        .status = result.status, .body = slice_of(body, transfer->body.size), .is_too_long = result.is_too_long};
}

void web_transfer_close(struct web_transfer *transfer)
{
    http_transfer_destroy(transfer->http);
    buf_close(&transfer->body);
    *transfer = (struct web_transfer){0};
}
