/* --logs: clients of the stream protocol, real bytes through a real session. Publishers have a reference, and after a lost
 * connection go on where the log says that they were, or repeat some. Readers go on where they were, by themselves or by
 * the offset that they stored. */
#include <stdio.h>

#include "node/protocols/stream/chunk.h"
#include "node/protocols/stream/frame.h"
#include "node/protocols/stream/message.h"
#include "node/protocols/stream/session.h"
#include "tests/sim/sim.h"
#include "tests/unit/node/protocols/stream/chunk_read.h"

enum {
    WINDOW = 32,    /* publishes without a confirm */
    AT_ONCE = 6,    /* in one frame */
    PADDING = 1500, /* bytes of a message: several runs come and go */
    PARTS = 3,      /* messages of a batch */
    BATCH_EACH = 8,
    CREDIT = 2,
    RETRY_MS = 40,
    STUCK_MS = 30000
};

/* Each step is a question; its answer leads to the next. */
enum step {
    OFFLINE,
    GREETING,
    MECHANISMS,
    LOGIN,
    TUNING,
    OPENING,
    CREATING,
    DECLARING,
    RECALLING,
    SUBSCRIBING,
    RUNNING
};

struct log_client {
    struct world *w;
    struct log_book *book;
    unsigned number, log;
    bool reader, faithful; /* faithful: begins nowhere but where it was */
    char name[8], log_name[8];
    uint8_t node;
    uint16_t shard;
    enum step step;
    uint64_t retry_ms, progress_ms;
    uint32_t correlation;
    struct broker_connection *connection;
    struct backend backend;
    struct session *session;
    struct buf input;
    bool finishing;
    /* publisher */
    uint64_t next, last; /* ids: the next to be sent, the highest that ever was */
    uint64_t known; /* the log had this one when the connection began: what is not above is dropped, and confirmed */
    unsigned open;
    /* reader */
    uint64_t offset;  /* it wants next */
    bool placed;      /* else the first message says where it is */
    uint16_t owed;    /* credit */
    uint64_t *stored; /* every offset that it ever stored */
    size_t stored_count, stored_capacity;
};

struct log_client *log_client_create(struct world *w, unsigned number)
{
    struct log_client *c = mem_zalloc(sizeof *c);
    c->w = w;
    c->number = number;
    c->log = number % SIM_LOGS;
    c->book = w->log_books[c->log];
    c->reader = number >= SIM_LOG_PUBLISHERS;
    c->faithful = c->reader && number < SIM_LOG_PUBLISHERS + SIM_LOGS;
    c->placed = true;
    c->next = 1;
    snprintf(c->name, sizeof c->name, "c%u", number);
    snprintf(c->log_name, sizeof c->log_name, SIM_LOG_NAME, c->log);
    return c;
}

/* --- connections --- */

static void say(struct log_client *c, struct stream_frame f)
{
    f.correlation = ++c->correlation;
    stream_frame_put(&c->input, &f);
}

static void hang_up(struct log_client *c)
{
    if (!c->node) return;
    world_say(c->w, "%s of log %u leaves node %u", c->name, c->log, c->node);
    session_abandon(c->session);
    session_destroy(c->session);
    broker_connection_close(c->connection);
    c->session = NULL;
    c->node = 0;
    c->step = OFFLINE;
    c->open = 0;
    c->owed = 0;
    buf_clear(&c->input);
    c->retry_ms = c->w->now_ms + RETRY_MS + random_below(&c->w->random, RETRY_MS);
}

void log_client_node_gone(struct log_client *c, uint8_t node)
{
    if (c->node == node) hang_up(c);
}

static void touched(void *arg)
{
    (void)arg;
}

/* Planted bug: the broker does not hear who publishes. `self` is its connection. */
static void append_of_nobody(void *self, struct backend_channel *channel, uint32_t group,
                             const struct command_append *batch, uint64_t tag)
{
    struct command_append nobodys = *batch;
    nobodys.flags &= (uint8_t)~APPEND_PRODUCER;
    broker_connection_backend(self)->append(self, channel, group, &nobodys, tag);
}

/* The stream protocol has no timestamps, so they are added on the way to the broker. The producer is "c" and a number. */
static void append_stamped(void *self, struct backend_channel *channel, uint32_t group,
                           const struct command_append *batch, uint64_t tag)
{
    struct command_append stamped = *batch;
    struct reader ids = reader_of(batch->ids);
    stamped.flags |= APPEND_STAMPED;
    stamped.stamp_ms = log_book_stamp_ms((unsigned)(batch->producer.data[1] - '0') % SIM_LOGS, reader_le64(&ids));
    broker_connection_backend(self)->append(self, channel, group, &stamped, tag);
}

