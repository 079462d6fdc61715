#include "node/http/state/api_session.h"

#include <stdio.h>

#include "base/list.h"
#include "base/mem.h"
#include "node/http/request/interruption.h"
#include "node/http/state/audit.h"
#include "node/queue/client/protocol.h"
#include "node/queue/port/connections.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/local_client.h"
#include "replication/sys/clock.h"
#include "replication/sys/wait.h"
#include "router/site.h"

enum {
    CHANNEL = 1,
    TIMEOUT_MARGIN_MS = 2000, /* beyond publish_timeout_ms */
    LOGIN_TIMEOUT_MS = 5000,  /* for a new cluster to get its first user */
    PEER_SIZE = 96,
};

/* The request's thread fills in the first part. The rest belongs to the shard while an operation is running. */
struct api_session {
    struct session session; /* First, so that the broker's events can be cast back. */
    struct request *request;
    struct audit_actor actor;
    struct buf vhost;
    bool has_vhost; /* False for a login. */
    bool loopback;
    bool single; /* It has only one operation. */
    bool is_interrupted;
    const struct api_operation *operation;
    void *arg;

    struct api_client client;
    struct counts counts;
    struct object_account account;
    struct broker_connection *connection; /* NULL before the first operation, and after the last. */
    struct quota *quota;                  /* Held while it waits for an auth backend. */
    bool ended;                           /* The channel is closed, and further operations are refused. */
    enum rule_result result;
    struct refusal refusal;

    pthread_mutex_t lock;
    pthread_cond_t finished;
    bool running; /* Written by the shard under `lock`. */
};

/* --- On the shard --- */

static struct api_session *own(const struct session *s)
{
    return (struct api_session *)s;
}

static void set_running(struct api_session *s, bool running)
{
    pthread_mutex_lock(&s->lock);
    s->running = running;
    pthread_cond_signal(&s->finished);
    pthread_mutex_unlock(&s->lock);
}

static void finish(struct api_session *s, enum rule_result result)
{
    s->result = result;
    access_finish(&s->client.principal);
    set_running(s, false);
}

static unsigned quota_of_backend(const struct session_settings *settings, enum auth_backend_kind kind)
{
    unsigned kinds = 0;
    if (kind == AUTH_BACKEND_INTERNAL) return QUOTA_PASSWORD_CHECKS;
    for (size_t i = 0; i < settings->auth_chain_count; i++)
        kinds |= 1u << settings->auth_chain[i].authn | 1u << settings->auth_chain[i].authz;
    kinds &= ~(1u << AUTH_BACKEND_INTERNAL);
    CHECK(kinds);
    return QUOTA_AUTH_BACKENDS / (unsigned)__builtin_popcount(kinds);
}

static bool acquire_quota(struct api_session *s)
{
    const struct principal *p = &s->client.principal;
    struct quota *quota = &s->request->http->auth_backends[access_queried_backend(p)];
    CHECK(!s->quota);
    if (quota_acquire(quota, quota_of_backend(p->settings, access_queried_backend(p)))) s->quota = quota;
    return s->quota != NULL;
}

static void release_quota(struct api_session *s)
{
    if (s->quota) quota_release(s->quota);
    s->quota = NULL;
}

static void close_channels(struct api_session *s)
{
    const struct backend *backend = s->client.principal.backend;
    struct backend_channel *channel = s->client.publisher.channel;
    access_cancel_wait(&s->client.principal);
    release_quota(s);
    publisher_close(&s->client.publisher);
    if (channel) backend->channel_close(backend->self, channel);
}

static void end(struct api_session *s, const struct refusal *why)
{
    if (s->ended) return;
    close_channels(s);
    s->ended = true;
    if (!s->running) return; /* The request's thread may be reading the last result. */
    s->refusal = *why;
    finish(s, RULE_REFUSED);
}

static enum rule_result try_operation(struct api_session *s)
{
    struct api_client *c = &s->client;
    if (s->has_vhost && !c->publisher.channel) {
        const struct backend *backend = c->principal.backend;
        /* The shard may have reported already that its clients are closed (shard/site.c). */
        if (topology_site(access_topology(&c->principal))->closes_clients)
            return rule_refuse(&s->refusal, REFUSED_OUTCOME_UNKNOWN, "%s", backend->refuses_clients(backend->self));
        enum rule_result result = access_enter_vhost(&c->principal, buf_slice(&s->vhost), &s->refusal);
        if (result != RULE_DONE) return result;
        publisher_init(&c->publisher, &c->principal, backend->channel_open(backend->self, CHANNEL), CHANNEL, &c->stats,
                       &s->counts);
        confirms_enable(&c->publisher.confirms);
    }
    return s->operation->start(c, s->arg, &s->refusal);
}

