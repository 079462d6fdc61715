#include "node/sites/links/bridge/stream_source.h"

#include <stdio.h>

#include "base/hex.h"
#include "base/reader.h"
#include "node/formats/amqp/link_extension.h"
#include "node/formats/amqp10/operand.h"
#include "node/sites/links/bridge/amqp10_outline.h"
#include "node/sites/links/client/block_reader.h"
#include "node/sites/links/client/client.h"
#include "node/queue/machine/fork_point.h"
#include "node/queue/machine/restart_id.h"
#include "node/sites/links/bridge/headers.h"
#include "router/queue_arguments.h"

#define OFFSET "x-stream-offset"
#define REPLAY_FROM "x-replay-from"

void stream_source_init(struct stream_source *s, struct slice arguments)
{
    struct amqp_value value, from;
    *s = (struct stream_source){.replays = amqp_table_find(arguments, REPLAY_FROM, &value),
                                .named = amqp_table_find(arguments, "x-stream-reference", &value)};
    s->filtered =
        amqp_table_find(arguments, "x-stream-filter", &value) || amqp_table_find(arguments, "x-filter", &value);
    bool has_start = amqp_table_find(arguments, s->replays ? REPLAY_FROM : OFFSET, &from);
    s->starts_next = !has_start || (from.type == 'S' && slice_is(from.bytes, "next"));
    s->starts_last = has_start && from.type == 'S' && slice_is(from.bytes, "last");
    if (has_start && from.type == 'S') queue_age_parse(from.bytes, &s->age_ms);
    int64_t start = 0;
    s->starts_at_offset = has_start && from.type != 'T' && amqp_value_integer(&from, &start);
    s->start = start > 0 ? (uint64_t)start : 0;
    s->kind = has_start || s->named ? STREAM_CERTAIN : STREAM_UNKNOWN;
}

void stream_source_rule_out(struct stream_source *s)
{
    if (s->replays) return;
    s->kind = STREAM_NO;
    s->has_next = s->has_end = false;
    s->newest = (struct stream_fingerprint){0};
}

static bool read_hexadecimal(struct reader *r, uint64_t *number)
{
    struct slice digits = reader_bytes(r, AMQP_LINK_STREAM_DIGITS);
    *number = 0;
    for (size_t i = 0; i < digits.size; i++) {
        if (hex_digit(digits.data[i]) < 0) return false;
        *number = *number << 4 | (uint64_t)hex_digit(digits.data[i]);
    }
    return !r->failed;
}

/* Forgets what the link has read from `offset` on. */
static void rewind_to(struct stream_source *s, uint64_t offset)
{
    if (s->next > offset) s->next = offset;
    if (s->newest.next_offset > offset) s->newest = (struct stream_fingerprint){0};
}

/* Returns where the stream has left the history `id`, or 0 if the reply does not name it among the former ones. */
static uint64_t end_of_former_history(struct slice reply, uint64_t id)
{
    const uint8_t *at = memmem(reply.data, reply.size, AMQP_LINK_FORMER, strlen(AMQP_LINK_FORMER));
    struct reader r = reader_of(reply);
    uint64_t former;
    uint64_t end;
    if (!at) return 0;
    reader_bytes(&r, (size_t)(at - reply.data) + strlen(AMQP_LINK_FORMER));
    while (read_hexadecimal(&r, &former) && read_hexadecimal(&r, &end))
        if (former == id) return end;
    return 0;
}

/* After a failover or a restore of the source, offsets that the shovel has read can belong to new messages. */
static void follow_fork(struct stream_source *s, struct reader *r, struct slice reply)
{
    struct fork_point fork;
    if (!read_hexadecimal(r, &fork.id) || !read_hexadecimal(r, &fork.previous_id) ||
        !read_hexadecimal(r, &fork.position))
        fork = (struct fork_point){0};
    uint64_t shared = fork.previous_id == s->fork_id ? fork.position : end_of_former_history(reply, s->fork_id);
    if (fork.id != s->fork_id) rewind_to(s, shared);
    s->fork_id = fork.id;
}

/* A source that has restarted from older disks does not know that, but the shovel has then read beyond the offset at which
 * the stream continued. If it has missed a restart, the histories may have parted anywhere before that offset. */
