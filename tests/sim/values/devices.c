/* MQTT clients that leave their state behind, and return to it after the drawn settings have changed their queues. */
#include "tests/sim/mqtt/socket.h"
#include "tests/sim/values/fuzzer.h"

enum { VISIT_MAX_MS = 1000, EXPIRY_S = 3600, SHORT_WILL_DELAY_S = 3 };

static const struct mqtt_settings settings = {.vhost = VHOST,
                                              .exchange = "amq.topic",
                                              .anonymous_user = "guest",
                                              .anonymous_password = "guest",
                                              .login_timeout_ms = 10000,
                                              .connect_size_max = 64 << 10,
                                              .packet_size_max = 1 << 20,
                                              .session_expiry_max_s = UINT32_MAX,
                                              .prefetch = 10,
                                              .session_max = 1000,
                                              .retained = {.messages = TOPICS, .bytes = 1 << 20}};

struct visit {
    bool has_pubrec, has_delivery_at_qos_2;
};

static void on_packet(void *self, const struct packet_seen *packet)
{
    struct visit *visit = self;
    if (packet->type == MQTT_PUBREC) visit->has_pubrec = true;
    if (packet->type == MQTT_PUBLISH && packet->qos == 2) visit->has_delivery_at_qos_2 = true;
}

static void put_packets(struct buf *out, const struct transcript_connection *connection, uint16_t unreleased_id)
{
    struct transcript_message shared = {.topic = TOPIC_WORK, .qos = 1, .body_bytes = 8};
    struct transcript_message retained = {.topic = TOPIC_A_X, .qos = 2, .body_bytes = 8, .retain = true};
    packets_put_connect(out, connection, 0);
    packets_put_subscribe(out, MQTT_5, 1, FILTER_A, 2);
    packets_put_subscribe(out, MQTT_5, 2, FILTER_SHARED, 1);
    packets_put_publish(out, MQTT_5, &shared, 3, false);
    packets_put_publish(out, MQTT_5, &retained, unreleased_id, false);
}

bool devices_visit(struct fuzzer *f, unsigned device)
{
    struct transcript_message will = {.topic = TOPIC_A_Y, .qos = 1, .body_bytes = 8, .retain = true};
    struct transcript_connection connection = {.client_id = device,
                                               .version = MQTT_5,
                                               .expiry_s = EXPIRY_S,
                                               .will_delay_s = device ? SHORT_WILL_DELAY_S : EXPIRY_S,
                                               .will = &will};
    struct visit visit = {0};
    bool is_complete = false;
    struct sim_socket *socket = f->run.failed ? NULL : sim_socket_open(&f->run.sites->cluster, &settings);
    if (!socket) return false;
    socket->record = &connection;
    put_packets(&socket->io.input, &connection, (uint16_t)(UINT16_MAX - random_below(&f->run.random, 100)));
    for (unsigned ms = 0; ms < VISIT_MAX_MS && !is_complete && !f->run.failed; ms++) {
        if (!sim_socket_tick(socket, on_packet, &visit)) break;
        is_complete = visit.has_pubrec && visit.has_delivery_at_qos_2;
        fuzzer_wait(f, 1);
    }
    sim_socket_close(socket);
    return is_complete;
}
