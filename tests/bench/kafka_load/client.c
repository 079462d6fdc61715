#include "tests/bench/kafka_load/client.h"

#include <stdio.h>
#include <time.h>
#include <unistd.h>

void require(bool condition, const char *problem)
{
    if (condition) return;
    fprintf(stderr, "Kafka load: %s\n", problem);
    _exit(1);
}

double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void on_report(rd_kafka_t *client, const rd_kafka_message_t *record, void *arg)
{
    (void)client, (void)arg;
    require(!record->err, rd_kafka_err2str(record->err));
}

rd_kafka_t *create_client(const char *brokers, rd_kafka_type_t type, const struct setting *settings)
{
    char problem[256] = "";
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    require(!rd_kafka_conf_set(conf, "bootstrap.servers", brokers, problem, sizeof problem), problem);
    for (; settings->name; settings++)
        require(!rd_kafka_conf_set(conf, settings->name, settings->value, problem, sizeof problem), problem);
    if (type == RD_KAFKA_PRODUCER) rd_kafka_conf_set_dr_msg_cb(conf, on_report);
    rd_kafka_t *client = rd_kafka_new(type, conf, problem, sizeof problem);
    require(client, problem);
    return client;
}
