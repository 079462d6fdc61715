/* A SOURCE is a queue, a stream, the messages that leave or await a queue, an exchange's messages of one state in one
 * Raft group, or a trace. It is a JSON object, because it travels between nodes:
 *
 *     key    orders the sources, and names one in cursors and message IDs
 *     kind   enum message_state, where MESSAGE_READY is a whole queue; or SOURCE_TRACE
 *     group, id, name, exclusive; and for exchanges vhost_id and routing_key, as in struct held_messages
 *     size   in messages or blocks
 *     end    the position after the newest message or block, so that the scan of a growing source ends
 *
 * A TASK asks a source's leader for `work`, with the `vhost`, the `source`, the range `from` and `end`, and the caller's
 * `request`. A scan replies with what it has `found`, its `bytes`, the `next` position, and counts of what it has
 * `scanned` or passed over. It can add a `state` for its next task, or a `refusal`.
 *
 * Thread: a request's, or the one that answers peers. Returned JSON is new unless a comment says otherwise. */
#ifndef WARREN_NODE_HTTP_INSPECT_INSPECT_INTERNAL_H
#define WARREN_NODE_HTTP_INSPECT_INSPECT_INTERNAL_H

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/inspect/inspect.h"
#include "node/http/state/shards.h"
#include "node/queue/inspect/batch.h"
#include "node/queue/inspect/trace_lookup.h"
#include "router/json.h"

enum {
    SOURCE_TRACE = MESSAGE_NONE,
    SOURCE_KEY_SIZE = 32,
    INSPECT_MS = 250,
    INSPECT_RESULTS_MAX = 1000,
    INSPECT_RESULT_BYTES = 4 << 20, /* A reply ends with the message that exceeds this. */
    INSPECT_REQUEST_BYTES_MAX = 64 << 10,
};

_Static_assert(MESSAGE_STATES <= 16, "a source's key has one digit for its kind");

static inline bool source_is_exchange(uint64_t kind)
{
    return kind >= MESSAGE_DELAYED && kind != SOURCE_TRACE && kind != MESSAGE_REPLAY;
}

/* The result is borrowed. Its data is NULL unless the member is a string. */
static inline struct slice text_at(const json_t *o, const char *key)
{
    const json_t *value = json_object_get(o, key);
    return (struct slice){(const uint8_t *)json_string_value(value), json_string_length(value)};
}

static inline json_t *text_or_null(struct slice text)
{
    return text.size ? json_slice(text) : json_null();
}

/* --- sources.c --- */

struct source_list {
    json_t *items;      /* sorted by key */
    json_t *leaderless; /* the IDs of the Raft groups that could have more, but have not answered */
    uint64_t queue;     /* the ID of the queue in the request's path, or 0 */
    bool is_stream;
};
/* Lists the sources that are not empty, or all traces. Returns false if it has answered the request. */
bool source_list_open(struct source_list *s, struct request *r, bool of_traces, struct answer *a);
void source_list_close(struct source_list *s);
json_t *sources_here(struct http *h, const json_t *task);
/* Returns the source with this key, which is borrowed, or NULL. */
json_t *source_list_find(const struct source_list *s, const char *key);
/* Returns the exact name under `key`, which may borrow from `bytes`. */
struct slice source_name(const json_t *source, const char *key, struct buf *bytes);

/* --- walk.c --- */

/* A cursor or a message ID is KEY-POSITION-NUMBER. A cursor's number is the end, and its state can follow. An ID's
 * number is a hash of the content, because positions are used again after a failover to a standby. */
struct place {
    char key[SOURCE_KEY_SIZE];
    uint64_t position, number;
    const char *state; /* borrowed */
};
bool place_parse(const json_t *text, struct place *place);
json_t *place_json(const json_t *source, uint64_t position, uint64_t number, const char *state);

/* Scans the sources from the request's cursor on, until `count` results are found or the time is over. `task` has the
 * `work`. Returns the reply with the results under `results_key`, or NULL if it has answered the request. Appends the
 * sources that were scanned to their end to `finished`, unless that is NULL. */
json_t *walk_sources(struct request *r, const struct source_list *sources, json_t *task, uint64_t count,
                     const char *results_key, json_t *finished, struct answer *a);

/* --- leader.c --- */

/* Returns NULL, and has answered the request, if the source has no leader or the task has not got its turn. */
json_t *leader_run(struct http *h, const json_t *task, struct answer *a);
/* Adds the caller's `vhosts` to the task, which it moves, and passes one reply from each Raft group that can hold sessions
 * or consumer groups to `take`, which borrows it. A node may leave groups out when its answer is large. The task is then
 * repeated, with an array `done` that is true at the number of each group that has replied. Returns false if a reply is
 * missing, and has then answered the request. */
bool leaders_each(struct request *r, json_t *task, void (*take)(void *arg, json_t *reply), void *arg, struct answer *a);
void answer_no_leader(struct answer *a);
/* Returns false if the disk has not answered some time after `until_ms`, which is by the node's uptime. */
bool await_batch(struct http *h, const struct batch *batch, uint64_t until_ms);
struct shard *shard_of_source(struct http *h, const json_t *source);

/* Reads the batches of a task in order. The next one is on its way while the caller examines the current one. */
struct scan {
    struct http *http;
    struct shard *shard;
    struct batch_request request;
    struct slice name;
    struct buf name_bytes, key_bytes;
    uint64_t end, until_ms, scanned;
    struct batch_progress progress;
    struct batch *current, *ahead;
};
/* Returns false if this node does not lead the source. Then there is nothing to close. */
bool scan_open(struct scan *s, struct http *h, const json_t *task);
/* Sets `current`. Returns false at the end of the range, or if the time is over. */
bool scan_next_batch(struct scan *s);
/* Returns the reply, into which it moves `found`. */
json_t *scan_close(struct scan *s, json_t *found);

/* --- the kinds of work. They return NULL if this node does not lead the source. --- */

json_t *search_here(struct http *h, const json_t *task);
json_t *trace_here(struct http *h, const json_t *task);
json_t *take_here(struct http *h, const json_t *task);
json_t *mqtt_retained_here(struct http *h, const json_t *task);
/* Returns a list with an item for each Raft group that this node leads. */
json_t *mqtt_sessions_here(struct http *h, const json_t *task);

/* search_scan.c: drops the end of a text that was cut inside a character, which would be shown as binary. */
struct slice whole_characters(struct slice cut);

/* search_scan.c: returns a bit for each state in the list, all bits without a list, and 0 if it is not valid. */
unsigned message_states_of(const json_t *names);

/* trace_json.c: appends the events of a record. `target` is the name of the queue to which it was moved. */
void trace_events_add(json_t *events, const json_t *source, const struct trace_record *record,
                      const struct followed_message *message, struct slice target);

#endif
