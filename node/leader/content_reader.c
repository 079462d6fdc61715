#include "node/leader/content_reader.h"

#include "node/leader/leader_internal.h"

struct content_read {
    struct host *host; /* NULL: the reader was closed while the disk was at work */
    uint64_t number;
    bool done;
    struct part content; /* a reference; blob is NULL if the read failed */
};

static void destroy(struct content_read *read)
{
    blob_unref(read->content.blob);
    mem_free(read);
}

/* A failed read is tried again with a later turn: a message is never dropped because it is unreadable. */
static void read_done(void *arg, struct part content, const struct err *err)
{
    struct content_read *read = arg;
    struct host *h = read->host;
    read->done = true;
    if (!h) {
        destroy(read);
    } else if (content.blob) {
        read->content = (struct part){blob_ref(content.blob), content.offset, content.size};
        forward_wake(h);
    } else {
        broker_note(h->broker, 0, "store content_unreadable group=%u error=\"%s\"", h->id, err ? err->text : "");
    }
}

bool content_reader_is_busy(const struct content_reader *r)
{
    return r->read && !r->read->done;
}

void content_reader_close(struct content_reader *r)
{
    if (content_reader_is_busy(r)) r->read->host = NULL;
    else if (r->read) destroy(r->read);
    r->read = NULL;
}

bool content_reader_get(struct content_reader *r, struct host *h, const struct effect *record, struct slice *content)
{
    struct part part = record->content;
    if (!part.blob && r->read && r->read->number == record->number) part = r->read->content;
    if (!part.blob) part = store_cached(h->store, record->location);
    if (part.blob) {
        *content = part_slice(part);
        return true;
    }
    if (content_reader_is_busy(r)) return false;
    content_reader_close(r);
    r->read = mem_zalloc(sizeof *r->read);
    *r->read = (struct content_read){.host = h, .number = record->number};
    store_fetch(h->store, record->location, read_done, r->read);
    return false;
}
