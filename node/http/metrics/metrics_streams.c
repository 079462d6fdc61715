/* How far the readers of logs are behind: those of this node's clients, over both protocols. So the highest of all nodes is
 * that of the cluster. And how often clients of the stream protocol were told what is wrong, by its codes. */
#include <stdio.h>

#include "node/http/metrics/metrics.h"
#include "node/http/state/log_readers.h"
#include "node/protocols/stream/frame.h"

static const struct figure lag = {"stream_consumer_metrics", "stream_consumer_max_offset_lag", "gauge",
                                  "Highest consumer offset lag"};

/* Of the log that a line is about. */
struct label {
    uint64_t queue;
    const struct scrape *scrape;
    struct buf text; /* empty: it is gone, or not wanted */
};

static void look_up(struct shard *s, void *arg)
{
    struct label *l = arg;
    const struct queue_record *q = topology_queue_by_id(broker_topology(shard_broker(s)), l->queue);
    buf_clear(&l->text);
    if (!q || !scrape_has_queue(l->scrape, q->vhost, q->name)) return;
    buf_put_u8(&l->text, '{');
    label_put(&l->text, "vhost", q->vhost);
    buf_put_u8(&l->text, ',');
    label_put(&l->text, "queue", q->name);
    buf_put_u8(&l->text, '}');
}

bool scrape_streams(struct scrape *s, struct exposition *e)
{
    struct log_uses uses;
    struct label label = {.scrape = s};
    uint64_t highest = 0;
    if (!scrape_figure(s, e, &lag, sizeof lag, 1)) return false;
    log_uses_open(&uses, s->http, NULL);
    log_uses_find_ends(&uses, s->http);
    for (size_t i = 0; i < uses.count; i++) {
        uint64_t behind = log_use_lag(&uses.items[i]);
        if (behind > highest) highest = behind;
        if (s->kind == SCRAPE_SUMS) continue;
        label.queue = uses.items[i].queue;
        shard_call_any(node_shard(s->http->params.node, 0), look_up, &label);
        if (label.text.size) expose_count(e, lag.name, buf_slice(&label.text), behind);
    }
    if (s->kind == SCRAPE_SUMS) expose_count(e, lag.name, (struct slice){0}, highest);
    buf_close(&label.text);
    log_uses_close(&uses);
    return false;
}

/* RabbitMQ counts these, under these names. */
bool scrape_refusals(struct scrape *s, struct exposition *e)
{
    static const struct {
        uint16_t code;
        const char *name, *meaning;
    } refusals[] = {
        {STREAM_DOES_NOT_EXIST, "stream_does_not_exist", "the stream does not exist"},
        {STREAM_SUBSCRIPTION_EXISTS, "subscription_id_already_exists", "the subscription ID is already in use"},
        {STREAM_SUBSCRIPTION_DOES_NOT_EXIST, "subscription_id_does_not_exist", "the subscription ID does not exist"},
        {STREAM_EXISTS, "stream_already_exists", "the stream already exists"},
        {STREAM_NOT_AVAILABLE, "stream_not_available", "the stream is unavailable or was deleted"},
        {STREAM_MECHANISM_NOT_SUPPORTED, "sasl_mechanism_not_supported", "the SASL mechanism is not offered"},
        {STREAM_AUTHENTICATION_FAILURE, "authentication_failure", "authentication failed"},
        {STREAM_SASL_ERROR, "sasl_error", "the SASL response was malformed"},
        {STREAM_SASL_CHALLENGE, "sasl_challenge", "authentication requires a further SASL step"},
        {STREAM_LOOPBACK_ONLY, "sasl_authentication_failure_loopback",
         "the user can connect only from a loopback address"},
        {STREAM_VHOST_ACCESS_FAILURE, "vhost_access_failure",
         "the virtual host does not exist or the user has no access to it"},
        {STREAM_UNKNOWN_FRAME, "unknown_frame", "the frame type is unknown"},
        {STREAM_FRAME_TOO_LARGE, "frame_too_large", "the frame exceeded the negotiated maximum size"},
        {STREAM_INTERNAL_ERROR, "internal_error", "an internal error occurred"},
        {STREAM_ACCESS_REFUSED, "access_refused", "the user lacks the required permission"},
        {STREAM_PRECONDITION_FAILED, "precondition_failed", "a precondition failed"},
        {STREAM_PUBLISHER_DOES_NOT_EXIST, "publisher_does_not_exist", "the publisher ID does not exist"},
    };
    char name[80], help[120];
    for (size_t i = 0; i < sizeof refusals / sizeof *refusals; i++) {
        snprintf(name, sizeof name, "global_stream_error_%s_total", refusals[i].name);
        snprintf(help, sizeof help, "Stream protocol error responses: %s", refusals[i].meaning);
        expose_labelled(e, name, "counter", help, "{protocol=\"stream\"}", s->totals.stream_refusals[refusals[i].code]);
    }
    return false;
}
