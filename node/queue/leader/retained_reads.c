/* Serves pages of retained MQTT messages from this replica. */
#include "base/hash.h"
#include "node/formats/mqtt/retained_page.h"
#include "node/queue/leader/page_reply.h"
#include "node/queue/machine/outage.h"
#include "node/queue/machine/retained_scan.h"

enum {
    PAGE_BYTES = 32 << 10,    /* A page ends with the message that reaches this size, ... */
    PAGE_EXAMINED_MAX = 2048, /* ... or after so many topics. */
    LARGE_BYTES = 256 << 10,
};

struct filling {
    struct page_reply *page;
    uint64_t serial;
    bool takes_large;
    bool is_in_doubt;     /* A message may have expired during an outage. */
    uint32_t large_bytes; /* of the message that has been left out, except for its serial number */
};

static bool add_message(void *arg, const struct retained_message *message)
{
    struct filling *filling = arg;
    struct page_reply *p = filling->page;
    if (message->serial > filling->serial) return true;
    filling->is_in_doubt = queue_machine_doubts_retained(p->base.host->queues, message->serial, message->expires_ms);
    if (filling->is_in_doubt) return false;
    uint32_t size = message->content.blob ? message->content.size : message->where.size;
    if (size > LARGE_BYTES && !filling->takes_large) {
        retained_item_put(&p->bytes, &(struct retained_item){RETAINED_MESSAGE, message->serial, message->expires_ms});
        filling->large_bytes = size;
        return false;
    }
    struct part content = message->content.blob ? message->content : store_cached(p->base.host->store, message->where);
    struct slice bytes = content.blob ? part_slice(content) : (struct slice){.size = message->where.size};
    retained_item_put(&p->bytes,
                      &(struct retained_item){RETAINED_MESSAGE, message->serial, message->expires_ms, bytes});
    if (!content.blob) page_reply_read_last(p, message->where);
    return p->bytes.size < PAGE_BYTES;
}

static void fill(struct filling *filling, const struct retained_request *request)
{
    struct page_reply *p = filling->page;
    struct retained_scan scan = {request->vhost, request->vhost_id, .after = request->after,
                                 .budget = PAGE_EXAMINED_MAX};
    for (struct reader r = reader_of(request->filters); reader_left(&r); scan.after = (struct slice){0}) {
        scan.filter = reader_counted(&r);
        if (!queue_machine_scan_retained(p->base.host->queues, &scan, add_message, filling)) {
            retained_item_put(&p->bytes, &(struct retained_item){RETAINED_CURSOR, .bytes = scan.after});
            return;
        }
        retained_item_put(&p->bytes, &(struct retained_item){.kind = RETAINED_END});
    }
}

static void leave_in_cache(void *arg, struct part content, const struct err *err)
{
    (void)arg, (void)content, (void)err;
}

/* Topics are not stored in their order, so a cached block for each message could read the segments many times over.
 * One block for each page is enough to cache a small set that many clients read. */
static void serve(struct served_read *r)
{
    struct page_reply *p = (struct page_reply *)r;
    struct retained_request request;
    if (!read_may_try(r)) return;
    CHECK(retained_request_read(part_slice(r->request->part), &request));
    struct filling filling = {p, request.serial};
    fill(&filling, &request);
    if (filling.is_in_doubt) {
        read_drop(r); /* The reader asks again. */
        return;
    }
    if (r->is_passing && p->bytes.size + filling.large_bytes > READ_PASSING_BYTES) {
        page_reply_close(r);
        read_stop_passing(r);
        return;
    }
    if (filling.large_bytes) {
        uint64_t key = p->key = hash_bytes(p->bytes.data, p->bytes.size, hash_secret() ^ hash_slice(request.vhost)) | 1;
        if (page_reply_refuse(p, filling.large_bytes) || page_reply_send_cached(p)) return;
        page_reply_close(r);
        p->key = key;
        filling.takes_large = true;
        fill(&filling, &request);
    }
    if (p->read_count && p->reads[0].where.size <= LARGE_BYTES)
        store_fetch(r->host->store, p->reads[0].where, leave_in_cache, NULL);
    page_reply_send(p);
}

static bool can_serve(const struct served_read *r)
{
    struct retained_request request;
    return r->request->part.blob && retained_request_read(part_slice(r->request->part), &request) &&
           queue_machine_mqtt_serial(r->host->queues) >= request.serial;
}

const struct read_kind retained_reads = {
    MAIL_RETAINED_READ, sizeof(struct page_reply), PAGE_KEPT_MS, NULL, can_serve, serve, page_reply_close};
