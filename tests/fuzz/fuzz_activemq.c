// room: node_protocols_stomp
/* ActiveMQ's destination names, in the syntax of JMS and of STOMP. The input is also read as the headers of a message. */
#include "base/split.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/rules/activemq_schedule.h"
#include "node/protocols/stomp/destination.h"

static void read_name(struct activemq_name name)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct activemq_name rest = name, part, found;
    struct slice key;
    unsigned count = 0;
    for (; activemq_next_part(&rest, &part); count++) {
        CHECK(part.text.size && !memchr(part.text.data, ',', part.text.size));
        CHECK(activemq_find_part(name, count, &found) && found.text.data == part.text.data);
        CHECK(activemq_binding_key(name.text, ACTIVEMQ_LIST, count, space, &key) && key.size == part.text.size);
        activemq_find_unsupported(part, count % 2);
        if (activemq_virtual_key(part.text, space, &key)) CHECK(key.size < part.text.size);
    }
    CHECK(count < UINT8_MAX);
    CHECK(count < 2 || activemq_is_list(name.text));
    CHECK(!activemq_binding_key(name.text, ACTIVEMQ_LIST, count, space, &key));
}

/* A destination that RabbitMQ accepts keeps its exchange and its key. */
static void read_stomp(struct slice text)
{
    struct stomp_destination plain, extended;
    struct activemq_name part;
    bool was_valid = stomp_destination_parse(text, "amq.topic", &plain);
    bool is_valid = stomp_destination_parse_activemq(text, "amq.topic", &extended);
    if (was_valid) {
        CHECK(is_valid && extended.syntax != ACTIVEMQ_LIST && extended.kind == plain.kind);
        CHECK(slice_equal(plain.exchange, extended.exchange) && slice_equal(plain.key, extended.key));
    } else if (is_valid) {
        CHECK(extended.syntax == ACTIVEMQ_LIST);
        CHECK(activemq_find_part((struct activemq_name){.text = extended.key}, 1, &part));
    }
}

static void read_options(struct slice text)
{
    struct activemq_options options = {0};
    struct refusal refusal;
    struct slice name = text;
    struct slice rest = activemq_cut_options(&name);
    CHECK(name.size + (rest.size ? 1 + rest.size : 0) == text.size);
    CHECK(!activemq_has_options(name));
    CHECK(activemq_read_options(rest, &options, &refusal) != RULE_WAIT);
    name = split_next(&text, ':');
    CHECK(activemq_read_option_header(name, text, &options, &refusal) != RULE_WAIT);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice text = slice_of(data, size);
    if (size <= TOPOLOGY_NAME_MAX) read_name((struct activemq_name){text, size % 2});
    read_stomp(text);
    read_options(text);
    struct activemq_schedule schedule;
    if (activemq_read_schedule(text, 1, &schedule, &(struct refusal){0}) == RULE_DONE) CHECK(schedule.delay_ms <= AMQP_DELAY_MS_MAX);
    return 0;
}
