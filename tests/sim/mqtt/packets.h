/* The client's side of MQTT's packets. It takes only constants from the broker's codec. */
#ifndef WARREN_TESTS_SIM_MQTT_PACKETS_H
#define WARREN_TESTS_SIM_MQTT_PACKETS_H

#include "node/formats/mqtt/packet.h"
#include "tests/sim/mqtt/transcript.h"

struct packet_seen {
    uint8_t type, reason;
    uint16_t id;
    bool session_present;
    uint8_t qos;
    bool dup, retain;
    struct slice topic, payload; /* They borrow from the input. */
    bool is_malformed;
};

/* These append a packet. `receive_maximum` is left out if it is 0. */
void packets_put_connect(struct buf *out, const struct transcript_connection *c, uint16_t receive_maximum);
void packets_put_publish(struct buf *out, uint8_t version, const struct transcript_message *m, uint16_t id, bool dup);
void packets_put_ack(struct buf *out, uint8_t type, uint16_t id);
void packets_put_subscribe(struct buf *out, uint8_t version, uint16_t id, enum filter filter, uint8_t qos);
void packets_put_unsubscribe(struct buf *out, uint8_t version, uint16_t id, enum filter filter);
void packets_put_disconnect(struct buf *out, bool ends_session /* MQTT 5 only */);

/* Reads the first packet of `input`, and returns its size. Returns 0 if it is incomplete. */
size_t packets_read(struct slice input, uint8_t version, struct packet_seen *packet);

/* Returns the message that has exactly the topic and payload of the PUBLISH, or NULL. */
struct transcript_message *packets_find_message(const struct transcript *t, const struct packet_seen *packet);

#endif
