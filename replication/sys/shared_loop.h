/* A libuv loop that another thread may run while its own thread sleeps. To wake a thread costs more than a little work does, so
 * who has such work for the loop borrows it and does the work itself.
 *
 * One thread at a time runs the loop, and each sees what the one before has written. Nobody waits to borrow.
 *
 * Thread:   the loop's own from shared_loop_enter() to shared_loop_leave(); any other from shared_loop_borrow() to
 *           shared_loop_give_back().
 * Lifetime: the caller's memory; until no thread can try to borrow it any more. */
#ifndef WARREN_REPLICATION_SYS_SHARED_LOOP_H
#define WARREN_REPLICATION_SYS_SHARED_LOOP_H

#include <pthread.h>

#include "replication/sys/wake.h"

struct shared_loop {
    uv_loop_t *loop;
    struct wake *wake;
    pthread_mutex_t lock;     /* held by whoever runs the loop */
    uint64_t sleeps_until_ms; /* by uv_now(); 0: its thread does not sleep */
};

void shared_loop_init(struct shared_loop *l, uv_loop_t *loop, struct wake *wake); /* a wake of this loop */
void shared_loop_close(struct shared_loop *l);

/* Between the two its thread calls uv_run() with UV_RUN_NOWAIT and shared_loop_sleep() in turn. */
void shared_loop_enter(struct shared_loop *l);
void shared_loop_leave(struct shared_loop *l);
void shared_loop_sleep(struct shared_loop *l); /* until the loop has something to do; not at all if it has */
bool shared_loop_is_idle(const struct shared_loop *l); /* no descriptor is ready and nothing is due: it would sleep */

bool shared_loop_borrow(struct shared_loop *l); /* false: somebody runs it, or its thread has not begun or has ended */
void shared_loop_give_back(struct shared_loop *l); /* wakes its thread if that would now sleep for too long */

#endif