static void advance(struct api_session *s)
{
    struct principal *p = &s->client.principal;
    s->client.submitted = false;
    enum rule_result result = try_operation(s);
    /* A backend whose quota is used up counts as undecided, so the next one in the chain can still accept a login. */
    while (result == RULE_WAIT && p->needs_backend && !acquire_quota(s)) {
        p->skipped_backends |= 1u << access_queried_backend(p);
        result = try_operation(s);
    }
    p->skipped_backends = 0;
    if (result == RULE_WAIT) access_wait(p);
    else if (!s->client.submitted) finish(s, result);
}

void api_client_exempt(struct api_client *c, unsigned exemptions)
{
    broker_connection_exempt(LIST_ITEM(c, struct api_session, client)->connection, exemptions);
}

void api_client_finish(struct api_client *c)
{
    struct api_session *s = LIST_ITEM(c, struct api_session, client);
    if (s->running) finish(s, RULE_DONE);
}

static void on_reply(struct session *session, uint16_t channel, const struct backend_reply *reply)
{
    struct api_session *s = own(session);
    if (!s->running) return;
    if (channel == CHANNEL) {
        finish(s, s->operation->reply ? s->operation->reply(&s->client, s->arg, reply, &s->refusal) : RULE_DONE);
        return;
    }
    access_resume(&s->client.principal);
    release_quota(s);
    if (reply->reply_code) finish(s, rule_refuse_text(&s->refusal, reply->reply_code, reply->text));
    else advance(s);
    shard_flush_local_clients(s->client.shard);
}

static void on_confirm(struct session *session, uint16_t channel, uint64_t tag, bool ok)
{
    struct api_session *s = own(session);
    struct confirm confirm;
    if (channel != CHANNEL || !s->running || !s->operation->confirm) return;
    confirms_reply(&s->client.publisher.confirms, tag, ok);
    while (publish_next_confirm(&s->client.publisher, &confirm)) s->operation->confirm(s->arg, &confirm);
    if (s->client.submitted && !confirms_outstanding(&s->client.publisher.confirms)) finish(s, RULE_DONE);
}

static void on_delivery(struct session *session, uint16_t channel, const struct session_delivery *delivery)
{
    struct api_session *s = own(session);
    if (channel == CHANNEL && s->running && s->operation->deliver) s->operation->deliver(&s->client, s->arg, delivery);
}

static void on_piece(struct session *session, uint16_t channel, uint32_t reader, struct part piece, uint64_t next)
{
    struct api_session *s = own(session);
    (void)reader;
    if (channel != CHANNEL || !s->running || !s->operation->piece) return;
    s->operation->piece(&s->client, s->arg, piece, next);
    finish(s, RULE_DONE);
}

static void on_close(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    struct refusal why;
    (void)reply_code, (void)now_ms;
    rule_refuse_text(&why, REFUSED_OUTCOME_UNKNOWN, slice_str(text));
    end(own(session), &why);
}

/* An operation that has been submitted may take effect all the same, so it is left to finish. */
static void on_registry_changed(struct session *session, uint64_t now_ms)
{
    struct api_session *s = own(session);
    struct refusal why;
    if (!s->client.publisher.channel || (s->running && s->client.submitted)) return;
    if (access_check_connection(&s->client.principal, now_ms, &why) != RULE_DONE) end(s, &why);
}

static void get_info(const struct session *session, struct session_info *info)
{
    const struct api_client *c = &own(session)->client;
    *info = (struct session_info){.protocol = "HTTP",
                                  .peer = c->principal.peer,
                                  .user = access_user(&c->principal),
                                  .vhost = access_vhost(&c->principal),
                                  .stats = c->stats,
                                  .ended = ""};
}

static const struct counts *channel_counts(const struct session *session, uint16_t channel)
{
    return channel == 1 ? &own(session)->counts : NULL;
}

