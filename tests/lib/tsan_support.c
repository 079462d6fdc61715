/* Replaces three functions of the C library in a warrend that is built with ThreadSanitizer.
 *
 * GCC 12's sanitizer does not know that the waits with a choice of clock synchronise threads, and would report races.
 * It does know their counterparts for the wall clock. */
#include <dlfcn.h>
#include <pthread.h>
#include <time.h>

enum { SANITIZER_STACK_BYTES = 2 << 20 };

/* Rounds up, by less than three seconds. */
static struct timespec on_wall_clock(clockid_t clock, const struct timespec *until)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (struct timespec){.tv_sec = time(NULL) + until->tv_sec - now.tv_sec + 2};
}

int pthread_clockjoin_np(pthread_t thread, void **result, clockid_t clock, const struct timespec *until)
{
    struct timespec deadline = on_wall_clock(clock, until);
    return pthread_timedjoin_np(thread, result, &deadline);
}

int pthread_mutex_clocklock(pthread_mutex_t *mutex, clockid_t clock, const struct timespec *until)
{
    struct timespec deadline = on_wall_clock(clock, until);
    return pthread_mutex_timedlock(mutex, &deadline);
}

/* The sanitizer keeps its own state in each thread's stack, which leaves too little for an HTTP request. */
int pthread_attr_setstacksize(pthread_attr_t *attributes, size_t size)
{
    int (*original)(pthread_attr_t *, size_t) = dlsym(RTLD_NEXT, "pthread_attr_setstacksize");
    return original(attributes, size + SANITIZER_STACK_BYTES);
}
