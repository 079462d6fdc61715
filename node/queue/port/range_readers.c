/* The consumers of streams, which ask for one range at a time.
 *
 * The group's leader says by mail where a consumer begins. If that fails, the request becomes a SEEK command, which is
 * answered whatever happens, and costs an entry in the log. */
#include "node/queue/client/output_pool.h"
#include "node/queue/content/range_limit.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/port/port_internal.h"

enum { SEEK_TIMEOUT_MS = 1000, READ_RETRY_MS = 10000 /* An idle stream does not reply. */ };

struct range_reader {
    struct client_reader base; /* Its `followed_queue` is set once it has its position. */
    struct backend_reader what;
    uint64_t offset, not_before_ms;
    uint64_t stream_end; /* The highest that a reply has named, or 0. */
    unsigned wanted; /* ranges */
};

/* Returns NULL if the session's request has timed out. */
static struct question *question_of(const struct range_reader *r)
{
    struct question *q = r->base.channel->question;
    return q && q->kind == QUESTION_SEEK && q->reader == r->what.id ? q : NULL;
}

static void seek_by_command(struct range_reader *r, struct slice name)
{
    struct question *q = question_of(r);
    reader_withdraw(&r->base);
    if (!q) return;
    struct port *p = channel_port(r->base.channel, r->base.group);
    command_seek_encode(port_write(p), &(struct command_seek){r->what.queue, r->what.from, r->what.value, name, r->what.refuses_new_name});
    question_on(q, p);
}

static struct mail *request(struct client_reader *base)
{
    struct range_reader *r = (struct range_reader *)base;
    bool seeks = !base->followed_queue;
    if (seeks && (base->was_posted || !broker_leader(base->channel->connection->broker, base->group))) {
        seek_by_command(r, (struct slice){0});
        return NULL;
    }
    struct mail *m = mail_create(seeks ? MAIL_SEEK : MAIL_READ);
    struct buf what = {0};
    buf_put_le64(&what, r->what.queue);
    if (seeks) {
        buf_put_u8(&what, r->what.from);
        buf_put_le64(&what, r->what.value);
    } else {
        m->read.offset = r->offset;
        buf_put_le64(&what, r->not_before_ms);
        buf_put_le32(&what, r->what.bytes);
        if (r->what.wants_newest) buf_put_u8(&what, 1);
    }
    mail_take_part(m, &what);
    return m;
}

static void read_on(struct range_reader *r)
{
    if (r->base.followed_queue && r->wanted) reader_ask(&r->base, READ_RETRY_MS);
}

/* The stream protocol, which asks for the newest batch, sends a whole batch as one body. */
static bool has_large_bodies(const struct range_reader *r, struct part range)
{
    struct run_piece piece;
    if (range.size <= OUTPUT_COPIED_MAX || !run_piece_open(range, &piece)) return false;
    for (uint32_t i = 0; i < piece.lines; i++) {
        struct run_line line = run_piece_line(&piece, i);
        if (line.size > (uint64_t)line.messages * OUTPUT_COPIED_MAX) return true;
    }
    return r->what.wants_newest;
}

/* A replica that is behind can name an earlier end. */
static void note_stream_end(struct range_reader *r, uint64_t end)
{
    reader_note_growth(&r->base, r->stream_end && end > r->stream_end ? end - r->stream_end : 0);
    if (end > r->stream_end) r->stream_end = end;
}

static void take_range(struct range_reader *r, const struct mail *m)
{
    const struct backend_channel *c = r->base.channel;
    uint64_t next = m->piece.next;
    bool opens_sub_batches = !r->what.wants_newest;
    struct blob *shorter = range_limit(m->part, opens_sub_batches, &next);
    struct part range = shorter ? (struct part){shorter, 0, shorter->size} : m->part;
    uint64_t bytes = range_memory(range, opens_sub_batches);
    r->base.claim.has_large_bodies = has_large_bodies(r, range);
    note_stream_end(r, m->piece.stream_end);
    if (reader_admit(&r->base, bytes, range_offsets(range))) {
        if (bytes) read_claim_keep(&r->base.claim, c->connection, range.blob, bytes - range.size);
        r->offset = next;
        r->not_before_ms = 0;
        r->wanted--;
        read_on(r);
        session_piece(c->connection->session, c->number, r->what.id, range, m->piece.stream_end);
    }
    blob_unref(shorter);
}

static void reply(struct client_reader *base, const struct mail *m)
{
    struct range_reader *r = (struct range_reader *)base;
    if (m->type == MAIL_PIECE && m->piece.next == READER_GONE) reader_cancel(base);
    else if (m->type == MAIL_PIECE) take_range(r, m);
    else if (m->place.offset == READER_GONE) seek_by_command(r, (struct slice){0}); /* Only the group may refuse. */
    else if (question_of(r)) question_placed(question_of(r), m->place.offset, m->place.not_before_ms);
}

/* The consumer reads the rest of its range again when it has credit. */
static bool drop(void *arg)
{
    struct range_reader *r = arg;
    const struct backend_channel *c = r->base.channel;
    return !r->wanted && session_drop_range(c->connection->session, c->number, r->what.id, &r->offset);
}

static void list(struct client_reader *base, reader_visit visit, void *arg)
{
    const struct range_reader *r = (const struct range_reader *)base;
    if (base->followed_queue && r->what.position) visit(arg, r->what.queue, *r->what.position);
}

static const struct reader_kind kind = {sizeof(struct range_reader), request, reply, drop, list};

/* The leader must have applied what the channel has sent before, and the offset of a name is stored by commands. */
void backend_read(void *self, struct backend_channel *c, const struct backend_reader *what)
{
    const struct port *p = channel_port_or_null(c, what->group);
    struct range_reader *r = reader_open(c, &kind, what->id, what->group);
    r->what = *what;
    r->what.name = (struct slice){0};
    question_new(((struct broker_connection *)self)->broker, c, QUESTION_SEEK)->reader = what->id;
    if (what->name.size || (p && p->applied < p->last_number)) seek_by_command(r, what->name);
    else reader_ask(&r->base, SEEK_TIMEOUT_MS);
}

void reader_found(struct backend_channel *c, uint32_t id, bool there, uint64_t offset, uint64_t ms)
{
    struct range_reader *r = reader_find(c, &kind, id);
    if (r && !there) reader_close(&r->base);
    if (!r || !there) return;
    r->offset = offset;
    r->not_before_ms = ms;
    reader_follow(&r->base, r->what.queue);
    read_on(r);
}

void backend_read_more(void *self, struct backend_channel *c, uint32_t id)
{
    struct range_reader *r = reader_find(c, &kind, id);
    (void)self;
    if (!r || r->wanted++) return;
    read_claim_release(&r->base.claim);
    read_on(r);
}
