#include "node/sites/links/bridge/stream_source.h"

#include <stdio.h>

#include "base/hex.h"
#include "base/reader.h"
#include "node/formats/amqp/link_extension.h"
#include "node/formats/amqp10/operand.h"
#include "node/queue/machine/fork_point.h"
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

/* After a failover or a restore of the source, offsets that the shovel has read can belong to new messages. If it has
 * missed a fork, it cannot know how much the two histories share. */
static void follow_fork(struct stream_source *s, struct reader *r)
{
    struct fork_point fork;
    if (!read_hexadecimal(r, &fork.id) || !read_hexadecimal(r, &fork.previous_id) ||
        !read_hexadecimal(r, &fork.position))
        fork = (struct fork_point){0};
    uint64_t shared = fork.previous_id == s->fork_id ? fork.position : 0;
    if (fork.id != s->fork_id && s->next > shared) s->next = shared;
    s->fork_id = fork.id;
}

/* A source that has restarted from older disks does not know that, but the shovel has then read beyond the offset at which
 * the stream continued. */
static void follow_restart(struct stream_source *s, struct reader *r)
{
    struct restart_point restart;
    if (!read_hexadecimal(r, &restart.id) || !read_hexadecimal(r, &restart.position))
        restart = (struct restart_point){0};
    if (s->restart_id && restart.id && restart.id != s->restart_id && s->next > restart.position)
        s->next = restart.position;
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
        s->next = 0;
    }
    follow_fork(s, &r);
    follow_restart(s, &r);
    s->kind = STREAM_CERTAIN;
    s->id = id;
    s->end = end;
    if (!read_hexadecimal(&r, &s->last_gap.first) || !read_hexadecimal(&r, &s->last_gap.end))
        s->last_gap = (struct offset_gap){0};
    s->has_end = !s->replays; /* The backlog is derived from it and a length that only a stream reports. */
    /* The arguments could mean a later message at the next connection. In an empty stream, all starts are the same. */
    if (s->has_next) return;
    if (s->starts_at_offset) stream_source_advance(s, s->start < end ? s->start : end);
    else if (s->starts_next || !end) stream_source_advance(s, end);
}

uint64_t stream_source_next_offset(const struct stream_source *s, struct slice properties)
{
    struct amqp_properties_brief brief;
    int64_t offset;
    if (s->kind == STREAM_NO || amqp_properties_brief(properties, &brief)) return 0;
    return amqp_table_find_integer(brief.headers, OFFSET, &offset) && offset >= 0 ? (uint64_t)offset + 1 : 0;
}

uint64_t stream_source_next_offset_amqp10(const struct stream_source *s, struct slice message)
{
    struct amqp10_message m;
    struct operand offset;
    if (s->kind == STREAM_NO || !amqp10_message_read(message, &m)) return 0;
    operand_find(m.message_annotations, slice_str(OFFSET), &offset);
    return offset.kind == OPERAND_INTEGER && offset.integer >= 0 && offset.integer < INT64_MAX
               ? (uint64_t)offset.integer + 1
               : 0;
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
    struct amqp_value start = {.type = 'l', .integer = (int64_t)s->next};
    char age[sizeof "9223372036854775807s"];
    if (!s->has_next && s->age_ms && (int64_t)now_ms > s->began_ms) {
        snprintf(age, sizeof age, "%llds", (long long)(s->age_ms + (int64_t)now_ms - s->began_ms) / 1000);
        start = (struct amqp_value){.type = 'S', .bytes = slice_str(age)};
    } else if (!s->has_next) {
        buf_put_slice(b, arguments);
        return;
    }
    amqp_table_put_without(b, arguments, key);
    amqp_table_put_value(b, slice_str(key), &start);
}
