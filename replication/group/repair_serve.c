/* Gives a peer copies of the messages that are damaged on its disk. snapshot.c has the format. */
#include "base/check.h"
#include "replication/group/repair_internal.h"
#include "replication/store/damage.h"

struct service {
    struct group *group;
    uint8_t node;
    uint64_t id;
    uint64_t applied; /* when the names were looked up */
    bool awaits_copy; /* A snapshot had partly arrived then, and may have intact copies. */
    size_t count;
    struct content_item items[REPAIR_ITEMS_MAX];
    bool is_searched[REPAIR_ITEMS_MAX]; /* The replica has looked for it under all names. */
};

static enum copy_state state_of(const struct service *s, const struct content_item *item)
{
    if (!item->exists && s->is_searched[item - s->items] && !s->awaits_copy) return COPY_NOWHERE;
    if (!item->exists || (s->awaits_copy && !item->is_intact)) return COPY_ABSENT;
    if (store_item_is_gap(item)) return COPY_DISCARDED;
    if (item->name.kind == CONTENT_STREAM_BATCH && item->label == STORE_LABEL_READ_ERROR) return COPY_UNREADABLE;
    return item->is_intact ? COPY_INTACT : COPY_DAMAGED;
}

/* A single item, which may be large, is not copied. */
static struct part join_bytes(const struct service *s, size_t count)
{
    size_t size = 0, at = 0;
    if (count == 1 && s->items[0].bytes.blob) {
        blob_ref(s->items[0].bytes.blob);
        return s->items[0].bytes;
    }
    for (size_t i = 0; i < count; i++) size += s->items[i].bytes.size;
    struct blob *blob = blob_create(size);
    for (size_t i = 0; i < count; at += s->items[i++].bytes.size)
        if (s->items[i].bytes.blob) memcpy(blob->data + at, part_slice(s->items[i].bytes).data, s->items[i].bytes.size);
    return (struct part){blob, 0, blob->size};
}

/* Answers for the first `count` items. The peer takes the others for absent. */
static void answer(struct service *s, size_t count)
{
    struct buf b = transfer_head(TRANSFER_COPIES, s->id);
    buf_put_varint(&b, s->applied);
    buf_put_varint(&b, count);
    for (size_t i = 0; i < count; i++) {
        enum copy_state state = state_of(s, &s->items[i]);
        CHECK((state == COPY_INTACT || state == COPY_DISCARDED) == (s->items[i].bytes.blob != NULL));
        buf_put_u8(&b, (uint8_t)state);
        buf_put_varint(&b, s->items[i].bytes.size);
    }
    struct part bytes = join_bytes(s, count);
    transfer_send(s->group, s->node, &b, bytes.size ? &bytes : NULL);
    blob_unref(bytes.blob);
    for (size_t i = 0; i < s->count; i++) blob_unref(s->items[i].bytes.blob);
    mem_free(s);
}

/* The peer cannot know the size of a batch whose index record is damaged, so the limit is enforced here too. */
static size_t count_that_fits(const struct service *s)
{
    uint64_t bytes = s->items[0].bytes.size;
    size_t count = 1;
    while (count < s->count && (bytes += s->items[count].bytes.size) <= 2 * (uint64_t)REPAIR_BYTES_MAX) count++;
    return count;
}

static void on_read(void *arg, const struct err *err)
{
    struct service *s = arg;
    s->group->damage.serving &= ~(UINT64_C(1) << (s->node & 63));
    answer(s, err ? 0 : count_that_fits(s));
}

static void search_unknown_items(struct service *s, struct reader *r)
{
    for (size_t i = 0; i < s->count; i++) {
        struct content_item *item = &s->items[i];
        struct location remote;
        remote.segment = reader_le32(r);
        remote.offset = reader_le32(r);
        remote.size = reader_le32(r);
        uint64_t checksum = reader_le64(r);
        bool name_shifts = reader_u8(r);
        if (r->failed) break;
        s->is_searched[i] = item->name.kind == CONTENT_STREAM_BATCH; /* It has only one name. */
        if (s->is_searched[i] || (item->exists && !name_shifts)) continue;
        blob_unref(item->bytes.blob);
        *item = (struct content_item){.name = item->name};
        bool has_result = repair_search_result(s->group, remote, checksum, &item->where);
        item->exists = has_result && item->where.segment;
        s->is_searched[i] = has_result && !item->exists;
    }
    repair_search_start(s->group);
}

void repair_serve(struct group *g, uint8_t from, uint64_t id, struct reader *r)
{
    const struct machine *m = &g->params.machine;
    uint64_t count = reader_varint(r), bit = UINT64_C(1) << (from & 63);
    if (r->failed || !count || count > REPAIR_ITEMS_MAX || !m->ops->find_contents) return;
    struct service *s = mem_zalloc(sizeof *s);
    *s = (struct service){.group = g, .node = from, .id = id, .applied = g->applied, .count = count};
    for (size_t i = 0; i < count; i++) {
        s->items[i].name.kind = reader_u8(r);
        s->items[i].name.owner = reader_varint(r);
        s->items[i].name.number = reader_varint(r);
        s->items[i].exists = true;
    }
    bool is_trusted = !g->params.rebuilds && !g->damage.is_broken && !g->damage.has_diverged;
    bool is_busy = g->fiber || g->damage.serving & bit || stall_is_stalled(g);
    if (r->failed || !is_trusted || is_busy) {
        answer(s, 0);
        return;
    }
    g->damage.serving |= bit;
    /* A transfer that has met damage repeats for ever. */
    s->awaits_copy = group_awaits_copy(g) && !(repair_is_left_behind(g) && g->installs->has_rejected_file);
    m->ops->find_contents(m->self, s->items, count);
    if (repair_is_left_behind(g)) search_unknown_items(s, r);
    store_read_items(g->params.store, s->items, count, true, on_read, s);
}
