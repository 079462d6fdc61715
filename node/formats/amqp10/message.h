/* A message of AMQP 1.0: its sections, found in place.
 *
 *     0x70 header | 0x71 delivery annotations | 0x72 message annotations | 0x73 properties | 0x74 application properties |
 *     body: 0x75 data ..., or 0x76 sequences ..., or one 0x77 value | 0x78 footer
 *
 * Pure; any thread; no allocation. Slices borrow. Source: OASIS AMQP 1.0, part 3.2. */
#ifndef WARREN_NODE_AMQP10_MESSAGE_H
#define WARREN_NODE_AMQP10_MESSAGE_H

#include "node/formats/amqp10/types.h"

enum amqp10_section {
    AMQP10_HEADER = 0x70, /* list: durable, priority, ttl in ms, first acquirer, delivery count */
    AMQP10_DELIVERY_ANNOTATIONS,
    AMQP10_MESSAGE_ANNOTATIONS,    /* map with symbols as keys */
    AMQP10_PROPERTIES,             /* list: see enum amqp10_property */
    AMQP10_APPLICATION_PROPERTIES, /* map with texts as keys and plain values */
    AMQP10_DATA,
    AMQP10_SEQUENCE,
    AMQP10_ONE_VALUE,
    AMQP10_FOOTER,
};

/* The places in the section `properties`. */
enum amqp10_property {
    AMQP10_MESSAGE_ID,
    AMQP10_USER_ID,
    AMQP10_TO,
    AMQP10_SUBJECT,
    AMQP10_REPLY_TO,
    AMQP10_CORRELATION_ID,
    AMQP10_CONTENT_TYPE,
    AMQP10_CONTENT_ENCODING,
    AMQP10_ABSOLUTE_EXPIRY_TIME,
    AMQP10_CREATION_TIME,
    AMQP10_GROUP_ID,
    AMQP10_GROUP_SEQUENCE,
    AMQP10_REPLY_TO_GROUP_ID,
    AMQP10_PROPERTY_COUNT
};

struct amqp10_message {
    struct slice header, delivery_annotations, message_annotations, properties, application_properties; /* items only */
    struct slice body;      /* its sections as they came; empty: there is none */
    struct slice data;      /* what is in the first data section */
    uint8_t body_section;   /* AMQP10_DATA, AMQP10_SEQUENCE or AMQP10_ONE_VALUE; 0: no body */
    uint32_t body_sections; /* how many there are */
    struct slice footer;
    struct slice bare; /* The bare message and the footer as they came: all that follows the annotations. */
};

/* False: not a message of AMQP 1.0, damaged, or sections in an order that the standard forbids. A message without a body
 * is taken. What is in its lists, maps and values is whole, too. */
bool amqp10_message_read(struct slice bytes, struct amqp10_message *m);
/* Returns the enum amqp10_section that describes `v`, or 0 if it is no section. */
unsigned amqp10_section_of(const struct amqp10_value *v);
/* The next data section of `body`: struct reader r = reader_of(m.body). */
bool amqp10_data_next(struct reader *r, struct slice *data);

#endif
