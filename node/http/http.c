/* Opens and closes the HTTP service: all that its requests share, then its ports. */
#include "node/http/http.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include <microhttpd.h>

#include "base/mem.h"
#include "node/access/auth/guess.h"
#include "node/http/api/certificates.h"
#include "node/http/api/configured_links.h"
#include "node/http/api/set_aside_watch.h"
#include "node/http/definitions/boot.h"
#include "node/http/findings/findings.h"
#include "node/http/metrics/metrics.h"
#include "node/http/request/budget.h"
#include "node/http/routes.h"
#include "node/http/server/closer.h"
#include "node/http/server/lobby.h"
#include "node/http/server/server.h"
#include "node/http/state/peers.h"
#include "node/http/state/restore_inbox.h"
#include "node/http/stats/history.h"
#include "node/http/stats/stats.h"

static const struct http_routes routes = {routes_look, routes_know_caller, routes_answer};

int http_open(struct http **out, const struct http_params *params, struct err *err)
{
    struct http *h = mem_zalloc(sizeof *h);
    h->params = *params;
    h->routes = &routes;
    pthread_mutex_init(&h->sources_lock, NULL);
    pthread_mutex_init(&h->plugins_lock, NULL);
    pthread_mutex_init(&h->rehearsal_lock, NULL);
    h->guesses = guess_create();
    h->lobby = lobby_create(HTTP_CONNECTIONS_MAX, server_send_away);
    h->budget = http_budget_create(params->node);
    h->closer = closer_open();
    snprintf(h->address, sizeof h->address, "%s", *params->address ? params->address : params->tls.address);
    h->restore_inbox = restore_inbox_open(params->node);
    h->certificates = certificates_open();
    h->configured_links = configured_links_open();
    h->telemetry = telemetry_open();
    h->history = history_open(h);
    h->sampler = sampler_open(h); /* before requests come */
    int code = 0;
    if (params->definitions) boot_open(&h->boot, h, params->definitions);
    h->set_aside_watch = set_aside_watch_open(h);
    h->findings = findings_open(h);
    h->peers = peers_open(h, question_answer, question_list);
    sampler_start(h->sampler);
    set_aside_watch_start(h->set_aside_watch);
    struct MHD_Daemon *plain = NULL, *metrics = NULL;
    if (!code && *params->address) code = server_open_plain(h, params->address, false, &plain, err);
    h->daemon = plain;
    struct https *https = NULL;
    if (!code && params->tls.tls) code = https_open(&https, h, &params->tls, false, err);
    h->https = https;
    if (!code && *params->socket) code = server_open_local(h, err);
    if (!code && params->default_socket) server_open_local_default(h);
    if (!code && *params->metrics_address) code = server_open_plain(h, params->metrics_address, true, &metrics, err);
    if (metrics) h->metrics = metrics;
    if (!code && params->metrics_tls.tls) code = https_open(&h->metrics_https, h, &params->metrics_tls, true, err);
    if (!code && h->boot) boot_start(h->boot);
    if (code) http_close(h);
    else *out = h;
    return code;
}

void http_set_links(struct http *h, const struct http_links *links)
{
    atomic_store(&h->links, links);
}

void http_reload(struct http *h, bool all)
{
    if (h->https) https_reload(h->https, all);
    if (h->metrics_https) https_reload(h->metrics_https, all);
}

void http_refuse_changes(struct http *h)
{
    atomic_store(&h->refuses_changes, true);
}

bool http_has_unanswered_changes(struct http *h)
{
    return atomic_load(&h->unanswered_changes) > 0;
}

void http_interrupt(struct http *h)
{
    pthread_mutex_lock(&h->plugins_lock); /* No request opens a port after this. */
    atomic_store(&h->closing, true);
    pthread_mutex_unlock(&h->plugins_lock);
}

/* Stopping a daemon cuts its connections, and their clients would not learn why. */
static void await_responses(struct http *h)
{
    enum { RESPONSES_MS = 1000, POLL_NS = 2000000 };
    uint64_t until_ms = node_uptime_ms(h->params.node) + RESPONSES_MS;
    while (atomic_load(&h->unanswered_requests) && node_uptime_ms(h->params.node) < until_ms)
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
}

void http_close(struct http *h)
{
    http_interrupt(h);
    await_responses(h);
    if (h->daemon) MHD_stop_daemon(h->daemon);
    if (h->metrics) MHD_stop_daemon(h->metrics);
    if (h->local) {
        if (*h->params.socket) unlink(h->params.socket);
        MHD_stop_daemon(h->local);
    }
    if (h->https) https_close(h->https);
    if (h->metrics_https) https_close(h->metrics_https);
    if (h->boot) boot_close(h->boot);
    sampler_stop(h->sampler);
    set_aside_watch_stop(h->set_aside_watch);
    peers_close(h->peers);
    findings_close(h->findings);
    set_aside_watch_close(h->set_aside_watch);
    restore_inbox_close(h->restore_inbox);
    sampler_close(h->sampler);
    history_close(h->history);
    certificates_close(h);
    configured_links_close(h->configured_links);
    telemetry_close(h->telemetry);
    login_sources_clear(&h->sources);
    guess_destroy(h->guesses);
    lobby_destroy(h->lobby);
    closer_close(h->closer);
    http_budget_destroy(h->budget);
    pthread_mutex_destroy(&h->sources_lock);
    pthread_mutex_destroy(&h->plugins_lock);
    pthread_mutex_destroy(&h->rehearsal_lock);
    json_decref(h->plugins_unsaved);
    for (size_t i = 0; i < HTTP_PLUGIN_PORTS; i++) mem_free(h->plugin_addresses[i]);
    mem_free(h);
}
