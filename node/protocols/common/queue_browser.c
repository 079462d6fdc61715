#include "node/protocols/common/queue_browser.h"

#include "base/mem.h"
#include "node/protocols/common/client_selector.h"
#include "node/queue/client/use_index.h"
#include "node/queue/content/browse_page.h"

struct queue_browser {
    const struct publisher *publisher;
    struct selector *selector; /* NULL: every message matches. */
    uint64_t queue, next, page_position;
    bool is_page_unused;
    uint32_t id, group;
    struct blob *page;
    struct reader rest; /* of the page */
    bool has_requested;
    struct use use; /* No replica knows a browser, so listings find it by this. */
};

struct queue_browser *queue_browser_create(const struct publisher *publisher, const struct queue_record *queue,
                                           struct slice selector, struct refusal *refusal)
{
    struct queue_browser b = {.publisher = publisher, .queue = queue->id, .group = queue->group};
    if (queue->is_log)
        rule_refuse(refusal, REFUSED_PRECONDITION, "a stream cannot be browsed; consume it from its first offset");
    else if (!publisher->principal->backend->browse)
        rule_refuse(refusal, REFUSED_PRECONDITION, "this connection cannot browse queues");
    else if (client_selector_parse(selector, &b.selector, refusal) == RULE_DONE)
        return memcpy(mem_alloc(sizeof b), &b, sizeof b);
    return NULL;
}

void queue_browser_destroy(struct queue_browser *b)
{
    if (!b) return;
    use_end(&b->use);
    blob_unref(b->page);
    selector_destroy(b->selector);
    mem_free(b);
}

void queue_browser_start(struct queue_browser *b, uint32_t id)
{
    const struct backend *backend = b->publisher->principal->backend;
    b->id = id;
    if (backend->uses) backend->uses(backend->self, &b->use, b->queue);
    backend->stat(backend->self, b->publisher->channel, b->group, b->queue, NULL);
}

void queue_browser_receive(struct queue_browser *b, struct part page)
{
    if (!b->has_requested || !page.blob) return;
    b->has_requested = false;
    if (page.size < sizeof b->next) return;
    b->page = blob_ref(page.blob);
    b->rest = reader_of(part_slice(page));
    b->page_position = b->next;
    b->is_page_unused = true;
    b->next = reader_le64(&b->rest);
}

bool queue_browser_drop_page(struct queue_browser *b)
{
    if (!b->page || !b->is_page_unused) return false;
    blob_unref(b->page);
    b->page = NULL;
    b->next = b->page_position;
    return true;
}

void queue_browser_pause(struct queue_browser *b)
{
    const struct backend *backend = b->publisher->principal->backend;
    if (!b->page || (reader_left(&b->rest) && !b->rest.failed)) return;
    backend->read_end(backend->self, b->publisher->channel, b->id);
    blob_unref(b->page);
    b->page = NULL;
}

bool queue_browser_next(struct queue_browser *b, struct session_delivery *d)
{
    const struct backend *backend = b->publisher->principal->backend;
    while (b->page && reader_left(&b->rest) && !b->rest.failed) {
        b->is_page_unused = false;
        *d = (struct session_delivery){.consumer = b->id, .redelivered = reader_varint(&b->rest), .blob = b->page};
        d->delivery_count = reader_varint(&b->rest);
        if (!content_decode(reader_counted(&b->rest), &d->content)) continue;
        if (!b->selector) return true;
        struct selector_message message;
        selector_message_init(&message, d->content.properties, d->content.envelope);
        if (selector_matches(b->selector, &message)) return true;
    }
    queue_browser_pause(b);
    if (b->has_requested || b->next == BROWSE_END) return false;
    b->has_requested = true;
    const struct queue_record *queue = topology_queue_by_id(backend->topology(backend->self), b->queue);
    if (queue) b->group = queue->group; /* It may have moved. */
    backend->browse(backend->self, b->publisher->channel, b->id, b->group, b->queue, b->next);
    return false;
}

bool queue_browser_has_ended(const struct queue_browser *b)
{
    return b->next == BROWSE_END && (!b->page || !reader_left(&b->rest));
}
