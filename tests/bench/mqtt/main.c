/* warren-mqtt-load: the MQTT load generator of tests/bench/protocols. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/bench/mqtt/client.h"

static const char usage[] =
    "Usage: warren-mqtt-load PORT publish TOPIC SIZE WINDOW SECONDS\n"
    "       warren-mqtt-load PORT fan-out SUBSCRIBERS SIZE WINDOW SECONDS\n"
    "       warren-mqtt-load PORT idle SESSIONS SUBSCRIBE\n"
    "\n"
    "  publish  one client keeps WINDOW messages of SIZE bytes with QoS 1 unacknowledged\n"
    "  fan-out  one client publishes with QoS 0, up to WINDOW messages ahead of the subscribers\n"
    "  idle     persistent sessions stay connected; each subscribes to its own topic if SUBSCRIBE is 1\n"
    "\n"
    "The program prints \"ready\" when its clients are connected, and waits for a line on standard input.\n"
    "It then runs, prints its result as JSON, and exits when standard input ends.\n";

enum { CONNECTING_MAX = 100, SUBSCRIBING_MAX = 1000, SILENCE_MS = 60000, DROPPED_AFTER_S = 10, NAP_US = 500 };
enum { SESSION_EXPIRY_S = 3600, NAME_MAX_SIZE = 64 };
enum { CLIENTS_MAX = 1000000, SIZE_MAX_BYTES = 1 << 20, SECONDS_MAX = 1800 };

struct load {
    struct clients all;
    struct client *clients;
    struct slice payload;
    uint64_t window;
    double seconds;
};

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static uint64_t number(const char *text, uint64_t min, uint64_t max)
{
    char *end;
    uint64_t value = strtoull(text, &end, 10);
    if (end == text || *end || value < min || value > max)
        load_fail("'%s' is not a number from %" PRIu64 " to %" PRIu64, text, min, max);
    return value;
}

static void await_reply(struct load *load)
{
    if (!clients_poll(&load->all, SILENCE_MS)) load_fail("the broker was silent for %d s", SILENCE_MS / 1000);
}

/* The first bound keeps the broker's backlog of connections from overflowing. */
static void add_client(struct load *load, struct client_plan plan)
{
    char id[NAME_MAX_SIZE];
    while (load->all.started - load->all.accepted >= CONNECTING_MAX) await_reply(load);
    while (load->all.accepted - load->all.ready >= SUBSCRIBING_MAX) await_reply(load);
    snprintf(id, sizeof id, "load-%d-%" PRIu64, (int)getpid(), load->all.started);
    plan.id = id;
    client_open(&load->clients[load->all.started], &load->all, &plan);
}

static void read_line(void)
{
    for (int c = 0; c != '\n' && c != EOF;) c = getchar();
}

static void await_start(struct load *load)
{
    while (load->all.ready < load->all.started) await_reply(load);
    puts("ready");
    fflush(stdout);
    read_line();
}

static void run_publish(struct load *load, const char *topic)
{
    struct client *publisher = load->clients = mem_zalloc(sizeof *load->clients);
    add_client(load, (struct client_plan){0});
    await_start(load);
    uint64_t window = load->window < publisher->receive_maximum ? load->window : publisher->receive_maximum;
    double start = now_s();
    for (uint64_t sent = 0; now_s() < start + load->seconds; await_reply(load)) {
        uint64_t count = load->all.acknowledged + window - sent;
        client_publish(publisher, &load->all, topic, 1, load->payload, count);
        sent += count;
    }
    printf("{\"acknowledged\": %" PRIu64 ", \"window\": %" PRIu64 ", \"seconds\": %.6f}\n", load->all.acknowledged,
           window, now_s() - start);
}

/* The window keeps the publisher from overrunning the subscribers, so a broker has no reason to drop messages. Only
 * received messages count, and the time runs until the last of them has arrived. */
static void run_fan_out(struct load *load, uint64_t subscribers)
{
    static const char topic[] = "load/all";
    load->clients = mem_zalloc((subscribers + 1) * sizeof *load->clients);
    for (uint64_t i = 0; i < subscribers; i++) add_client(load, (struct client_plan){.filter = topic});
    add_client(load, (struct client_plan){0});
    await_start(load);
    uint64_t sent = 0, written_off = 0;
    double start = now_s(), end = start, heard = start;
    for (;;) {
        uint64_t finished = (load->all.delivered + written_off) / subscribers;
        if (now_s() < start + load->seconds && finished + load->window > sent) {
            client_publish(&load->clients[subscribers], &load->all, topic, 0, load->payload,
                           finished + load->window - sent);
            sent = finished + load->window;
        }
        if (finished >= sent) break;
        if (clients_poll(&load->all, 0)) {
            end = heard = now_s();
        } else if (now_s() < heard + DROPPED_AFTER_S) {
            /* If this thread slept in epoll_wait(), each write of the broker would pay for waking it. */
            usleep(NAP_US);
        } else {
            written_off = sent * subscribers - load->all.delivered;
            heard = now_s();
        }
    }
    printf("{\"delivered\": %" PRIu64 ", \"expected\": %" PRIu64 ", \"seconds\": %.6f}\n", load->all.delivered,
           sent * subscribers, end - start);
}

static void run_idle(struct load *load, uint64_t sessions, bool subscribe)
{
    load->clients = mem_zalloc(sessions * sizeof *load->clients);
    for (uint64_t i = 0; i < sessions; i++) {
        char topic[NAME_MAX_SIZE];
        snprintf(topic, sizeof topic, "load/%d/%" PRIu64, (int)getpid(), i);
        add_client(load, (struct client_plan){
                             .filter = subscribe ? topic : NULL, .qos = 1, .session_expiry_s = SESSION_EXPIRY_S});
    }
    await_start(load);
    clients_poll(&load->all, 0); /* This fails if the broker has closed a connection meanwhile. */
    printf("{\"sessions\": %" PRIu64 "}\n", load->all.ready);
}

int main(int argc, char **argv)
{
    bool is_idle = argc == 5 && strcmp(argv[2], "idle") == 0;
    if (!is_idle && (argc != 7 || (strcmp(argv[2], "publish") != 0 && strcmp(argv[2], "fan-out") != 0))) {
        fputs(usage, stderr);
        return 2;
    }
    struct load load = {.all = {.epoll = epoll_create1(0), .port = (uint16_t)number(argv[1], 1, UINT16_MAX)}};
    if (is_idle) {
        run_idle(&load, number(argv[3], 1, CLIENTS_MAX), number(argv[4], 0, 1));
    } else {
        size_t size = number(argv[4], 1, SIZE_MAX_BYTES);
        load.window = number(argv[5], 1, UINT16_MAX);
        load.seconds = (double)number(argv[6], 1, SECONDS_MAX);
        void *payload = memset(mem_alloc(size), 'x', size);
        load.payload = slice_of(payload, size);
        if (strcmp(argv[2], "publish") == 0) run_publish(&load, argv[3]);
        else run_fan_out(&load, number(argv[3], 1, CLIENTS_MAX));
        mem_free(payload);
    }
    fflush(stdout);
    read_line();
    for (uint64_t i = 0; i < load.all.started; i++) client_close(&load.clients[i]);
    mem_free(load.clients);
    return 0;
}
