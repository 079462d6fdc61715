/* What a request asks for besides its path: options and heads. */
#include <stdio.h>

#include <microhttpd.h>

#include "base/hex.h"
#include "base/mem.h"
#include "node/http/request/request.h"

struct slice http_unescape(char *text, size_t size)
{
    return hex_unescape(slice_of(text, size), (uint8_t *)text);
}

/* Values come escaped, as paths do (keep_escapes()): each is decoded once and kept with the request. */
const char *request_query(struct request *r, const char *name)
{
    for (unsigned i = 0; i < r->query_count; i++)
        if (!strcmp(r->query[i].name, name)) return r->query[i].value;
    const char *raw = MHD_lookup_connection_value(r->connection, MHD_GET_ARGUMENT_KIND, name);
    if (!raw || r->query_count == HTTP_QUERY_MAX) return NULL;
    char *value = mem_strdup(raw);
    value[http_unescape(value, strlen(value)).size] = '\0';
    r->query[r->query_count].name = name;
    r->query[r->query_count++].value = value;
    return value;
}

const char *request_header(const struct request *r, const char *name)
{
    return MHD_lookup_connection_value(r->connection, MHD_HEADER_KIND, name);
}

struct gathering {
    const char *name;
    char *text;
    size_t size, used;
};

static enum MHD_Result gather(void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct gathering *g = arg;
    (void)kind;
    if (strcmp(name, g->name) != 0 || !value) return MHD_YES;
    int size = snprintf(g->text + g->used, g->size - g->used, "%s%s", g->used ? "," : "", value);
    if ((size_t)size < g->size - g->used) g->used += (size_t)size;
    return MHD_YES;
}

void request_query_all(struct request *r, const char *name, char *text, size_t size)
{
    struct gathering g = {name, text, size, 0};
    *text = '\0';
    MHD_get_connection_values(r->connection, MHD_GET_ARGUMENT_KIND, gather, &g);
    text[g.used] = '\0';
    text[http_unescape(text, g.used).size] = '\0';
}

bool request_flag(struct request *r, const char *name)
{
    const char *value = request_query(r, name);
    return value && !strcmp(value, "true");
}

bool request_condition(struct request *r, const char *name)
{
    const char *value = request_query(r, name);
    return value && *value && strcmp(value, "false") != 0 && strcmp(value, "False") != 0 && strcmp(value, "0") != 0;
}

void request_free(struct request *r)
{
    json_decref(r->body);
    json_decref(r->silent_nodes);
    buf_close(&r->bytes);
    mem_free(r->caller.user);
    buf_close(&r->caller.link_owner);
    access_identity_close(&r->caller.identity);
    json_decref(r->caller.vhosts);
    mem_free(r->path);
    for (unsigned i = 0; i < r->query_count; i++) mem_free(r->query[i].value);
    mem_free(r);
}
