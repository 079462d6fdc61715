#include "node/runtime/start/join_rounds.h"

#include <signal.h>
#include <stdio.h>
#include <uv.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/runtime/shard/member_poll.h"
#include "node/runtime/start/ports.h"
#include "node/runtime/start/resume.h"
#include "node/runtime/start/service.h"
#include "node/runtime/start/waiting_http.h"
#include "replication/link/inquiry.h"
#include "replication/link/link.h"
#include "replication/sys/loop.h"
#include "replication/sys/socket.h"

enum {
    TICK_MS = 25,
    TICK_GAP_MAX_MS = 100,   /* For the rest of a longer gap between two ticks, the node was not listening. */
    ROUND_PAUSE_MIN_MS = 50, /* The pause grows with the wait. */
    ROUND_PAUSE_MAX_MS = 1000,
    ROUND_PAUSE_DIVISOR = 10,
    QUIET_MS = 1000, /* A shorter wait is not worth a log line. */
    LOG_AGAIN_MS = 60000,
    HOUSEKEEPING_MS = 500,
    REASON_SIZE = 1280,
};

struct rounds;

struct call {
    struct rounds *rounds;
    unsigned index;
};

struct rounds {
    const struct join_params *params;
    struct applicant *applicant;
    struct waiting_node *waiting;
    const char *cause;
    uv_loop_t loop;
    struct inquiries *inquiries;
    struct link_listener *listener;
    struct waiting_http *http, *https;
    struct call calls[APPLICANT_CONTACTS_MAX];
    unsigned open_calls;
    uint64_t began_ms, next_round_ms, logged_ms, refusal_logged_ms, housekeeping_ms;
    uint64_t applicant_ms, ticked_ms; /* the applicant's clock, and when it last advanced */
    enum applicant_decision decision;
    bool is_over, is_stopped;
    char address[LINK_NAME_MAX + 1];
    char reason[REASON_SIZE], logged[REASON_SIZE];
};

uint64_t join_now_ms(void)
{
    return uv_hrtime() / 1000000;
}

static void close_loop(uv_loop_t *loop)
{
    uv_run(loop, UV_RUN_DEFAULT);
    uv_loop_close(loop);
}

/* --- what peers ask --- */

static void on_peer(void *self, int fd, uint16_t shard, struct slice hello)
{
    (void)shard;
    inquiry_accept(((struct rounds *)self)->inquiries, fd, hello);
}

static void on_asked(void *self, struct slice request, const char *address, struct buf *reply)
{
    struct rounds *r = self;
    if (!statement_board_answer(r->waiting->board, NULL, 0, request, reply))
        applicant_answer(r->applicant, request, address, reply);
}

static void on_dialled(void *self, const char *address)
{
    applicant_add_contact(((struct rounds *)self)->applicant, address, true);
}

static void on_refused(void *self, const char *why)
{
    struct rounds *r = self;
    if (r->refusal_logged_ms && join_now_ms() < r->refusal_logged_ms + LOG_AGAIN_MS) return;
    r->refusal_logged_ms = join_now_ms();
    logger_printf(r->params->settings->logger, LOG_WARN, -1, "link refused node=0 why=\"%s\"", why);
}

/* --- rounds --- */

static void update_reason(struct rounds *r)
{
    snprintf(r->reason, sizeof r->reason, "%s (%s)", applicant_reason(r->applicant), r->cause);
}

static void end_round(struct rounds *r)
{
    uint64_t now_ms = join_now_ms();
    uint64_t pause_ms = ROUND_PAUSE_MIN_MS + (now_ms - r->began_ms) / ROUND_PAUSE_DIVISOR;
    r->decision = applicant_decide(r->applicant, r->applicant_ms);
    r->is_over = r->decision != APPLICANT_WAIT && r->decision != APPLICANT_ASK_AGAIN;
    r->next_round_ms = r->decision == APPLICANT_ASK_AGAIN ? now_ms
                       : pause_ms < ROUND_PAUSE_MAX_MS    ? now_ms + pause_ms
                                                          : now_ms + ROUND_PAUSE_MAX_MS;
    update_reason(r);
    if (r->decision != APPLICANT_WAIT || now_ms < r->began_ms + QUIET_MS) return;
    if (!strcmp(r->reason, r->logged) && now_ms < r->logged_ms + LOG_AGAIN_MS) return;
    memcpy(r->logged, r->reason, sizeof r->logged);
    r->logged_ms = now_ms;
    logger_printf(r->params->settings->logger, LOG_WARN, -1, "node waits_to_join reason=\"%s\"",
                  applicant_reason(r->applicant));
}

static void on_result(void *arg, const struct err *failure, struct slice reply)
{
    struct call *call = arg;
    struct rounds *r = call->rounds;
    if (r->is_over) return;
    applicant_take_result(r->applicant, call->index, failure, reply);
    if (--r->open_calls == 0) end_round(r);
}

/* Where the node listens on all addresses, its entry in the list of founders says best how to reach it. */
static void update_address(struct rounds *r)
{
    const struct node_settings *s = r->params->settings;
    const char *listed = s->peers[applicant_own_number(r->applicant)];
    bool uses_list = listed && socket_address_is_wildcard(s->cluster_address);
    snprintf(r->address, sizeof r->address, "%s", uses_list ? listed : s->cluster_address);
}

static void begin_poll(struct rounds *r, unsigned contact_count)
{
    struct member_poll *poll = &r->waiting->poll;
    if (!poll->needs_choices || poll->count) return;
    for (unsigned i = 0; i < contact_count; i++) member_poll_add(poll, applicant_contact(r->applicant, i));
    member_poll_start(poll, r->inquiries);
}

