/* Replaces four functions of the C library in a warrend that is built with ThreadSanitizer.
 *
 * GCC 12's sanitizer does not know that the waits with a choice of clock synchronise threads, and would report races.
 * It does know their counterparts for the wall clock. */
#include <dlfcn.h>
#include <pthread.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { SANITIZER_STACK_BYTES = 2 << 20, SYSCALL_ARGUMENTS = 6 };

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

/* libuv closes descriptors with the bare system call. The sanitizer would miss that, and report a race when another thread
 * gets the same number. */
long syscall(long number, ...)
{
    long a[SYSCALL_ARGUMENTS];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < SYSCALL_ARGUMENTS; i++) a[i] = va_arg(list, long);
    va_end(list);
    if (number == SYS_close) return close((int)a[0]);
    long (*original)(long, ...) = dlsym(RTLD_NEXT, "syscall");
    return original(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
