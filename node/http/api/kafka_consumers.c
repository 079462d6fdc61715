/* The Kafka connections of this node that are fetching, with one row for each of their streams. A shard only copies
 * bytes, because a single connection can have thousands of rows. */
#include "node/formats/json/json_amqp.h"
#include "node/http/api/queue_json.h"
#include "node/http/api/streams.h"
#include "node/http/state/ends.h"
#include "node/queue/client/session.h"
#include "node/queue/port/fetched_streams.h"

enum copied { COPIED_CONNECTION, COPIED_STREAM };

struct fetcher_copy {
    const struct stat_scope *scope;
    const struct topology *topology; /* These two are valid only during a call on a shard. */
    const struct session *session;
    struct buf bytes;
};

static void copy_stream(void *arg, const struct session *session, uint64_t id, uint64_t next_offset)
{
    struct fetcher_copy *copy = arg;
    const struct queue_record *stream = topology_queue_by_id(copy->topology, id);
    if (!stream || !stat_scope_selects(copy->scope->vhost, stream->vhost) || !stat_scope_selects(copy->scope->name, stream->name)) return;
    if (session != copy->session) {
        struct session_info info;
        session_info(copy->session = session, &info);
        buf_put_u8(&copy->bytes, COPIED_CONNECTION);
        buf_put_counted(&copy->bytes, slice_str(info.peer));
        buf_put_counted(&copy->bytes, info.user);
        buf_put_counted(&copy->bytes, info.connection_name);
        buf_put_counted(&copy->bytes, stream->vhost);
    }
    buf_put_u8(&copy->bytes, COPIED_STREAM);
    buf_put_counted(&copy->bytes, stream->name);
    buf_put_varint(&copy->bytes, id);
    buf_put_varint(&copy->bytes, next_offset);
}

static void copy_shard(struct shard *s, void *arg)
{
    struct fetcher_copy *copy = arg;
    copy->topology = broker_topology(shard_broker(s));
    copy->session = NULL;
    fetched_streams_visit_all(shard_broker(s), copy_stream, copy);
}

/* Returns what the rows of a connection have in common. Its client ID serves as the consumer tag. */
static json_t *read_connection(struct reader *r, const char *node)
{
    json_t *peer = json_slice(reader_counted(r)), *user = json_slice(reader_counted(r));
    json_t *tag = json_slice(reader_counted(r)), *vhost = json_slice(reader_counted(r));
    json_t *channel = json_pack("{s:o, s:o, s:s, s:s, s:i}", "connection_name", peer, "user", user, "node", node,
                                "name", "", "number", 0);
    connection_put_ends(channel, json_string_value(peer));
    json_object_del(channel, "host");
    json_object_del(channel, "port");
    return json_pack("{s:o, s:o, s:{s:o}, s:{}, s:b, s:s, s:b, s:b, s:i, s:i}", "channel_details", channel,
                     "consumer_tag", tag, "queue", "vhost", vhost, "arguments", "active", true, "activity_status", "up",
                     "ack_required", false, "exclusive", false, "prefetch_count", 0, "consumer_timeout", 0);
}

static json_t *read_stream(struct reader *r, const json_t *connection)
{
    json_t *row = json_deep_copy(connection);
    json_put(json_object_get(row, "queue"), "name", json_slice(reader_counted(r)));
    json_put(row, LOG_ID, json_number(reader_varint(r)));
    uint64_t next = reader_varint(r);
    json_put(row, LOG_PLACE, json_number(next <= INT64_MAX ? next : 0));
    return row;
}

void kafka_consumers_here(const struct stat_query *query, struct sink sink)
{
    struct http *h = query->http;
    struct fetcher_copy copy = {&query->scope};
    json_t *connection = NULL, *rows = json_array();
    each_shard(h, copy_shard, &copy);
    for (struct reader r = reader_of(buf_slice(&copy.bytes)); r.at && reader_left(&r);) {
        if (reader_u8(&r) == COPIED_CONNECTION) {
            json_decref(connection);
            connection = read_connection(&r, node_settings(h->params.node)->name);
            continue;
        }
        json_array_append_new(rows, read_stream(&r, connection));
        if (json_array_size(rows) < HTTP_SLICE) continue;
        sink.add(sink.self, rows);
        rows = json_array();
    }
    sink.add(sink.self, rows);
    json_decref(connection);
    buf_close(&copy.bytes);
}
