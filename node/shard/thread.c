/* A shard's thread. It runs the shard's loop, and sees to it that siblings read the mail that they got from it. At ordinary load
 * both sleep most of the time, and to wake the sibling and be woken by its answer takes longer than all that the two do. So a thread
 * with nothing else to do takes the turn of a sibling that sleeps (docs/decisions/0022-borrowed-turns.md). */
#include "node/shard/shard_internal.h"

#include <stdio.h>

#include "base/check.h"

static uint64_t bit_of(uint16_t shard)
{
    return UINT64_C(1) << shard;
}

void thread_wake_sibling(struct shard *s, uint16_t sibling, bool little)
{
    if (little) s->unwoken |= bit_of(sibling);
    else wake_any(&node_shard(s->node, sibling)->wake);
}

static struct shard *next_unwoken(struct shard *s)
{
    uint16_t sibling = (uint16_t)__builtin_ctzll(s->unwoken);
    s->unwoken &= ~bit_of(sibling);
    return node_shard(s->node, sibling);
}

void thread_wake_unwoken(struct shard *s)
{
    while (s->unwoken) wake_any(&next_unwoken(s)->wake);
}

/* One that stops is left to its own thread, which has to see the loop end. Whom the turn has sent mail is now this shard's care. */
static bool take_turn_of(struct shard *s, struct shard *sibling)
{
    if (!shared_loop_borrow(&sibling->shared)) return false;
    bool runs = sibling->phase == SHARD_RUNNING;
    if (runs) uv_run(&sibling->loop, UV_RUN_NOWAIT);
    s->unwoken |= sibling->unwoken & ~bit_of(s->id);
    sibling->unwoken = 0;
    shared_loop_give_back(&sibling->shared);
    return runs;
}

/* All but one are woken, so that their syncs run side by side. True: it took a turn, and may have an answer to read. */
static bool serve_unwoken(struct shard *s)
{
    if (!s->unwoken) return false;
    struct shard *sibling = next_unwoken(s);
    thread_wake_unwoken(s);
    if (s->phase == SHARD_RUNNING && shared_loop_is_idle(&s->shared) && take_turn_of(s, sibling)) return true;
    wake_any(&sibling->wake);
    return false;
}

static void run_beside_siblings(struct shard *s)
{
    shared_loop_enter(&s->shared);
    while (uv_run(&s->loop, UV_RUN_NOWAIT))
        if (!serve_unwoken(s)) shared_loop_sleep(&s->shared);
    thread_wake_unwoken(s);
    shared_loop_leave(&s->shared);
}

static void *run(void *arg)
{
    struct shard *s = arg;
    CHECK(pthread_getcpuclockid(pthread_self(), &s->cpu_clock) == 0);
    turn_soon(s);
    if (s->settings->shard_count > 1) run_beside_siblings(s);
    else uv_run(&s->loop, UV_RUN_DEFAULT); /* which spares a system call for each sleep */
    return NULL;
}

void shard_start(struct shard *s)
{
    CHECK(pthread_create(&s->thread, NULL, run, s) == 0);
    char name[16];
    snprintf(name, sizeof name, "shard-%u", s->id);
    pthread_setname_np(s->thread, name);
}

void shard_join(struct shard *s)
{
    pthread_join(s->thread, NULL);
}
