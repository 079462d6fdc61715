/* /api/federation-downstreams: the other end of exchange federation. A downstream cluster's link takes its messages from
 * a queue here; when the link is down nobody but this cluster knows what it is owed. */
#include "node/formats/json/json_amqp.h"
#include "node/formats/message/table.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"

static const char prefix[] = "federation: ", arrow[] = " -> ";

struct walk {
    json_t *array;
    uint64_t cursor;
    bool more;
};

/* "federation: EXCHANGE -> CLUSTER[:...]", as RabbitMQ names them, too. */
static void put_ends(json_t *o, struct slice name)
{
    struct slice rest = slice_of(name.data + sizeof prefix - 1, name.size - (sizeof prefix - 1));
    const uint8_t *at = memmem(rest.data, rest.size, arrow, sizeof arrow - 1);
    size_t size = at ? (size_t)(at - rest.data) : rest.size;
    json_put(o, "exchange", json_slice(slice_of(rest.data, size)));
    if (!at) return;
    at += sizeof arrow - 1;
    json_put(o, "downstream", json_slice(slice_of(at, (size_t)(rest.data + rest.size - at))));
}

static void add(struct walk *w, struct shard *s, const struct queue_record *record)
{
    const struct queue_machine *m = broker_queues(shard_broker(s), record->group);
    struct queue_stat stat;
    if (!m || !queue_machine_stat(m, record->id, &stat)) return;
    json_t *o = json_object();
    json_put(o, "vhost", json_slice(record->vhost));
    json_put(o, "queue", json_slice(record->name));
    put_ends(o, record->name);
    json_put(o, "status", json_string(stat.consumers ? "running" : "down"));
    json_put(o, "messages", json_number(stat.ready + stat.unacked));
    json_put(o, "node", json_string(shard_settings(s)->name));
    json_array_append_new(w->array, o);
}

static bool is_downstream(const struct queue_record *record)
{
    struct slice purpose;
    return record->name.size >= sizeof prefix - 1 && !memcmp(record->name.data, prefix, sizeof prefix - 1) &&
           amqp_table_find_string(record->arguments, "x-internal-purpose", &purpose) && slice_is(purpose, "federation");
}

/* On the shard's thread; there are few of them. */
static void slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    const struct node_settings *settings = shard_settings(s);
    const struct queue_record *record = NULL;
    for (unsigned i = 0; i < HTTP_SLICE && (record = topology_next_queue(t, &w->cursor)); i++)
        if (record->group % settings->shard_count == shard_id(s) &&
            broker_leader(shard_broker(s), record->group) == settings->node && is_downstream(record))
            add(w, s, record);
    w->more = record != NULL;
}

void downstreams_here(struct http *h, struct sink sink)
{
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++) {
        for (struct walk w = {.more = true}; w.more;) {
            w.array = json_array();
            shard_call_any(node_shard(h->params.node, i), slice, &w);
            sink.add(sink.self, w.array);
        }
    }
}

static json_t *keep_seen(struct request *r, json_t *batch)
{
    return caller_filter(r, listing_keep(batch, NULL, "vhost", r->captures[0]));
}

void api_federation_downstreams_list(struct request *r, struct answer *a)
{
    struct slice vhost = r->captures[0];
    struct listing l;
    if ((vhost.data && !vhost_answer(r, vhost, a)) || !listing_open(&l, r, a)) return;
    listing_begin(&l, "vhost,exchange,downstream");
    struct sink sink = listing_prepared_sink(&l, keep_seen);
    downstreams_here(r->http, sink);
    peers_each(r, "downstreams", (struct slice){0}, sink);
    listing_finish(&l, l.count, l.count, a);
}
