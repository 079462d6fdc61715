/* Readers of logs, as their clients' node knows them: a place in the log, and a wish for more. They are no part of any
 * group's state. A reader asks for one piece at a time and asks again when no answer comes, so whoever serves it may die.
 *
 * Where it begins the group's leader says at once, by mail. Only if that does not do, the question becomes a command
 * (SEEK), which is answered whatever happens, and costs an entry of the log. */
#include "node/queue/content/range_limit.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/read_counts.h"
#include "node/queue/port/stream_queries.h"
#include "router/members.h"

enum {
    READER_AGAIN_MS = 10000, /* an idle log does not answer: are you still there? */
    READER_PLACE_MS = 1000   /* the leader's word where it begins is lost */
};

struct log_reader {
    uint64_t key; /* as a port's id: leads back to this shard */
    struct backend_channel *channel;
    uint32_t id, group, bytes;
    uint64_t queue, offset, ms;
    uint64_t serial; /* of what it asked for last */
    uint64_t asked_ms;
    unsigned wanted; /* pieces */
    uint8_t from;    /* enum log_from: where it wants to begin ... */
    uint64_t value;
    bool seeks;  /* ... which the leader is asked by mail */
    bool placed; /* the group has said where it begins */
    bool asked;
    bool wants_newest;
    bool awaits_budget;
    struct read_claim claim;
    bool deleted;           /* the queue is: its client has to hear of it */
    struct list link;       /* ports.readers */
    struct list dirty_link; /* ports.readers_dirty: it has to ask, or to hear */
};

static struct log_reader *find(const struct backend_channel *c, uint32_t id)
{
    return map_u64_get(&c->readers, id);
}

static void ask_soon(struct log_reader *r)
{
    struct ports *ports = r->channel->connection->broker->ports;
    list_remove(&r->dirty_link);
    if (r->seeks || (r->placed && r->wanted && !r->awaits_budget)) list_append(&ports->readers_dirty, &r->dirty_link);
}

static void ask_again(void *arg)
{
    struct log_reader *r = arg;
    r->awaits_budget = false;
    ask_soon(r);
}

/* The consumer reads the rest of its range again when it has credit. */
static bool drop_range(void *arg)
{
    struct log_reader *r = arg;
    return !r->wanted && session_drop_range(r->channel->connection->session, r->channel->number, r->id, &r->offset);
}

static void ask(struct broker *b, struct log_reader *r)
{
    struct mail *m = mail_create_read(&(struct mail_read){r->queue, r->offset, r->ms, r->bytes, r->wants_newest});
    m->group = r->group;
    m->port = r->key;
    m->b = ++r->serial;
    r->asked = true;
    r->asked_ms = b->now_ms;
    broker_post_read(b, m);
}

static void end(struct broker *b, struct log_reader *r)
{
    map_u64_remove(&b->ports->readers_by_key, r->key);
    if (find(r->channel, r->id) == r) map_u64_remove(&r->channel->readers, r->id);
    list_remove(&r->link);
    list_remove(&r->dirty_link);
    read_claim_release(&r->claim);
    mem_free(r);
}

/* --- where it begins --- */

/* What the channel said to the group before is applied, so the leader knows it. */
static bool is_quiet(const struct backend_channel *c, uint32_t group)
{
    const struct port *p = channel_port_or_null(c, group);
    return !p || p->applied >= p->last_number;
}

static bool leader_can_say(const struct broker *b, uint32_t group)
{
    return b->leaders[group].node != 0;
}

/* The question that its session waits with; NULL: it was answered, as it took too long. */
static struct question *question_of(const struct log_reader *r)
{
    struct question *q = r->channel->question;
    return q && q->kind == QUESTION_SEEK && q->reader == r->id ? q : NULL;
}

static void seek_by_command(struct log_reader *r, struct slice name)
{
    struct question *q = question_of(r);
    r->seeks = r->asked = false;
    if (!q) return;
    struct port *p = channel_port(r->channel, r->group);
    command_seek_encode(port_write(p), &(struct command_seek){r->queue, r->from, r->value, name});
    question_on(q, p);
}

