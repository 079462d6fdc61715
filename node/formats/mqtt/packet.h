/* The packets of MQTT 3.1, 3.1.1 and 5, as a server decodes and encodes them.
 *
 * Pure; any thread. Decoding allocates nothing, and its slices borrow from the input. Section numbers are those of the
 * MQTT 5.0 standard. */
#ifndef WARREN_NODE_MQTT_PACKET_H
#define WARREN_NODE_MQTT_PACKET_H

#include "base/buf.h"
#include "base/reader.h"

enum mqtt_version { MQTT_3_1 = 3, MQTT_3_1_1 = 4, MQTT_5 = 5 };

enum mqtt_type {
    MQTT_CONNECT = 1,
    MQTT_CONNACK,
    MQTT_PUBLISH,
    MQTT_PUBACK,
    MQTT_PUBREC,
    MQTT_PUBREL,
    MQTT_PUBCOMP,
    MQTT_SUBSCRIBE,
    MQTT_SUBACK,
    MQTT_UNSUBSCRIBE,
    MQTT_UNSUBACK,
    MQTT_PINGREQ,
    MQTT_PINGRESP,
    MQTT_DISCONNECT,
    MQTT_AUTH,
    MQTT_TYPES
};

/* Section 2.4. The encoders translate these for MQTT 3. */
enum mqtt_reason {
    MQTT_SUCCESS = 0,
    MQTT_DISCONNECT_WITH_WILL = 0x04,
    MQTT_NO_SUBSCRIBERS = 0x10,
    MQTT_NO_SUBSCRIPTION = 0x11,
    MQTT_REAUTHENTICATE = 0x19,
    MQTT_ERROR = 0x80, /* This and all higher codes are failures. */
    MQTT_MALFORMED = 0x81,
    MQTT_PROTOCOL_ERROR = 0x82,
    MQTT_IMPLEMENTATION_ERROR = 0x83,
    MQTT_UNSUPPORTED_VERSION = 0x84,
    MQTT_INVALID_CLIENT_ID = 0x85,
    MQTT_BAD_CREDENTIALS = 0x86,
    MQTT_NOT_AUTHORIZED = 0x87,
    MQTT_UNAVAILABLE = 0x88,
    MQTT_SHUTTING_DOWN = 0x8B,
    MQTT_BAD_AUTH_METHOD = 0x8C,
    MQTT_KEEP_ALIVE_TIMEOUT = 0x8D,
    MQTT_TAKEN_OVER = 0x8E,
    MQTT_INVALID_FILTER = 0x8F,
    MQTT_INVALID_TOPIC = 0x90,
    MQTT_ID_NOT_FOUND = 0x92,
    MQTT_RECEIVE_MAXIMUM_EXCEEDED = 0x93,
    MQTT_INVALID_ALIAS = 0x94,
    MQTT_TOO_LARGE = 0x95,
    MQTT_QUOTA_EXCEEDED = 0x97,
    MQTT_ADMINISTRATIVE_ACTION = 0x98,
    MQTT_MAXIMUM_CONNECT_TIME = 0xA0,
};

/* Section 2.2.2.2. */
enum mqtt_property_id {
    MQTT_PAYLOAD_FORMAT = 0x01,
    MQTT_MESSAGE_EXPIRY = 0x02,
    MQTT_CONTENT_TYPE = 0x03,
    MQTT_RESPONSE_TOPIC = 0x08,
    MQTT_CORRELATION_DATA = 0x09,
    MQTT_SUBSCRIPTION_ID = 0x0B,
    MQTT_SESSION_EXPIRY = 0x11,
    MQTT_ASSIGNED_CLIENT_ID = 0x12,
    MQTT_SERVER_KEEP_ALIVE = 0x13,
    MQTT_AUTH_METHOD = 0x15,
    MQTT_AUTH_DATA = 0x16,
    MQTT_REQUEST_PROBLEM_INFO = 0x17,
    MQTT_WILL_DELAY = 0x18,
    MQTT_REQUEST_RESPONSE_INFO = 0x19,
    MQTT_SERVER_REFERENCE = 0x1C,
    MQTT_REASON_STRING = 0x1F,
    MQTT_RECEIVE_MAXIMUM = 0x21,
    MQTT_TOPIC_ALIAS_MAXIMUM = 0x22,
    MQTT_TOPIC_ALIAS = 0x23,
    MQTT_USER_PROPERTY = 0x26,
    MQTT_MAXIMUM_PACKET_SIZE = 0x27,
    MQTT_PROPERTY_IDS
};

enum { MQTT_LENGTH_MAX = (1 << 28) - 1 /* of what follows a packet's fixed header */ };
enum { MQTT_PROPERTIES_MAX = 16384 /* in one packet */ };

/* A subscription's options (section 3.8.3.1). */
enum {
    MQTT_OPTION_QOS = 3,
    MQTT_OPTION_NO_LOCAL = 4,
    MQTT_OPTION_RETAIN_AS_PUBLISHED = 8,
    MQTT_RETAIN_HANDLING_SHIFT = 4
};
enum mqtt_retain_handling { MQTT_RETAINED_ALWAYS, MQTT_RETAINED_IF_NEW, MQTT_RETAINED_NEVER };

/* --- Properties (properties.c) --- */

struct mqtt_property {
    uint8_t id;
    uint32_t number;
    struct slice name, value; /* Only a user property has a name. */
    struct slice bytes;       /* The whole property, as it was encoded. */
};

