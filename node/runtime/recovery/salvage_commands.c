/* Chooses the commands that are applied behind a gap in a log.
 *
 * An acknowledgement names a delivery by its number, which means another message once a publish is missing. The same
 * holds for most other commands that remove something. A queue group therefore keeps only the commands that add messages,
 * and those without which the consumers of MQTT and of streams would miss them. */
#include "base/mem.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/kafka_group_command.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/mqtt_command.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/topology_sync.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/port/port.h"
#include "node/runtime/recovery/salvage_evidence.h"
#include "node/runtime/recovery/salvage_kafka.h"
#include "router/members.h"
#include "router/queue_arguments.h"

/* --- reading the remains --- */

/* A large chunk that has lost a fragment must not be completed with those of another. */
static void visit_chunks(const struct log_remains *remains, size_t at, struct buf *fragments,
                         void (*visit)(void *arg, struct slice chunk), void *arg)
{
    const struct entry *e = remains->entries[at];
    struct entry_cursor cursor;
    struct entry_piece piece;
    if (at && remains->entries[at - 1]->index + 1 != e->index) buf_clear(fragments);
    if (e->type != ENTRY_COMMAND) return;
    if (entry_piece_read(e, &piece)) {
        if (piece.first) buf_clear(fragments);
        if (piece.first || fragments->size) buf_put_slice(fragments, part_slice(piece.bytes));
        if (fragments->size == piece.chunk_size) visit(arg, buf_slice(fragments));
    } else if (!entry_cursor_init(&cursor, e)) {
        for (struct part chunk; entry_cursor_next(&cursor, &chunk);) visit(arg, part_slice(chunk));
    }
}

struct command_visitor {
    void (*visit)(void *arg, const struct command *c);
    void *arg;
};

static void visit_commands(void *arg, struct slice bytes)
{
    const struct command_visitor *v = arg;
    struct chunk chunk;
    struct chunk_cursor cursor;
    if (!chunk_decode(bytes, &chunk)) return;
    chunk_cursor_init(&cursor, &chunk);
    for (struct command c; chunk_cursor_next(&cursor, &c);) v->visit(v->arg, &c);
}

void salvage_visit_chunks(const struct log_remains *remains, void (*visit)(void *arg, struct slice chunk), void *arg)
{
    struct buf fragments = {0};
    for (size_t at = 0; at < remains->count; at++) visit_chunks(remains, at, &fragments, visit, arg);
    buf_close(&fragments);
}

void salvage_visit_commands(const struct log_remains *remains, void (*visit)(void *arg, const struct command *c),
                            void *arg)
{
    salvage_visit_chunks(remains, visit_commands, &(struct command_visitor){visit, arg});
}

/* --- the filters --- */

struct filtering {
    struct salvage *salvage;
    enum salvage_filter filter;
    struct publish_origin origin;
    struct buf *chunks;
};

void salvage_finish_chunk(struct chunk_writer *w, struct buf *chunks)
{
    if (!chunk_writer_empty(w)) {
        struct blob *blob = chunk_writer_finish(w, 0);
        buf_put(chunks, blob->data, blob->size);
        blob_unref(blob);
    }
    chunk_writer_close(w);
}

static void copy_command(struct chunk_writer *w, const struct command *c)
{
    chunk_writer_begin_command(w, c->number, c->type, c->payload.size);
    buf_put_slice(&w->bytes, c->payload);
}

/* The sender that wanted to be told the outcome has had its answer, and this one may differ. */
static void filter_half(const struct filtering *f, struct chunk_writer *w, struct command_enqueue *c)
{
    struct content content;
    if (!content_decode(c->content, &content)) return;
    c->marks.half.verb = salvage_choose_half_verb(f->salvage, c);
    c->marks.half.tell = false;
    if (c->marks.half.verb)
        command_enqueue_marked_encode(w, 0, c->flags, c->priority, c->ttl_ms, NULL, 0, &c->marks, &content);
}

static void filter_enqueue(const struct filtering *f, struct chunk_writer *w, const struct command *c)
{
    struct command_enqueue enqueue;
    if (!command_enqueue_decode(c->payload, &enqueue)) return;
    if ((enqueue.flags & ENQUEUE_MARKED) && enqueue.marks.half.verb) {
        filter_half(f, w, &enqueue);
        return;
    }
    if (!salvage_prepare_publish(f->salvage, f->origin, &enqueue, w)) return;
    /* One of its queues may have been deleted since, which must not keep the message from the others. */
    uint8_t flags = enqueue.flags & (uint8_t)~ENQUEUE_WHOLE;
    /* No time passes between these commands, so a key would never leave its window. */
    if ((flags & ENQUEUE_MARKED) && enqueue.marks.window.data &&
        (enqueue.marks.window_ttl_ms || enqueue.marks.key_ttl_ms))
        flags |= ENQUEUE_JUDGED;
    copy_command(w, c);
    w->bytes.data[w->bytes.size - c->payload.size] = flags;
}

