#include "node/queue/leader/page_reply.h"

enum { SMALL_PAGE_BYTES = 256 << 10, READING_BYTES_MAX = 256 << 20 /* of a shard, for one other node */ };

struct page_reply *page_reply_create(struct host *h, const struct mail *request)
{
    struct page_reply *p = mem_alloc(sizeof *p);
    *p = (struct page_reply){.host = h, .reply = mail_create(MAIL_RETAINED_PAGE)};
    p->reply->port = request->port;
    list_append(&h->reads.pages, &p->link);
    return p;
}

void page_reply_read_last(struct page_reply *p, struct location where)
{
    CHECK(p->bytes.size >= where.size);
    p->reads = mem_grow(p->reads, &p->read_capacity, p->read_count + 1, sizeof *p->reads);
    p->reads[p->read_count++] = (struct store_read){.where = where};
    buf_put_varint(&p->offsets, p->bytes.size - where.size);
}

/* Returns false if a content is unreadable. */
static bool insert_contents(struct page_reply *p)
{
    struct reader offsets = reader_of(buf_slice(&p->offsets));
    bool is_whole = true;
    for (size_t i = 0; i < p->read_count; i++) {
        struct part content = p->reads[i].content;
        uint64_t offset = reader_varint(&offsets);
        is_whole &= content.blob != NULL;
        if (!content.blob) continue;
        CHECK(content.size == p->reads[i].where.size);
        memcpy(p->bytes.data + offset, part_slice(content).data, content.size);
        blob_unref(content.blob);
    }
    return is_whole;
}

static void finish(void *arg)
{
    struct page_reply *p = arg;
    list_remove(&p->link);
    if (insert_contents(p) && p->host) {
        p->reply->part = (struct part){blob_copy(p->bytes.data, p->bytes.size), 0, (uint32_t)p->bytes.size};
        reads_reply(p->host, p->reply);
    } else {
        mail_destroy(p->reply);
    }
    buf_close(&p->bytes);
    buf_close(&p->offsets);
    mem_free(p->reads);
    mem_free(p);
}

/* A link looks empty until the reads for it have finished, so a burst of large pages could overflow it. */
static bool may_read(const struct page_reply *p)
{
    const struct broker *b = p->host->broker;
    uint8_t node = port_id_node(p->reply->port);
    if (node == b->params.node || p->bytes.size <= SMALL_PAGE_BYTES) return true;
    uint64_t bytes = 0;
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        if (!b->hosts[group]) continue;
        LIST_FOR(&b->hosts[group]->reads.pages, link) {
            const struct page_reply *other = LIST_ITEM(link, struct page_reply, link);
            if (other != p && port_id_node(other->reply->port) == node) bytes += other->bytes.size;
        }
    }
    return bytes < READING_BYTES_MAX;
}

void page_reply_send(struct page_reply *p)
{
    if (p->read_count && may_read(p)) store_read_uncached(p->host->store, p->reads, p->read_count, finish, p);
    else finish(p);
}

void page_replies_close(struct host *h)
{
    LIST_FOR_SAFE(&h->reads.pages, link) {
        LIST_ITEM(link, struct page_reply, link)->host = NULL;
        list_remove(link);
    }
}