/* A list that mqtt_properties_read() has validated. */
struct mqtt_properties {
    uint64_t present; /* A bit for each ID. */
    struct slice bytes;
};

enum { MQTT_WILL = 0 /* in place of a packet type, for the properties of a will */ };

/* Reads a length and a list of properties that a client sent in a packet of `type`. Returns 0 or a reason code. */
uint8_t mqtt_properties_read(struct reader *r, uint8_t type, struct mqtt_properties *properties);

/* Reads one property. Returns false at the end, and fails `r` if the property is malformed. */
bool mqtt_property_next(struct reader *r, struct mqtt_property *property);
/* Checks the texts of a property, which mqtt_property_next() does not. */
bool mqtt_property_is_valid(const struct mqtt_property *property);

/* Returns true if the list has the property. */
static inline bool mqtt_has(const struct mqtt_properties *properties, enum mqtt_property_id id)
{
    return properties->present >> id & 1;
}

/* Returns the value of a numeric property, or `absent`. */
uint32_t mqtt_number(const struct mqtt_properties *properties, enum mqtt_property_id id, uint32_t absent);

/* Returns the value of a string or binary property. Its data is NULL if it is absent. */
struct slice mqtt_text(const struct mqtt_properties *properties, enum mqtt_property_id id);

/* Append one property. Texts have at most 65,535 bytes. */
void mqtt_put_number(struct buf *out, enum mqtt_property_id id, uint32_t value);
void mqtt_put_text(struct buf *out, enum mqtt_property_id id, struct slice value);
void mqtt_put_user_property(struct buf *out, struct slice name, struct slice value);

/* Returns true if `text` may be sent as a string: it is UTF-8 without U+0000, and at most 65,535 bytes long. */
bool mqtt_is_string(struct slice text);

/* Read the data types of section 1.5, and fail `r` if they are malformed. */
uint32_t mqtt_read_varint(struct reader *r);
struct slice mqtt_read_binary(struct reader *r);
struct slice mqtt_read_string(struct reader *r);

/* Appends a string or binary data. */
void mqtt_put_string(struct buf *out, struct slice text);

/* --- Decoding (decode.c). The functions that return uint8_t return 0 or a reason code. --- */

struct mqtt_frame {
    uint8_t type, flags;
    size_t size; /* Of the whole packet; 0 while the fixed header is incomplete. */
    struct slice body;
};

enum mqtt_framing { MQTT_FRAME_WHOLE, MQTT_FRAME_PARTIAL, MQTT_FRAME_MALFORMED };

/* Finds the first packet of `input`. A partial one has its type and size as soon as its fixed header is complete. */
enum mqtt_framing mqtt_frame(struct slice input, struct mqtt_frame *frame);

struct mqtt_message {
    uint8_t qos;
    bool retain, dup;
    struct slice topic, payload;
    struct mqtt_properties properties;
};

struct mqtt_connect {
    uint8_t version; /* Set as soon as it is known, even if decoding then fails; otherwise 0. */
    bool clean_start, has_will, has_user, has_password;
    bool is_bridge; /* It expects No Local and Retain As Published, which MQTT 3 cannot ask for otherwise. */
    uint16_t keep_alive_s;
    struct slice client_id, user, password;
    struct mqtt_properties properties;
    struct mqtt_message will;
};

/* Decodes CONNECT. */
uint8_t mqtt_decode_connect(const struct mqtt_frame *frame, struct mqtt_connect *connect);

/* Any other packet. All have their properties in `message`, and SUBSCRIBE and UNSUBSCRIBE their filters as its payload. */
struct mqtt_packet {
    uint8_t type, reason;
    uint16_t id;
    struct mqtt_message message;
};

/* Decodes a packet that a client may send after CONNECT. Topics and filters are left to node/formats/mqtt/topic.h. */
uint8_t mqtt_decode(const struct mqtt_frame *frame, uint8_t version, struct mqtt_packet *packet);

/* Reads the next filter of a SUBSCRIBE, or of an UNSUBSCRIBE if `options` is NULL. */
uint8_t mqtt_decode_filter(struct reader *r, uint8_t version, struct slice *filter, uint8_t *options);

/* --- Encoding (encode.c). Each function appends a packet. `properties` are encoded, and ignored for MQTT 3. --- */

/* Appends nothing if MQTT 3 has no return code for the reason. */
void mqtt_put_connack(struct buf *out, uint8_t version, bool session_present, uint8_t reason, struct slice properties);

/* Appends a PUBLISH up to its payload, which the caller sends next. */
void mqtt_put_publish_head(struct buf *out, uint8_t version, const struct mqtt_message *message, uint16_t id);
/* Uses `message->properties.bytes`. mqtt_publish_size() returns the size of the whole packet. */
void mqtt_put_publish(struct buf *out, uint8_t version, const struct mqtt_message *message, uint16_t id);
size_t mqtt_publish_size(uint8_t version, const struct mqtt_message *message);

/* PUBACK, PUBREC, PUBREL or PUBCOMP. */
void mqtt_put_ack(struct buf *out, uint8_t version, uint8_t type, uint16_t id, uint8_t reason);

/* SUBACK or UNSUBACK, with a reason code for each filter. */
void mqtt_put_results(struct buf *out, uint8_t version, uint8_t type, uint16_t id, struct slice reasons);

/* DISCONNECT or AUTH, which a server sends only in MQTT 5. */
void mqtt_put_notice(struct buf *out, uint8_t type, uint8_t reason, struct slice properties);

/* PINGRESP. */
void mqtt_put_pingresp(struct buf *out);

#endif