/* Planted bug: a reader that comes back misses a message. */
static void read_behind(void *self, struct backend_channel *channel, const struct backend_reader *reader)
{
    struct backend_reader behind = *reader;
    behind.value += reader->from == LOG_OFFSET && reader->value;
    broker_connection_backend(self)->read(self, channel, &behind);
}

static void dial(struct log_client *c)
{
    static const struct stream_settings settings = {0};
    uint8_t node = (uint8_t)(1 + random_below(&c->w->random, c->w->node_count));
    struct sim_node *n = c->w->nodes[node];
    if (!node_serves(n)) return;
    c->node = node;
    c->shard = n->shard_count > 1 ? (uint16_t)random_below(&c->w->random, n->shard_count) : 0;
    c->connection = broker_connection_open(engine_broker(n->shards[c->shard].engine));
    c->backend = *broker_connection_backend(c->connection);
    if (log_book_has_stamps(c->book)) c->backend.append = append_stamped;
    if (c->w->options.bugs.forget_references) c->backend.append = append_of_nobody;
    if (c->w->options.bugs.skip_on_return) c->backend.read = read_behind;
    c->session = stream_session_create(&c->w->session, &settings, &c->backend, "10.0.0.9:1 -> 10.0.0.1:5552", true,
                                       c->w->now_ms);
    broker_connection_attach(c->connection, c->session, touched, c);
    c->step = GREETING;
    c->progress_ms = c->w->now_ms;
    world_say(c->w, "%s of log %u dials node %u", c->name, c->log, node);
    say(c, (struct stream_frame){.key = STREAM_PEER_PROPERTIES});
}

/* --- what it publishes --- */

/* "publisher id part", and some more bytes. */
static void put_message(struct log_client *c, struct buf *b, uint64_t id, unsigned part)
{
    char text[48];
    int size = snprintf(text, sizeof text, "%u %llu %u", c->number + 1, (unsigned long long)id, part) + 1;
    size_t more = random_below(&c->w->random, PADDING);
    buf_put_be32(b, (uint32_t)(size + more));
    buf_put(b, text, (size_t)size);
    memset(buf_reserve(b, more), 0, more);
    b->size += more;
}

/* Some are a batch of their own. */
static void put_entry(struct log_client *c, struct buf *b, uint64_t id)
{
    struct buf batch = {0};
    buf_put_be64(b, id);
    if (id % BATCH_EACH) {
        put_message(c, b, id, 1);
        return;
    }
    for (unsigned part = 1; part <= PARTS; part++) put_message(c, &batch, id, part);
    buf_put_u8(b, 0x80);
    buf_put_be16(b, PARTS);
    buf_put_be32(b, (uint32_t)batch.size);
    buf_put_be32(b, (uint32_t)batch.size);
    buf_put_slice(b, buf_slice(&batch));
    buf_close(&batch);
}

static void publish_some(struct log_client *c)
{
    bool repeats = c->next <= c->last;
    if (c->open + AT_ONCE > WINDOW || (!repeats && (c->finishing || !random_percent(&c->w->random, 1)))) return;
    struct buf messages = {0};
    uint32_t count = 1 + (uint32_t)random_below(&c->w->random, AT_ONCE);
    if (c->finishing && count > c->last - c->next + 1) count = (uint32_t)(c->last - c->next + 1);
    for (uint32_t i = 0; i < count; i++) put_entry(c, &messages, c->next++);
    if (c->next > c->last) c->last = c->next - 1;
    c->open += count;
    say(c, (struct stream_frame){.key = STREAM_PUBLISH, .count = count, .bytes = buf_slice(&messages)});
    buf_close(&messages);
}

static void confirmed(struct log_client *c, const struct stream_frame *f)
{
    struct reader r = reader_of(f->list.items);
    struct stream_item id;
    while (stream_item_next(&r, STREAM_NUMBERS, &id)) {
        if (!c->open || id.number >= c->next)
            world_fail(c->w, "%s gets a confirm for %llu, which it has not published", c->name,
                       (unsigned long long)id.number);
        if (id.number > c->known) log_book_confirmed(c->book, (uint8_t)(c->number + 1), id.number);
        c->open--;
    }
}

static void goes_on_publishing(struct log_client *c, uint64_t known)
{
    uint64_t least = log_book_last_confirmed(c->book, (uint8_t)(c->number + 1));
    if (known < least || known > c->last)
        world_fail(c->w, "%s had %llu confirmed and sent %llu, and the log knows of %llu", c->name,
                   (unsigned long long)least, (unsigned long long)c->last, (unsigned long long)known);
    uint64_t again = random_percent(&c->w->random, 50) ? random_below(&c->w->random, 10) : 0;
    c->known = known;
    c->next = known > again ? known - again + 1 : 1;
}

/* --- what it reads --- */

