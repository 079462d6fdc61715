#include "node/queue/leader/page_reply.h"

#include "node/queue/leader/large_cache.h"

bool page_reply_refuse(struct page_reply *p, uint32_t bytes)
{
    uint32_t bytes_max = p->base.request->browse.bytes_max;
    if (!bytes_max || bytes <= bytes_max) return false;
    struct mail *m = mail_create(MAIL_PAGE);
    m->page.needed_bytes = bytes;
    read_reply(&p->base, m);
    return true;
}

bool page_reply_send_cached(struct page_reply *p)
{
    struct part page = large_cache_get(p->base.host, p->key);
    if (!page.blob) return false;
    struct mail *m = mail_create(MAIL_PAGE);
    m->part = (struct part){blob_ref(page.blob), page.offset, page.size};
    read_reply(&p->base, m);
    return true;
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

static void finish(struct page_reply *p)
{
    if (insert_contents(p) && p->base.host) {
        struct mail *m = mail_create(MAIL_PAGE);
        mail_take_part(m, &p->bytes);
        if (p->key) large_cache_put(p->base.host, p->key, m->part);
        read_reply(&p->base, m);
    } else {
        read_drop(&p->base);
    }
}

static void on_read(void *arg)
{
    struct page_reply *p = arg;
    struct host *h = p->base.host;
    p->base.running--;
    finish(p);
    if (h) reads_start_queued(h);
}

void page_reply_send(struct page_reply *p)
{
    if (!p->read_count) {
        finish(p);
    } else if (p->base.is_passing || read_may_start(&p->base, p->bytes.size)) {
        p->base.running++;
        store_read_uncached(p->base.host->store, p->reads, p->read_count, on_read, p);
    } else {
        page_reply_close(&p->base);
    }
}

void page_reply_close(struct served_read *r)
{
    struct page_reply *p = (struct page_reply *)r;
    buf_close(&p->bytes);
    buf_close(&p->offsets);
    mem_free(p->reads);
    *p = (struct page_reply){.base = *r};
}