static const struct session_protocol api_protocol = {
    .reply = on_reply,
    .close = on_close,
    .registry_changed = on_registry_changed,
    .info = get_info,
    .confirm = on_confirm,
    .deliver = on_delivery,
    .piece = on_piece,
    .channel_counts = channel_counts,
};

static void connect_to_broker(struct api_session *s)
{
    struct api_client *c = &s->client;
    char peer[PEER_SIZE];
    snprintf(peer, sizeof peer, "%.*s:0 -> HTTP API", SLICE_ARG(s->actor.address));
    s->connection = shard_open_local_client(c->shard, &s->session, &s->actor);
    access_init(&c->principal, &shard_settings(c->shard)->session, broker_connection_backend(s->connection), peer,
                s->loopback);
    if (!s->has_vhost) return;
    s->account.budget = shard_object_budget(c->shard);
    c->principal.account = &s->account;
    access_identity_copy(&c->principal.identity, &s->request->caller.identity);
    if (!s->request->trusted) return;
    access_trust(&c->principal, (struct slice){0});
    buf_set(&c->principal.identity.user, s->actor.user); /* It names the transactions of half messages. */
}

static void disconnect(struct shard *shard, void *arg)
{
    struct api_session *s = arg;
    if (s->client.publisher.channel) shard_flush_local_clients(shard);
    close_channels(s);
    shard_close_local_client(shard, s->connection, &s->session);
    s->connection = NULL;
    access_close(&s->client.principal);
    counts_close(&s->counts);
}

static void start(struct shard *shard, void *arg)
{
    struct api_session *s = arg;
    if (!s->connection) connect_to_broker(s);
    set_running(s, true);
    if (s->ended || s->is_interrupted)
        finish(s, rule_refuse(&s->refusal, REFUSED_OUTCOME_UNKNOWN,
                              "the node interrupted the request; it may still take effect"));
    else advance(s);
    if (s->running || s->client.publisher.channel) shard_flush_local_clients(shard);
    if (s->single && !s->running) disconnect(shard, s); /* This saves the request a second call of the shard. */
}

/* The HTTP auth backend has a timeout of its own, and always replies by then. */
static void time_out(struct shard *shard, void *arg)
{
    struct api_session *s = arg;
    const struct principal *p = &s->client.principal;
    struct refusal why;
    if (!s->running || (p->waiting && p->waiting_for_backend)) return;
    rule_refuse(&why, REFUSED_OUTCOME_UNKNOWN,
                "timed out waiting for a majority of the nodes; the request may still take effect");
    end(s, &why);
    shard_flush_local_clients(shard);
}

static void interrupt(struct shard *shard, void *arg)
{
    struct api_session *s = arg;
    struct refusal why;
    if (!s->running) return;
    rule_refuse(&why, REFUSED_OUTCOME_UNKNOWN, "the node interrupted the request; it may still take effect");
    end(s, &why);
    shard_flush_local_clients(shard);
}

/* --- On the request's thread --- */

struct api_session *api_session_open(struct request *r, struct slice vhost)
{
    struct api_session *s = mem_zalloc(sizeof *s);
    s->session.protocol = &api_protocol;
    s->request = r;
    s->actor = request_actor(r);
    s->has_vhost = true;
    s->client.is_dry_run = r->is_dry_run;
    s->client.shard = node_shard(r->http->params.node, 0);
    buf_set(&s->vhost, vhost);
    pthread_mutex_init(&s->lock, NULL);
    wait_init(&s->finished);
    return s;
}

void api_session_close(struct api_session *s)
{
    if (s->connection) shard_call_any(s->client.shard, disconnect, s);
    pthread_cond_destroy(&s->finished);
    pthread_mutex_destroy(&s->lock);
    buf_close(&s->vhost);
    mem_free(s);
}

void api_session_start(struct api_session *s, const struct api_operation *operation, void *arg)
{
    s->operation = operation;
    s->arg = arg;
    s->is_interrupted = http_is_interrupted(s->request->http);
    shard_call_any(s->client.shard, start, s);
}

struct session_list {
    struct api_session *const *items;
    size_t count;
};

static void start_all(struct shard *shard, void *arg)
{
    const struct session_list *list = arg;
    for (size_t i = 0; i < list->count; i++) start(shard, list->items[i]);
}