static void seek_by_mail(struct broker *b, struct log_reader *r)
{
    struct buf what = {0};
    if (!leader_can_say(b, r->group)) {
        seek_by_command(r, (struct slice){0});
        return;
    }
    struct mail *m = mail_create(MAIL_SEEK);
    buf_put_le64(&what, r->queue);
    buf_put_u8(&what, r->from);
    buf_put_le64(&what, r->value);
    m->group = r->group;
    m->port = r->key;
    m->b = ++r->serial;
    m->part = (struct part){blob_copy(what.data, what.size), 0, (uint32_t)what.size};
    buf_close(&what);
    r->asked = true;
    r->asked_ms = b->now_ms;
    broker_post_to_group(b, m);
}

static void take_place(struct log_reader *r, const struct mail *m)
{
    struct question *q = question_of(r);
    if (m->a == READER_GONE) { /* a no is for the group to say */
        seek_by_command(r, (struct slice){0});
        return;
    }
    r->seeks = r->asked = false;
    if (q) question_placed(q, m->a, m->term);
}

/* --- what sessions want --- */

void backend_read(void *self, struct backend_channel *c, const struct backend_reader *what)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    struct log_reader *r = mem_zalloc(sizeof *r);
    *r = (struct log_reader){.channel = c,
                             .id = what->id,
                             .group = what->group,
                             .bytes = what->bytes,
                             .queue = what->queue,
                             .wants_newest = what->wants_newest,
                             .claim = {.ask_again = ask_again, .drop = drop_range, .arg = r},
                             .from = what->from,
                             .value = what->value};
    r->key = port_id(b->params.node, b->epoch, (uint32_t)(++b->ports->token_counter << 6 | b->params.shard));
    list_init(&r->dirty_link);
    list_append(&b->ports->readers, &r->link);
    map_u64_set(&b->ports->readers_by_key, r->key, r);
    map_u64_set(&c->readers, r->id, r);
    question_new(b, c, QUESTION_SEEK)->reader = what->id;
    r->seeks = !what->name.size && is_quiet(c, what->group); /* a name's place is stored by commands */
    if (r->seeks) ask_soon(r);
    else seek_by_command(r, what->name);
}

void reader_found(struct backend_channel *c, uint32_t id, bool there, uint64_t offset, uint64_t ms)
{
    struct log_reader *r = find(c, id);
    if (!r) return;
    if (!there) {
        end(c->connection->broker, r);
        return;
    }
    r->offset = offset;
    r->ms = ms;
    r->placed = true;
    ask_soon(r);
}

void backend_read_more(void *self, struct backend_channel *c, uint32_t id)
{
    (void)self;
    struct log_reader *r = find(c, id);
    if (!r || r->wanted++) return;
    read_claim_release(&r->claim);
    ask_soon(r);
}

void backend_read_end(void *self, struct backend_channel *c, uint32_t id)
{
    struct log_reader *r = find(c, id);
    if (r) end(((struct broker_connection *)self)->broker, r);
    else retained_requests_cancel(c, id);
}

void readers_close_channel(struct backend_channel *c)
{
    size_t at = 0;
    uint64_t id;
    struct log_reader *r;
    while ((r = map_u64_next(&c->readers, &at, &id))) {
        end(c->connection->broker, r);
        at = 0;
    }
    map_u64_close(&c->readers);
}

void readers_close(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->readers, link) end(b, LIST_ITEM(link, struct log_reader, link));
    map_u64_close(&b->ports->readers_by_key);
}

/* --- what replicas say --- */

static void cancel(struct broker *b, struct log_reader *r)
{
    struct broker_connection *connection = r->channel->connection;
    uint16_t number = r->channel->number;
    uint32_t id = r->id, group = r->group;
    end(b, r);
    session_consumer_cancelled(connection->session, number, group, id, 0);
    connection_touched(connection);
}

