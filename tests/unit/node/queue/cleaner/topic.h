/* A compacted stream on two replicas, with a cleaner and a model. The follower can crash and replay its log. */
#ifndef WARREN_TESTS_UNIT_NODE_QUEUE_CLEANER_TOPIC_H
#define WARREN_TESTS_UNIT_NODE_QUEUE_CLEANER_TOPIC_H

#include "base/hash.h"
#include "node/formats/kafka/batch.h"
#include "node/queue/cleaner/pass.h"
#include "node/queue/content/kafka_convert.h"
#include "node/queue/content/log_line.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/partition_command.h"
#include "replication/store/transfer.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { STREAM = 3, NO_KEY = -1, KEYS_MAX = 4096, SEGMENT_MS = 1000, TOMBSTONE_MS = 10000, VALUE_BYTES = 100 };
enum form { AS_KAFKA, AS_KAFKA_COMPRESSED, AS_APPEND_TIME, AS_ENTRIES, AS_SUB_BATCH, AS_COMPRESSED_SUB_BATCH, FORMS };

struct record {
    int key;
    bool is_tombstone;
    /* publish_records() sets these. */
    enum form form;
    uint64_t offset, stored_ms;
    bool is_present; /* at the last check */
};

struct logged {
    struct blob *chunk;
    uint64_t now_ms;
};

struct topic {
    struct bench *leader, *follower;
    struct queue_settings settings;
    struct record *records;
    size_t count, capacity;
    struct logged *log; /* since the follower's checkpoint */
    size_t logged, log_capacity;
    struct cleaner_pass *pass;
    size_t memory_bytes;
    bool saves_space;
    bool is_follower_down; /* It gets no entries. */
    uint64_t written_bytes; /* by the cleaner */
};

static inline void run_jobs(struct bench *b)
{
    runs_turn(b->store, b->now_ms);
    while (jobs_pending(b->reads) || jobs_pending(b->jobs)) jobs_step(jobs_pending(b->reads) ? b->reads : b->jobs);
}

/* Applies the chunk on both replicas, and takes over its reference. */
static inline void commit(struct topic *t, struct blob *chunk)
{
    if (t->is_follower_down) {
        bench_apply(t->leader, chunk);
        run_jobs(t->leader);
        return;
    }
    t->log = mem_grow(t->log, &t->log_capacity, t->logged + 1, sizeof *t->log);
    t->log[t->logged++] = (struct logged){blob_ref(chunk), t->leader->now_ms};
    t->follower->now_ms = t->leader->now_ms;
    bench_apply(t->leader, blob_ref(chunk));
    bench_apply(t->follower, chunk);
    run_jobs(t->leader);
    run_jobs(t->follower);
}

static inline void commit_port(struct topic *t)
{
    t->leader->sent[1] += t->leader->writer.count;
    commit(t, chunk_writer_finish(&t->leader->writer, 0));
}

static inline void apply_settings(struct topic *t)
{
    command_configure_encode(begin(t->leader, 1), &(struct command_configure){STREAM, t->settings});
    commit_port(t);
}

static inline void wait_ms(struct topic *t, uint64_t ms)
{
    t->leader->now_ms += ms;
    command_empty_encode(begin(t->leader, 1), COMMAND_RECEIPT);
    commit_port(t);
}

static inline void forget_log(struct topic *t)
{
    while (t->logged) blob_unref(t->log[--t->logged].chunk);
}

static inline void checkpoint_follower(struct topic *t)
{
    checkpoint(t->follower);
    run_jobs(t->follower);
    forget_log(t);
}

static inline struct topic *topic_create(void)
{
    struct topic *t = mem_zalloc(sizeof *t);
    *t = (struct topic){bench_create(), bench_create(), plain_settings(), .memory_bytes = 1 << 20};
    command_sync_encode(begin_system(t->leader),
                        &(struct command_sync){.resume = true, .version_1 = true, .version_1_1 = true});
    commit(t, chunk_writer_finish(&t->leader->writer, 0));
    t->settings.is_log = true;
    t->settings.log_age_ms = QUEUE_NO_LIMIT;
    t->settings.log_run_bytes = 64 << 10;
    t->settings.log_run_ms = SEGMENT_MS;
    t->settings.compaction = (struct compaction_settings){COMPACTION_ONLY, TOMBSTONE_MS, .dirty_ratio = QUEUE_NO_LIMIT};
    apply_settings(t);
    checkpoint_follower(t);
    return t;
}

