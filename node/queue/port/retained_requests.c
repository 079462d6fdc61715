/* Carries a channel's requests for pages of retained MQTT messages, or of a queue that it browses, to a replica, and the
 * pages back. A shard has only a few requests under way, so a crowd of new subscribers neither fills a peer connection
 * nor makes a turn long. */
#include "node/queue/port/port_internal.h"

enum { POSTED_MAX = 32, RETRY_MS = 1000, RETRY_MAX_MS = 8000, SLOW_MS = 250 };

struct retained_fetch {
    uint64_t key; /* Like a port's ID, it leads back to this shard. */
    struct backend_channel *channel;
    uint32_t id, group, retry_ms;
    struct blob *request; /* NULL for a browser, ... */
    uint64_t queue, from; /* ... which has these instead. */
    uint64_t posted_ms;
    bool is_counted;  /* In retained_requests.counted. */
    struct list link; /* retained_requests.queued or .posted */
};

static void uncount(struct retained_requests *all, struct retained_fetch *f)
{
    all->counted -= f->is_counted;
    f->is_counted = false;
}

static struct retained_fetch *enqueue(struct backend_channel *c, uint32_t id, uint32_t group)
{
    struct broker *b = c->connection->broker;
    struct retained_fetch *f = mem_alloc(sizeof *f);
    retained_requests_cancel(c, id);
    *f = (struct retained_fetch){
        .key = port_id(b->params.node, b->epoch, ++b->ports->retained.counter * BROKER_SHARDS_MAX + b->params.shard),
        .channel = c,
        .id = id,
        .group = group,
        .retry_ms = RETRY_MS};
    list_append(&b->ports->retained.queued, &f->link);
    map_u64_set(&b->ports->retained.by_key, f->key, f);
    map_u64_set(&c->page_fetches, id, f);
    return f;
}

void backend_read_retained(void *self, struct backend_channel *c, uint32_t group, struct slice request)
{
    (void)self;
    if (request.size) enqueue(c, 0, group)->request = blob_copy(request.data, request.size);
    else retained_requests_cancel(c, 0);
}

void backend_browse(void *self, struct backend_channel *c, uint32_t id, uint32_t group, uint64_t queue, uint64_t from)
{
    struct retained_fetch *f = enqueue(c, id, group);
    (void)self;
    f->queue = queue;
    f->from = from;
}

static void destroy(struct retained_fetch *f)
{
    struct retained_requests *all = &f->channel->connection->broker->ports->retained;
    uncount(all, f);
    list_remove(&f->link);
    map_u64_remove(&all->by_key, f->key);
    if (!all->by_key.count) map_u64_close(&all->by_key);
    blob_unref(f->request);
    mem_free(f);
}

void retained_requests_cancel(struct backend_channel *c, uint32_t id)
{
    struct retained_fetch *f = map_u64_get(&c->page_fetches, id);
    if (!f) return;
    map_u64_remove(&c->page_fetches, id);
    if (!c->page_fetches.count) map_u64_close(&c->page_fetches);
    destroy(f);
}

void retained_requests_close_channel(struct backend_channel *c)
{
    struct retained_fetch *f;
    for (size_t at = 0; (f = map_u64_next(&c->page_fetches, &at, NULL));) destroy(f);
    map_u64_close(&c->page_fetches);
}

bool retained_requests_have_work(const struct broker *b)
{
    return !list_empty(&b->ports->retained.queued) && b->ports->retained.counted < POSTED_MAX;
}

void retained_requests_flush(struct broker *b)
{
    struct retained_requests *all = &b->ports->retained;
    for (unsigned n = 0; n < POSTED_MAX && retained_requests_have_work(b); n++) {
        struct retained_fetch *f = LIST_ITEM(all->queued.next, struct retained_fetch, link);
        struct mail *m = mail_create(f->request ? MAIL_RETAINED_READ : MAIL_BROWSE);
        m->group = f->group;
        m->port = f->key;
        m->a = f->queue;
        m->b = f->from;
        if (f->request) m->part = (struct part){blob_ref(f->request), 0, (uint32_t)f->request->size};
        f->posted_ms = b->now_ms;
        f->is_counted = true;
        all->counted++;
        list_remove(&f->link);
        list_append(&all->posted, &f->link);
        broker_post_read(b, m); /* The page may arrive during this call. */
    }
}

void retained_requests_mail(struct broker *b, struct mail *m)
{
    struct retained_fetch *f = map_u64_get(&b->ports->retained.by_key, m->port);
    if (f && m->part.blob) {
        struct backend_channel *c = f->channel;
        uint32_t id = f->id;
        retained_requests_cancel(c, id);
        session_piece(c->connection->session, c->number, id, m->part, 0);
        channel_touched(c);
    }
    mail_destroy(m);
}

/* A slow request stops counting, so a group that does not reply holds up no other. */
void retained_requests_tick(struct broker *b)
{
    struct retained_requests *all = &b->ports->retained;
    LIST_FOR_SAFE(&all->posted, link) {
        struct retained_fetch *f = LIST_ITEM(link, struct retained_fetch, link);
        if (b->now_ms >= f->posted_ms + SLOW_MS) uncount(all, f);
        if (b->now_ms < f->posted_ms + f->retry_ms) continue;
        if (f->retry_ms < RETRY_MAX_MS) f->retry_ms *= 2;
        list_remove(link);
        list_append(&all->queued, link);
    }
}
