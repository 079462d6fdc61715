/* Acks that nobody waits for. A lost one only repeats a delivery, so at ordinary load they need no entry of their own: they
 * go with the next command of their port, or together with those of all other ports a moment later. */
#include "node/queue/port/port_internal.h"

enum {
    PATIENCE_MS = 25,
    RIDE_MS = 8,             /* for so long before its end they go along with what any other port sends */
    PATIENT_SETTLES_MAX = 64 /* of a port; at full load they go at once */
};

void port_settle(struct port *p, uint8_t outcome, uint64_t first, uint64_t last, uint32_t spare)
{
    bool alone = !p->writer_open || p->patient;
    bool only_settles = !p->writer_open || p->only_settles_up_to == p->last_number;
    if (!p->writer_open) p->settles_waiting = p->acks_due_ms = 0;
    command_settle_encode(port_write(p), outcome, first, last);
    p->last_settlement = p->last_number;
    if (only_settles) p->only_settles_up_to = p->last_number;
    p->settles_waiting += last - first + 1;
    p->patient =
        alone && outcome == SETTLE_ACK && p->settles_waiting <= spare && p->settles_waiting <= PATIENT_SETTLES_MAX;
    /* The next publish may need the deduplication key. */
    if (only_settles && first <= p->prompt_up_to) port_send_now(p);
    else port_written(p);
}

static void flush_soon(struct port *p)
{
    p->patient = false;
    list_remove(&p->dirty_link);
    list_append(&p->broker->ports->dirty, &p->dirty_link);
}

/* Something else is in the chunk, or somebody waits for what is. */
void port_hurry(struct port *p)
{
    if (p->patient) flush_soon(p);
}

bool patience_takes(struct port *p)
{
    struct ports *ports = p->broker->ports;
    if (!p->patient || !p->writer_open || p->state != PORT_SYNCED) return false;
    /* Every further ack brings the port here again, and must not postpone the first one. */
    if (!p->acks_due_ms) p->acks_due_ms = p->broker->now_ms + PATIENCE_MS;
    if (p->broker->now_ms >= p->acks_due_ms) return false;
    if (list_empty(&ports->patient) || p->acks_due_ms < ports->patient_until_ms)
        ports->patient_until_ms = p->acks_due_ms;
    list_remove(&p->dirty_link);
    list_append(&ports->patient, &p->dirty_link);
    return true;
}

static void end_patience(struct list *patient)
{
    while (!list_empty(patient)) flush_soon(LIST_ITEM(patient->next, struct port, dirty_link));
}

void patience_turn(struct broker *b)
{
    if (b->now_ms >= b->ports->patient_until_ms) end_patience(&b->ports->patient);
}

/* At their own deadline they would take a sync of their own, and the next publish would wait for it. */
void patience_rides(struct broker *b)
{
    if (b->now_ms + RIDE_MS >= b->ports->patient_until_ms) end_patience(&b->ports->patient);
}

uint64_t ports_deadline_ms(const struct broker *b)
{
    return list_empty(&b->ports->patient) ? UINT64_MAX : b->ports->patient_until_ms;
}