static inline void abandon_pass(struct topic *t)
{
    if (t->pass) cleaner_pass_destroy(t->pass);
    t->pass = NULL;
}

static inline void topic_destroy(struct topic *t)
{
    abandon_pass(t);
    forget_log(t);
    bench_destroy(t->leader);
    bench_destroy(t->follower);
    mem_free(t->records);
    mem_free(t->log);
    mem_free(t);
}

static inline struct compaction_view view_of(const struct bench *b)
{
    struct compaction_view view;
    assert_true(queue_machine_compaction(b->queues, STREAM, &view));
    return view;
}

/* --- Publishing --- */

/* The value and the timestamp follow from the offset. */
static inline int64_t timestamp_of(const struct record *r)
{
    return r->form == AS_APPEND_TIME ? (int64_t)r->stored_ms : (int64_t)(hash_u64(r->offset / 4) >> 31);
}

static inline struct kafka_record record_of(const struct record *r, uint64_t value[static VALUE_BYTES])
{
    for (size_t i = 0; i <= VALUE_BYTES / sizeof *value; i++) value[i] = hash_u64(r->offset + (i << 56));
    return (struct kafka_record){.timestamp = timestamp_of(r),
                                 .key = r->key == NO_KEY ? (struct slice){0} : slice_of(&r->key, sizeof r->key),
                                 .value = r->is_tombstone ? (struct slice){0} : slice_of(value, VALUE_BYTES)};
}

static inline void pack(struct buf *entries, uint32_t count, bool compresses)
{
    struct buf plain = *entries, compressed = {0};
    if (compresses) kafka_compress(KAFKA_LZ4, buf_slice(&plain), &compressed);
    struct slice payload = buf_slice(compresses ? &compressed : &plain);
    *entries = (struct buf){0};
    buf_put_u8(entries, compresses ? 0x80 | KAFKA_LZ4 << 4 : 0x80);
    buf_put_be16(entries, (uint16_t)count);
    buf_put_be32(entries, (uint32_t)plain.size);
    buf_put_be32(entries, (uint32_t)payload.size);
    buf_put_slice(entries, payload);
    buf_close(&plain);
    buf_close(&compressed);
}

static inline bool has_original(const struct record *r)
{
    return r->form == AS_ENTRIES && r->key == NO_KEY;
}

static inline void publish_records(struct topic *t, enum form form, const struct record *records, uint32_t count)
{
    struct buf out = {0}, originals = {0};
    struct kafka_batch_builder builder = {0};
    uint64_t value[VALUE_BYTES], next = queue_machine_append_offset(t->leader->queues, STREAM);
    bool is_kafka = form < AS_ENTRIES;
    if (is_kafka) kafka_batch_begin(&builder, &out, 0);
    t->records = mem_grow(t->records, &t->capacity, t->count + count, sizeof *t->records);
    for (uint32_t i = 0; i < count; i++) {
        struct record *r = &t->records[t->count++];
        *r = (struct record){records[i].key, records[i].is_tombstone, form, next + i, t->leader->now_ms};
        struct kafka_record record = record_of(r, value);
        size_t at = out.size;
        if (is_kafka) {
            kafka_batch_add(&builder, &record);
            continue;
        }
        buf_put_be32(&out, 0);
        kafka_record_put_message(&out, &record);
        buf_set_be32(&out, at, (uint32_t)(out.size - at - RUN_ENTRY_HEAD));
        if (has_original(r)) buf_put_varint(&originals, i);
        if (has_original(r)) buf_put_counted(&originals, slice_of("\0\0", 2));
    }
    if (form == AS_KAFKA_COMPRESSED) builder.batch.attributes = KAFKA_SNAPPY;
    if (form == AS_APPEND_TIME) builder.batch.attributes = KAFKA_BATCH_LOG_APPEND_TIME;
    if (is_kafka) kafka_batch_end(&builder);
    if (form >= AS_SUB_BATCH) pack(&out, count, form == AS_COMPRESSED_SUB_BATCH);
    size_t size = out.size;
    buf_put_slice(&out, buf_slice(&originals));
    command_append_encode(begin(t->leader, 1), &(struct command_append){.queue = STREAM,
                                                                        .flags = is_kafka ? APPEND_KAFKA : 0,
                                                                        .record_ms = (uint64_t)builder.batch.max_timestamp,
                                                                        .entries = slice_of(out.data, size),
                                                                        .originals = buf_slice(&originals)});
    commit_port(t);
    buf_close(&out);
    buf_close(&originals);
}

