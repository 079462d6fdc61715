/* A request for retained messages, and the page with which a replica replies (docs/internals/formats/mqtt.md).
 *
 * Pure; any thread. Decoded slices borrow. */
#ifndef WARREN_NODE_MQTT_RETAINED_PAGE_H
#define WARREN_NODE_MQTT_RETAINED_PAGE_H

#include "base/buf.h"
#include "base/reader.h"

enum { RETAINED_REQUEST_FILTERS_MAX = 256 };

struct retained_request {
    struct slice vhost;
    uint64_t vhost_id;
    uint64_t serial;      /* Of MQTT_OP_BARRIER. The replica must have applied that, and leaves out newer messages. */
    struct slice after;   /* The first filter continues after this topic. */
    struct slice filters; /* Counted strings, which are read one after the other. */
};

enum retained_item_kind {
    RETAINED_MESSAGE = 1,
    RETAINED_END,    /* The filter has no more messages. The following items are those of the next filter. */
    RETAINED_CURSOR, /* The page ends, and the filter continues after the topic in `bytes`. */
};

struct retained_item {
    uint8_t kind;
    uint64_t serial, expires_ms; /* As in struct retained_message. */
    struct slice bytes;          /* A message's content. */
};

/* Appends a request. */
void retained_request_put(struct buf *out, const struct retained_request *request);

/* Returns false if the request is malformed or has an invalid filter. */
bool retained_request_read(struct slice bytes, struct retained_request *request);

/* Appends an item, which ends with its bytes. If their data is NULL, they are zeros that the caller replaces. */
void retained_item_put(struct buf *page, const struct retained_item *item);

/* Returns false at the end of the page, and if `r` fails. */
bool retained_item_next(struct reader *r, struct retained_item *item);

#endif
