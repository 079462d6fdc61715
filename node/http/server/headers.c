/* What answers carry in their heads: policies that the configuration sets, and CORS. */
#include <microhttpd.h>
#include <stdio.h>

#include "config/config.h"
#include "node/http/request/request.h"
#include "node/http/server/server.h"

static void add(struct MHD_Response *response, const char *name, const char *value)
{
    if (*value) MHD_add_response_header(response, name, value);
}

/* The caller's origin, if pages from there are let in; else NULL. */
static const char *origin_let_in(const struct request *r)
{
    const struct config_management *m = r->http->params.management;
    const char *origin = request_header(r, "Origin");
    for (int i = 0; origin && i < CONFIG_CORS_MAX; i++)
        if (!strcmp(m->cors_origins[i], origin) || !strcmp(m->cors_origins[i], "*")) return origin;
    return NULL;
}

/* Also a preflight's answer: OPTIONS says which methods and headers a page may send. */
static void add_cors(const struct request *r, const struct answer *a, struct MHD_Response *response)
{
    char age[24];
    const char *origin = origin_let_in(r), *wanted = request_header(r, "Access-Control-Request-Headers");
    MHD_add_response_header(response, "Vary", "Origin");
    if (!origin) return;
    MHD_add_response_header(response, "Access-Control-Allow-Origin", origin);
    MHD_add_response_header(response, "Access-Control-Allow-Credentials", "true");
    MHD_add_response_header(response, "Access-Control-Expose-Headers", "Location");
    if (!a->allow) return;
    MHD_add_response_header(response, "Access-Control-Allow-Methods", a->allow);
    if (wanted) MHD_add_response_header(response, "Access-Control-Allow-Headers", wanted);
    snprintf(age, sizeof age, "%lld", (long long)r->http->params.management->cors_max_age_s);
    MHD_add_response_header(response, "Access-Control-Max-Age", age);
}

static void add_timeline(struct MHD_Response *response, uint32_t timeline)
{
    char text[12];
    snprintf(text, sizeof text, "%u", timeline);
    MHD_add_response_header(response, "Warren-Timeline", text);
}

static void add_silent_nodes(struct MHD_Response *response, json_t *nodes)
{
    struct buf names = {0};
    for (void *at = json_object_iter(nodes); at; at = json_object_iter_next(nodes, at))
        buf_printf(&names, "%s%s", names.size ? ", " : "", json_object_iter_key(at));
    buf_put_u8(&names, 0);
    add(response, "Warren-Omitted-Nodes", (const char *)names.data);
    buf_close(&names);
}

void headers_add(const struct request *r, const struct answer *a, struct MHD_Response *response)
{
    const struct config_management *m = r->http->params.management;
    if (a->body.size || a->stream.self) MHD_add_response_header(response, "Content-Type", a->content_type);
    MHD_add_response_header(response, "Cache-Control", "no-cache");
    add(response, "X-Content-Type-Options", m->content_type_options);
    add(response, "X-Frame-Options", m->frame_options);
    add(response, "X-XSS-Protection", m->xss_protection);
    add(response, "Strict-Transport-Security", m->hsts);
    if (a->page) {
        add(response, "Content-Security-Policy", m->csp);
        MHD_add_response_header(response, "Referrer-Policy", "no-referrer");
    }
    if (a->location) MHD_add_response_header(response, "Location", a->location);
    if (a->has_timeline) add_timeline(response, a->timeline);
    if (r->silent_nodes) add_silent_nodes(response, r->silent_nodes);
    if (a->allow) MHD_add_response_header(response, "Allow", a->allow);
    if (a->challenge) MHD_add_response_header(response, "WWW-Authenticate", "Basic realm=\"Warren Management\"");
    if (*m->cors_origins[1]) add_cors(r, a, response);
}