static void take_piece(struct log_reader *r, const struct mail *m)
{
    struct broker_connection *connection = r->channel->connection;
    r->asked = false;
    uint64_t next = m->a;
    struct blob *shorter = range_limit(m->part, &next);
    struct part range = shorter ? (struct part){shorter, 0, shorter->size} : m->part;
    r->awaits_budget = !read_claim_admit(&r->claim, connection, range_memory(range));
    if (r->awaits_budget) {
        blob_unref(shorter);
        return;
    }
    r->offset = next;
    r->ms = 0;
    r->wanted--;
    ask_soon(r);
    session_piece(connection->session, r->channel->number, r->id, range, m->term); /* may end the reader */
    blob_unref(shorter);
    connection_touched(connection);
}

void readers_mail(struct broker *b, struct mail *m)
{
    if (m->type == MAIL_STREAM_RESULTS) {
        stream_queries_mail(b, m);
        return;
    }
    if (m->type == MAIL_RETAINED_PAGE) {
        retained_requests_mail(b, m);
        return;
    }
    struct log_reader *r = map_u64_get(&b->ports->readers_by_key, m->port);
    bool awaited = r && r->asked && r->serial == m->b;
    if (awaited && m->type == MAIL_PLACE) take_place(r, m);
    else if (awaited && m->a == READER_GONE) cancel(b, r);
    else if (awaited) take_piece(r, m);
    mail_destroy(m);
}

static void cancel_soon(struct broker *b, struct log_reader *r)
{
    r->deleted = true;
    list_remove(&r->dirty_link);
    list_append(&b->ports->readers_dirty, &r->dirty_link);
}

void readers_cancel_group(struct broker *b, uint32_t group)
{
    LIST_FOR(&b->ports->readers, link) {
        struct log_reader *r = LIST_ITEM(link, struct log_reader, link);
        if (r->group != group || !r->placed) continue;
        r->asked = false;
        cancel_soon(b, r);
    }
}

/* Who waits for more would hear of it from the log's replica, but not at once; who has no room for more does not ask. */
static void look_for_deleted(struct broker *b)
{
    b->ports->readers_look = false;
    read_counts_prune(b);
    LIST_FOR(&b->ports->deletion_watchers, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, watcher_link);
        size_t before = session_output_bytes(c->session);
        session_queues_deleted(c->session);
        if (session_output_bytes(c->session) != before) connection_touched(c);
    }
    LIST_FOR(&b->ports->readers, link) {
        struct log_reader *r = LIST_ITEM(link, struct log_reader, link);
        if (r->placed && !topology_queue_by_id(b->params.topology, r->queue)) cancel_soon(b, r);
    }
}

void readers_flush(struct broker *b)
{
    struct list *dirty = &b->ports->readers_dirty;
    if (b->ports->readers_look) look_for_deleted(b);
    while (!list_empty(dirty)) { /* a client that hears that its queue is gone may end other readers */
        struct log_reader *r = LIST_ITEM(dirty->next, struct log_reader, dirty_link);
        list_remove(&r->dirty_link);
        if (r->deleted) cancel(b, r);
        else if (r->seeks) seek_by_mail(b, r);
        else if (!r->asked) ask(b, r);
    }
}

/* Whoever served it may be gone. */
void readers_leader_changed(struct broker *b, uint32_t group)
{
    stream_queries_leader_changed(b, group);
    LIST_FOR(&b->ports->readers, link) {
        struct log_reader *r = LIST_ITEM(link, struct log_reader, link);
        if (r->group != group || !r->asked) continue;
        if (r->seeks) {
            seek_by_command(r, (struct slice){0});
            continue;
        }
        r->asked = false;
        ask_soon(r);
    }
}

void readers_tick(struct broker *b)
{
    LIST_FOR(&b->ports->readers, link) {
        struct log_reader *r = LIST_ITEM(link, struct log_reader, link);
        bool missed = r->placed && !r->asked && !topology_queue_by_id(b->params.topology, r->queue);
        b->ports->readers_look |= missed; /* the queue went before the reader had its place */
        if (!r->asked || b->now_ms - r->asked_ms < (r->seeks ? READER_PLACE_MS : READER_AGAIN_MS)) continue;
        if (r->seeks) {
            seek_by_command(r, (struct slice){0});
            continue;
        }
        r->asked = false;
        ask_soon(r);
    }
}
