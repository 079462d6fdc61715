/* The readers of one page of retained MQTT messages, or of a queue that is being browsed. The page counts for the read
 * budget until the session asks for the next one or ends the read. */
#include "node/queue/client/output_pool.h"
#include "node/queue/port/port_internal.h"

enum { RETRY_MS = 1000, RETAINED_ID = 0 };

struct page_reader {
    struct client_reader base;
    struct blob *request;     /* NULL for a browser, ... */
    uint64_t queue, position; /* ... which has these instead. */
};

static struct mail *request(struct client_reader *base)
{
    const struct page_reader *r = (const struct page_reader *)base;
    struct mail *m = mail_create(r->request ? MAIL_RETAINED_READ : MAIL_BROWSE);
    if (r->request) m->part = (struct part){blob_ref(r->request), 0, r->request->size};
    else m->browse.queue = r->queue, m->browse.position = r->position;
    m->browse.bytes_max = read_claim_limit(&base->claim, base->channel->connection);
    return m;
}

/* A page without bytes tells the session that it is waiting for memory, and not for a replica. */
static void reply(struct client_reader *r, const struct mail *m)
{
    r->claim.has_large_bodies = m->part.size > OUTPUT_COPIED_MAX;
    if (m->page.needed_bytes) read_claim_reserve(&r->claim, r->channel->connection, m->page.needed_bytes);
    struct part page = !m->page.needed_bytes && reader_admit(r, m->part.size, 0) ? m->part : (struct part){0};
    session_piece(r->channel->connection->session, r->channel->number, (uint32_t)r->id, page, 0);
}

static bool drop(void *arg)
{
    const struct client_reader *r = arg;
    return session_drop_range(r->channel->connection->session, r->channel->number, (uint32_t)r->id, &(uint64_t){0});
}

static void close_reader(struct client_reader *base)
{
    blob_unref(((struct page_reader *)base)->request);
}

static struct page_reader *ask(struct backend_channel *c, uint32_t id, uint32_t group)
{
    static const struct reader_kind kind = {sizeof(struct page_reader), request, reply, drop, .close = close_reader,
                                            .reads_pages = true};
    struct page_reader *r = reader_open(c, &kind, id, group);
    reader_ask(&r->base, RETRY_MS);
    return r;
}

void backend_read_retained(void *self, struct backend_channel *c, uint32_t group, struct slice what)
{
    if (!what.size) {
        backend_read_end(self, c, RETAINED_ID);
        return;
    }
    struct page_reader *r = ask(c, RETAINED_ID, group);
    r->request = blob_copy(what.data, what.size);
}

void backend_browse(void *self, struct backend_channel *c, uint32_t id, uint32_t group, uint64_t queue, uint64_t from)
{
    struct page_reader *r = ask(c, id, group);
    (void)self;
    r->queue = queue;
    r->position = from;
}
