/* A session of the stream protocol between a scripted client and a fake broker, for its unit tests and its fuzzer.
 *
 * The client says frames with ask() and say(), and reads the next one with hears(). The broker has a real topology, and
 * one log in memory for each queue, a line for each batch. Questions are answered at once unless `slow` is set. */
#ifndef WARREN_TESTS_UNIT_NODE_STREAM_HARNESS_H
#define WARREN_TESTS_UNIT_NODE_STREAM_HARNESS_H

#include <zlib.h>

#include "base/mem.h"
#include "node/protocols/stream/frame.h"
#include "node/protocols/stream/message.h"
#include "node/protocols/stream/session.h"
#include "node/queue/machine/effect.h"
#include "replication/store/run.h"
#include "router/members.h"

enum { HARNESS_LOGS = 4, HARNESS_LINES = 64, HARNESS_READERS = 260 };

struct fake_log {
    uint64_t queue;
    struct buf data;
    struct run_line lines[HARNESS_LINES];
    uint32_t line_count;
    uint64_t next;
    uint64_t sequence, stored; /* of whatever name; 0: nothing */
};

struct fake_reader {
    uint64_t queue;
    uint32_t line; /* the next one */
    bool wants;
};

struct harness {
    struct backend backend;
    struct session_settings settings;
    struct stream_settings stream;
    struct session *session;
    struct topology *topology;
    struct auth *auth;
    uint64_t topology_index, now_ms;
    bool slow;     /* questions stay open: answer with harness_reply() */
    bool silent;   /* batches are not confirmed */
    bool refusing; /* batches are refused */
    bool stale;    /* the topology is not fresh */
    unsigned refreshes;
    unsigned refused[BACKEND_CODES]; /* how often a code was counted */
    enum auth_word outside;     /* what an HTTP server says of users and rights ... */
    char asked;                 /* ... and the letter of the question that waits for it; 0: none */
    struct command_join joined; /* what a session asked for last; its name is not kept ... */
    struct command_leave left;  /* ... and what it said last of its team */
    struct fake_log logs[HARNESS_LOGS];
    struct fake_reader readers[HARNESS_READERS];
    uint32_t correlation;
    size_t read; /* of the output */
    struct buf input;
};

static inline struct fake_log *fake_log_of(struct harness *h, uint64_t queue)
{
    for (size_t i = 0; i < HARNESS_LOGS; i++)
        if (h->logs[i].queue == queue) return &h->logs[i];
    for (size_t i = 0; i < HARNESS_LOGS; i++) {
        if (h->logs[i].queue) continue;
        h->logs[i].queue = queue;
        return &h->logs[i];
    }
    return &h->logs[0];
}

static inline void harness_reply(struct harness *h, const struct backend_reply *reply)
{
    session_reply(h->session, 1, reply);
}

static inline void fake_answer(struct harness *h, const struct backend_reply *reply)
{
    if (!h->slow) harness_reply(h, reply);
}

static inline struct topology *fake_topology(void *self)
{
    return ((struct harness *)self)->topology;
}

static inline struct auth *fake_auth(void *self)
{
    return ((struct harness *)self)->auth;
}

static inline bool fake_login(void *self, struct slice user, struct slice password, bool loopback)
{
    (void)self;
    return loopback && slice_is(user, "guest") && slice_is(password, "guest");
}

static inline bool fake_admit(void *self, struct slice user, bool loopback)
{
    (void)self, (void)loopback;
    return slice_is(user, "guest");
}

static inline void fake_random(void *self, void *bytes, size_t size)
{
    (void)self;
    memset(bytes, 0, size);
}

static inline uint32_t fake_logged_in(void *self, struct slice address, struct slice user, bool welcome)
{
    (void)self, (void)address, (void)user, (void)welcome;
    return 0;
}

static inline uint64_t fake_count(void *self, enum backend_census what, struct slice name)
{
    (void)self, (void)what, (void)name;
    return 0;
}

static inline void fake_entered(void *self, struct slice user, struct slice vhost)
{
    (void)self, (void)user, (void)vhost;
}

static inline void fake_refused(void *self, uint16_t code)
{
    ((struct harness *)self)->refused[code]++;
}

static inline struct backend_channel *fake_channel_open(void *self, uint16_t channel)
{
    (void)self;
    return (struct backend_channel *)((uintptr_t)channel + 1);
}

static inline bool fake_channel_close(void *self, struct backend_channel *c)
{
    (void)self, (void)c;
    return true;
}

static inline bool fake_leave(void *self)
{
    (void)self;
    return true;
}

static inline void fake_refresh(void *self, struct backend_channel *c)
{
    struct harness *h = self;
    (void)c;
    h->refreshes++;
    h->stale = false;
}

static inline bool fake_is_fresh(void *self)
{
    return !((struct harness *)self)->stale;
}

static inline uint64_t fake_token(void *self)
{
    (void)self;
    return 7;
}

