/* What the librdkafka loads share. Every failure ends the program with exit code 1. */
#ifndef WARREN_TESTS_BENCH_KAFKA_LOAD_CLIENT_H
#define WARREN_TESTS_BENCH_KAFKA_LOAD_CLIENT_H

#include <librdkafka/rdkafka.h>
#include <stdbool.h>

struct setting {
    const char *name, *value;
};

/* Prints `problem` and exits unless the condition holds. */
void require(bool condition, const char *problem);
/* Returns the time of the monotonic clock. */
double now_s(void);
/* Returns a new client. `settings` ends with a zeroed row. A producer requires that every record is acknowledged. */
rd_kafka_t *create_client(const char *brokers, rd_kafka_type_t type, const struct setting *settings);

#endif
