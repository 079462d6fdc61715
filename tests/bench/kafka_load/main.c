/* The load of tests/bench/kafka: librdkafka produces numbered records to one partition and consumes them. It prints the
 * records per second, and fails unless every record is acknowledged and consumed once, at the offset of its number.
 * After the warm-up, it prints a line and waits for the end of its input, so that several loads measure the same period.
 *
 * The producer's mode is one of these:
 * - plain and idempotent send continuously;
 * - flushing is idempotent, and waits for all acknowledgements after every GROUP records;
 * - transactional commits a transaction after every GROUP records. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/bench/kafka_load/client.h"

enum { BATCH = 500, GROUP = 1000, TIMEOUT_MS = 60000, POLL_MS = 10, WARM_UP_S = 1 };

struct load {
    const char *brokers, *topic, *window;
    size_t size;
    double seconds;
    bool sends_groups, is_transactional;
    atomic_int_fast64_t consumed;
    atomic_bool stops;
};

static void on_record(rd_kafka_message_t *record, void *arg)
{
    struct load *load = arg;
    int64_t expected = load->consumed++;
    if (record->err) require(false, rd_kafka_message_errstr(record));
    require(record->offset == expected && record->len == load->size &&
                memcmp(record->payload, &expected, sizeof expected) == 0,
            "a record was lost, duplicated or reordered");
}

static void *consume(void *arg)
{
    struct load *load = arg;
    /* librdkafka pauses for a second whenever its queue is full. */
    const struct setting settings[] = {{"queued.min.messages", "10000000"},
                                       {"queued.max.messages.kbytes", "1000000"},
                                       {"fetch.message.max.bytes", "8000000"},
                                       {"enable.auto.offset.store", "false"},
                                       {0}};
    rd_kafka_t *client = create_client(load->brokers, RD_KAFKA_CONSUMER, settings);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load->topic, NULL);
    require(topic && !rd_kafka_consume_start(topic, 0, 0), "cannot start the consumer");
    while (!load->stops) rd_kafka_consume_callback(topic, 0, POLL_MS, on_record, load);
    rd_kafka_consume_stop(topic, 0);
    rd_kafka_topic_destroy(topic);
    rd_kafka_destroy(client);
    return NULL;
}

static void require_success(const rd_kafka_error_t *error)
{
    if (error) require(false, rd_kafka_error_string(error));
}

static void produce_group(const struct load *load, rd_kafka_t *client, rd_kafka_topic_t *topic, int64_t first,
                          char *value)
{
    if (load->is_transactional) require_success(rd_kafka_begin_transaction(client));
    for (int64_t number = first; number < first + GROUP; number++) {
        memcpy(value, &number, sizeof number);
        require(!rd_kafka_produce(topic, 0, RD_KAFKA_MSG_F_COPY, value, load->size, NULL, 0, NULL),
                "a record was refused");
    }
    if (load->is_transactional) require_success(rd_kafka_commit_transaction(client, TIMEOUT_MS));
    else require(!rd_kafka_flush(client, TIMEOUT_MS), "not all records were acknowledged");
}

/* Produces until `until_s`, and returns the number of the next record. */
static int64_t produce(const struct load *load, rd_kafka_t *client, rd_kafka_topic_t *topic, int64_t next,
                       double until_s)
{
    char *value = mem_zalloc(load->size);
    for (; load->sends_groups && now_s() < until_s; next += GROUP) produce_group(load, client, topic, next, value);
    while (now_s() < until_s) {
        int refused = 0;
        for (int i = 0; i < BATCH && !refused; i++) {
            memcpy(value, &next, sizeof next);
            refused = rd_kafka_produce(topic, 0, RD_KAFKA_MSG_F_COPY, value, load->size, NULL, 0, NULL);
            next += !refused;
        }
        require(!refused || rd_kafka_last_error() == RD_KAFKA_RESP_ERR__QUEUE_FULL, "a record was refused");
        rd_kafka_poll(client, refused ? POLL_MS : 0);
    }
    mem_free(value);
    return next;
}

static void wait_for_records(const struct load *load, rd_kafka_t *client, int64_t count)
{
    require(!rd_kafka_flush(client, TIMEOUT_MS), "not all records were acknowledged");
    for (int ms = 0; load->consumed < count && ms < TIMEOUT_MS; ms++) usleep(1000);
    require(load->consumed == count, "not all acknowledged records were consumed");
}

int main(int argc, char **argv)
{
    require(argc == 7, "expected BROKERS EMPTY_TOPIC RECORD_BYTES UNACKNOWLEDGED_RECORDS SECONDS MODE");
    struct load load = {.brokers = argv[1],
                        .topic = argv[2],
                        .size = strtoul(argv[3], NULL, 10),
                        .window = argv[4],
                        .seconds = strtod(argv[5], NULL)};
    require(load.size >= sizeof(int64_t), "a record needs at least 8 bytes");
    load.is_transactional = strcmp(argv[6], "transactional") == 0;
    load.sends_groups = load.is_transactional || strcmp(argv[6], "flushing") == 0;
    const struct setting settings[] = {{"enable.idempotence", strcmp(argv[6], "plain") == 0 ? "false" : "true"},
                                       {"socket.nagle.disable", "true"},
                                       {"queue.buffering.max.messages", load.window},
                                       {"batch.num.messages", "2000"},
                                       {load.is_transactional ? "transactional.id" : NULL, load.topic},
                                       {0}};
    pthread_t consumer;
    require(!pthread_create(&consumer, NULL, consume, &load), "cannot start a thread");
    rd_kafka_t *client = create_client(load.brokers, RD_KAFKA_PRODUCER, settings);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load.topic, NULL);
    require(topic, "the topic's name is invalid");
    if (load.is_transactional) require_success(rd_kafka_init_transactions(client, TIMEOUT_MS));

    int64_t first = produce(&load, client, topic, 0, now_s() + WARM_UP_S);
    wait_for_records(&load, client, first);
    puts("ready");
    fflush(stdout);
    while (getchar() != EOF) continue;
    double began_s = now_s();
    int64_t end = produce(&load, client, topic, first, began_s + load.seconds);
    wait_for_records(&load, client, end);
    printf("{\"rate\": %.0f, \"records\": %lld}\n", (double)(end - first) / (now_s() - began_s), (long long)end);

    load.stops = true;
    pthread_join(consumer, NULL);
    rd_kafka_topic_destroy(topic);
    rd_kafka_destroy(client);
    return 0;
}
