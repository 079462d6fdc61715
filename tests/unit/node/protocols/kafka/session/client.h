/* A Kafka session in front of the fake backend of the AMQP 0-9-1 tests, for unit tests and the fuzzer. */
#ifndef WARREN_TESTS_UNIT_NODE_KAFKA_SESSION_CLIENT_H
#define WARREN_TESTS_UNIT_NODE_KAFKA_SESSION_CLIENT_H

#include "node/formats/kafka/codec.h"
#include "node/protocols/kafka/session/session.h"
#include "tests/unit/node/protocols/stomp/fixture.h"

/* Replaces the connection, and keeps the topology. */
static inline void client_connect(struct fixture *f)
{
    static const struct kafka_settings settings = {.vhost = "/",
                                                   .anonymous_user = "guest",
                                                   .anonymous_password = "guest",
                                                   .creates_topics = true,
                                                   .default_partitions = 1,
                                                   .request_size_max = 1 << 20};
    struct harness *h = &f->h;
    session_destroy(h->session);
    buf_clear(&f->output);
    h->session =
        kafka_session_create(&h->settings, &settings, &h->backend, "127.0.0.1:1 -> 127.0.0.1:2", true, h->now_ms);
}

static inline void client_init(struct fixture *f, uint16_t level)
{
    fixture_init(f, NULL);
    harness_set_level(&f->h, level);
    f->h.backend.declare_ahead = NULL;
    client_connect(f);
}

static inline void client_send(struct fixture *f, int16_t key, const void *body)
{
    kafka_request_encode(&f->h.input, &(struct kafka_request_header){.key = key, .version = 1}, body);
    fixture_turn(f, 0);
}

/* Asks for the metadata of the topic "t", which creates it if it is missing. */
static inline void client_find_topic(struct fixture *f)
{
    struct kafka_topic_reference topic = {.name = slice_str("t")};
    client_send(f, KAFKA_API_METADATA, &(struct kafka_metadata_request){.topics = {&topic, 1}});
}

#endif