static void follow_restart(struct stream_source *s, struct reader *r, bool has_forked)
{
    struct restart_point restart;
    if (!read_hexadecimal(r, &restart.id) || !read_hexadecimal(r, &restart.position))
        restart = (struct restart_point){0};
    bool has_read_beyond = s->next > restart.position || s->newest.next_offset > restart.position;
    if (s->restart_id && restart.id && restart.id != s->restart_id && has_read_beyond)
        rewind_to(s, has_forked || restart_id_may_follow(restart.id, s->restart_id) ? restart.position : 0);
    s->restart_id = restart.id;
}

void stream_source_looked(struct stream_source *s, struct slice reply)
{
    struct reader r = reader_of(reply);
    uint64_t id, end;
    if (!slice_is(reader_bytes(&r, strlen(AMQP_LINK_STREAM_REPLY)), AMQP_LINK_STREAM_REPLY) ||
        !read_hexadecimal(&r, &id) || !read_hexadecimal(&r, &end)) {
        stream_source_rule_out(s);
        return;
    }
    if (s->id && s->id != id) { /* The stream was deleted and declared again, so all its messages are new. */
        s->has_next = true;
        rewind_to(s, 0);
    }
    uint64_t known_fork = s->fork_id;
    follow_fork(s, &r, reply);
    follow_restart(s, &r, s->fork_id != known_fork);
    s->kind = STREAM_CERTAIN;
    s->id = id;
    s->end = end;
    s->is_compacted = memmem(reply.data, reply.size, AMQP_LINK_COMPACTED, strlen(AMQP_LINK_COMPACTED)) != NULL;
    if (!read_hexadecimal(&r, &s->gaps.first) || !read_hexadecimal(&r, &s->gaps.end)) s->gaps = (struct offset_gap){0};
    s->has_end = !s->replays; /* The backlog is derived from it and a length that only a stream reports. */
    /* The arguments could mean a later message at the next connection. In an empty stream, all starts are the same. */
    if (s->has_next) return;
    if (s->starts_at_offset) stream_source_advance(s, s->start < end ? s->start : end);
    else if (s->starts_next || !end) stream_source_advance(s, end);
}

/* The bytes that a fingerprint covers. */
struct hashed_body {
    struct slice bytes;
    struct block_queue *blocks; /* If they are not NULL, it is `size` bytes of these from `at` on. */
    uint64_t at, size;
};

static uint64_t hash_body(struct hashed_body body, uint64_t seed)
{
    struct block_reader r;
    if (!body.blocks || !body.size) return body.bytes.size ? hash_bytes(body.bytes.data, body.bytes.size, seed) : seed;
    struct hash_stream *hash = hash_stream_create_seeded(seed);
    block_reader_open(&r, body.blocks);
    block_reader_pass(&r, body.at, NULL, NULL, NULL);
    for (struct slice part; (part = block_reader_next(&r, body.size)).size; body.size -= part.size)
        hash_stream_add(hash, part.data, part.size);
    block_reader_close(&r);
    return hash_stream_finish(hash);
}

/* The hash leaves out headers, which brokers and consumer arguments change. It fits into a JSON integer. */
static struct stream_fingerprint fingerprint_of(int64_t offset, struct hashed_body body, struct slice id, uint64_t time)
{
    uint64_t hash = hash_body(body, id.size ? hash_bytes(id.data, id.size, time) : time);
    return (struct stream_fingerprint){(uint64_t)offset + 1, hash_u64(hash) >> 1};
}

struct stream_fingerprint stream_source_fingerprint(const struct stream_source *s, const struct client_event *e)
{
    struct amqp_properties p = {0};
    int64_t offset;
    if (s->kind == STREAM_NO || amqp_properties_decode(e->properties, &p) ||
        !amqp_table_find_integer(headers_of(&p), OFFSET, &offset) || offset < 0)
        return (struct stream_fingerprint){0};
    struct hashed_body body = {e->body, e->blocks, 0, e->blocks ? e->blocks->size : 0};
    return fingerprint_of(offset, body, p.message_id, p.timestamp);
}