static inline void put_value(struct topic *t, int key)
{
    publish_records(t, AS_KAFKA, &(struct record){key}, 1);
}

static inline void put_tombstone(struct topic *t, int key)
{
    publish_records(t, AS_KAFKA, &(struct record){key, true}, 1);
}

static inline void delete_before(struct topic *t, uint64_t offset)
{
    struct command_partition trim = {PARTITION_TRIM, STREAM, t->leader->sent[1], offset};
    command_partition_encode(begin(t->leader, 1), &trim);
    commit_port(t);
}

/* --- Cleaning --- */

static inline void ignore_wake(void *arg)
{
    (void)arg;
}

/* Takes one step, in a new pass if one is due. Returns CLEANER_DONE if there is nothing to do. */
static inline enum cleaner_state step_cleaner(struct topic *t)
{
    struct bench *b = t->leader;
    struct blob *chunk = NULL;
    uint64_t again_ms;
    if (!t->pass && !queue_machine_compaction_due(b->queues, 0, b->now_ms, &again_ms)) return CLEANER_DONE;
    if (!t->pass)
        t->pass = cleaner_pass_create(
            &(struct cleaner_pass_params){b->queues, STREAM, t->memory_bytes, b->index, t->saves_space, ignore_wake});
    enum cleaner_state state = cleaner_pass_step(t->pass, &chunk);
    if (state == CLEANER_PROPOSES) t->written_bytes += chunk->size;
    if (state == CLEANER_PROPOSES) commit(t, chunk);
    else if (state == CLEANER_WAITS) run_jobs(b);
    else abandon_pass(t);
    return state == CLEANER_DONE ? CLEANER_WAITS : state;
}

static inline void clean(struct topic *t)
{
    enum { STEPS_MAX = 1000000 };
    enum cleaner_state state;
    for (unsigned i = 0; (state = step_cleaner(t)) != CLEANER_DONE; i++)
        assert_true(state != CLEANER_FAILED && i < STEPS_MAX);
}

/* --- Checking --- */

static inline void keep_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

static inline void check_message(const struct record *r, const struct log_message *m, const struct run_line *line)
{
    uint64_t value[VALUE_BYTES];
    struct kafka_record expected = record_of(r, value);
    struct buf bytes = {0};
    kafka_record_put_message(&bytes, &expected);
    assert_int_equal(m->offset, r->offset);
    assert_true(slice_equal(m->bytes, buf_slice(&bytes)));
    assert_int_equal(m->original.size, has_original(r) ? 2 : 0);
    assert_int_equal(m->record != NULL, r->form < AS_ENTRIES);
    assert_true(m->record ? line->ms >= r->stored_ms : line->ms == r->stored_ms);
    assert_true(!m->record || (uint64_t)expected.timestamp <= line->filter[0]);
    buf_close(&bytes);
}

