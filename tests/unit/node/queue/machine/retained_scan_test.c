/* A scan of the retained messages finds what comparing every topic would find, and examines few others. */
#include "node/queue/machine/retained_scan.h"

#include <stdio.h>

#include "base/hash.h"
#include "node/formats/mqtt/topic.h"
#include "tests/unit/node/queue/machine/accounting.h"
#include "tests/unit/node/queue/machine/mqtt_commands.h"

enum { LEVELS = 7, NAMES = LEVELS * (1 + LEVELS * (1 + LEVELS * (1 + LEVELS))), NAME_SIZE = 32 };

/* An empty body deletes the message. */
static void store(struct bench *b, const char *topic, const char *body)
{
    put_mqtt_publish(begin(b, 0), (struct test_message){topic, body, .retain = true, .is_unlimited = true});
    end(b, 0);
}

/* Writes the name with this number, which has one to four levels. */
static struct slice name_of(unsigned number, const char *const levels[LEVELS], char name[NAME_SIZE])
{
    int size = 0;
    for (number++; number--; number /= LEVELS)
        size += snprintf(name + size, (size_t)(NAME_SIZE - size), "%s/", levels[number % LEVELS]);
    name[size - 1] = 0;
    return slice_str(name);
}

struct found {
    struct slice filter, last;
    size_t count, examined;
};

static bool count(void *arg, const struct retained_message *message)
{
    struct found *found = arg;
    assert_true(!found->filter.size || mqtt_filter_matches(found->filter, message->topic));
    assert_true(slice_compare(found->last, message->topic) < 0);
    found->last = message->topic;
    return ++found->count % 3;
}

/* It pauses often, both for the visitor and for the budget. */
static struct found scan(struct bench *b, const char *filter)
{
    enum { BUDGET = 5 };
    struct found found = {slice_str(filter), slice_str("")};
    struct retained_scan s = {slice_str("/"), TEST_VHOST_ID, found.filter};
    for (bool has_ended = false; !has_ended; found.examined += BUDGET - s.budget) {
        s.budget = BUDGET;
        has_ended = queue_machine_scan_retained(b->queues, &s, count, &found);
    }
    return found;
}

static void every_filter_finds_exactly_its_topics(void **state)
{
    static const char *const of_topics[] = {"", "a", "a-", "a0", "b", "$", "!"};
    static const char *const of_filters[] = {"", "a", "a-", "b", "$", "+", "#"};
    static char topics[NAMES][NAME_SIZE];
    struct bench *b = *state;
    char filter[NAME_SIZE];
    size_t kept = 0;
    for (unsigned i = 1; i < NAMES; i++) store(b, (const char *)name_of(i, of_topics, topics[i]).data, "m");
    for (unsigned i = 1; i < NAMES; i++) {
        if (hash_u64(i) % 4) store(b, topics[i], "");
        else memcpy(topics[kept++], topics[i], NAME_SIZE);
    }
    assert_int_equal(scan(b, "").count, kept);
    for (unsigned i = 1; i < NAMES; i++) {
        size_t expected = 0;
        if (!mqtt_filter_is_valid(name_of(i, of_filters, filter))) continue;
        for (size_t t = 0; t < kept; t++) expected += mqtt_filter_matches(slice_str(filter), slice_str(topics[t]));
        assert_int_equal(scan(b, filter).count, expected);
    }
}

static void a_narrow_filter_skips_most_topics(void **state)
{
    static const char *const filters[] = {"site/2/77/state", "site/+/77/state", "+/+/77/#", "site/+", "+/other/#"};
    struct bench *b = *state;
    char topic[NAME_SIZE];
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(topic, sizeof topic, "site/%u/%u/state", i % 4, i / 4);
        store(b, topic, "m");
    }
    restart(b);
    assert_int_equal(scan(b, "site/+/77/state").count, 4);
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++) assert_in_range(scan(b, filters[i]).examined, 1, 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(every_filter_finds_exactly_its_topics),
        BENCH_TEST(a_narrow_filter_skips_most_topics),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