static void begin_round(struct rounds *r)
{
    struct buf request = {0};
    update_address(r);
    r->open_calls = applicant_begin_round(r->applicant, r->applicant_ms, &request);
    for (unsigned i = 0; i < r->open_calls; i++) {
        r->calls[i] = (struct call){r, i};
        inquiry_send(r->inquiries, applicant_contact(r->applicant, i), buf_slice(&request), on_result, &r->calls[i]);
    }
    buf_close(&request);
    begin_poll(r, r->open_calls);
    if (!r->open_calls) end_round(r);
}

static void take_signals(struct rounds *r)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    int number = sigtimedwait(&signals, NULL, &(struct timespec){0});
    if (number == SIGHUP) logger_reopen(r->params->settings->logger, NULL);
    else if (number > 0) r->is_stopped = r->is_over = true;
}

/* An applicant founds a cluster if no member has dialled it for some time. Time in which the node could not have
 * noticed that, because its disk was slow or its process was paused, must not count. */
static void advance_applicant_clock(struct rounds *r)
{
    uint64_t now_ms = join_now_ms();
    r->applicant_ms += u64_min(now_ms - r->ticked_ms, TICK_GAP_MAX_MS);
    r->ticked_ms = now_ms;
}

static void on_tick(void *self)
{
    struct rounds *r = self;
    advance_applicant_clock(r);
    if (!r->is_over) take_signals(r);
    if (join_now_ms() >= r->housekeeping_ms) {
        r->housekeeping_ms = join_now_ms() + HOUSEKEEPING_MS;
        service_waiting(join_now_ms() >= r->began_ms + QUIET_MS + APPLICANT_LISTEN_MS);
        security_reload(r->params->security, false, r->params->settings->logger);
    }
    const struct member_poll *poll = &r->waiting->poll;
    if (!r->is_over && poll->count && !poll->open_calls) r->is_over = waiting_node_decide(r->waiting);
    if (!r->is_over && !r->open_calls && join_now_ms() >= r->next_round_ms) begin_round(r);
}

static int open_listeners(struct rounds *r, struct err *err)
{
    const struct config *c = r->params->config;
    struct http_addresses addresses;
    ports_fill(&addresses, c);
    int code = ports_check_free(&addresses, c, err);
    if (!code && link_listen(&r->listener, &r->loop, r->params->settings->cluster_listen, on_peer, r, err))
        code = (int)err_wrap(err, "cluster.listen");
    if (!code && *c->management_tcp)
        code = waiting_http_open(&r->http, &r->loop, c->management_tcp, NULL, r->reason, err);
    if (!code && r->params->security->https)
        code = waiting_http_open(&r->https, &r->loop, addresses.https, r->params->security->https, r->reason, err);
    return code;
}

int join_rounds_run(const struct join_params *params, struct applicant *applicant, struct waiting_node *waiting,
                    const char *cause, enum applicant_decision *decision, struct err *err)
{
    struct rounds *r = mem_alloc(sizeof *r);
    *r = (struct rounds){
        .params = params, .applicant = applicant, .waiting = waiting, .cause = cause, .began_ms = join_now_ms()};
    CHECK(uv_loop_init(&r->loop) == 0);
    struct inquiries_params inquiries = node_inquiry_params(params->settings, &r->loop);
    inquiries.address = r->address;
    inquiries.self = r;
    inquiries.asked = on_asked;
    inquiries.dialled = on_dialled;
    inquiries.refused = on_refused;
    r->inquiries = inquiries_open(&inquiries);
    struct loop_timer *tick = loop_timer_open(&r->loop, on_tick, r);
    loop_timer_start(tick, 0, TICK_MS);
    update_address(r);
    update_reason(r);

    int code = open_listeners(r, err);
    r->applicant_ms = JOIN_APPLICANT_START_MS;
    r->ticked_ms = join_now_ms();
    while (!code && !r->is_over) uv_run(&r->loop, UV_RUN_ONCE);
    if (r->is_stopped) code = (int)err_set(err, ERR_CLOSED, "the node was stopped");
    *decision = r->decision;

    r->is_over = true;
    loop_timer_close(tick, NULL, NULL);
    if (r->listener) link_listener_close(r->listener, NULL);
    waiting_http_close(r->http);
    waiting_http_close(r->https);
    inquiries_close(r->inquiries);
    close_loop(&r->loop);
    mem_free(r);
    return code;
}

/* --- a single request --- */

struct single {
    struct admission_reply *reply;
    struct err failure;
    bool is_over;
};

static void on_single_result(void *arg, const struct err *failure, struct slice reply)
{
    struct single *single = arg;
    single->is_over = true;
    if (failure) single->failure = *failure;
    else if (!admission_reply_decode(reply, single->reply))
        err_set(&single->failure, ERR_REFUSED, "it did not understand the request");
}

int join_ask(const struct node_settings *s, const char *address, const struct admission_request *request,
             struct admission_reply *reply, struct err *err)
{
    uv_loop_t loop;
    struct single single = {.reply = reply};
    struct buf bytes = {0};
    CHECK(uv_loop_init(&loop) == 0);
    struct inquiries_params params = node_inquiry_params(s, &loop);
    struct inquiries *inquiries = inquiries_open(&params);
    admission_request_encode(request, &bytes);
    inquiry_send(inquiries, address, buf_slice(&bytes), on_single_result, &single);
    while (!single.is_over) uv_run(&loop, UV_RUN_ONCE);
    inquiries_close(inquiries);
    close_loop(&loop);
    buf_close(&bytes);
    return single.failure.code ? (int)err_set(err, single.failure.code, "%s: %s", address, single.failure.text) : 0;
}
