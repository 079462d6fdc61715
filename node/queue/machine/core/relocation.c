#include "node/queue/machine/core/relocation.h"

#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"

enum { STEP_NS = 2000000, COST_MESSAGE = 150 };
enum { SPILLED_NOTED_MAX = 65536 }; /* messages; beyond these, only unchanged runs are reused */

struct named_location {
    struct content_name name;
    struct location where;
};

void relocation_note_piece(struct queue_machine *m, struct located_piece piece)
{
    if (m->located_pieces) *(struct located_piece *)pile_add(m->located_pieces, sizeof piece) = piece;
}

static uint64_t key_of(struct location where)
{
    return (uint64_t)where.segment << 32 | where.offset;
}

/* A message of a history is named by its position, which changes. */
static void note_own_message(void *arg, const struct visited_message *message)
{
    struct queue_relocation *r = arg;
    if (!message->content.where.segment || message->name.kind == CONTENT_HISTORY) return;
    struct named_location *own = pile_add(&r->locations, sizeof *own);
    *own = (struct named_location){message->name, message->content.where};
    map_u64_set(&r->by_name, content_name_hash(own->name), own);
}

/* The other replica may have loaded the oldest spilled messages, or spilled them again in other runs. */
static void note_own_spilled_messages(struct queue_relocation *r)
{
    uint64_t noted = 0;
    for (struct run_cursor at = {0}; noted < SPILLED_NOTED_MAX && delayed_next_run(r->own, &at);) {
        if (at.kind != CONTENT_FORWARDED) continue;
        delayed_run_visit(r->own, at.run, note_own_message, r, &(struct err){0}); /* Unreadable ones are fetched. */
        noted += at.messages;
    }
}

struct location *relocation_find_own(struct queue_relocation *r, struct content_name name, struct location remote)
{
    struct named_location *own = map_u64_get(&r->by_name, content_name_hash(name));
    if (!own || !content_name_equal(own->name, name) || own->where.size != remote.size) return NULL;
    if (!delta_keep(r->delta, own->where.segment)) return NULL;
    if (!r->is_compared) delta_compare(r->delta, remote, own->where);
    r->is_compared = true;
    return &own->where;
}

static void match_remote_message(void *arg, const struct visited_message *message)
{
    struct queue_relocation *r = arg;
    struct location *own = relocation_find_own(r, message->name, message->content.where);
    if (own) map_u64_set(&r->by_remote, key_of(message->content.where), own);
}

static enum relocation_result relocate_message(struct queue_relocation *r, const struct located_piece *piece)
{
    if (piece->run) return delayed_relocate(r, piece);
    struct reader bytes = reader_of(piece->bytes);
    struct location remote = location_decode(&bytes);
    const struct location *own = map_u64_get(&r->by_remote, key_of(remote));
    location_encode(delta_replace(r->delta, piece->bytes), own ? *own : delta_fetch(r->delta, remote));
    r->work_ns += COST_MESSAGE;
    return RELOCATION_ENDS;
}

static enum relocation_result step(struct relocation *base)
{
    struct queue_relocation *r = (struct queue_relocation *)base;
    for (r->work_ns = 0; r->next_piece < r->pieces.count;) {
        if (r->work_ns > STEP_NS) return RELOCATION_CONTINUES;
        const struct located_piece *piece = pile_at(&r->pieces, r->next_piece);
        enum relocation_result result = piece->queue ? queues_relocate(r, piece) : relocate_message(r, piece);
        if (result == RELOCATION_WAITS) return result;
        r->next_piece += result == RELOCATION_ENDS;
    }
    return RELOCATION_ENDS;
}

static void destroy(struct relocation *base)
{
    struct queue_relocation *r = (struct queue_relocation *)base;
    queue_machine_destroy(r->remote);
    delayed_relocation_end(r);
    pile_close(&r->pieces);
    pile_close(&r->locations);
    map_u64_close(&r->by_name);
    map_u64_close(&r->by_remote);
    mem_free(r);
}

struct relocation *machine_relocate(void *self, struct slice state, struct delta *delta)
{
    struct queue_machine *own = self, *remote = queue_machine_create(own->group, delta_remote_store(delta));
    struct queue_relocation *r = mem_alloc(sizeof *r);
    *r = (struct queue_relocation){{step, destroy}, own, remote, delta};
    remote->bounds = own->bounds;
    remote->writes_spans = own->writes_spans;
    remote->located_pieces = &r->pieces;
    if (machine_decode(remote, state, &(struct err){0})) {
        destroy(&r->base);
        return NULL;
    }
    parts_visit_messages(own, note_own_message, r);
    note_own_spilled_messages(r);
    parts_visit_messages(remote, match_remote_message, r);
    return &r->base;
}
