#include "node/system/logger/writer.h"

#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/circular.h"
#include "base/mem.h"

enum { CAPACITY_MIN = 64 };

struct log_writer {
    struct log_writer_events events;
    pthread_t thread;
    pthread_mutex_t lock;   /* guards all below; never held while an output works */
    pthread_cond_t news;    /* a line came, or the end */
    pthread_cond_t done;    /* a line was written */
    struct log_line *lines; /* circular; their texts are owned */
    size_t capacity;
    uint64_t first, next; /* numbers of the oldest line that is not written, and of the one to come */
    bool ending;
};

static struct timespec after_ms(unsigned ms)
{
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    uint64_t ns = (uint64_t)at.tv_nsec + (uint64_t)ms * 1000000;
    at.tv_sec += (time_t)(ns / 1000000000);
    at.tv_nsec = (long)(ns % 1000000000);
    return at;
}

static void write_first(struct log_writer *w)
{
    struct log_line line = w->lines[w->first & (w->capacity - 1)];
    pthread_mutex_unlock(&w->lock);
    w->events.write(w->events.arg, &line);
    mem_free((void *)line.text);
    pthread_mutex_lock(&w->lock);
    w->first++;
    pthread_cond_broadcast(&w->done);
}

static void rest(struct log_writer *w)
{
    pthread_mutex_unlock(&w->lock);
    w->events.rest(w->events.arg);
    pthread_mutex_lock(&w->lock);
}

static void *work(void *arg)
{
    struct log_writer *w = arg;
    pthread_mutex_lock(&w->lock);
    while (!w->ending || w->first < w->next) {
        struct timespec look = after_ms(LOG_WRITER_LOOK_MS);
        if (w->first < w->next) write_first(w);
        else if (!w->events.rest) pthread_cond_wait(&w->news, &w->lock);
        else if (pthread_cond_clockwait(&w->news, &w->lock, CLOCK_MONOTONIC, &look)) rest(w);
    }
    pthread_mutex_unlock(&w->lock);
    return NULL;
}

struct log_writer *log_writer_open(const struct log_writer_events *events)
{
    struct log_writer *w = mem_zalloc(sizeof *w);
    sigset_t all, before;
    w->events = *events;
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->news, NULL);
    pthread_cond_init(&w->done, NULL);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* signals are the main thread's; the new one inherits this */
    int failed = pthread_create(&w->thread, NULL, work, w);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    CHECK(!failed);
    return w;
}

bool log_writer_put(struct log_writer *w, const struct log_line *line)
{
    pthread_mutex_lock(&w->lock);
    bool fits = w->next - w->first < LOG_WRITER_LINES_MAX;
    if (fits) {
        if (w->next - w->first == w->capacity)
            w->lines = circular_grow(w->lines, sizeof *w->lines, &w->capacity, CAPACITY_MIN, w->first, w->next);
        struct log_line *copy = &w->lines[w->next++ & (w->capacity - 1)];
        *copy = *line;
        copy->text = mem_strndup(line->text, strnlen(line->text, LINE_TEXT_MAX));
        pthread_cond_signal(&w->news);
    }
    pthread_mutex_unlock(&w->lock);
    return fits;
}

bool log_writer_flush(struct log_writer *w, unsigned patience_ms)
{
    struct timespec until = after_ms(patience_ms);
    pthread_mutex_lock(&w->lock);
    uint64_t next = w->next;
    int late = 0;
    while (w->first < next && !late) late = pthread_cond_clockwait(&w->done, &w->lock, CLOCK_MONOTONIC, &until);
    bool written = w->first >= next;
    pthread_mutex_unlock(&w->lock);
    return written;
}

bool log_writer_close(struct log_writer *w)
{
    struct timespec until = after_ms(LOG_WRITER_CLOSE_MS);
    pthread_mutex_lock(&w->lock);
    w->ending = true;
    pthread_cond_signal(&w->news);
    pthread_mutex_unlock(&w->lock);
    if (pthread_clockjoin_np(w->thread, NULL, CLOCK_MONOTONIC, &until)) {
        pthread_detach(w->thread);
        return false;
    }
    pthread_cond_destroy(&w->done);
    pthread_cond_destroy(&w->news);
    pthread_mutex_destroy(&w->lock);
    mem_free(w->lines);
    mem_free(w);
    return true;
}
