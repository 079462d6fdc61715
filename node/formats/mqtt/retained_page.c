#include "node/formats/mqtt/retained_page.h"

#include "node/formats/mqtt/topic.h"

void retained_request_put(struct buf *out, const struct retained_request *request)
{
    buf_put_counted(out, request->vhost);
    buf_put_varint(out, request->vhost_id);
    buf_put_varint(out, request->serial);
    buf_put_counted(out, request->after);
    buf_put_counted(out, request->filters);
}

bool retained_request_read(struct slice bytes, struct retained_request *request)
{
    struct reader r = reader_of(bytes);
    size_t count = 0;
    request->vhost = reader_counted(&r);
    request->vhost_id = reader_varint(&r);
    request->serial = reader_varint(&r);
    request->after = reader_counted(&r);
    request->filters = reader_counted(&r);
    if (r.failed || request->vhost.size > UINT8_MAX) return false;
    for (r = reader_of(request->filters); reader_left(&r); count++)
        if (count == RETAINED_REQUEST_FILTERS_MAX || !mqtt_filter_is_valid(reader_counted(&r))) return false;
    return count > 0;
}

void retained_item_put(struct buf *page, const struct retained_item *item)
{
    buf_put_u8(page, item->kind);
    buf_put_varint(page, item->serial);
    buf_put_varint(page, item->expires_ms);
    buf_put_varint(page, item->bytes.size);
    buf_reserve(page, item->bytes.size);
    if (item->bytes.data) memcpy(page->data + page->size, item->bytes.data, item->bytes.size);
    else memset(page->data + page->size, 0, item->bytes.size);
    page->size += item->bytes.size;
}

bool retained_item_next(struct reader *r, struct retained_item *item)
{
    if (!r->at || !reader_left(r)) return false;
    item->kind = reader_u8(r);
    item->serial = reader_varint(r);
    item->expires_ms = reader_varint(r);
    item->bytes = reader_counted(r);
    if (item->kind < RETAINED_MESSAGE || item->kind > RETAINED_CURSOR) reader_fail(r);
    return !r->failed;
}
