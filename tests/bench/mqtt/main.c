/* warren-mqtt-load: the MQTT load generator of tests/bench/protocols and tests/bench/retained. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/bench/mqtt/client.h"

static const char usage[] =
    "Usage: warren-mqtt-load PORT publish|alternate TOPIC SIZE WINDOW SECONDS\n"
    "       warren-mqtt-load PORT fan-out SUBSCRIBERS SIZE WINDOW SECONDS\n"
    "       warren-mqtt-load PORT idle SESSIONS SUBSCRIBE\n"
    "       warren-mqtt-load PORT retain TOPICS SIZE\n"
    "       warren-mqtt-load PORT subscribe CLIENTS FILTER QOS MESSAGES\n"
    "\n"
    "  publish    one client keeps WINDOW messages of SIZE bytes with QoS 1 unacknowledged\n"
    "  alternate  the same, but every second message is retained\n"
    "  fan-out    one client publishes with QoS 0, up to WINDOW messages ahead of the subscribers\n"
    "  idle       persistent sessions stay connected; each subscribes to its own topic if SUBSCRIBE is 1\n"
    "  retain     one client retains a message for each topic site/SITE/DEVICE/state, with 100 sites\n"
    "  subscribe  connected clients subscribe at once, and each waits for MESSAGES messages\n"
    "\n"
    "The program prints \"ready\" when its clients are connected, and waits for a line on standard input.\n"
    "It then runs, prints its result as JSON, and exits when standard input ends.\n";

enum { CONNECTING_MAX = 100, SUBSCRIBING_MAX = 1000, SILENCE_MS = 60000, DROPPED_AFTER_S = 10, NAP_US = 500 };
enum { SESSION_EXPIRY_S = 3600, NAME_MAX_SIZE = 64, SITES = 100 };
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

static void run_publish(struct load *load, const char *topic, bool alternates)
{
    struct client *publisher = load->clients = mem_zalloc(sizeof *load->clients);
    add_client(load, (struct client_plan){0});
    await_start(load);
    uint64_t window = load->window < publisher->receive_maximum ? load->window : publisher->receive_maximum;
    double start = now_s();
    for (uint64_t sent = 0; now_s() < start + load->seconds; await_reply(load)) {
        for (; sent < load->all.acknowledged + window; sent++)
            client_put_publish(publisher, topic, 1, alternates && sent % 2, load->payload);
        client_flush(publisher, &load->all);
    }
    printf("{\"acknowledged\": %" PRIu64 ", \"window\": %" PRIu64 ", \"seconds\": %.6f}\n", load->all.acknowledged,
           window, now_s() - start);
}

/* The window keeps the publisher from overrunning the subscribers, so a broker has no reason to drop messages. Only
 * received messages count, and the time runs until the last of them has arrived. */
static void run_fan_out(struct load *load, uint64_t subscribers)
{
    static const char topic[] = "load/all";
    CHECK(subscribers);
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

static void run_retain(struct load *load, uint64_t topics)
{
    struct client *publisher = load->clients = mem_zalloc(sizeof *load->clients);
    char topic[NAME_MAX_SIZE];
    load->all.needs_no_subscribers = true;
    add_client(load, (struct client_plan){0});
    await_start(load);
    double start = now_s();
    for (uint64_t sent = 0; load->all.acknowledged < topics; await_reply(load)) {
        for (; sent < topics && sent < load->all.acknowledged + publisher->receive_maximum; sent++) {
            snprintf(topic, sizeof topic, "site/%" PRIu64 "/%" PRIu64 "/state", sent % SITES, sent / SITES);
            client_put_publish(publisher, topic, 1, true, load->payload);
        }
        client_flush(publisher, &load->all);
    }
    printf("{\"seconds\": %.6f}\n", now_s() - start);
}

static void run_subscribe(struct load *load, uint64_t clients, const char *filter, uint8_t qos, uint64_t messages)
{
    load->clients = mem_zalloc(clients * sizeof *load->clients);
    for (uint64_t i = 0; i < clients; i++) add_client(load, (struct client_plan){0});
    await_start(load);
    double start = now_s();
    for (uint64_t i = 0; i < clients; i++) client_subscribe(&load->clients[i], &load->all, filter, qos);
    while (load->all.ready < 2 * clients || load->all.delivered < clients * messages) await_reply(load);
    printf("{\"delivered\": %" PRIu64 ", \"seconds\": %.6f}\n", load->all.delivered, now_s() - start);
}

static void set_payload(struct load *load, const char *size_text)
{
    size_t size = number(size_text, 1, SIZE_MAX_BYTES);
    load->payload = slice_of(memset(mem_alloc(size), 'x', size), size);
}

/* Returns false if there is no such mode with so many arguments. */
static bool run(struct load *load, struct slice mode, int count, char **args)
{
    if (count == 2 && slice_is(mode, "idle")) {
        run_idle(load, number(args[0], 1, CLIENTS_MAX), number(args[1], 0, 1));
    } else if (count == 2 && slice_is(mode, "retain")) {
        set_payload(load, args[1]);
        run_retain(load, number(args[0], 1, UINT32_MAX));
    } else if (count == 4 && slice_is(mode, "subscribe")) {
        run_subscribe(load, number(args[0], 1, CLIENTS_MAX), args[1], (uint8_t)number(args[2], 0, 1),
                      number(args[3], 0, UINT32_MAX));
    } else if (count == 4 && (slice_is(mode, "publish") || slice_is(mode, "alternate") || slice_is(mode, "fan-out"))) {
        set_payload(load, args[1]);
        load->window = number(args[2], 1, UINT16_MAX);
        load->seconds = (double)number(args[3], 1, SECONDS_MAX);
        if (slice_is(mode, "fan-out")) run_fan_out(load, number(args[0], 1, CLIENTS_MAX));
        else run_publish(load, args[0], slice_is(mode, "alternate"));
    } else {
        return false;
    }
    mem_free((void *)load->payload.data);
    return true;
}

int main(int argc, char **argv)
{
    struct load load = {.all.epoll = epoll_create1(0)};
    if (argc > 2) load.all.port = (uint16_t)number(argv[1], 1, UINT16_MAX);
    if (argc <= 2 || !run(&load, slice_str(argv[2]), argc - 3, argv + 3)) {
        fputs(usage, stderr);
        return 2;
    }
    fflush(stdout);
    read_line();
    for (uint64_t i = 0; i < load.all.started; i++) client_close(&load.clients[i]);
    mem_free(load.clients);
    return 0;
}
