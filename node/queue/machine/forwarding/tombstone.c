#include "node/queue/machine/forwarding/private.h"

struct tombstone {
    uint64_t queue;
    bool confirmed;
    struct inbox inbox;
    struct list link;
};

void tombstones_init(struct tombstones *all)
{
    *all = (struct tombstones){0};
    list_init(&all->open);
    list_init(&all->confirmed);
}

static struct tombstone *add(struct tombstones *all, uint64_t queue, bool confirmed)
{
    CHECK(!map_u64_get(&all->by_queue, queue));
    struct tombstone *t = mem_zalloc(sizeof *t);
    t->queue = queue;
    t->confirmed = confirmed;
    all->confirmed_count += confirmed;
    map_u64_set(&all->by_queue, queue, t);
    list_append(confirmed ? &all->confirmed : &all->open, &t->link);
    return t;
}

static void destroy(struct tombstones *all, struct tombstone *t)
{
    CHECK(!t->confirmed || all->confirmed_count);
    all->confirmed_count -= t->confirmed;
    map_u64_remove(&all->by_queue, t->queue);
    list_remove(&t->link);
    inbox_close(&t->inbox);
    mem_free(t);
}

void tombstones_clear(struct tombstones *all)
{
    LIST_FOR_SAFE(&all->open, link) destroy(all, LIST_ITEM(link, struct tombstone, link));
    LIST_FOR_SAFE(&all->confirmed, link) destroy(all, LIST_ITEM(link, struct tombstone, link));
    CHECK(!all->confirmed_count);
    map_u64_close(&all->by_queue);
    tombstones_init(all);
}

void tombstone_create(struct queue_machine *m, uint64_t queue, struct inbox *inbox)
{
    CHECK(machine_has(m, SINCE_TOMBSTONES));
    owners_charge_objects(m);
    struct tombstone *t = add(&m->forwarding->tombstones, queue, false);
    if (!inbox) return;
    mem_owner_adopt(inbox->sources);
    t->inbox = *inbox;
    *inbox = (struct inbox){0};
}

void tombstone_confirm(struct queue_machine *m, uint64_t queue)
{
    struct tombstones *all = &m->forwarding->tombstones;
    struct tombstone *t = map_u64_get(&all->by_queue, queue);
    if (!t || t->confirmed) return;
    if (!t->inbox.count) {
        destroy(all, t);
        return;
    }
    t->confirmed = true;
    list_remove(&t->link);
    list_append(&all->confirmed, &t->link);
    if (++all->confirmed_count > TOMBSTONE_INBOXES_MAX)
        destroy(all, LIST_ITEM(all->confirmed.next, struct tombstone, link));
}

void tombstone_remove(struct queue_machine *m, uint64_t queue)
{
    struct tombstone *t = map_u64_get(&m->forwarding->tombstones.by_queue, queue);
    if (t) destroy(&m->forwarding->tombstones, t);
}

bool tombstone_exists(const struct queue_machine *m, uint64_t queue)
{
    return map_u64_get(&m->forwarding->tombstones.by_queue, queue) != NULL;
}

bool tombstone_is_open(const struct queue_machine *m, uint64_t queue)
{
    const struct tombstone *t = map_u64_get(&m->forwarding->tombstones.by_queue, queue);
    return t && !t->confirmed;
}

struct inbox *tombstone_inbox(const struct queue_machine *m, uint64_t queue)
{
    struct tombstone *t = map_u64_get(&m->forwarding->tombstones.by_queue, queue);
    return t ? &t->inbox : NULL;
}

void queue_machine_tombstones(const struct queue_machine *m, void (*each)(void *arg, uint64_t queue), void *arg)
{
    LIST_FOR(&m->forwarding->tombstones.open, link) each(arg, LIST_ITEM(link, struct tombstone, link)->queue);
}

static void encode_list(const struct list *tombstones, struct buf *b)
{
    LIST_FOR(tombstones, link) {
        const struct tombstone *t = LIST_ITEM(link, struct tombstone, link);
        buf_put_le64(b, t->queue);
        buf_put_u8(b, t->confirmed);
        inbox_encode(&t->inbox, b);
    }
}

void tombstones_encode(const struct tombstones *all, struct buf *b)
{
    CHECK(all->confirmed_count <= all->by_queue.count);
    buf_put_varint(b, all->by_queue.count);
    encode_list(&all->open, b);
    encode_list(&all->confirmed, b);
}

void tombstones_decode(struct tombstones *all, struct reader *r)
{
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        uint64_t queue = reader_le64(r);
        bool confirmed = reader_u8(r);
        if (map_u64_get(&all->by_queue, queue)) reader_fail(r);
        else inbox_decode(&add(all, queue, confirmed)->inbox, r);
    }
}

void tombstones_forget_all(struct queue_machine *m)
{
    tombstones_clear(&m->forwarding->tombstones);
}
