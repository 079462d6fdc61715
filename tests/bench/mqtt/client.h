/* The MQTT 5 clients of warren-mqtt-load. They share one thread, connect to loopback as guest, and exit the program when the
 * broker refuses anything or closes a connection. They use no code of the broker's codec. */
#ifndef TESTS_BENCH_MQTT_CLIENT_H
#define TESTS_BENCH_MQTT_CLIENT_H

#include <stdint.h>

#include "base/buf.h"

/* What all clients of a run share, and the totals of what they have received. */
struct clients {
    int epoll;
    uint16_t port;
    uint64_t started, accepted, ready; /* Clients that have sent CONNECT, got CONNACK, and got all replies. */
    uint64_t acknowledged, delivered;
    bool needs_no_subscribers; /* The messages are retained, so they are stored even without one. */
};

struct client_plan {
    const char *id;
    const char *filter; /* NULL if the client does not subscribe. */
    uint8_t qos;        /* Of the subscription. */
    uint32_t session_expiry_s;
};

struct client {
    int socket;
    uint16_t receive_maximum; /* The broker's limit for unacknowledged messages. */
    uint16_t last_id;
    bool awaits_writable;
    struct buf subscribe; /* The packet to send after CONNACK. */
    struct buf input;     /* The beginning of an incomplete packet. */
    struct buf output;
};

/* Prints the message to standard error and exits with code 1. */
_Noreturn void load_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Connects, logs in and subscribes. `all->ready` rises once the broker has replied. Borrows the plan. */
void client_open(struct client *client, struct clients *all, const struct client_plan *plan);
void client_close(struct client *client);

/* Subscribes. `all->ready` rises once more when the broker has replied. */
void client_subscribe(struct client *client, struct clients *all, const char *filter, uint8_t qos);

/* Appends a message with QoS 0 or 1 to the output, which client_flush() sends. */
void client_put_publish(struct client *client, const char *topic, uint8_t qos, bool retain, struct slice payload);
void client_flush(struct client *client, struct clients *all);

/* Sends `count` equal messages with QoS 0 or 1, in one write if the socket has space. */
void client_publish(struct client *client, struct clients *all, const char *topic, uint8_t qos, struct slice payload,
                    uint64_t count);

/* Waits up to `timeout_ms` for the sockets and updates the totals. Returns false if nothing happened. */
bool clients_poll(struct clients *all, int timeout_ms);

#endif