static struct stream_fingerprint fingerprint_of_sections(struct slice message, struct hashed_body body)
{
    struct amqp10_message m;
    struct operand offset;
    if (!amqp10_message_read(message, &m)) return (struct stream_fingerprint){0};
    operand_find(m.message_annotations, slice_str(OFFSET), &offset);
    if (offset.kind != OPERAND_INTEGER || offset.integer < 0 || offset.integer >= INT64_MAX)
        return (struct stream_fingerprint){0};
    body.bytes = m.body;
    return fingerprint_of((int64_t)offset.integer, body, m.properties, 0);
}

struct stream_fingerprint stream_source_fingerprint_amqp10(const struct stream_source *s, const struct client_event *e)
{
    struct stream_fingerprint result = {0};
    struct amqp10_outline outline = {0};
    if (s->kind == STREAM_NO) return result;
    if (!e->blocks) return fingerprint_of_sections(e->body, (struct hashed_body){0});
    if (!amqp10_outline_read(&outline, e->blocks)) {
        struct hashed_body body = {.blocks = e->blocks, .at = outline.head_size, .size = outline.body_size};
        result = fingerprint_of_sections(buf_slice(&outline.message), body);
    }
    buf_close(&outline.message);
    return result;
}

/* An ordinary queue can hold two copies of a stream's message, and none of them may be dropped as a repetition. */
static bool can_compare(const struct stream_source *s)
{
    return s->has_next && s->newest.next_offset && !s->named && (s->kind == STREAM_CERTAIN || s->id);
}

uint64_t stream_source_start(const struct stream_source *s)
{
    return can_compare(s) && !s->has_delivered && s->newest.next_offset == s->next ? s->next - 1 : s->next;
}

/* A stream that has become shorter starts a consumer at its end, and so before the requested offset. */
enum stream_delivery stream_source_check(struct stream_source *s, struct stream_fingerprint delivered)
{
    bool is_first = !s->has_delivered, is_early = delivered.next_offset <= stream_source_start(s);
    bool expects_newest = (is_first ? stream_source_start(s) : s->delivered_end) < s->newest.next_offset;
    s->has_delivered = true;
    s->delivered_end = delivered.next_offset ? delivered.next_offset : s->next;
    if (!can_compare(s) || !delivered.next_offset) return STREAM_DELIVERY_NEW;
    if (is_first && is_early) return STREAM_DELIVERY_DIVERGED;
    /* The message in its place fails the filter. If retention has deleted it instead, starting again repeats nothing.
     * After compaction, it would repeat all earlier messages. */
    if (s->filtered && !s->is_compacted && expects_newest && delivered.next_offset > s->newest.next_offset)
        return STREAM_DELIVERY_DIVERGED;
    if (delivered.next_offset != s->newest.next_offset) return STREAM_DELIVERY_NEW;
    if (delivered.hash != s->newest.hash) return STREAM_DELIVERY_DIVERGED;
    return is_first && delivered.next_offset == s->next ? STREAM_DELIVERY_REPEATED : STREAM_DELIVERY_NEW;
}

void stream_source_advance(struct stream_source *s, uint64_t next)
{
    if (s->kind == STREAM_NO) return;
    if (s->kind == STREAM_UNKNOWN) s->kind = STREAM_LIKELY;
    s->has_next = true;
    s->next = next;
}

void stream_source_put_arguments(const struct stream_source *s, struct buf *b, struct slice arguments, uint64_t now_ms)
{
    const char *key = s->replays ? REPLAY_FROM : OFFSET;
    struct amqp_value start = {.type = 'l', .integer = (int64_t)stream_source_start(s)};
    char age[sizeof "9223372036854775807s"];
    if (!s->has_next && s->age_ms && (int64_t)now_ms > s->began_ms) {
        /* Rounding down would skip the messages of up to a second. */
        snprintf(age, sizeof age, "%llds", (long long)(s->age_ms + (int64_t)now_ms - s->began_ms + 999) / 1000);
        start = (struct amqp_value){.type = 'S', .bytes = slice_str(age)};
    } else if (!s->has_next) {
        buf_put_slice(b, arguments);
        return;
    }
    amqp_table_put_without(b, arguments, key);
    amqp_table_put_value(b, slice_str(key), &start);
}