static inline void fake_change(void *self, struct backend_channel *c, const struct topology_command *command,
                               uint8_t delete_flags)
{
    struct harness *h = self;
    struct topology_result result;
    (void)c, (void)delete_flags;
    topology_apply(h->topology, ++h->topology_index, command, &result);
    fake_answer(h, &(struct backend_reply){.reply_code = result.reply_code,
                                           .code = result.reply_code ? REPLY_REFUSED : REPLY_OK,
                                           .queue_id = result.queue_id,
                                           .created = result.created,
                                           .text = slice_str("")});
}

static inline void fake_serve(struct harness *h, uint32_t id)
{
    struct fake_reader *reader = &h->readers[id];
    struct fake_log *log = fake_log_of(h, reader->queue);
    if (!reader->wants || reader->line >= log->line_count) return;
    struct buf b = {0};
    uint32_t lines = log->line_count - reader->line, base = log->lines[reader->line].at;
    buf_put_le32(&b, lines);
    buf_put_le32(&b, RUN_VERSION);
    for (uint32_t i = reader->line; i < log->line_count; i++) buf_put(&b, &log->lines[i], sizeof(struct run_line));
    buf_put(&b, log->data.data + base, log->data.size - base);
    struct blob *blob = blob_copy(b.data, b.size);
    reader->line = log->line_count;
    reader->wants = false;
    session_piece(h->session, 1, id, (struct part){blob, 0, (uint32_t)b.size}, log->lines[log->line_count - 1].first);
    blob_unref(blob);
    buf_close(&b);
}

static inline void fake_append(void *self, struct backend_channel *c, uint32_t group,
                               const struct command_append *batch, uint64_t tag)
{
    struct harness *h = self;
    struct fake_log *log = fake_log_of(h, batch->queue);
    struct reader r = reader_of(batch->entries), ids = reader_of(batch->ids);
    struct run_entry e;
    (void)c, (void)group;
    bool stores = !h->refusing && batch->entries.size;
    if (stores && log->line_count < HARNESS_LINES) {
        struct run_line *line = &log->lines[log->line_count++];
        *line = (struct run_line){.first = log->next,
                                  .ms = h->now_ms,
                                  .at = (uint32_t)log->data.size,
                                  .size = (uint32_t)batch->entries.size,
                                  .crc = (uint32_t)crc32(0, batch->entries.data, (uInt)batch->entries.size),
                                  .flags = (batch->flags & (APPEND_VALUED | APPEND_UNVALUED) ? RUN_FILTERED : 0) |
                                           (batch->flags & APPEND_UNVALUED ? RUN_UNVALUED : 0),
                                  .filter = {batch->filter[0], batch->filter[1]}};
        while (run_entry_next(&r, &e)) {
            line->entries++;
            line->messages += e.messages;
            line->flags |= e.packed ? RUN_PACKED : 0;
        }
        CHECK(!r.failed && line->entries);
        log->next += line->messages;
        buf_put_slice(&log->data, batch->entries);
        while (reader_left(&ids)) log->sequence = reader_le64(&ids);
    }
    if (!h->silent) session_confirm(h->session, 1, tag, stores);
    for (uint32_t i = 0; i < HARNESS_READERS; i++)
        if (h->readers[i].queue == batch->queue) fake_serve(h, i);
}

static inline void fake_read(void *self, struct backend_channel *c, const struct backend_reader *reader)
{
    struct harness *h = self;
    struct fake_log *log = fake_log_of(h, reader->queue);
    uint64_t last = log->line_count ? log->lines[log->line_count - 1].first : 0;
    uint64_t offset = reader->from == LOG_FIRST || reader->from == LOG_TIME     ? 0
                      : reader->from == LOG_LAST                                ? last
                      : reader->from == LOG_OFFSET && reader->value < log->next ? reader->value
                                                                                : log->next;
    struct fake_reader *fake = &h->readers[reader->id];
    (void)c;
    *fake = (struct fake_reader){.queue = reader->queue};
    while (fake->line < log->line_count && log->lines[fake->line].first + log->lines[fake->line].messages <= offset)
        fake->line++;
    fake_answer(h,
                &(struct backend_reply){.result.position.offset = offset,
                                        .result.position.not_before_ms = reader->from == LOG_TIME ? reader->value : 0});
}

static inline void fake_read_more(void *self, struct backend_channel *c, uint32_t id)
{
    struct harness *h = self;
    (void)c;
    h->readers[id].wants = true;
    fake_serve(h, id);
}

static inline void fake_read_end(void *self, struct backend_channel *c, uint32_t id)
{
    struct harness *h = self;
    (void)c;
    h->readers[id] = (struct fake_reader){0};
}

static inline void fake_recall(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t memory,
                               struct slice name)
{
    struct harness *h = self;
    uint64_t kept = memory == LOG_PRODUCER ? fake_log_of(h, queue)->sequence : fake_log_of(h, queue)->stored;
    (void)c, (void)group, (void)name;
    fake_answer(h, &(struct backend_reply){.code = kept ? REPLY_OK : REPLY_EMPTY, .result.stored.value = kept});
}

