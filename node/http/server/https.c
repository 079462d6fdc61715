/* Ports that speak TLS: a daemon without a listener, and a front that brings it its clients. */
#include <microhttpd.h>

#include "base/mem.h"
#include "node/http/server/front.h"
#include "node/http/server/server.h"
#include "replication/sys/tls.h"

struct https {
    struct http *http;
    struct MHD_Daemon *daemon;
    struct front *front;
    struct tls_context *tls; /* borrowed */
    const char *key;
};

int https_open(struct https **out, struct http *h, const struct http_tls_port *port, bool metrics, struct err *err)
{
    struct https *s = mem_zalloc(sizeof *s);
    s->http = h;
    s->tls = port->tls;
    s->key = metrics ? "prometheus.ssl" : "management.ssl";
    s->daemon = http_start(h, metrics, -1);
    int code = s->daemon ? front_open(&s->front, s->daemon, s->tls, port->address, err)
                         : (int)err_set(err, ERR_IO, "cannot start the HTTPS server");
    if (!code) {
        *out = s;
        return 0;
    }
    if (s->daemon) MHD_stop_daemon(s->daemon);
    mem_free(s);
    return (int)err_wrap(err, "%s", metrics ? "prometheus.ssl.port" : "management.ssl.port");
}

void https_reload(struct https *s, bool all)
{
    struct logger *logger = node_settings(s->http->params.node)->logger;
    struct err err;
    if (!all && !tls_context_changed(s->tls)) return;
    if (tls_context_reload(s->tls, &err))
        logger_printf(logger, LOG_ERROR, -1,
                      "http certificates_kept error=\"%s\" action=\"the previous certificates remain in use; fix the "
                      "files and reload\"",
                      err.text);
    else logger_printf(logger, LOG_INFO, -1, "http certificates_read key=%s", s->key);
}

int64_t https_not_after(struct https *s)
{
    return tls_context_not_after(s->tls);
}

void https_close(struct https *s)
{
    front_close(s->front);
    MHD_stop_daemon(s->daemon);
    mem_free(s);
}
