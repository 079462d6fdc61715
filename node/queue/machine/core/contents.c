/* Lists the messages that are stored in a segment, and finds messages by the names that all replicas share. */
#include <stdlib.h>

#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/keys/keys.h"
#include "node/queue/machine/queues/queues.h"
#include "replication/store/damage.h"

const char *content_kind_name(uint8_t kind)
{
    static const char *const names[] = {"stream", "queued",  "forwarded", "delayed",
                                        "half",   "history", "retained",  "will"};
    _Static_assert(sizeof names / sizeof *names == CONTENT_KINDS, "every kind has a name");
    CHECK(kind < CONTENT_KINDS);
    return names[kind];
}

uint64_t content_position(uint8_t kind, uint64_t number)
{
    return kind == CONTENT_QUEUED ? number & ((UINT64_C(1) << CONTENT_PRIORITY_SHIFT) - 1) : number;
}

/* --- listing --- */

struct listing {
    uint32_t segment;
    struct buf *items;
};

/* Each message of a history has its own label, because a discard has to compare its location. */
static void list_message(void *arg, const struct visited_message *message)
{
    const struct listing *l = arg;
    struct content_item item = {.name = message->name, .where = message->content.where, .exists = true};
    CHECK(item.name.kind > CONTENT_QUEUED);
    if (item.where.segment != l->segment) return;
    item.queue = message->pending ? message->pending->source : 0;
    item.label = hash_bytes(message->exchange.data, message->exchange.size, hash_slice(message->vhost));
    item.label &= ~STORE_LABEL_NAME_SHIFTS;
    if (item.name.kind == CONTENT_HISTORY) item.label = item.name.number | STORE_LABEL_NAME_SHIFTS;
    buf_put(l->items, &item, sizeof item);
}

static int by_number(const void *a, const void *b)
{
    uint64_t left = ((const struct content_item *)a)->name.number,
             right = ((const struct content_item *)b)->name.number;
    return (left > right) - (left < right);
}

/* Lists the next run of delayed messages. A new run comes last, so it cannot take messages behind the cursor. */
static enum machine_listing list_run(const struct queue_machine *m, struct listing *l, struct content_name *cursor)
{
    if (cursor->kind != CONTENT_POSTPONED) *cursor = (struct content_name){.kind = CONTENT_POSTPONED};
    for (struct run_cursor at = {0}; delayed_next_run(m, &at);) {
        if (at.number <= cursor->number || !delayed_run_may_use(at.run, l->segment)) continue;
        cursor->number = at.number;
        uint32_t unreadable = delayed_run_visit(m, at.run, list_message, l, &(struct err){0});
        size_t count = l->items->size / sizeof(struct content_item);
        if (count) qsort(l->items->data, count, sizeof(struct content_item), by_number);
        return unreadable ? LISTING_SKIPS_PAGE : LISTING_CONTINUES;
    }
    return LISTING_ENDS;
}

/* A content can move from a queue to another part, but never back, so the queues come first. */
enum machine_listing machine_list_contents(void *self, uint32_t segment, struct content_name *cursor, struct buf *items)
{
    CHECK(segment);
    if (!cursor->kind) { /* Deduplication keys have no names, so they are only verified. */
        enum machine_listing keys = keys_verify_segment(self, segment, &cursor->number);
        if (keys != LISTING_ENDS) return keys;
        cursor->number = 0;
    }
    enum machine_listing result = LISTING_ENDS;
    if (cursor->kind != CONTENT_POSTPONED) result = queues_list_contents(self, segment, cursor, items);
    if (result == LISTING_ENDS) result = list_run(self, &(struct listing){segment, items}, cursor);
    if (result == LISTING_ENDS) parts_visit_messages(self, list_message, &(struct listing){segment, items});
    return result;
}

/* --- finding --- */

void content_item_fill(struct content_item *item, const struct stored *content)
{
    CHECK(!item->bytes.blob);
    item->exists = true;
    item->where = content->where;
    item->is_intact = content->blob != NULL;
    if (content->blob) item->bytes = (struct part){blob_ref(content->blob), content->offset, content->size};
}

uint64_t content_name_hash(struct content_name name)
{
    return hash_u64(name.number ^ hash_u64(name.owner ^ name.kind)) | 1;
}

bool content_name_equal(struct content_name a, struct content_name b)
{
    return a.kind == b.kind && a.owner == b.owner && a.number == b.number;
}

static bool run_may_have(struct run_cursor at, struct content_name name)
{
    return name.kind == at.kind && name.number >= at.first_serial && name.number <= at.last_serial;
}

static void find_message(void *arg, const struct visited_message *message)
{
    struct content_item *item = map_u64_get(arg, content_name_hash(message->name));
    if (item && !item->exists && content_name_equal(item->name, message->name))
        content_item_fill(item, &message->content);
}

void machine_find_contents(void *self, struct content_item *items, size_t count)
{
    struct map_u64 wanted = {0};
    for (struct content_item *item = items; item < items + count; item++) {
        if (item->name.kind == CONTENT_STREAM_BATCH) continue;
        CHECK(!item->bytes.blob);
        item->exists = item->is_intact = false;
        if (item->name.kind != CONTENT_QUEUED) map_u64_set(&wanted, content_name_hash(item->name), item);
    }
    queues_find_contents(self, items, count);
    if (wanted.count) parts_visit_messages(self, find_message, &wanted);
    for (struct run_cursor at = {0}; wanted.count && delayed_next_run(self, &at);) {
        size_t i = 0;
        while (i < count && (items[i].exists || !run_may_have(at, items[i].name))) i++;
        if (i < count) delayed_run_visit(self, at.run, find_message, &wanted, &(struct err){0});
    }
    map_u64_close(&wanted);
}

static void find_origin(void *arg, const struct visited_message *message)
{
    struct content_origin *wanted = map_u64_get(arg, content_name_hash(message->name));
    if (wanted && content_name_equal(wanted->name, message->name))
        *wanted = (struct content_origin){message->name, message->vhost, message->exchange};
}

void machine_find_origins(const struct queue_machine *m, struct content_origin *origins, size_t count)
{
    struct map_u64 records = {0};
    for (size_t i = 0; i < count; i++)
        if (origins[i].name.kind > CONTENT_QUEUED)
            map_u64_set(&records, content_name_hash(origins[i].name), &origins[i]);
    if (records.count) parts_visit_messages(m, find_origin, &records);
    for (struct run_cursor at = {0}; records.count && delayed_next_run(m, &at);) {
        size_t i = 0;
        while (i < count && !run_may_have(at, origins[i].name)) i++;
        if (i < count) delayed_run_visit(m, at.run, find_origin, &records, &(struct err){0});
    }
    map_u64_close(&records);
}
