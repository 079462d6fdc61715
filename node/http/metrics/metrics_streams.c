/* How far the readers of logs are behind: those of this node's clients, over both protocols. So the highest of all nodes is
 * that of the cluster. And how often clients of the stream protocol were told what is wrong, by its codes. */
#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/log_lags.h"
#include "node/http/state/log_readers.h"
#include "node/protocols/stream/frame.h"

static const struct figure lag = {"stream_consumer_metrics", "stream_consumer_max_offset_lag", "gauge",
                                  "Highest consumer offset lag"};

static const struct figure lag_seconds = {"queue_ages", "stream_consumer_max_lag_seconds", "gauge",
                                          "The age of the oldest message that a stream's consumer on this node has yet to get"};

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

static void put_lags(struct scrape *s, struct exposition *e, const struct figure *f)
{
    struct log_uses uses;
    struct label label = {.scrape = s};
    double highest = 0;
    if (!scrape_figure(s, e, f, sizeof *f, 1)) return;
    json_t *lags = json_object();
    log_uses_open(&uses, s->http, NULL);
    log_uses_find_ends(&uses, s->http);
    for (size_t i = 0; f == &lag_seconds && i < uses.count; i++) log_lags_want(lags, uses.items[i].queue, uses.items[i].next);
    log_lags_find(s->http, lags);
    for (const struct log_use *use = uses.items; use && use < uses.items + uses.count; use++) {
        bool is_at_end = use->end != UINT64_MAX && !log_use_lag(use);
        json_t *value = f == &lag || is_at_end ? json_number(log_use_lag(use)) : log_lags_get(lags, use->queue, use->next);
        double behind = json_number_value(value);
        if (behind > highest) highest = behind;
        label.queue = use->queue;
        if (s->kind != SCRAPE_SUMS) shard_call_any(node_shard(s->http->params.node, 0), look_up, &label);
        if (label.text.size && json_is_number(value)) expose_value(e, f->name, buf_slice(&label.text), behind);
        json_decref(value);
    }
    if (s->kind == SCRAPE_SUMS) expose_value(e, f->name, (struct slice){0}, highest);
    json_decref(lags);
    buf_close(&label.text);
    log_uses_close(&uses);
}

bool scrape_streams(struct scrape *s, struct exposition *e)
{
    put_lags(s, e, &lag);
    return false;
}

bool scrape_stream_lags(struct scrape *s, struct exposition *e)
{
    put_lags(s, &(struct exposition){e->out, s->kind == SCRAPE_DETAILED ? "warren_detailed_" : "warren_"}, &lag_seconds);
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
