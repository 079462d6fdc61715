/* From the first frame to an open connection. */
#include <stdio.h>

#include "node/formats/message/table.h"
#include "node/protocols/common/advertised.h"
#include "node/protocols/stream/session_internal.h"

static void put_pair(struct buf *b, struct stream_list *pairs, const char *key, const char *value)
{
    stream_item_put(b, STREAM_PAIRS, &(struct stream_item){.text = slice_str(key), .value = slice_str(value)});
    pairs->count++;
}

/* As listings want them: the table of a client of AMQP. */
static void keep_properties(struct stream_session *s, const struct stream_list *properties)
{
    struct reader r = reader_of(properties->items);
    struct stream_item item;
    buf_clear(&s->client_properties);
    while (stream_item_next(&r, STREAM_PAIRS, &item)) {
        struct amqp_value v = {.type = 'S', .bytes = item.value};
        if (item.text.size <= UINT8_MAX) amqp_table_put_value(&s->client_properties, item.text, &v);
    }
}

bool stream_peer_properties(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_OK};
    struct slice name;
    struct buf b = {0};
    char cluster_name[REGISTRY_CLUSTER_NAME_SIZE];
    keep_properties(s, &f->properties);
    if (stream_pair_find(&f->properties, "connection_name", &name)) {
        buf_clear(&s->connection_name);
        buf_put_slice(&s->connection_name, name);
    }
    registry_cluster_name(s->backend->topology(s->backend->self), s->settings->cluster_name, cluster_name);
    put_pair(&b, &answer.properties, "cluster_name", cluster_name);
    put_pair(&b, &answer.properties, "copyright", "Copyright (c) the Warren authors");
    put_pair(&b, &answer.properties, "information", "Warren, a highly available broker");
    put_pair(&b, &answer.properties, "platform", "C");
    put_pair(&b, &answer.properties, "product", s->settings->product);
    put_pair(&b, &answer.properties, "version", s->settings->version);
    answer.properties.items = buf_slice(&b);
    stream_send(s, &answer);
    buf_close(&b);
    return true;
}

/* 0 is no limit; else the smaller one counts. */
static uint32_t agree(uint32_t ours, uint32_t theirs)
{
    return !theirs || (ours && ours < theirs) ? ours : theirs;
}

bool stream_tune(struct stream_session *s, const struct stream_frame *f)
{
    uint32_t most = s->stream->frame_max ? s->stream->frame_max : STREAM_FRAME_MAX;
    if (s->handshake != STREAM_TUNING) return true;
    s->frame_max = agree(most, f->frame_max);
    s->heartbeat_s = f->heartbeat_s; /* Clients send at their own interval, also if it is longer than the offer. */
    s->conn.beat_ms = s->heartbeat_s * UINT64_C(500);
    s->conn.silence_ms = s->heartbeat_s * UINT64_C(2000);
    s->handshake = STREAM_OPENING;
    return true;
}

void stream_session_set_listener(struct session *session, const struct advertised_listener *listener)
{
    stream_of(session)->listener = listener;
}

static struct advertised_address advertised(const struct stream_session *s)
{
    return advertised_for_client(&s->principal, s->listener ? s->listener->configured : (struct advertised_address){0});
}

struct slice stream_advertised_host(const struct stream_session *s)
{
    return advertised(s).host;
}

uint16_t stream_advertised_port(const struct stream_session *s)
{
    return advertised(s).port;
}

static void send_open(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_OK};
    struct buf b = {0};
    char host[STREAM_NAME_MAX + 1], port[8];
    struct slice name = stream_advertised_host(s);
    snprintf(host, sizeof host, "%.*s", SLICE_ARG(name));
    snprintf(port, sizeof port, "%u", stream_advertised_port(s));
    put_pair(&b, &answer.properties, "advertised_host", host);
    put_pair(&b, &answer.properties, "advertised_port", port);
    answer.properties.items = buf_slice(&b);
    stream_send(s, &answer);
    buf_close(&b);
}

bool stream_open(struct stream_session *s, const struct stream_frame *f)
{
    const struct backend *backend = s->backend;
    struct refusal refusal;
    if (s->handshake != STREAM_OPENING) {
        stream_fail(s, STREAM_UNKNOWN_FRAME, "the connection is already open");
        return true;
    }
    enum rule_result result = access_open_connection(&s->principal, f->text, &refusal);
    if (result == RULE_WAIT) return stream_wait(s);
    if (result == RULE_REFUSED) {
        stream_answer(s, f, refusal.code == REFUSED_BY_SITE ? STREAM_INTERNAL_ERROR : STREAM_VHOST_ACCESS_FAILURE);
        conn_refuse(&s->conn, refusal_reason(&refusal), 0);
        return true;
    }
    s->channel = backend->channel_open(backend->self, STREAM_CHANNEL);
    publisher_init(&s->publisher, &s->principal, s->channel, STREAM_CHANNEL, &s->stats, NULL);
    confirms_enable(&s->publisher.confirms);
    send_open(s, f);
    s->handshake = STREAM_OPENED;
    s->conn.phase = CONN_RUNNING;
    return true;
}

/* Clients take what stands at the second place for Publish. */
bool stream_versions(struct stream_session *s, const struct stream_frame *f)
{
    static const uint8_t keys[] = {
        STREAM_DECLARE_PUBLISHER,
        STREAM_PUBLISH,
        STREAM_QUERY_PUBLISHER_SEQUENCE,
        STREAM_DELETE_PUBLISHER,
        STREAM_SUBSCRIBE,
        STREAM_CREDIT,
        STREAM_STORE_OFFSET,
        STREAM_QUERY_OFFSET,
        STREAM_UNSUBSCRIBE,
        STREAM_CREATE,
        STREAM_DELETE,
        STREAM_METADATA,
        STREAM_CLOSE,
        STREAM_HEARTBEAT,
        STREAM_ROUTE,
        STREAM_PARTITIONS,
        STREAM_STATS,
        STREAM_CREATE_SUPER_STREAM,
        STREAM_DELETE_SUPER_STREAM,
        STREAM_RESOLVE_OFFSET_SPEC,
    };
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_OK};
    struct reader r = reader_of(f->list.items);
    struct stream_item item;
    struct buf b = {0};
    while (stream_item_next(&r, STREAM_VERSIONS, &item))
        if (item.key == STREAM_DELIVER) s->deliver_version = item.code >= 2 && item.number <= 2 ? 2 : 1;
    for (size_t i = 0; i < sizeof keys; i++)
        stream_item_put(&b, STREAM_VERSIONS,
                        &(struct stream_item){.key = keys[i], .number = 1, .code = stream_key_version(keys[i])});
    answer.list = (struct stream_list){sizeof keys, buf_slice(&b)};
    stream_send(s, &answer);
    buf_close(&b);
    return true;
}