/* A consumer without an offset may begin at the end. The fork has removed the members, so none commits as one. */
static void filter_kafka_group(struct chunk_writer *w, const struct command *c)
{
    struct command_kafka_group group;
    if (!command_kafka_group_decode(c->payload, &group) || group.op != KAFKA_GROUP_OP_COMMIT) return;
    group.generation = -1;
    command_kafka_group_encode(w, &group);
}

static void filter_queue_command(const struct filtering *f, struct chunk_writer *w, const struct command *c)
{
    bool keeps_offsets = f->filter == SALVAGE_MESSAGES_AND_OFFSETS;
    struct command_partition p;
    if (c->type == COMMAND_ENQUEUE) {
        filter_enqueue(f, w, c);
    } else if (c->type == COMMAND_KAFKA_GROUP && keeps_offsets) {
        filter_kafka_group(w, c);
    } else if (c->type == COMMAND_APPEND || c->type == COMMAND_FORWARD ||
               (c->type == COMMAND_STORE_OFFSET && keeps_offsets)) {
        copy_command(w, c);
    } else if (c->type == COMMAND_PARTITION && command_partition_decode(c->payload, &p) && p.op != PARTITION_TRIM) {
        if (p.transactional_id.size && !salvage_keeps_kafka_batch(f->salvage)) return;
        /* The producer's sequence may have a gap. */
        command_append_encode(w,
                              &(struct command_append){
                                  .queue = p.queue, .flags = APPEND_KAFKA, .record_ms = p.value, .entries = p.batch});
    }
}

/* A session's queue is deleted with it, or a minute after the start if it has none. No client leaves here, so its session
 * begins to expire only at the start. Its will is published then, perhaps for the second time. */
static void filter_session_command(struct chunk_writer *w, const struct command *c)
{
    struct command_attach attach;
    struct command_mqtt mqtt;
    if (c->type == COMMAND_ATTACH && command_attach_decode(c->payload, &attach) && (attach.flags & ATTACH_MQTT_SESSION))
        copy_command(w, c);
    if (c->type != COMMAND_MQTT || !command_mqtt_decode(c->payload, &mqtt)) return;
    if (mqtt.op == MQTT_OP_CONNECT) {
        mqtt.number = UINT32_MAX;
        if (mqtt.flags & MQTT_ONLY_TAKES_OVER) mqtt.flags &= (uint8_t)~MQTT_CLEAN_START; /* It may have been refused. */
    } else if (mqtt.op == MQTT_OP_UPDATE) {
        mqtt.flags &= MQTT_DROPS_WILL;
    } else if (mqtt.op == MQTT_OP_SHARE) {
        if (!mqtt.expiry_s || (mqtt.flags & MQTT_LEAVES)) return; /* The queue's consumers are unknown. */
    } else if (mqtt.op != MQTT_OP_SUBSCRIBE_MANY && mqtt.op != MQTT_OP_UNSUBSCRIBE_MANY &&
               mqtt.op != MQTT_OP_PROGRESS) {
        return;
    }
    size_t number_at = w->bytes.size;
    command_mqtt_encode(w, &mqtt);
    buf_set_le64(&w->bytes, number_at, c->number);
}

/* The numbers of a port's commands may have a gap too, so each chunk comes from a port that exists only for it.
 * Sessions need their own ports, and get sparse chunks instead. */
static void filter_chunk(void *arg, struct slice chunk)
{
    const struct filtering *f = arg;
    enum salvage_filter filter = f->filter;
    struct chunk decoded;
    struct chunk_cursor cursor;
    struct chunk_writer w = {0};
    if (!chunk_decode(chunk, &decoded)) return;
    bool needs_port = filter >= SALVAGE_MESSAGES && port_id_node(decoded.port) != PORT_NODE_SYSTEM;
    if (filter == SALVAGE_SESSIONS) chunk_writer_begin(&w, decoded.port, 0, CHUNK_SPARSE);
    else chunk_writer_begin(&w, needs_port ? decoded.port | UINT32_MAX : 0, 0, 0);
    chunk_cursor_init(&cursor, &decoded);
    for (struct command c; chunk_cursor_next(&cursor, &c);) {
        if (filter == SALVAGE_DEFINITIONS) copy_command(&w, &c);
        else if (filter == SALVAGE_SESSIONS) filter_session_command(&w, &c);
        else if (!salvage_was_aborted(f->salvage, decoded.port, c.number)) filter_queue_command(f, &w, &c);
    }
    if (needs_port && !chunk_writer_empty(&w)) command_close_encode(&w, false);
    salvage_finish_chunk(&w, f->chunks);
}

