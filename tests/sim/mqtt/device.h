/* An MQTT client that publishes and subscribes, and follows the standard's rules for sessions and packet IDs. */
#ifndef WARREN_TESTS_SIM_MQTT_DEVICE_H
#define WARREN_TESTS_SIM_MQTT_DEVICE_H

#include "tests/sim/mqtt/socket.h"

enum { DEVICES_MAX = 7, DEVICE_WINDOW_MAX = 16 /* publishes in flight */ };

enum device_kind {
    DEVICE_PERMANENT, /* Its session never ends. */
    DEVICE_RESETTING, /* It sometimes connects with Clean Start. */
    DEVICE_BRIEF,     /* Its session expires after a few seconds. */
    DEVICE_CLEAN,     /* Its session ends with each connection. */
    DEVICE_ONE_OFF,   /* Likewise, and each connection has a new client ID, so no takeover triggers its will. */
    DEVICE_KINDS
};

/* What a seed draws for one client. */
struct device_plan {
    enum device_kind kind;
    uint8_t version;
    uint8_t qos;          /* of its subscriptions */
    unsigned publish_qos; /* one bit for each QoS that it publishes with */
    unsigned filters;     /* one bit for each that it begins with */
    unsigned retain_percent, will_percent;
    unsigned ambush_percent;  /* of its takeovers, which begin together with a fault */
    unsigned window;          /* of publishes */
    uint16_t receive_maximum; /* 0: none */
    uint32_t expiry_s;
    bool reuses_ids;                                      /* It takes the lowest free packet ID. */
    unsigned publish_gap_ms, leave_gap_ms, change_gap_ms; /* means; 0: never */
};

struct flight {
    struct transcript_message *message;
    uint16_t id;
    bool is_released; /* PUBREC has come. */
};

struct device {
    struct swarm *s;
    struct transcript *transcript;
    const struct mqtt_settings *settings;
    struct device_plan plan;
    unsigned client_id;

    struct sim_socket *socket; /* NULL: not connected */
    bool is_ready;             /* It has its CONNACK, and is not leaving. */
    bool is_leaving;           /* It has written DISCONNECT. */
    bool has_read_at_end;
    uint64_t dial_ms, give_up_ms, leave_ms;
    uint64_t doubt_ms;   /* when a CONNECT that may end the session was last given up; 0: never */
    uint64_t cleaned_ms; /* when the last accepted CONNECT with Clean Start was sent */

    struct sim_socket *former; /* A connection that it has left open, for `socket` to take over; or NULL. */
    uint16_t former_id;        /* the last delivery to it, which no application has seen */
    uint8_t former_qos;
    bool former_has_acted;

    /* The session state of the standard. */
    struct flight flights[DEVICE_WINDOW_MAX];
    unsigned flight_count;
    uint16_t last_id;
    uint8_t held[(UINT16_MAX + 1) / 8];     /* one bit for each ID that waits for PUBREL */
    uint8_t stranded[(UINT16_MAX + 1) / 8]; /* those that it held at a fork, and that may never be released */

    unsigned wanted, subscribed, unsure; /* one bit for each filter */
    uint16_t request_id;                 /* of the open SUBSCRIBE or UNSUBSCRIBE; 0: none */
    enum filter request_filter;
    struct transcript_subscription *request; /* NULL for UNSUBSCRIBE */
    uint64_t publish_ms, change_ms;
};

/* --- device.c: connections --- */

/* Connects, leaves and exchanges packets, as far as the phase of the run allows. */
void device_tick(struct device *d);

/* Breaks the device's connections to the node; with 0, to any node. */
void device_drop(struct device *d, uint8_t node);

/* The cluster may have any earlier state of the session. */
void device_note_fork(struct device *d);

/* Returns what the device is still waiting for at the end of a phase, or NULL. */
const char *device_unfinished(const struct device *d);

/* --- traffic.c: publishes, deliveries and subscriptions on an accepted connection --- */

/* Adds a message with a random topic, QoS and size to the transcript. */
struct transcript_message *traffic_draw_message(struct device *d, const struct transcript_connection *connection);

/* Discards the session state. */
void traffic_forget(struct device *d);

/* Sends again what the last connection left unacknowledged. */
void traffic_resume(struct device *d);

/* Sends the publishes and requests that are due. */
void traffic_send(struct device *d);

/* Handles any packet but CONNACK and DISCONNECT. */
void traffic_receive(struct device *d, const struct packet_seen *packet);

#endif
