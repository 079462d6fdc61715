/* warren-floor: what this machine takes for the system calls that no broker can do without at ordinary load.
 *
 *   warren-floor FOLDER COPIES SECONDS
 *
 * 2,000 times a second a leader reads a message from a socket, writes and syncs it, and sends a confirm and a delivery. With
 * COPIES 2 a follower syncs it too, as the majority of three nodes must. Nothing is parsed, routed or acked. It prints the
 * processor time of both in seconds for a million messages, and the median and the 99th percentile of the confirms' times in
 * milliseconds; tests/bench/run has them beside Warren's. */
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"

enum { RATE = 2000, MESSAGE = 200, RECORD = 300, ANSWER = 21, READ_SIZE = 64 << 10, SECONDS_MAX = 3600 };

struct replica {
    pthread_t thread;
    int file, publisher;
    int follower, consumer; /* 0: none */
    double cpu_s;
};

static double seconds_of(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void connect_pair(int *one, int *other)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    CHECK(!bind(listener, (struct sockaddr *)&address, size) && !listen(listener, 1));
    CHECK(!getsockname(listener, (struct sockaddr *)&address, &size));
    *one = socket(AF_INET, SOCK_STREAM, 0);
    CHECK(!connect(*one, (struct sockaddr *)&address, size));
    *other = accept(listener, NULL, NULL);
    CHECK(!setsockopt(*one, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
    CHECK(!setsockopt(*other, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
    close(listener);
}

static void *serve(void *arg)
{
    struct replica *r = arg;
    char bytes[READ_SIZE] = {0};
    for (ssize_t got, total = 0; (got = read(r->publisher, bytes, sizeof bytes)) > 0;) {
        total += got;
        ssize_t confirmed = total / MESSAGE;
        if (r->follower) CHECK(write(r->follower, bytes, RECORD) == RECORD);
        CHECK(write(r->file, bytes, RECORD) == RECORD && !fdatasync(r->file));
        if (r->follower) CHECK(read(r->follower, bytes, sizeof bytes) > 0);
        memcpy(bytes, &confirmed, sizeof confirmed);
        CHECK(write(r->publisher, bytes, ANSWER) == ANSWER);
        if (r->consumer) CHECK(write(r->consumer, bytes, MESSAGE) == MESSAGE);
    }
    if (r->follower) shutdown(r->follower, SHUT_WR);
    r->cpu_s = seconds_of(CLOCK_THREAD_CPUTIME_ID);
    return NULL;
}

static void start(struct replica *r, const char *folder, long count)
{
    r->file = open(folder, O_RDWR | O_TMPFILE, 0600);
    if (r->file < 0) {
        perror(folder);
        exit(2);
    }
    CHECK(!posix_fallocate(r->file, 0, count * RECORD) && !fsync(r->file));
    CHECK(!pthread_create(&r->thread, NULL, serve, r));
}

/* An answer says how many messages are confirmed: their moments become the times that they took. */
static long take_answer(int publisher, double *times, long confirmed)
{
    char answer[ANSWER];
    ssize_t up_to;
    CHECK(recv(publisher, answer, ANSWER, MSG_WAITALL) == ANSWER);
    memcpy(&up_to, answer, sizeof up_to);
    for (double now = seconds_of(CLOCK_MONOTONIC); confirmed < up_to; confirmed++) times[confirmed] = now - times[confirmed];
    return confirmed;
}

/* The first of the two clients publishes; both read what comes. */
static void publish(struct pollfd clients[static 2], double *times, long count)
{
    char bytes[READ_SIZE] = {0};
    double began = seconds_of(CLOCK_MONOTONIC), left;
    long confirmed = 0;
    for (long sent = 1; sent <= count; sent++) {
        times[sent - 1] = seconds_of(CLOCK_MONOTONIC);
        CHECK(write(clients[0].fd, bytes, MESSAGE) == MESSAGE);
        while ((left = began + (double)sent / RATE - seconds_of(CLOCK_MONOTONIC)) > 0) {
            if (ppoll(clients, 2, &(struct timespec){0, (long)(left * 1e9)}, NULL) <= 0) continue;
            if (clients[0].revents) confirmed = take_answer(clients[0].fd, times, confirmed);
            if (clients[1].revents) CHECK(read(clients[1].fd, bytes, sizeof bytes) > 0);
        }
    }
    while (confirmed < count) confirmed = take_answer(clients[0].fd, times, confirmed);
    shutdown(clients[0].fd, SHUT_WR);
}

static int ascending(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

int main(int argc, char **argv)
{
    long copies = argc == 4 ? strtol(argv[2], NULL, 10) : 0;
    double seconds = argc == 4 ? strtod(argv[3], NULL) : 0;
    if (copies < 1 || copies > 2 || !(seconds * RATE >= 1 && seconds <= SECONDS_MAX)) {
        fprintf(stderr, "usage: warren-floor FOLDER COPIES SECONDS, with 1 or 2 copies and an hour at most\n");
        return 2;
    }
    long count = (long)(seconds * RATE);
    struct replica replicas[2] = {0};
    struct pollfd clients[2] = {{.events = POLLIN}, {.events = POLLIN}};
    connect_pair(&clients[0].fd, &replicas[0].publisher);
    connect_pair(&clients[1].fd, &replicas[0].consumer);
    if (copies == 2) connect_pair(&replicas[0].follower, &replicas[1].publisher);
    for (long i = 0; i < copies; i++) start(&replicas[i], argv[1], count);
    double *times = calloc((size_t)count, sizeof *times);
    CHECK(times != NULL);
    publish(clients, times, count);
    for (long i = 0; i < copies; i++) pthread_join(replicas[i].thread, NULL);
    qsort(times, (size_t)count, sizeof *times, ascending);
    printf("%.1f %.3f %.3f\n", (replicas[0].cpu_s + replicas[1].cpu_s) * 1e6 / (double)count, times[count / 2] * 1e3,
           times[count * 99 / 100] * 1e3);
    free(times);
    return 0;
}