static void store_offset(struct log_client *c)
{
    c->stored = mem_grow(c->stored, &c->stored_capacity, c->stored_count + 1, sizeof *c->stored);
    c->stored[c->stored_count++] = c->offset - 1;
    say(c, (struct stream_frame){.key = STREAM_STORE_OFFSET,
                                 .text = slice_str(c->name),
                                 .stream = slice_str(c->log_name),
                                 .number = c->offset - 1});
}

static void read_message(struct log_client *c, struct slice bytes)
{
    unsigned publisher, part;
    unsigned long long id;
    if (!bytes.data || !memchr(bytes.data, 0, bytes.size) ||
        sscanf((const char *)bytes.data, "%u %llu %u", &publisher, &id, &part) != 3 || publisher > SIM_LOG_PUBLISHERS)
        world_fail(c->w, "%s reads at %llu what nobody has published", c->name, (unsigned long long)c->offset);
    else log_book_read(c->book, c->offset, (uint8_t)publisher, id, (uint8_t)part);
    c->offset++;
}

static void delivered(struct log_client *c, const struct stream_frame *f)
{
    struct stream_chunk chunk;
    struct slice entries;
    struct stream_message m;
    if (!stream_chunk_read(f->bytes, &chunk, &entries)) {
        world_fail(c->w, "%s gets a damaged chunk", c->name);
        return;
    }
    log_book_look(c->book);
    if (c->placed && chunk.offset != c->offset &&
        (chunk.offset < c->offset || !log_book_may_skip(c->book, c->offset, chunk.offset)))
        world_fail(c->w, "%s of log %u wants %llu and gets %llu", c->name, c->log, (unsigned long long)c->offset,
                   (unsigned long long)chunk.offset);
    c->offset = chunk.offset;
    c->placed = true;
    c->owed++;
    struct reader r = reader_of(entries);
    while (stream_entry_next(&r, &m) && !c->w->failed) {
        struct reader batch = reader_of(m.bytes);
        if (!m.batch) read_message(c, m.bytes);
        while (m.batch && reader_left(&batch)) read_message(c, reader_bytes(&batch, reader_be32(&batch)));
    }
    if (c->offset != chunk.offset + chunk.messages) world_fail(c->w, "%s gets a chunk that counts wrongly", c->name);
    for (uint64_t at = chunk.offset; at < c->offset && !c->w->failed; at++) log_book_read_stamp(c->book, at, chunk.ms);
    if (random_percent(&c->w->random, 10)) store_offset(c);
}

/* `stored`: what the log says, if it says anything. */
static void subscribe(struct log_client *c, const uint64_t *stored)
{
    bool known = !stored;
    for (size_t i = 0; stored && i < c->stored_count; i++) known |= c->stored[i] == *stored;
    if (!known) world_fail(c->w, "%s finds an offset that it never stored: %llu", c->name, (unsigned long long)*stored);
    struct stream_offset from = {.type = STREAM_OFFSET_AT, .value = c->offset};
    bool anew = !c->faithful && random_percent(&c->w->random, 60);
    if (anew) {
        c->placed = stored || random_percent(&c->w->random, 50);
        c->offset = stored ? *stored + 1 : 0;
        from.value = c->offset;
        if (!stored) from.type = c->placed ? STREAM_OFFSET_FIRST : STREAM_OFFSET_NEXT;
    } else if (!c->placed) {
        from.type = STREAM_OFFSET_LAST;
    }
    say(c, (struct stream_frame){
               .key = STREAM_SUBSCRIBE, .stream = slice_str(c->log_name), .offset = from, .credit = CREDIT});
}

/* --- what it hears --- */

static void create(struct log_client *c)
{
    struct buf pairs = {0};
    struct stream_item kept = {.text = slice_str(c->log ? "max-length-bytes" : "max-age"),
                               .value = slice_str(c->log ? "300000" : "3s")};
    stream_item_put(&pairs, STREAM_PAIRS, &kept);
    say(c, (struct stream_frame){
               .key = STREAM_CREATE, .stream = slice_str(c->log_name), .properties = {1, buf_slice(&pairs)}});
    buf_close(&pairs);
}

static bool is_fine(const struct stream_frame *f)
{
    return f->code == STREAM_OK || (f->key == STREAM_CREATE && f->code == STREAM_EXISTS) ||
           (f->key == STREAM_QUERY_OFFSET && f->code == STREAM_NO_OFFSET);
}

