/* Reads pages of retained messages and sends their copies. The next page is requested only when the client has room. */
#include "base/hash.h"
#include "node/formats/mqtt/retained_page.h"
#include "node/protocols/mqtt/session/copies.h"

enum { MQTT_PAGE_TIMEOUT_MS = 60000 };

static void request_page(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    const struct copy_job *first = mqtt_copies_first(s);
    struct buf filters = {0}, request = {0};
    size_t count = 0;
    LIST_FOR(&c->reading, link) {
        const struct copy_job *job = LIST_ITEM(link, struct copy_job, link);
        if (job->serial != first->serial || (count && job->sent.size) || count == RETAINED_REQUEST_FILTERS_MAX) break;
        buf_put_counted(&filters, job->sub.filter);
        count++;
    }
    retained_request_put(&request, &(struct retained_request){access_vhost(&s->principal), s->vhost_id, first->serial,
                                                              buf_slice(&first->sent), buf_slice(&filters)});
    c->awaits_page = true;
    c->has_given_page_back = false;
    c->due_ms = s->conn.now_ms + MQTT_PAGE_TIMEOUT_MS;
    s->backend->read_retained(s->backend->self, s->channel, mqtt_retained_group(s), buf_slice(&request));
    buf_close(&filters);
    buf_close(&request);
}

void mqtt_take_page(struct session *session, uint16_t channel, uint32_t reader, struct part page, uint64_t next)
{
    struct mqtt_copies *c = mqtt_of(session)->copies;
    (void)channel, (void)reader, (void)next;
    if (!c || !c->awaits_page) return;
    c->due_ms = 0;
    if (!page.blob) return; /* The page waits for the read budget. */
    c->awaits_page = false;
    c->page = (struct part){blob_ref(page.blob), page.offset, page.size};
}

bool mqtt_give_page_back(struct session *session)
{
    struct mqtt_copies *c = mqtt_of(session)->copies;
    if (!c || !c->page.blob) return true;
    blob_unref(c->page.blob);
    c->page = (struct part){0};
    return c->has_given_page_back = true;
}

void mqtt_copies_drop_page(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    if (c->awaits_page || c->page.blob) s->backend->read_retained(s->backend->self, s->channel, 0, (struct slice){0});
    blob_unref(c->page.blob);
    c->page = (struct part){0};
    c->awaits_page = c->has_given_page_back = false;
    c->due_ms = 0;
}

void mqtt_copies_time_out(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    c->due_ms = 0;
    if (c->awaits_page)
        mqtt_fail(s, MQTT_UNAVAILABLE, "no replica could read the retained messages for %d ms", MQTT_PAGE_TIMEOUT_MS);
    else c->check_is_due = true;
    mqtt_send_waiting(s);
}

/* Sends or skips a message. Returns false if it has to wait. Its place is the same on a later connection, and so is its
 * packet ID. */
static bool send_copy(struct mqtt_session *s, struct copy_job *job, const struct retained_item *item)
{
    const struct mqtt_consumer *consumer = mqtt_consumer_of(s, (struct slice){0});
    uint64_t now_ms = s->conn.now_ms + s->copies->clock_offset_ms;
    uint64_t place = MQTT_PLACE_OF_COPY | (hash_slice(job->sub.filter) + item->serial) % MQTT_PLACE_OF_COPY;
    struct session_delivery d = {.consumer = consumer->id,
                                 .dseq = place,
                                 .place = place,
                                 .expires = item->expires_ms > 0,
                                 .blob = s->copies->page.blob};
    struct mqtt_flight *f = s->sending.reserved.count ? map_u64_get(&s->sending.reserved, place) : NULL;
    struct mqtt_message m;
    if (item->expires_ms > now_ms) d.ready_left = item->expires_ms - now_ms;
    if ((d.expires && !d.ready_left) || !content_decode(item->bytes, &d.content)) return true;
    if (!mqtt_compose_copy(s, &job->sub, &d, f != NULL, &m) || mqtt_copy_is_outdated(s, job, &m)) return true;
    d.redelivered = m.dup = f || (m.qos == 1 && job->is_resumed);
    s->copies->next_qos = m.qos;
    if (!mqtt_copy_may_follow(s, job, m.qos) || !mqtt_window_takes(s, m.qos, f)) return false;
    mqtt_copy_sent(s, job, &m, mqtt_send_publish(s, consumer, &d, m, f));
    return true;
}

/* Returns false if the item has to wait. */
static bool take_item(struct mqtt_session *s)
{
    struct part *page = &s->copies->page;
    struct copy_job *job = mqtt_copies_first(s);
    struct reader r = reader_of(part_slice(*page));
    struct retained_item item;
    if (!retained_item_next(&r, &item)) {
        mqtt_fail_soon(s, MQTT_ERROR, "a page of retained messages is malformed");
        return false;
    }
    if (item.kind == RETAINED_MESSAGE && !send_copy(s, job, &item)) return false;
    if (item.kind == RETAINED_CURSOR) {
        buf_clear(&job->sent);
        buf_put_slice(&job->sent, item.bytes);
    }
    if (item.kind == RETAINED_END) mqtt_copies_end_job(s, job);
    page->offset += page->size - (uint32_t)reader_left(&r);
    page->size = (uint32_t)reader_left(&r);
    if (!page->size) mqtt_copies_drop_page(s);
    return true;
}

bool mqtt_copies_send(struct mqtt_session *s)
{
    struct mqtt_copies *c = s->copies;
    if (!c || s->conn.phase != CONN_RUNNING) return false;
    bool were_due = mqtt_copies_are_due(s);
    mqtt_copies_check_queue(s);
    while (!c->awaits_page && mqtt_copies_are_due(s) && mqtt_may_send(s)) {
        if (c->has_given_page_back &&
            !(mqtt_copy_may_follow(s, mqtt_copies_first(s), c->next_qos) && mqtt_window_takes(s, c->next_qos, NULL)))
            break;
        if (!c->page.blob) request_page(s);
        else if (!take_item(s)) break;
    }
    mqtt_copies_record(s, false);
    if (mqtt_copies_are_due(s)) return false;
    const struct copy_job *job = mqtt_copies_first(s);
    if (job && job->serial) mqtt_copies_watch_queue(s);
    if (!job && list_empty(&c->finishing) && !c->awaits_check) {
        mqtt_flights_release_copies(s);
        mqtt_copies_close(s);
    }
    return were_due;
}
