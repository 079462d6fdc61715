/* Serves queue browsers. Only the leader does, because a browser must see every confirmed message. */
#include "node/queue/content/browse_page.h"
#include "node/queue/leader/page_reply.h"
#include "node/queue/machine/browse.h"
#include "node/queue/machine/contents.h"
#include "node/queue/machine/index_salvage.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/outage.h"
#include "replication/group/lost.h"

static uint32_t size_of(const struct browsed_message *message)
{
    return message->content.blob ? message->content.size : message->location.size;
}

/* A queue with message groups sets a damaged message aside only when a consumer reaches it. */
static bool is_lost(const struct served_read *r, uint64_t place)
{
    uint64_t position = (uint64_t)move_place_priority(place) << CONTENT_PRIORITY_SHIFT | move_place_number(place);
    return group_has_lost(r->host->group, CONTENT_QUEUED, r->request->browse.queue, position);
}

/* Leaves the ready messages that fit into one page, and returns their size. */
static size_t shorten(const struct served_read *r, struct browsed_list *list)
{
    size_t kept = 0, bytes = 0, i = 0;
    for (; i < list->count && kept < BROWSE_PAGE_MESSAGES && bytes < BROWSE_PAGE_BYTES; i++) {
        if (list->items[i].state != MESSAGE_READY || is_lost(r, list->items[i].position)) continue;
        if (kept && size_of(&list->items[i]) >= BROWSE_PAGE_BYTES) break; /* Only a whole page can be read again. */
        bytes += size_of(&list->items[i]);
        list->items[kept++] = list->items[i];
    }
    if (i < list->count) list->next = list->items[i].position;
    list->count = kept;
    return bytes;
}

static void add_message(struct page_reply *p, const struct browsed_message *message)
{
    buf_put_varint(&p->bytes, message->redelivered);
    buf_put_varint(&p->bytes, message->delivery_count);
    buf_put_varint(&p->bytes, size_of(message));
    if (message->content.blob) {
        buf_put_slice(&p->bytes, part_slice(message->content));
        return;
    }
    buf_reserve(&p->bytes, message->location.size);
    p->bytes.size += message->location.size;
    page_reply_read_last(p, message->location);
}

static void serve(struct served_read *r)
{
    struct page_reply *p = (struct page_reply *)r;
    struct browsed_list list = {0};
    if (!read_may_try(r)) return;
    queue_machine_browse(r->host->queues, r->request->browse.queue, r->request->browse.position, &list);
    if (list.unreadable) queue_machine_salvage_index(r->host->queues, r->request->browse.queue, list.next - 1);
    size_t bytes = shorten(r, &list);
    if (r->is_passing && bytes > READ_PASSING_BYTES) {
        mem_free(list.items);
        read_stop_passing(r);
        return;
    }
    if (list.count && queue_machine_doubts_page(r->host->queues, r->request->browse.queue, list.items[0].position)) {
        mem_free(list.items);
        read_drop(r); /* The reader asks again. */
        return;
    }
    if (list.count && !list.unreadable && page_reply_refuse(p, size_of(&list.items[0]))) {
        mem_free(list.items);
        return;
    }
    buf_put_le64(&p->bytes, list.next);
    for (size_t i = 0; i < list.count && !list.unreadable; i++) add_message(p, &list.items[i]);
    if (list.unreadable) read_drop(r);
    else page_reply_send(p);
    mem_free(list.items);
}

static bool can_serve(const struct served_read *r)
{
    return r->host->leads;
}

const struct read_kind browse_reads = {MAIL_BROWSE, sizeof(struct page_reply), PAGE_KEPT_MS, NULL, can_serve,
                                       serve,       page_reply_close};