/* Sets `is_present`, and returns the number of messages. */
static inline uint64_t read_all(struct topic *t, struct bench *b)
{
    const struct segment_list *segments = view_of(b).segments;
    struct record *r = t->records;
    uint64_t count = 0, first = segment_list_first(segments);
    for (size_t i = 0; i < t->count; i++) t->records[i].is_present = false;
    for (uint64_t offset = first; offset < segments->next;) {
        struct part bytes = {0};
        struct run_piece piece = {0};
        offset = offset_gaps_skip(&segments->gaps, offset);
        run_fetch(queue_machine_run(b->queues, STREAM, offset), &(struct run_want){offset, .bytes = 1 << 20}, keep_piece,
                  &bytes);
        bench_run_reads(b);
        assert_true(bytes.blob && run_piece_open(bytes, &piece));
        for (uint32_t i = 0; i < piece.lines; i++) {
            struct run_line line = run_piece_line(&piece, i);
            struct log_line_reader reader;
            assert_true(line.first == offset || (offset == first && line.first < first));
            log_line_open(&reader, &piece, &line);
            for (struct log_message m; log_line_next(&reader, &m);) {
                if (m.offset < first) continue;
                while (r->offset < m.offset) r++;
                check_message(r, &m, &line);
                r++->is_present = true;
                count++;
            }
            log_line_close(&reader);
            offset = line.first + line.messages;
        }
        blob_unref(bytes.blob);
    }
    return count;
}

/* A message may be missing if a later one has its key, or if it is an old tombstone with no value left before it. */
static inline uint64_t check_topic(struct topic *t)
{
    enum { UNSEEN, SEEN, DELETED };
    uint8_t keys[KEYS_MAX] = {0};
    struct compaction_view view = view_of(t->leader);
    uint64_t count = read_all(t, t->follower), first = segment_list_first(view.segments);
    assert_int_equal(read_all(t, t->leader), count);
    assert_int_equal(digest(t->leader), digest(t->follower));
    if (view.is_miscounted) assert_true(stat_of(t->leader, STREAM).ready >= count);
    else assert_int_equal(stat_of(t->leader, STREAM).ready, count);
    for (size_t i = t->count; i-- && t->records[i].offset >= first;) {
        const struct record *r = &t->records[i];
        if (r->key == NO_KEY || i + 1 == t->count) assert_true(r->is_present);
        if (r->key == NO_KEY) continue;
        if (r->is_present) assert_int_not_equal(keys[r->key], DELETED);
        else assert_true(r->stored_ms + (uint64_t)t->settings.compaction.min_lag_ms <= t->leader->now_ms);
        if (keys[r->key] != UNSEEN) continue;
        if (!r->is_present) assert_true(r->is_tombstone && r->stored_ms + TOMBSTONE_MS <= t->leader->now_ms);
        keys[r->key] = r->is_present ? SEEN : DELETED;
    }
    return count;
}

/* The follower returns to its checkpoint, which must have all its segments unless retention has deleted some. */
static inline void crash_follower(struct topic *t, bool is_whole)
{
    struct bench *b = t->follower;
    bench_close(b);
    bench_open(b);
    bench_restore(b);
    if (is_whole) read_all(t, b);
    b->index -= t->logged;
    for (size_t i = 0; i < t->logged; i++) {
        b->now_ms = t->log[i].now_ms;
        bench_apply(b, blob_ref(t->log[i].chunk));
    }
    run_jobs(b);
}

static inline void expect_success(void *arg, const struct err *err)
{
    (void)arg;
    if (err) fail_msg("%s", err->text);
}

static inline void pass_range(void *sink, struct transfer_range range, struct blob *bytes, const struct err *err)
{
    expect_success(NULL, err);
    transfer_sink_write(sink, range, slice_of(bytes->data, bytes->size), expect_success, NULL);
    blob_unref(bytes);
}

/* The follower returns, and gets a snapshot instead of the entries that it has missed. */
static inline void send_snapshot(struct topic *t)
{
    struct bench *b = t->follower;
    struct transfer_sink *sink;
    checkpoint(t->leader);
    struct transfer_source *source = transfer_source_open(t->leader->store);
    assert_int_equal(transfer_sink_open(&sink, b->store, transfer_source_manifest(source), NULL), 0);
    for (struct transfer_range range; transfer_sink_next(sink, &range);) {
        transfer_source_read(source, range, pass_range, sink);
        run_jobs(t->leader);
        run_jobs(b);
    }
    transfer_sink_finish(sink, expect_success, NULL);
    run_jobs(b);
    transfer_sink_close(sink);
    store_install(b->store);
    bench_restore(b);
    transfer_source_close(source);
    run_jobs(b);
    b->index = t->leader->index;
    t->is_follower_down = false;
    forget_log(t);
}

#endif
