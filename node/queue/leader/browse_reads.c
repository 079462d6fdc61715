/* Serves queue browsers. Only the leader does, because a browser must see every confirmed message. Nothing is kept
 * between requests: one that cannot be served is dropped, and its connection asks again. */
#include "node/queue/content/browse_page.h"
#include "node/queue/leader/page_reply.h"
#include "node/queue/machine/browse.h"

static uint32_t size_of(const struct browsed_message *message)
{
    return message->content.blob ? message->content.size : message->location.size;
}

/* Leaves the ready messages that fit into one page. */
static void shorten(struct browsed_list *list)
{
    size_t kept = 0, bytes = 0, i = 0;
    for (; i < list->count && kept < BROWSE_PAGE_MESSAGES && bytes < BROWSE_PAGE_BYTES; i++) {
        if (list->items[i].state != MESSAGE_READY) continue;
        bytes += size_of(&list->items[i]);
        list->items[kept++] = list->items[i];
    }
    if (i < list->count) list->next = list->items[i].position;
    list->count = kept;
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

static void serve(struct host *h, const struct mail *request)
{
    struct browsed_list list = {0};
    queue_machine_browse(h->queues, request->a, request->b, &list);
    shorten(&list);
    if (!list.unreadable) {
        struct page_reply *p = page_reply_create(h, request);
        buf_put_le64(&p->bytes, list.next);
        for (size_t i = 0; i < list.count; i++) add_message(p, &list.items[i]);
        page_reply_send(p);
    }
    mem_free(list.items);
}

void browse_reads_serve(struct host *h, struct mail *m)
{
    struct broker *b = h->broker;
    uint8_t leader = broker_leader(b, h->id);
    if (leader && leader != b->params.node && port_id_node(m->port) == b->params.node) {
        broker_send_mail(b, leader, m);
        return;
    }
    if (h->leads && h->queues && reads_have_room(h, m->port)) serve(h, m);
    mail_destroy(m);
}
