/* Encodes the MQTT commands that the unit tests and the fuzzer of the queue machine need. */
#ifndef WARREN_TESTS_UNIT_NODE_QUEUE_MQTT_COMMANDS_H
#define WARREN_TESTS_UNIT_NODE_QUEUE_MQTT_COMMANDS_H

#include "node/formats/mqtt/lists.h"
#include "node/queue/machine/mqtt_command.h"

enum { TEST_VHOST_ID = 5, TEST_RETAINED_MAX = 4, TEST_RETAINED_BYTES_MAX = 400 };

struct test_message {
    const char *topic, *body;
    bool retain, at_qos_0;
    uint16_t once;             /* The packet ID of a publish at QoS 2; otherwise 0. */
    uint64_t vhost_id, ttl_ms; /* 0: TEST_VHOST_ID; none. */
    bool is_unlimited, keeps_targets;
    struct mqtt_stamp stamp;
    uint8_t target; /* The queue that it is for, below 128; 0: none. */
};

/* The result borrows from `details`, which the caller closes. */
static inline struct content test_content(struct test_message m, struct buf *details)
{
    struct mqtt_retained_limits limits = {TEST_RETAINED_MAX, TEST_RETAINED_BYTES_MAX};
    if (m.is_unlimited) limits = (struct mqtt_retained_limits){UINT32_MAX, UINT32_MAX};
    mqtt_details_put(details, &(struct mqtt_details){.qos = m.once ? 2 : !m.at_qos_0,
                                                     .retain = m.retain,
                                                     .publisher = mqtt_client_hash(slice_str("a")),
                                                     .limits = limits,
                                                     .topic = slice_str(m.topic),
                                                     .stamp = m.stamp});
    return (struct content){.exchange = slice_str("amq.topic"),
                            .routing_key = slice_str(m.topic),
                            .properties = slice_of("\0\0", 2),
                            .mqtt = buf_slice(details),
                            .body = slice_str(m.body)};
}

/* Appends a publish that is retained or has QoS 2. */
static inline void put_mqtt_publish(struct chunk_writer *w, struct test_message m)
{
    struct buf details = {0}, stores = {0};
    struct content content = test_content(m, &details);
    enqueue_store_put(&stores, &(struct enqueue_store){m.once ? ENQUEUE_STORE_ONCE : ENQUEUE_STORE_RETAINED,
                                                       m.once | (m.keeps_targets ? MQTT_KEEPS_TARGETS : 0),
                                                       slice_of(&m.target, m.target > 0),
                                                       m.vhost_id ? m.vhost_id : TEST_VHOST_ID});
    struct enqueue_marks marks = {.vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores)};
    command_enqueue_marked_encode(w, 0, 0, 0, m.ttl_ms ? m.ttl_ms : UINT64_MAX, &(uint64_t){0}, 0, &marks, &content);
    buf_close(&details);
    buf_close(&stores);
}

/* Appends the command, with the usual values for what it leaves out. `will` may be NULL. */
static inline void put_mqtt(struct chunk_writer *w, struct command_mqtt c, const struct test_message *will)
{
    struct buf details = {0}, data = {0};
    c.vhost = slice_str("/");
    if (!c.vhost_id) c.vhost_id = TEST_VHOST_ID;
    if (!c.user.size) c.user = slice_str("ann");
    if (c.op == MQTT_OP_CONNECT && !c.number) c.number = UINT32_MAX;
    if (c.op == MQTT_OP_SUBSCRIBE) mqtt_subscription_put(&data, &(struct mqtt_subscription){c.name, c.flags});
    if (c.op >= MQTT_OP_PROGRESS && c.op <= MQTT_OP_UNSUBSCRIBE_MANY && !c.data.size) {
        mqtt_subscription_put(&data, &(struct mqtt_subscription){c.name, c.flags, .copied = slice_str("a")});
        mqtt_subscription_put(&data, &(struct mqtt_subscription){slice_str("b")});
    }
    if (will) {
        struct content content = test_content(*will, &details);
        content_encode(&data, &content);
    }
    if (data.size) c.data = buf_slice(&data);
    command_mqtt_encode(w, &c);
    buf_close(&details);
    buf_close(&data);
}

#endif