static inline void fake_store_offset(void *self, struct backend_channel *c, uint32_t group, uint64_t queue,
                                     struct slice name, uint64_t offset)
{
    (void)c, (void)group, (void)name;
    fake_log_of(self, queue)->stored = offset;
}

static inline bool fake_may_come(void *self, struct slice user, bool loopback)
{
    (void)self, (void)user;
    return loopback;
}

static inline enum auth_word fake_outside(void *self, struct slice question, struct slice *tags)
{
    (void)question;
    if (tags) *tags = slice_str("");
    return ((struct harness *)self)->outside;
}

static inline void fake_ask(void *self, struct backend_channel *c, struct slice question)
{
    (void)c;
    ((struct harness *)self)->asked = (char)question.data[0];
}

static inline void fake_join(void *self, struct backend_channel *c, uint32_t group, const struct command_join *member)
{
    struct harness *h = self;
    (void)c, (void)group;
    h->joined = *member;
    fake_answer(h, &(struct backend_reply){0});
}

static inline void fake_part(void *self, struct backend_channel *c, uint32_t group, uint32_t reader, bool stays)
{
    (void)c, (void)group;
    ((struct harness *)self)->left = (struct command_leave){reader, stays};
}

static inline void fake_count_reads(void *self, uint64_t stream, const struct backend_reads *reads)
{
    (void)self, (void)stream, (void)reads;
}

static inline void harness_init(struct harness *h)
{
    *h = (struct harness){.now_ms = 1000};
    h->topology = topology_create(4);
    h->auth = auth_create(h->topology, true);
    struct topology_result ignored;
    struct topology_command level = members_level_command(LEVEL_NOW),
                            tell = member_tell_command(1, slice_str("warren@test"), slice_str(""), slice_str(""),
                                                       slice_of(NULL, 0));
    tell.group = LEVEL_NOW;
    topology_apply(h->topology, ++h->topology_index, &tell, &ignored);
    topology_apply(h->topology, ++h->topology_index, &level, &ignored);
    h->settings = (struct session_settings){
        .heartbeat_s = 60,
        .handshake_timeout_ms = 10000,
        .product = "RabbitMQ",
        .version = "3.13.7",
        .cluster_name = "test",
        .node_name = "warren@test",
        .output_high_water = 1 << 20,
    };
    h->backend = (struct backend){
        .self = h,
        .count_reads = fake_count_reads,
        .topology = fake_topology,
        .login = fake_login,
        .admit = fake_admit,
        .logged_in = fake_logged_in,
        .auth = fake_auth,
        .random_bytes = fake_random,
        .count = fake_count,
        .entered = fake_entered,
        .refused = fake_refused,
        .channel_open = fake_channel_open,
        .channel_close = fake_channel_close,
        .leave = fake_leave,
        .change = fake_change,
        .refresh = fake_refresh,
        .topology_is_fresh = fake_is_fresh,
        .read = fake_read,
        .read_more = fake_read_more,
        .read_end = fake_read_end,
        .append = fake_append,
        .recall = fake_recall,
        .store_offset = fake_store_offset,
        .may_come = fake_may_come,
        .outside = fake_outside,
        .ask = fake_ask,
        .join = fake_join,
        .part = fake_part,
        .connection_token = fake_token,
    };
    h->session = stream_session_create(&h->settings, &h->stream, &h->backend, "10.0.0.9:40000 -> 10.0.0.1:5552", true,
                                       h->now_ms);
}

static inline void harness_close(struct harness *h)
{
    session_destroy(h->session);
    auth_destroy(h->auth);
    topology_destroy(h->topology);
    for (size_t i = 0; i < HARNESS_LOGS; i++) buf_close(&h->logs[i].data);
    buf_close(&h->input);
}

/* --- the client's side --- */

/* Offers what was said and not taken yet. */
static inline void harness_flush(struct harness *h)
{
    size_t used = session_input(h->session, h->input.data, h->input.size, h->now_ms);
    buf_consume(&h->input, used);
    session_turn_end(h->session, h->now_ms);
    if (session_output(h->session)->size) session_written(h->session, h->now_ms);
}

static inline void say(struct harness *h, struct stream_frame f)
{
    stream_frame_put(&h->input, &f);
    harness_flush(h);
}

/* With a correlation of its own. */
static inline void ask(struct harness *h, struct stream_frame f)
{
    f.correlation = ++h->correlation;
    say(h, f);
}

/* The next frame that the client gets; key 0: there is none. */
static inline struct stream_frame hears(struct harness *h)
{
    struct buf *out = session_output(h->session);
    struct stream_frame f = {0};
    size_t size;
    if (h->read == out->size) return f;
    if (stream_frame_cut(slice_of(out->data + h->read, out->size - h->read), 0, &size) != STREAM_PARSE_DONE) return f;
    CHECK(stream_frame_read(slice_of(out->data + h->read, size), &f) == STREAM_PARSE_DONE);
    h->read += size;
    return f;
}

#endif
