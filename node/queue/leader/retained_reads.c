/* Serves pages of retained MQTT messages from this replica. Nothing is kept between requests: one that neither this
 * replica nor the leader can serve is dropped, and its connection asks again. */
#include "node/protocols/mqtt/codec/retained_page.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/retained_scan.h"
#include "replication/store/damage.h"

enum {
    PAGE_BYTES = 32 << 10,    /* A page ends with the message that reaches this size, ... */
    PAGE_EXAMINED_MAX = 2048, /* ... or after so many topics. */
};

struct page {
    struct list link;  /* reads.pages, while the disk is at work */
    struct host *host; /* NULL: it has been closed meanwhile. */
    struct mail *reply;
    uint64_t serial;
    struct buf bytes;
    struct store_read *reads; /* The contents that are not in memory, ... */
    struct buf offsets;       /* ... and where each belongs in `bytes`, as varints. */
    size_t read_count, read_capacity;
};

static bool add_message(void *arg, const struct retained_message *message)
{
    struct page *p = arg;
    if (message->serial > p->serial) return true;
    struct part content = message->content.blob ? message->content : store_cached(p->host->store, message->where);
    struct slice bytes = content.blob ? part_slice(content) : (struct slice){.size = message->where.size};
    retained_item_put(&p->bytes,
                      &(struct retained_item){RETAINED_MESSAGE, message->serial, message->expires_ms, bytes});
    if (!content.blob) {
        p->reads = mem_grow(p->reads, &p->read_capacity, p->read_count + 1, sizeof *p->reads);
        p->reads[p->read_count++] = (struct store_read){.where = message->where};
        buf_put_varint(&p->offsets, p->bytes.size - bytes.size);
    }
    return p->bytes.size < PAGE_BYTES;
}

static void fill(struct page *p, const struct retained_request *request)
{
    struct retained_scan scan = {request->vhost, request->vhost_id, .after = request->after,
                                 .budget = PAGE_EXAMINED_MAX};
    for (struct reader r = reader_of(request->filters); reader_left(&r); scan.after = (struct slice){0}) {
        scan.filter = reader_counted(&r);
        if (!queue_machine_scan_retained(p->host->queues, &scan, add_message, p)) {
            retained_item_put(&p->bytes, &(struct retained_item){RETAINED_CURSOR, .bytes = scan.after});
            return;
        }
        retained_item_put(&p->bytes, &(struct retained_item){.kind = RETAINED_END});
    }
}

/* Returns false if a content is unreadable. */
static bool insert_contents(struct page *p)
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
    struct page *p = arg;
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

static void leave_in_cache(void *arg, struct part content, const struct err *err)
{
    (void)arg, (void)content, (void)err;
}

/* Topics are not stored in their order, so a cached block for each message could read the segments many times over.
 * One block for each page is enough to cache a small set that many clients read. */
static void serve(struct host *h, const struct mail *m, const struct retained_request *request)
{
    struct page *p = mem_alloc(sizeof *p);
    *p = (struct page){.host = h, .reply = mail_create(MAIL_RETAINED_PAGE), .serial = request->serial};
    p->reply->port = m->port;
    list_append(&h->reads.pages, &p->link);
    fill(p, request);
    if (!p->read_count) {
        finish(p);
        return;
    }
    store_fetch(h->store, p->reads[0].where, leave_in_cache, NULL);
    store_read_uncached(h->store, p->reads, p->read_count, finish, p);
}

void retained_reads_serve(struct host *h, struct mail *m)
{
    struct broker *b = h->broker;
    struct retained_request request;
    uint8_t leader = broker_leader(b, h->id);
    bool can_pass = leader && leader != b->params.node && port_id_node(m->port) == b->params.node;
    bool can_serve = h->queues && m->part.blob && retained_request_read(part_slice(m->part), &request) &&
                     queue_machine_mqtt_serial(h->queues) >= request.serial;
    if (can_pass && (!can_serve || store_damaged_files(h->store))) {
        broker_send_mail(b, leader, m);
        return;
    }
    if (can_serve && reads_have_room(h, m->port)) serve(h, m, &request);
    mail_destroy(m);
}

void retained_reads_close(struct host *h)
{
    LIST_FOR_SAFE(&h->reads.pages, link) {
        LIST_ITEM(link, struct page, link)->host = NULL;
        list_remove(link);
    }
}
