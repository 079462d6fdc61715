#include "node/queue/leader/content_reader.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/pending_kind.h"
#include "replication/store/read_scattered.h"

struct content_read {
    struct content_reader *reader; /* NULL: it was closed while the disk was at work */
    struct host *host;
    uint64_t queue;
    bool done;
    struct part content; /* a reference; blob is NULL if the read failed */
};

static void destroy(struct content_read *read)
{
    blob_unref(read->content.blob);
    mem_free(read);
}

/* A failed read is tried again with a later batch: a message is never dropped because it is unreadable. */
static void read_done(void *arg, struct part content, const struct err *err)
{
    struct content_read *read = arg;
    if (!read->reader) {
        destroy(read);
        return;
    }
    CHECK(read->reader->running > 0);
    read->reader->running--;
    read->done = true;
    if (!content.blob) {
        host_note_unreadable(read->host, read->queue, err);
        return;
    }
    read->content = (struct part){blob_ref(content.blob), content.offset, content.size};
    if (!read->reader->running) forward_wake(read->host);
}

bool content_reader_request(struct content_reader *r, struct host *h, const struct effect *record)
{
    if (record->content.blob || map_u64_get(&r->reads, record->number)) return true;
    if (r->bytes >= forward_bytes_max(h)) return false;
    struct content_read *read = mem_zalloc(sizeof *read);
    struct part cached = store_cached(h->store, record->location);
    *read = (struct content_read){.reader = r, .host = h, .queue = record->queue, .done = cached.blob != NULL};
    map_u64_set(&r->reads, record->number, read);
    r->bytes += record->location.size;
    if (cached.blob) {
        read->content = (struct part){blob_ref(cached.blob), cached.offset, cached.size};
        return true;
    }
    r->running++;
    /* Delayed messages that become due together can be far apart on disk. */
    if (record->code == PENDING_DELAYED || r->skips_neighbours)
        store_fetch_scattered(h->store, record->location, read_done, read);
    else store_fetch(h->store, record->location, read_done, read);
    return true;
}

bool content_reader_get(const struct content_reader *r, const struct effect *record, struct slice *content)
{
    const struct content_read *read = record->content.blob ? NULL : map_u64_get(&r->reads, record->number);
    struct part part = read ? read->content : record->content;
    if (part.blob) *content = part_slice(part);
    return part.blob != NULL;
}

bool content_reader_has_failed(const struct content_reader *r, const struct effect *record)
{
    const struct content_read *read = map_u64_get(&r->reads, record->number);
    return read && read->done && !read->content.blob;
}

void content_reader_close(struct content_reader *r)
{
    struct content_read *read;
    for (size_t at = 0; (read = map_u64_next(&r->reads, &at, &(uint64_t){0}));) {
        if (read->done) destroy(read);
        else read->reader = NULL;
    }
    map_u64_close(&r->reads);
    *r = (struct content_reader){0};
}
