/* /api/backup: takes a base copy of the cluster and reads its files, for warrenctl backup.
 *
 * The node keeps nothing between requests. The client names the base copy in each one, so any node can answer.
 *
 * begin     replies with `base`, the IDs of its `groups`, `read_max` in bytes, `expires_ms`, and the facts for the index
 *           (docs/internals/formats/backup.md). It can take 2 minutes. A group without a leader causes 409 after 10 s, or
 *           is listed in `lost_groups` with skip_lost_groups. With previous_timeline and previous_cut from the index of a
 *           backup, `lacks_previous` says that the new one must not replace it. `sources` from that index prefers the
 *           replicas that supplied it.
 * read      replies with the file's size in 8 bytes, little-endian, and the requested bytes, of which there may be
 *           `read_max`. 410 means that the base copy is gone, and 500 that the file cannot be read.
 * segments  lists the segments of a group's manifest: the `stem` of each one's names in a backup, whether it is
 *           `identified` by that, and its `files` with `file`, `extension` and `size`.
 * keep      keeps the base copy for another `expires_ms`. */
#include <errno.h>
#include <stdlib.h>

#include <microhttpd.h>

#include "base/reader.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/handlers.h"
#include "node/http/api/restore.h"
#include "node/http/state/completion.h"
#include "node/sites/backup/backup.h"
#include "node/sites/standby/standby.h"
#include "router/cluster_identity.h"

enum {
    BACKUP_READ_PARTS = 16, /* reads that one request has open at once */
    BACKUP_READ_MAX = BACKUP_READ_PARTS * STANDBY_READ_MAX,
    BACKUP_BEGIN_TIMEOUT_S = 180, /* of the HTTP connection; standby_backup_begin() ends earlier */
};

static void answer_failure(struct answer *a, const struct err *failure)
{
    if (failure->code == ERR_NOT_FOUND) answer_error(a, 410, "gone", failure->text);
    else if (failure->code == ERR_REFUSED) answer_error(a, 409, "conflict", failure->text);
    else if (failure->code == ERR_BUSY || failure->code == ERR_CLOSED)
        answer_error(a, 503, "service_unavailable", failure->text);
    else answer_error(a, 500, "unreadable", failure->text);
}

static void answer_stopping(struct answer *a)
{
    answer_error(a, 503, "service_unavailable", "the node is stopping; repeat the request on another node");
}

/* --- beginning --- */

struct beginning {
    struct completion completion;
    const char *configured_name;
    struct backup_options options;
    bool lacks_previous;
    struct err failure;
    struct site_base base;
    struct cluster_identity identity;
    uint16_t level;
};

static void begun(void *arg, const struct site_base *base, bool lacks_previous, const struct err *failure)
{
    struct beginning *b = arg;
    b->lacks_previous = lacks_previous;
    if (base) b->base = *base;
    else b->failure = *failure;
    completion_signal(&b->completion);
}

static void begin(struct shard *s, void *arg)
{
    const struct beginning *b = arg;
    standby_backup_begin(shard_standby(s), b->options, begun, arg);
}

static void identify(struct shard *s, void *arg)
{
    struct beginning *b = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    cluster_identity_read(t, b->configured_name, &b->identity);
    b->level = topology_level(t);
}

static json_t *lost_groups_json(const struct site_base *base)
{
    json_t *lost = json_array();
    uint32_t first_spare = base->group_count - PLACEMENT_SPARE_GROUPS;
    for (uint32_t group = 0; group < base->group_count; group++) {
        bool exists = group < first_spare || (base->spares >> (group - first_spare) & 1);
        if (exists && !base->nodes[group]) json_array_append_new(lost, json_number(group));
    }
    return lost;
}

static json_t *beginning_json(const struct beginning *b)
{
    struct buf encoded = {0}, text = {0};
    json_t *o = json_object(), *groups = json_array();
    site_base_encode(&b->base, &encoded);
    base64_encode(&text, buf_slice(&encoded));
    json_put(o, "base", json_slice(buf_slice(&text)));
    json_put(o, "cluster_id", json_string(b->identity.id));
    json_put(o, "cluster_name", json_slice(slice_str(b->identity.name)));
    json_put(o, "cut", json_sprintf("%llu", (unsigned long long)b->base.cut));
    json_put(o, "timeline", json_number(b->base.timeline));
    json_put(o, "taken_at_ms", json_number(b->base.wall_ms));
    json_put(o, "level", json_number(b->level));
    json_put(o, "group_count", json_number(b->base.group_count));
    json_put(o, "spares", json_number(b->base.spares));
    for (uint32_t group = 0; group < b->base.group_count; group++)
        if (b->base.nodes[group]) json_array_append_new(groups, json_number(group));
    json_put(o, "groups", groups);
    buf_clear(&text);
    base64_encode(&text, slice_of(b->base.nodes, b->base.group_count));
    json_put(o, "sources", json_slice(buf_slice(&text)));
    json_put(o, "lost_groups", lost_groups_json(&b->base));
    json_put(o, "lacks_previous", json_boolean(b->lacks_previous));
    json_put(o, "read_max", json_number(BACKUP_READ_MAX));
    json_put(o, "expires_ms", json_number(STANDBY_PIN_MS));
    buf_close(&encoded);
    buf_close(&text);
    return o;
}

