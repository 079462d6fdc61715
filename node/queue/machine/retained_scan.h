/* Reads a vhost's retained MQTT messages from any replica, in the order of their topics. It changes nothing.
 *
 * Thread: the machine's. Results borrow from the machine until its next apply. */
#ifndef WARREN_NODE_QUEUE_RETAINED_SCAN_H
#define WARREN_NODE_QUEUE_RETAINED_SCAN_H

#include "replication/store/store.h"

struct queue_machine;

struct retained_scan {
    struct slice vhost;
    uint64_t vhost_id;
    struct slice filter; /* A valid filter. An empty one matches all topics, including those that begin with `$`. */
    struct slice after;  /* Only higher topics are read. The scan sets it to the last one that it has examined. */
    size_t budget;       /* How many more topics may be examined. The scan lowers it. */
};

struct retained_message {
    struct slice topic;
    uint64_t serial;       /* Rises with each message that the group stores. */
    uint64_t expires_ms;   /* By the machine's elapsed time; 0: never. */
    uint64_t left_ms;      /* Until then, from the last entry. */
    struct part content;   /* If its blob is NULL, only its size is valid ... */
    struct location where; /* ... and the content is here. */
};

/* Returns false to pause the scan after this message. */
typedef bool retained_visitor(void *arg, const struct retained_message *message);

/* Visits the messages that match and have not expired. Returns true at the end, and false if there may be more. */
bool queue_machine_scan_retained(struct queue_machine *m, struct retained_scan *scan, retained_visitor *visit,
                                 void *arg);

/* Returns the last serial number that this replica has given out. */
uint64_t queue_machine_mqtt_serial(const struct queue_machine *m);

#endif