void api_session_start_together(struct api_session *const *sessions, const struct api_operation *operation,
                                void *const *args, size_t count)
{
    bool is_interrupted = http_is_interrupted(sessions[0]->request->http); /* All of them start, or none. */
    for (size_t i = 0; i < count; i++) {
        sessions[i]->is_interrupted = is_interrupted;
        sessions[i]->operation = operation;
        sessions[i]->arg = args[i];
    }
    shard_call_any(sessions[0]->client.shard, start_all, &(struct session_list){sessions, count});
}

static bool finishes_within(struct api_session *s, uint64_t timeout_ms)
{
    uint64_t until_ms = clock_read_ms(CLOCK_MONOTONIC) + timeout_ms;
    pthread_mutex_lock(&s->lock);
    while (s->running && http_wait(s->request->http, &s->finished, &s->lock, until_ms)) continue;
    bool finished = !s->running;
    pthread_mutex_unlock(&s->lock);
    return finished;
}

bool api_session_wait(struct api_session *s, struct refusal *refusal)
{
    uint64_t timeout_ms = s->operation->timeout_ms;
    if (!timeout_ms)
        timeout_ms = node_settings(s->request->http->params.node)->session.publish_timeout_ms + TIMEOUT_MARGIN_MS;
    while (!finishes_within(s, timeout_ms))
        shard_call_any(s->client.shard, http_is_interrupted(s->request->http) ? interrupt : time_out, s);
    if (s->result != RULE_DONE) *refusal = s->refusal;
    if (s->result != RULE_DONE && refusal_is_undecided(refusal)) s->request->undecided = true;
    return s->result == RULE_DONE;
}

bool api_session_run(struct api_session *s, const struct api_operation *operation, void *arg, struct refusal *refusal)
{
    api_session_start(s, operation, arg);
    return api_session_wait(s, refusal);
}

static bool run_and_close(struct api_session *s, const struct api_operation *operation, void *arg,
                          struct refusal *refusal)
{
    s->single = true;
    bool done = api_session_run(s, operation, arg, refusal);
    api_session_close(s);
    return done;
}

bool api_session_once(struct request *r, struct slice vhost, const struct api_operation *operation, void *arg,
                      struct refusal *refusal)
{
    return run_and_close(api_session_open(r, vhost), operation, arg, refusal);
}

struct login {
    const struct credentials *credentials;
    struct access_identity *identity;
    unsigned tags;
};

static enum rule_result log_in(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct login *login = arg;
    c->principal.refreshed = true; /* Monitoring logs in for each request, and must not wait for a majority. */
    enum rule_result result = access_authenticate(&c->principal, login->credentials, refusal);
    if (result != RULE_DONE) return result;
    access_identity_copy(login->identity, &c->principal.identity);
    login->tags = access_tags(&c->principal);
    return RULE_DONE;
}

bool api_session_authenticate(struct request *r, const struct credentials *credentials, bool loopback,
                              struct access_identity *identity, unsigned *tags)
{
    static const struct api_operation operation = {.start = log_in, .timeout_ms = LOGIN_TIMEOUT_MS};
    struct login login = {.credentials = credentials, .identity = identity};
    struct refusal refusal;
    struct api_session *s = api_session_open(r, (struct slice){0});
    s->has_vhost = false;
    s->loopback = loopback;
    bool accepted = run_and_close(s, &operation, &login, &refusal);
    *tags = login.tags;
    return accepted;
}

void answer_refusal(struct answer *a, const struct refusal *refusal)
{
    const char *reason = refusal_reason(refusal);
    switch (refusal->code) {
    case REFUSED_NOT_FOUND:
        answer_error(a, 404, "not_found", reason);
        break;
    case REFUSED_NOT_ALLOWED: /* From access_check_vhost(): "vhost ... not found" or "access to vhost ...". */
        if (strncmp(reason, "vhost ", strlen("vhost ")) == 0) answer_error(a, 404, "not_found", "vhost_not_found");
        else answer_error(a, 401, "not_authorised", reason);
        break;
    case REFUSED_ACCESS:
        answer_error(a, 401, "not_authorised", reason);
        break;
    case REFUSED_OUTCOME_UNKNOWN:
        answer_error(a, 503, "service_unavailable", reason);
        break;
    default:
        answer_error(a, 400, "bad_request", reason);
        break;
    }
}