/* Reads an optional number from the query. Returns false if it has answered. */
static bool query_number(struct request *r, const char *name, uint64_t max, uint64_t *number, struct answer *a)
{
    const char *text = request_query(r, name);
    errno = 0;
    *number = text ? strtoull(text, NULL, 10) : 0;
    if (!text || (*text && !text[strspn(text, "0123456789")] && !errno && *number <= max)) return true;
    answer_bad(a, "'%s' must be the number from the index of a backup", name);
    return false;
}

/* Returns false if it has answered. */
static bool query_sources(struct request *r, uint8_t sources[static SITE_GROUPS_MAX], struct answer *a)
{
    const char *text = request_query(r, "sources");
    struct buf nodes = {0};
    bool good = !text || (base64_decode(&nodes, slice_str(text)) && nodes.size <= SITE_GROUPS_MAX);
    if (!good) answer_bad(a, "'sources' must be the value from the index of a backup");
    else if (nodes.size) memcpy(sources, nodes.data, nodes.size);
    buf_close(&nodes);
    return good;
}

void api_backup_begin(struct request *r, struct answer *a)
{
    uint64_t timeline, cut;
    if (!query_number(r, "previous_timeline", UINT32_MAX, &timeline, a) ||
        !query_number(r, "previous_cut", UINT64_MAX, &cut, a))
        return;
    const char *skips = request_query(r, "skip_lost_groups");
    struct backup_options options = {skips && !strcmp(skips, "true"), (uint32_t)timeline, cut};
    if (!query_sources(r, options.sources, a)) return;
    struct shard *shard = node_shard(r->http->params.node, 0);
    struct beginning *b = completion_create(sizeof *b, 1, NULL);
    b->options = options;
    b->configured_name = r->http->params.cluster_name;
    MHD_set_connection_option(r->connection, MHD_CONNECTION_OPTION_TIMEOUT, (unsigned)BACKUP_BEGIN_TIMEOUT_S);
    shard_call_any(shard, begin, b);
    if (!completion_wait(&b->completion, r->http)) {
        answer_stopping(a);
    } else if (b->failure.code) {
        answer_failure(a, &b->failure);
    } else {
        shard_call_any(shard, identify, b);
        answer_json(a, beginning_json(b));
    }
    completion_release(&b->completion);
}

/* --- keeping and ending --- */

/* Reads the member "base" of the request. Returns false if it has answered. */
static bool base_of(struct request *r, struct site_base *base, struct answer *a)
{
    struct buf encoded = {0};
    bool good = base64_decode(&encoded, body_text(r, "base", ""));
    struct reader reader = reader_of(buf_slice(&encoded));
    *base = (struct site_base){0};
    site_base_decode(base, &reader);
    good = good && !reader.failed && !reader_left(&reader) && base->cut &&
           base->group_count == node_settings(r->http->params.node)->placement.group_count;
    for (uint32_t group = 0; good && group < base->group_count; group++) good = base->nodes[group] < MEMBERS_MAX;
    buf_close(&encoded);
    if (!good) answer_bad(a, "'base' must be the value that POST /api/backup/begin has returned");
    return good;
}

static void keep(struct shard *s, void *base)
{
    standby_backup_keep(shard_standby(s), base);
}

static void end(struct shard *s, void *base)
{
    standby_backup_end(shard_standby(s), base);
}

static void call_with_base(struct request *r, void (*call)(struct shard *s, void *base), struct answer *a)
{
    struct site_base base;
    if (!base_of(r, &base, a)) return;
    shard_call_any(node_shard(r->http->params.node, 0), call, &base);
    answer_empty(a, 204);
}

void api_backup_keep(struct request *r, struct answer *a)
{
    call_with_base(r, keep, a);
}

void api_backup_end(struct request *r, struct answer *a)
{
    call_with_base(r, end, a);
}

/* --- reading --- */

struct range_read {
    struct completion completion;
    struct site_base base;
    unsigned count;
    struct read_part {
        struct range_read *reading;
        struct standby_range range;
        struct part bytes; /* holds a reference */
        uint64_t file_size;
        struct err failure;
    } parts[BACKUP_READ_PARTS];
};

