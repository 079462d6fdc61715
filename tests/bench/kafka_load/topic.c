/* The loads of tests/bench/kafka_paths: librdkafka on all partitions of a topic, with one record for each in turn. A consumer
 * fails unless it gets every record once, at the offset of its number. The program prints its result as JSON.
 *
 * - produce fills an empty topic as fast as it can, with an idempotent producer;
 * - consume reads those records;
 * - paced sends LIVE_RATE records per second to an empty topic with linger.ms=0, and consumes them meanwhile. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "tests/bench/histogram.h"
#include "tests/bench/kafka_load/client.h"

enum { LIVE_RATE = 2000, TIMEOUT_MS = 60000, POLL_MS = 10, POLL_RECORDS = 500 };

/* The start of each record's value. */
struct stamp {
    int64_t number;
    double due_s; /* 0: The record's latency does not count. */
};

struct load {
    const char *brokers, *topic;
    int partitions;
    size_t size;
    int64_t count;
    atomic_int_fast64_t consumed;
    struct histogram latency;
};

struct producer {
    rd_kafka_t *client;
    rd_kafka_topic_t *topic;
    char *value;
};

static void on_record(rd_kafka_message_t *record, void *arg)
{
    struct load *load = arg;
    struct stamp stamp;
    if (record->err) require(false, rd_kafka_message_errstr(record));
    require(record->len == load->size, "a record has the wrong size");
    memcpy(&stamp, record->payload, sizeof stamp);
    require(stamp.number == record->offset * load->partitions + record->partition,
            "a record was lost, duplicated or reordered");
    if (stamp.due_s > 0) histogram_add(&load->latency, (uint64_t)((now_s() - stamp.due_s) * 1e9));
    load->consumed++;
}

static void *consume(void *arg)
{
    struct load *load = arg;
    /* librdkafka pauses for a second whenever its queue is full. */
    const struct setting settings[] = {{"queued.min.messages", "10000000"},
                                       {"queued.max.messages.kbytes", "1000000"},
                                       {"socket.nagle.disable", "true"},
                                       {"enable.auto.offset.store", "false"},
                                       {0}};
    rd_kafka_t *client = create_client(load->brokers, RD_KAFKA_CONSUMER, settings);
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, load->topic, NULL);
    rd_kafka_queue_t *queue = rd_kafka_queue_new(client);
    for (int i = 0; i < load->partitions; i++)
        require(topic && !rd_kafka_consume_start_queue(topic, i, 0, queue), "cannot start the consumer");
    while (load->consumed < load->count)
        require(rd_kafka_consume_callback_queue(queue, TIMEOUT_MS, on_record, load) > 0, "records are missing");
    return NULL;
}

static void send_record(const struct load *load, const struct producer *p, struct stamp stamp)
{
    memcpy(p->value, &stamp, sizeof stamp);
    int32_t partition = (int32_t)(stamp.number % load->partitions);
    while (rd_kafka_produce(p->topic, partition, RD_KAFKA_MSG_F_COPY, p->value, load->size, NULL, 0, NULL)) {
        require(rd_kafka_last_error() == RD_KAFKA_RESP_ERR__QUEUE_FULL, "a record was refused");
        rd_kafka_poll(p->client, POLL_MS);
    }
    if (stamp.number % POLL_RECORDS == 0) rd_kafka_poll(p->client, 0);
}

/* Sends the first record of each partition, so that the measurement includes no connecting. */
static struct producer start_producer(const struct load *load, const char *linger_ms)
{
    const struct setting settings[] = {
        {"enable.idempotence", "true"}, {"socket.nagle.disable", "true"}, {"linger.ms", linger_ms}, {0}};
    struct producer p = {create_client(load->brokers, RD_KAFKA_PRODUCER, settings), .value = mem_zalloc(load->size)};
    p.topic = rd_kafka_topic_new(p.client, load->topic, NULL);
    require(p.topic, "the topic's name is invalid");
    for (int i = 0; i < load->partitions; i++) send_record(load, &p, (struct stamp){i});
    require(!rd_kafka_flush(p.client, TIMEOUT_MS), "not all records were acknowledged");
    return p;
}

static void produce(const struct load *load)
{
    struct producer p = start_producer(load, "5");
    double began_s = now_s();
    for (int64_t i = load->partitions; i < load->count; i++) send_record(load, &p, (struct stamp){i});
    require(!rd_kafka_flush(p.client, TIMEOUT_MS), "not all records were acknowledged");
    printf("{\"rate\": %.0f}\n", (double)(load->count - load->partitions) / (now_s() - began_s));
}

static void sleep_until(double due_s)
{
    struct timespec due = {(time_t)due_s};
    due.tv_nsec = (long)((due_s - (double)due.tv_sec) * 1e9);
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, NULL);
}

static void pace(struct load *load)
{
    pthread_t consumer;
    require(!pthread_create(&consumer, NULL, consume, load), "cannot start a thread");
    struct producer p = start_producer(load, "0");
    while (load->consumed < load->partitions) rd_kafka_poll(p.client, POLL_MS);
    double due_s = now_s();
    for (int64_t i = load->partitions; i < load->count; i++) {
        due_s += 1.0 / LIVE_RATE;
        sleep_until(due_s);
        send_record(load, &p, (struct stamp){i, due_s});
    }
    require(!rd_kafka_flush(p.client, TIMEOUT_MS), "not all records were acknowledged");
    pthread_join(consumer, NULL);
    printf("{\"median_ms\": %.3f}\n", (double)histogram_percentile(&load->latency, 50) / 1e6);
}

int main(int argc, char **argv)
{
    require(argc == 7, "expected MODE BROKERS TOPIC PARTITIONS RECORD_BYTES RECORDS");
    struct load *load = mem_zalloc(sizeof *load);
    load->brokers = argv[2];
    load->topic = argv[3];
    load->partitions = (int)strtol(argv[4], NULL, 10);
    load->size = strtoul(argv[5], NULL, 10);
    load->count = strtol(argv[6], NULL, 10);
    require(load->partitions > 0 && load->count > load->partitions, "there must be more records than partitions");
    require(load->size >= sizeof(struct stamp), "a record needs at least 16 bytes");
    if (strcmp(argv[1], "produce") == 0) {
        produce(load);
    } else if (strcmp(argv[1], "paced") == 0) {
        pace(load);
    } else {
        require(strcmp(argv[1], "consume") == 0, "the mode must be produce, consume or paced");
        double began_s = now_s();
        consume(load);
        printf("{\"rate\": %.0f}\n", (double)load->count / (now_s() - began_s));
    }
    fflush(stdout);
    _Exit(0); /* The clients' threads are still running. */
}