void salvage_filter_entry(struct salvage *s, uint32_t group, size_t at, enum salvage_filter filter,
                          struct buf *fragments, struct buf *chunks)
{
    struct filtering f = {s, filter, {group, entry_wall(s->remains[group].entries[at]).ms}, chunks};
    visit_chunks(&s->remains[group], at, fragments, filter_chunk, &f);
}

/* --- queues without a name --- */

/* Returns NULL if the queue's declaration has survived. */
static struct command_configure *unnamed_queue(struct salvage *s, uint32_t group, uint64_t queue, bool is_stream)
{
    if (queue <= s->last_named_queue || queue & FORWARD_TO_EXCHANGES) return NULL;
    struct command_configure *c = map_u64_get(&s->groups[group].unnamed, queue);
    if (c) return c;
    c = mem_zalloc(sizeof *c);
    c->queue = queue;
    queue_arguments_decode((struct slice){0}, &c->settings, NULL);
    c->settings.is_log = is_stream;
    map_u64_set(&s->groups[group].unnamed, queue, c);
    return c;
}

struct unnamed_search {
    struct salvage *salvage;
    uint32_t group;
};

static void find_in_command(void *arg, const struct command *c)
{
    struct salvage *s = ((struct unnamed_search *)arg)->salvage;
    uint32_t group = ((struct unnamed_search *)arg)->group;
    struct command_configure configure;
    struct command_enqueue enqueue;
    struct command_forward forward;
    struct command_append append;
    struct command_partition partition;
    struct slice ids = {0};
    if (c->type == COMMAND_CONFIGURE && command_configure_decode(c->payload, &configure)) {
        struct command_configure *known = unnamed_queue(s, group, configure.queue, false);
        if (known) *known = configure;
    }
    if (c->type == COMMAND_APPEND && command_append_decode(c->payload, &append))
        unnamed_queue(s, group, append.queue, true);
    if (c->type == COMMAND_PARTITION && command_partition_decode(c->payload, &partition))
        unnamed_queue(s, group, partition.queue, true);
    if (c->type == COMMAND_ENQUEUE && command_enqueue_decode(c->payload, &enqueue)) ids = enqueue.queue_ids;
    if (c->type == COMMAND_FORWARD && command_forward_decode(c->payload, &forward)) ids = forward.targets;
    for (struct reader r = reader_of(ids); reader_left(&r);) unnamed_queue(s, group, reader_le64(&r), false);
}

void salvage_find_unnamed(struct salvage *s, uint32_t group)
{
    salvage_visit_commands(&s->remains[group], find_in_command, &(struct unnamed_search){s, group});
}

/* --- the settings behind the gap --- */

bool salvage_is_at_version_1_1(const struct salvage *s)
{
    return topology_level(s->topology) >= LEVEL_OF_VERSION_1;
}

/* Messages that had been consumed stay now, and must not take the place or the key of those that had not. The group's
 * leader restores the real settings. */
static void configure_open(struct chunk_writer *w, struct command_configure c, uint64_t topology_index)
{
    c.topology_index = topology_index;
    c.settings.publishes_paused = false;
    /* Even a stream refuses forwarded messages while it is suspended and has a limit. */
    c.settings.max_length = c.settings.max_length_bytes = -1;
    if (!c.settings.is_log) {
        c.settings.expires_ms = -1;
        c.settings.deduplicates = false;
        c.settings.deliveries_paused = true;
    }
    command_configure_encode(w, &c);
}

void salvage_encode_preparation(const struct salvage *s, uint32_t group, struct buf *chunks)
{
    struct chunk_writer w = {0};
    struct command_configure configure;
    const struct command_configure *unnamed;
    const struct queue_record *queue;
    struct command_sync sync = {.topology_index = topology_index(s->topology),
                                .suspend = true,
                                .rewind = true,
                                .links = true,
                                .repair = true,
                                .version_1 = topology_level(s->topology) >= LEVEL_OF_VERSION_1,
                                .version_1_1 = salvage_is_at_version_1_1(s)};
    chunk_writer_begin(&w, 0, 0, 0);
    command_sync_encode(&w, &sync);
    for (uint64_t cursor = 0; (queue = topology_next_queue(s->topology, &cursor));)
        if (queue->group == group && queue_record_configure(s->topology, queue, &configure))
            configure_open(&w, configure, sync.topology_index);
    for (size_t at = 0; (unnamed = map_u64_next(&s->groups[group].unnamed, &at, NULL));)
        configure_open(&w, *unnamed, sync.topology_index);
    salvage_encode_kafka_outcomes(s, group, &w);
    if (topology_level(s->topology) >= LEVEL_OF_VERSION_1_1)
        command_transaction_encode(&w, &(struct command_transaction){TRANSACTION_OP_SALVAGE});
    salvage_finish_chunk(&w, chunks);
}