static void reading_close(void *results)
{
    struct range_read *reading = results;
    for (unsigned i = 0; i < reading->count; i++) blob_unref(reading->parts[i].bytes.blob);
}

static void part_read(void *arg, struct part bytes, uint64_t file_size, const struct err *failure)
{
    struct read_part *part = arg;
    if (failure) {
        part->failure = *failure;
    } else {
        if (bytes.blob) blob_ref(bytes.blob);
        part->bytes = bytes;
        part->file_size = file_size;
    }
    completion_signal(&part->reading->completion);
}

static void read_parts(struct shard *s, void *arg)
{
    struct range_read *reading = arg;
    for (unsigned i = 0; i < reading->count; i++)
        standby_backup_read(shard_standby(s), &reading->base, reading->parts[i].range, part_read, &reading->parts[i]);
}

/* Appends the bytes up to the first part that is short. Returns false if it has answered. */
static bool collect_parts(const struct range_read *reading, struct buf *bytes, struct answer *a)
{
    for (const struct read_part *part = reading->parts; part < reading->parts + reading->count; part++) {
        if (part->failure.code) {
            answer_failure(a, &part->failure);
            return false;
        }
        buf_put_slice(bytes, part_slice(part->bytes));
        if (part->bytes.size < part->range.size) break;
    }
    return true;
}

/* Appends up to BACKUP_READ_MAX bytes, and sets `file_size`. Returns false if it has answered. */
static bool read_range(struct request *r, const struct site_base *base, struct standby_range range, struct buf *bytes,
                       uint64_t *file_size, struct answer *a)
{
    if (!base->nodes[range.group]) {
        answer_bad(a, "the base copy does not include Raft group %u", range.group);
        return false;
    }
    unsigned count = (range.size + STANDBY_READ_MAX - 1) / STANDBY_READ_MAX;
    struct range_read *reading = completion_create(sizeof *reading, count, reading_close);
    reading->base = *base;
    reading->count = count;
    for (unsigned i = 0; i < count; i++) {
        uint32_t at = i * STANDBY_READ_MAX;
        uint32_t part_size = range.size - at < STANDBY_READ_MAX ? range.size - at : STANDBY_READ_MAX;
        reading->parts[i].reading = reading;
        reading->parts[i].range = (struct standby_range){range.group, range.file, range.offset + at, part_size};
    }
    shard_call_any(node_shard(r->http->params.node, 0), read_parts, reading);
    bool is_read = completion_wait(&reading->completion, r->http);
    if (!is_read) answer_stopping(a);
    else buf_reserve(bytes, range.size);
    is_read = is_read && collect_parts(reading, bytes, a);
    if (is_read) *file_size = reading->parts[0].file_size;
    completion_release(&reading->completion);
    return is_read;
}

/* The body is the size of the file, followed by the bytes. */
void api_backup_read(struct request *r, struct answer *a)
{
    struct site_base base;
    struct buf body = {0};
    uint64_t group, file, offset, size, file_size = 0;
    if (!base_of(r, &base, a) || !body_number(r, "group", 0, base.group_count - 1, &group, a) ||
        !body_number(r, "file", 0, UINT32_MAX, &file, a) || !body_number(r, "offset", 0, INT64_MAX, &offset, a) ||
        !body_number(r, "size", 1, BACKUP_READ_MAX, &size, a))
        return;
    struct standby_range range = {(uint32_t)group, (uint32_t)file, offset, (uint32_t)size};
    buf_put_le64(&body, 0);
    if (!read_range(r, &base, range, &body, &file_size, a)) {
        buf_close(&body);
        return;
    }
    for (size_t i = 0; i < sizeof file_size; i++) body.data[i] = (uint8_t)(file_size >> (8 * i));
    a->content_type = "application/octet-stream";
    buf_close(&a->body);
    a->body = body;
}

void api_backup_segments(struct request *r, struct answer *a)
{
    struct site_base base;
    struct buf manifest = {0};
    struct err err;
    json_t *segments = NULL;
    uint64_t group, size = 1;
    if (!base_of(r, &base, a) || !body_number(r, "group", 0, base.group_count - 1, &group, a)) return;
    struct standby_range range = {.group = (uint32_t)group, .size = STANDBY_READ_MAX};
    bool is_read = true;
    do {
        range.offset = manifest.size;
        is_read = read_range(r, &base, range, &manifest, &size, a);
    } while (is_read && manifest.size > range.offset && manifest.size < size);
    if (is_read && backup_list_segments(buf_slice(&manifest), &segments, &err)) answer_failure(a, &err);
    else if (is_read) answer_json(a, segments);
    buf_close(&manifest);
}