/* The answer to the question of this step. */
static void go_on(struct log_client *c, const struct stream_frame *f)
{
    struct stream_frame next = {.stream = slice_str(c->log_name), .text = slice_str(c->name)};
    switch (c->step) {
    case GREETING:
        say(c, (struct stream_frame){.key = STREAM_SASL_HANDSHAKE});
        break;
    case MECHANISMS:
        say(c, (struct stream_frame){.key = STREAM_SASL_AUTHENTICATE,
                                     .text = slice_str("PLAIN"),
                                     .bytes = slice_of("\0guest\0guest", 12)});
        break;
    case LOGIN:
        break; /* the server says the next word */
    case TUNING:
        say(c, (struct stream_frame){.key = STREAM_TUNE, .answer = true});
        say(c, (struct stream_frame){.key = STREAM_OPEN, .text = slice_str("/")});
        break;
    case OPENING:
        create(c);
        break;
    case CREATING:
        next.key = c->reader ? STREAM_QUERY_OFFSET : STREAM_DECLARE_PUBLISHER;
        if (c->reader) c->step = DECLARING; /* has none */
        say(c, next);
        break;
    case DECLARING:
        next.key = STREAM_QUERY_PUBLISHER_SEQUENCE;
        say(c, next);
        break;
    case RECALLING:
        if (c->reader) subscribe(c, f->code == STREAM_OK ? &f->number : NULL);
        else c->step = SUBSCRIBING, goes_on_publishing(c, f->number);
        break;
    default:
        break;
    }
    c->step++;
}

/* False: the connection is over. */
static bool hear(struct log_client *c, const struct stream_frame *f)
{
    c->progress_ms = c->w->now_ms;
    if (f->key == STREAM_PUBLISH_CONFIRM) confirmed(c, f);
    else if (f->key == STREAM_DELIVER) delivered(c, f);
    else if (f->key == STREAM_TUNE || (f->answer && is_fine(f))) go_on(c, f);
    else {
        world_say(c->w, "%s hears %s with code %u", c->name, stream_key_name(f->key), f->code);
        if (c->w->options.calm && c->w->now_ms > c->w->groups_from_ms)
            world_fail(c->w, "%s hears %s with code %u while nothing is wrong", c->name, stream_key_name(f->key),
                       f->code);
        return false;
    }
    return true;
}

static void listen(struct log_client *c)
{
    struct buf received = {0}, *out = &received; /* A large frame comes in pieces. */
    for (struct buf *piece; (piece = session_output(c->session))->size; buf_clear(piece))
        buf_put_slice(out, buf_slice(piece));
    size_t used = 0, size;
    bool goes_on = true;
    struct stream_frame f;
    while (goes_on && stream_frame_cut(slice_of(out->data + used, out->size - used), 0, &size) == STREAM_PARSE_DONE) {
        CHECK(stream_frame_read(slice_of(out->data + used, size), &f) == STREAM_PARSE_DONE);
        used += size;
        goes_on = hear(c, &f);
    }
    buf_close(out);
    if (used) {
        session_written(c->session, c->w->now_ms);
        session_drained(c->session, c->w->now_ms);
        broker_connection_drained(c->connection);
    }
    if (!goes_on || session_state(c->session) != SESSION_OPEN) hang_up(c);
}

void log_client_tick(struct log_client *c)
{
    if (!c->node) {
        if (c->w->now_ms >= c->retry_ms) dial(c);
        return;
    }
    if (!node_alive(c->w->nodes[c->node])) return; /* it hangs */
    if (!node_group(c->w->nodes[c->node], 0)) {    /* the cluster has let it go, and a real process would end */
        hang_up(c);
        return;
    }
    if (c->step == RUNNING && !c->reader) publish_some(c);
    if (c->step == RUNNING && c->owed && (c->finishing || random_percent(&c->w->random, 20))) {
        stream_frame_put(&c->input, &(struct stream_frame){.key = STREAM_CREDIT, .credit = c->owed});
        c->owed = 0;
    }
    size_t taken = session_input(c->session, c->input.data, c->input.size, c->w->now_ms);
    buf_consume(&c->input, taken);
    if (session_deadline_ms(c->session) <= c->w->now_ms) session_tick(c->session, c->w->now_ms);
    session_turn_end(c->session, c->w->now_ms);
    listen(c);
    bool impatient = !c->finishing && !c->w->options.calm && !random_below(&c->w->random, 3000);
    bool stuck = c->node && c->step < RUNNING && c->w->now_ms > c->progress_ms + STUCK_MS;
    if (impatient || stuck) hang_up(c);
}

void log_client_turn_end(struct log_client *c, const struct sim_shard *s)
{
    if (c->node == s->node->id && c->shard == s->id) session_turn_end(c->session, c->w->now_ms);
}

void log_client_finish(struct log_client *c)
{
    c->finishing = true;
}

bool log_client_content(const struct log_client *c)
{
    if (!c->node || c->step != RUNNING) return false;
    if (!c->reader) return !c->open && c->next > c->last;
    log_book_look(c->book);
    return !c->placed || log_book_is_read(c->book, c->offset);
}

void log_client_destroy(struct log_client *c)
{
    if (c->node) hang_up(c);
    buf_close(&c->input);
    mem_free(c->stored);
    mem_free(c);
}
