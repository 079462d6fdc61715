// room: node_protocols_kafka_session node_protocols_stomp node_protocols_amqp_session
/* A Kafka session. The first byte chooses how the broker behaves, and the second one the size of the pieces in which the
 * rest arrives. The topic "t" exists. Writes and reads time out, and consumer groups are unavailable, except
 * that they ask for the topics of a heartbeat. */
#include "node/protocols/rules/rule.h"
#include "node/queue/machine/kafka_group_command.h"
#include "tests/unit/node/protocols/kafka/session/client.h"

enum { SLOW = 1, STALE = 2, FAILS = 4, ALARMS = 8, NOBODY = UINT16_MAX, QUEUES_MAX = 16 };

static const struct backend_reply unknown = {.reply_code = REFUSED_OUTCOME_UNKNOWN};

static void ignore_write(void *self, struct backend_channel *c, uint32_t group, const struct command_partition *command,
                         uint64_t tag)
{
    (void)self, (void)c, (void)group, (void)command, (void)tag;
}

static void ignore_read(void *self, struct backend_channel *c, const struct stream_query *query)
{
    (void)self, (void)c, (void)query;
}

static void fail_group(void *self, struct backend_channel *c, uint32_t group, const struct command_kafka_group *command)
{
    const struct backend_reply needs_topics = {.result.kafka_group.error = CONSUMER_GROUP_NEEDS_TOPICS};
    (void)group;
    fake_question(self, c, command->op == KAFKA_GROUP_OP_HEARTBEAT && command->data.size ? &needs_topics : &unknown);
}

static void act_as_broker(struct harness *h, uint8_t mode, size_t turn)
{
    uint16_t asker = h->asker;
    h->asker = NOBODY;
    if (h->slow && asker != NOBODY)
        session_reply(h->session, asker, mode & FAILS ? &unknown : &(struct backend_reply){0});
    if (mode & ALARMS) session_block(h->session, turn % 3 ? NULL : "low on memory");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct fixture f;
    if (size < 2) return 0;
    size_t piece = 7 + (size_t)data[1];
    client_init(&f, LEVEL_NOW);
    client_find_topic(&f);
    client_connect(&f);
    f.h.backend.partition = ignore_write;
    f.h.backend.query_streams = ignore_read;
    f.h.backend.kafka_group = fail_group;
    f.h.settings.cluster_queue_max = QUEUES_MAX;
    f.h.asker = NOBODY;
    f.h.slow = data[0] & SLOW;
    f.h.stale = data[0] & STALE;
    for (size_t at = 2; at < size; at += piece) {
        buf_put(&f.h.input, data + at, size - at < piece ? size - at : piece);
        fixture_turn(&f, 500);
        act_as_broker(&f.h, data[0], at / piece);
    }
    fixture_turn(&f, 100000);
    struct reader output = reader_of(buf_slice(&f.output));
    while (reader_left(&output) && !output.failed) reader_bytes(&output, reader_be32(&output));
    CHECK(!output.failed);
    fixture_close(&f);
    return 0;
}
