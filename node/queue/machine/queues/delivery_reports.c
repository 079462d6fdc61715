/* Tells the source of a forwarded message when a consumer receives it. Status checks of half messages ask for this.
 *
 * The requests are not replicated, and cause nothing but an effect. If one is lost, the source sends another check. */
#include "node/queue/machine/delivery_reports.h"

#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/private.h"

enum { DELIVERY_REPORTS_MAX = 1 << 18 }; /* for one queue; beyond that, the oldest is dropped */

struct request {
    struct list link;
    uint64_t place, number, until_ms;
    uint32_t source;
};

struct delivery_reports {
    struct map_u64 by_place; /* never empty */
    struct list order;
};

void delivery_report_cancel(struct queue *q, uint64_t place)
{
    struct request *r = q->reports ? map_u64_remove(&q->reports->by_place, place) : NULL;
    if (!r) return;
    CHECK(r->place == place);
    list_remove(&r->link);
    mem_free(r);
    if (q->reports->by_place.count) return;
    map_u64_close(&q->reports->by_place);
    mem_free(q->reports);
    q->reports = NULL;
}

void delivery_reports_expire(struct queue *q, uint64_t now_ms)
{
    while (q->reports) {
        const struct request *oldest = LIST_ITEM(q->reports->order.next, struct request, link);
        if (oldest->until_ms > now_ms && q->reports->by_place.count < DELIVERY_REPORTS_MAX) return;
        delivery_report_cancel(q, oldest->place);
    }
}

void delivery_report_request(struct queue *q, uint64_t place, uint32_t source, uint64_t number, uint64_t until_ms)
{
    delivery_report_cancel(q, place);
    if (!q->reports) {
        q->reports = mem_zalloc(sizeof *q->reports);
        list_init(&q->reports->order);
    }
    CHECK(q->reports->by_place.count < DELIVERY_REPORTS_MAX);
    struct request *r = mem_alloc(sizeof *r);
    *r = (struct request){.place = place, .number = number, .until_ms = until_ms, .source = source};
    map_u64_set(&q->reports->by_place, place, r);
    list_append(&q->reports->order, &r->link);
}

void delivery_report_send(struct queue *q, uint64_t place, struct effects *effects)
{
    const struct request *r = q->reports ? map_u64_get(&q->reports->by_place, place) : NULL;
    if (r && effects) {
        struct effect *e = effects_add(effects, EFFECT_FORWARDED, port_id_of_group(r->source));
        e->code = FORWARD_DELIVERED;
        e->queue = q->id;
        e->number = r->number;
    }
    delivery_report_cancel(q, place);
}

void queue_machine_report_read(struct queue_machine *m, uint64_t id, uint64_t first, uint64_t end,
                               struct effects *effects)
{
    struct queue *q = map_u64_get(&m->queues, id);
    if (!q || !q->settings.is_log) return;
    delivery_reports_expire(q, m->now_ms);
    for (uint64_t offset = first; q->reports && offset < end; offset++) delivery_report_send(q, offset, effects);
}
