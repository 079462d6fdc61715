/* Arguments of a log queue, in the order and the words in which RabbitMQ refuses them for a stream. */
#include "base/field_table.h"
#include "node/session/channel_internal.h"
#include "replication/store/run.h"
#include "router/members.h"
#include "router/queue_arguments.h"

enum { FILTER_MIN = 16, FILTER_MAX = 255 };

bool channel_log_is_known(const struct channel *ch)
{
    const struct backend *backend = ch->session->backend;
    return topology_level(backend->topology(backend->self)) >= LEVEL_OF_LOGS;
}

static bool check_flags(struct channel *ch, const struct amqp_queue_declare *d, struct slice name)
{
    const char *wrong = d->auto_delete ? "auto-delete" : d->exclusive ? "exclusive-owner" : "non-durable";
    if (!d->auto_delete && !d->exclusive && d->durable) return true;
    channel_fail(ch, AMQP_PRECONDITION_FAILED, "invalid property '%s' for queue '%.*s' in vhost '%.*s'", wrong,
                 SLICE_ARG(name), SLICE_ARG(ch->session->vhost));
    return false;
}

bool channel_log_knows(struct slice key)
{
    static const char *const others[] = {"x-expires",
                                         "x-message-ttl",
                                         "x-max-length",
                                         "x-max-in-memory-length",
                                         "x-max-in-memory-bytes",
                                         "x-overflow",
                                         "x-max-priority",
                                         "x-dead-letter-exchange",
                                         "x-dead-letter-routing-key",
                                         "x-dead-letter-strategy",
                                         "x-delivery-limit",
                                         "x-single-active-consumer",
                                         "x-queue-mode",
                                         "x-queue-version",
                                         "x-quorum-initial-group-size",
                                         "x-quorum-target-group-size",
                                         "x-consumer-timeout",
                                         "x-consumer-disconnected-timeout",
                                         "x-delayed-retry-type",
                                         "x-delayed-retry-min",
                                         "x-delayed-retry-max",
                                         "x-message-deduplication",
                                         "x-message-group"};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (slice_is(key, others[i])) return false;
    return true;
}

/* The first one that the client named is told. */
static bool check_unknown(struct channel *ch, struct slice arguments, struct slice name)
{
    struct reader r = reader_of(arguments);
    struct amqp_value v;
    struct slice key;
    while (amqp_table_next(&r, &key, &v)) {
        if (channel_log_knows(key)) continue;
        channel_fail(ch, AMQP_PRECONDITION_FAILED,
                     "invalid arg '%.*s' for queue '%.*s' in vhost '%.*s' of queue type rabbit_stream_queue",
                     SLICE_ARG(key), SLICE_ARG(name), SLICE_ARG(ch->session->vhost));
        return false;
    }
    return true;
}

/* Values were looked at before, as those of all queues: channel_queue_arguments_check(). */
bool channel_log_may_be_declared(struct channel *ch, const struct amqp_queue_declare *d, struct slice name,
                                 struct slice arguments)
{
    int64_t segment = 0, filter = FILTER_MIN;
    if (!check_unknown(ch, arguments, name) || !check_flags(ch, d, name)) return false;
    amqp_table_find_integer(arguments, "x-stream-max-segment-size-bytes", &segment);
    amqp_table_find_integer(arguments, "x-stream-filter-size-bytes", &filter);
    if (segment <= (int64_t)RUN_SIZE_MAX && filter >= FILTER_MIN && filter <= FILTER_MAX) return true;
    channel_fail(ch, AMQP_PRECONDITION_FAILED, "%s",
                 segment > (int64_t)RUN_SIZE_MAX ? "Exceeded max value for x-stream-max-segment-size-bytes"
                                                 : "Invalid value for x-stream-filter-size-bytes");
    return false;
}
