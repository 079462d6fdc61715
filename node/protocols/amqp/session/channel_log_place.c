/* Readers with a name (x-stream-reference): how far each has got. What is settled at the end of a turn is stored with the
 * log, as clients of the stream protocol do it. A place outlives its consumer until nothing of it is unacked. */
#include "node/protocols/amqp/session/channel_internal.h"

struct log_place {
    struct list link; /* channel.log_places */
    uint32_t consumer, group;
    uint64_t queue;
    struct unacked waiting; /* their tags are offsets */
    uint64_t next;          /* behind the last message that was delivered or left out */
    uint64_t requeued;      /* the lowest offset that the client gave back; UINT64_MAX: none */
    bool relative;          /* the same x-stream-offset would mean a later offset next time */
    bool settled;           /* something, since the offset was stored last */
    bool left;              /* its consumer is gone */
    uint8_t size;
    uint8_t name[];
};

struct log_place *log_place_open(struct channel *ch, const struct consumer *c, struct slice name, uint8_t from)
{
    CHECK(name.size && name.size <= UINT8_MAX);
    struct log_place *p = mem_zalloc(sizeof *p + name.size);
    p->consumer = c->id;
    p->group = c->group;
    p->queue = c->queue;
    p->requeued = UINT64_MAX;
    p->relative = from == LOG_NEXT || from == LOG_LAST || from == LOG_AGE;
    p->size = (uint8_t)name.size;
    memcpy(p->name, name.data, name.size);
    list_append(&ch->log_places, &p->link);
    return p;
}

static void place_free(struct log_place *p)
{
    list_remove(&p->link);
    unacked_close(&p->waiting);
    mem_free(p);
}

void log_place_passed(struct log_place *p, uint64_t offset, bool delivered)
{
    if (!p->next && p->relative) p->settled = true; /* The next reader must find messages that stay unacked. */
    p->next = offset + 1;
    if (delivered) unacked_push(&p->waiting, (struct unacked_entry){.tag = offset});
}

void log_place_left(struct log_place *p)
{
    p->left = true;
    if (!p->waiting.live && !p->settled) place_free(p);
}

/* A delivery's number has the lower half of its offset; it is not 2^32 messages behind the oldest that waits. */
void log_places_settled(struct channel *ch, uint32_t consumer, uint32_t offset, bool requeued)
{
    LIST_FOR(&ch->log_places, link) {
        struct log_place *p = LIST_ITEM(link, struct log_place, link);
        if (p->consumer != consumer || !p->waiting.live) continue;
        uint64_t first = p->waiting.entries[p->waiting.head].tag;
        uint64_t whole = first + (uint32_t)(offset - (uint32_t)first);
        struct unacked_entry *e = unacked_find(&p->waiting, whole);
        if (!e) return;
        unacked_take(&p->waiting, e);
        p->settled |= !requeued;
        if (requeued && whole < p->requeued) p->requeued = whole;
        if (p->left) log_place_left(p); /* Later settlements need not walk over a finished place. */
        return;
    }
}

void log_places_store(struct channel *ch)
{
    const struct backend *backend = ch->session->backend;
    LIST_FOR_SAFE(&ch->log_places, link) {
        struct log_place *p = LIST_ITEM(link, struct log_place, link);
        uint64_t next = p->waiting.live ? p->waiting.entries[p->waiting.head].tag : p->next;
        if (p->requeued < next) next = p->requeued; /* A stream does not redeliver, so the next reader has to. */
        if (p->settled && (next || p->relative))    /* 0 - 1 is LOG_BEFORE_FIRST. */
            backend->store_offset(backend->self, ch->backend, p->group, p->queue, slice_of(p->name, p->size), next - 1);
        p->settled = false;
        if (p->left && !p->waiting.live) place_free(p);
    }
}

void log_places_close(struct channel *ch)
{
    LIST_FOR_SAFE(&ch->log_places, link) place_free(LIST_ITEM(link, struct log_place, link));
}
