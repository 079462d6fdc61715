/* The loop around a shard's engine: when its next turn comes, and calls of other threads. What a turn does is in
 * node/runtime/engine/turn.c. */
#include "node/runtime/shard/shard_internal.h"

enum { PHASE_LOOK_MS = 5 /* between two looks of a shard that stops */ };

static uint64_t next_deadline(struct shard *s)
{
    uint64_t at = engine_deadline_ms(s->engine), now = shard_now_ms(s);
    if (s->connections_at_ms < at) at = s->connections_at_ms;
    if (!list_empty(&s->paused) && s->resume_at_ms < at) at = s->resume_at_ms;
    if (!list_empty(&s->timed) && s->timed_at_ms < at) at = s->timed_at_ms;
    if (s->id == 0 && s->alarm_at_ms < at) at = s->alarm_at_ms;
    if ((s->phase != SHARD_RUNNING || s->refuses_clients) && now + PHASE_LOOK_MS < at) at = now + PHASE_LOOK_MS;
    return at;
}

static void on_timer(uv_timer_t *timer);

static void sleep_until_next(struct shard *s)
{
    uint64_t at = next_deadline(s), now = uv_hrtime() / 1000000;
    uv_update_time(&s->loop);
    uv_timer_start(&s->timer, on_timer, at > now ? at - now : 1, 0);
}

static void turn(struct shard *s)
{
    if (s->phase == SHARD_CLOSED) return;
    s->in_turn = true;
    uv_idle_stop(&s->idle);
    steps_begin(s);
    engine_turn(s->engine);
    shard_phase_turn(s);
    s->in_turn = false;
    if (s->phase == SHARD_CLOSED) return;
    if (engine_has_work(s->engine) || !list_empty(&s->dirty)) turn_soon(s);
    sleep_until_next(s);
}

static void on_idle(uv_idle_t *idle)
{
    (void)idle; /* stays active until the turn: libuv asks after this call whether it may block */
}

/* The loop does not block while an idle handle is active, and comes to on_check() at once. */
void turn_soon(struct shard *s)
{
    uv_idle_start(&s->idle, on_idle);
}

static void on_check(uv_check_t *check)
{
    turn(check->data);
}

/* Usually the poll ends when it is time, and the turn sets the timer anew before it fires. When it does fire (the
 * thread was held up), there is a poll before the next turn, and nothing else that ends it. */
static void on_timer(uv_timer_t *timer)
{
    turn_soon(timer->data);
}

static void run_calls(struct shard *s)
{
    pthread_mutex_lock(&s->calls_lock);
    struct call *call = s->calls;
    s->calls = NULL;
    pthread_mutex_unlock(&s->calls_lock);
    if (call) engine_look_at_clock(s->engine); /* A message must not seem older than it is (topology_lease.h). */
    while (call) {
        struct call *next = call->next;
        call->run(s, call->arg);
        pthread_mutex_lock(&s->calls_lock);
        call->done = true;
        pthread_cond_broadcast(&s->calls_done);
        pthread_mutex_unlock(&s->calls_lock);
        call = next;
    }
}

static void on_wake(void *self)
{
    run_calls(self);
}

void loop_setup(struct shard *s)
{
    uv_loop_init(&s->loop);
    wake_open(&s->wake, &s->loop, on_wake, s);
    uv_check_init(&s->loop, &s->check);
    uv_timer_init(&s->loop, &s->timer);
    uv_idle_init(&s->loop, &s->idle);
    s->check.data = s->timer.data = s->idle.data = s;
    uv_check_start(&s->check, on_check);
}
