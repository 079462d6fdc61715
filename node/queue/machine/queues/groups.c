#include "base/field_table.h"
#include "base/hash.h"
#include "base/u64.h"
#include "node/formats/message/properties.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/queues/fair_parking.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/selection.h"
#include "router/jms.h"

struct message_group {
    uint64_t key;
    uint32_t unacked;          /* deliveries that are not settled ... */
    uint32_t delayed;          /* ... and messages that wait for their next try: while there are any it is held */
    bool mixed;                /* several hold it, from before the queue had the setting: nobody gets more */
    struct group_owner *owner; /* NULL: nobody, or one that has gone */
    struct list link;          /* group_owner.held, groups.spare */
    struct place_set places;   /* of ready messages that were passed over; some may have gone */
    struct fair_waiters waiters; /* With fair keys, these replace the places. */
    struct group_heap *heap;     /* where it stands by its first place; NULL: nowhere */
    size_t at;
};

struct getter {
    struct group_owner owner;
    uint64_t port;
    struct list link;
};

enum { TRIM_PLACES_MIN = 64 };

/* --- keys --- */

static uint64_t hash_of(const struct table_value *v)
{
    if (table_value_is_integer(v) || v->type == 'T' || v->type == 't') return hash_bytes(&v->integer, 8, 1);
    if (table_value_is_number(v)) return hash_bytes(&v->real, sizeof v->real, 2);
    return hash_slice(v->bytes);
}

uint64_t group_key(struct slice header, struct slice properties)
{
    enum { HAS_CONTENT_TYPE = 1 << 15, HAS_CONTENT_ENCODING = 1 << 14, HAS_HEADERS = 1 << 13 };
    struct reader r = reader_of(properties);
    struct table_value v;
    uint16_t flags = reader_be16(&r);
    if (!(flags & HAS_HEADERS)) return 0;
    if (flags & HAS_CONTENT_TYPE) reader_bytes(&r, reader_u8(&r));
    if (flags & HAS_CONTENT_ENCODING) reader_bytes(&r, reader_u8(&r));
    struct slice headers = reader_bytes(&r, reader_be32(&r));
    if (r.failed || !table_find(headers, header, &v) || v.type == 'V') return 0;
    uint64_t key = hash_of(&v);
    return key ? key : 1;
}

/* A message from AMQP 1.0 has an envelope, and its group-id is stored as app_id. */
uint64_t group_key_in(const struct queue_machine *m, const struct queue *q, const struct content *message)
{
    struct slice header = q->settings.message_group;
    struct amqp_properties p;
    uint64_t key = group_key(header, message->properties);
    if (key || !message->envelope.size || !machine_has(m, SINCE_JMS_GROUPS)) return key;
    if (!slice_is(header, JMS_GROUP_PROPERTY) && !slice_is(header, "group-id")) return 0;
    if (amqp_properties_decode(message->properties, &p) || !p.app_id.size) return 0;
    key = hash_slice(p.app_id);
    return key ? key : 1;
}

/* --- heaps of groups --- */

static bool group_before(const void *a, const void *b)
{
    const struct message_group *x = *(struct message_group *const *)a, *y = *(struct message_group *const *)b;
    if (x->places.count) return place_set_first(&x->places) < place_set_first(&y->places);
    return fair_wait_precedes(x->waiters.items[0], y->waiters.items[0]);
}

static void group_placed(void *item, size_t index)
{
    (*(struct message_group **)item)->at = index;
}

static const struct heap_order group_order = {sizeof(struct message_group *), group_before, group_placed};

static void leave_heap(struct message_group *g)
{
    if (g->heap) heap_remove(&group_order, g->heap->items, &g->heap->count, g->at);
    g->heap = NULL;
}

static void join_heap(struct group_heap *h, struct message_group *g)
{
    h->items = heap_push(&group_order, h->items, &h->count, &h->capacity, &g);
    g->heap = h;
}

/* --- groups --- */

static struct message_group *make(struct groups *gs, uint64_t key)
{
    struct message_group *g;
    if (list_empty(&gs->spare)) {
        g = mem_zalloc(sizeof *g);
    } else {
        g = LIST_ITEM(gs->spare.next, struct message_group, link);
        list_remove(&g->link);
        gs->spare_count--;
        *g = (struct message_group){.places = g->places};
    }
    g->key = key;
    list_init(&g->link);
    return g;
}

static struct message_group *find_or_make(struct groups *gs, uint64_t key)
{
    if (!key) return gs->loose;
    struct message_group *g = map_u64_get(&gs->by_key, key);
    if (g) return g;
    g = make(gs, key);
    map_u64_set(&gs->by_key, key, g);
    return g;
}

static void destroy(struct message_group *g)
{
    place_set_close(&g->places);
    mem_free(g);
}

static bool is_free(const struct message_group *g)
{
    return !g->unacked && !g->delayed;
}

/* Puts it where it belongs by now; one of which there is nothing to know goes. */
static void file(struct groups *gs, struct message_group *g)
{
    struct group_heap *right = is_free(g) ? &gs->free : g->owner && !g->delayed ? &g->owner->waiting : NULL;
    if (!g->places.count && !g->waiters.count) right = NULL;
    if (g->heap != right) leave_heap(g);
    if (right && g->heap) heap_update(&group_order, right->items, right->count, g->at);
    else if (right) join_heap(right, g);
    if (!g->key || g->places.count || g->waiters.count || !is_free(g)) return;
    map_u64_remove(&gs->by_key, g->key);
    list_remove(&g->link);
    if (gs->spare_count == GROUPS_SPARE_MAX) {
        destroy(g);
        return;
    }
    list_append(&gs->spare, &g->link);
    gs->spare_count++;
}

struct fair_waiters *groups_waiters(struct queue *q, uint64_t key)
{
    struct message_group *g = map_u64_get(&q->groups->by_key, key);
    CHECK(g);
    CHECK(!g->places.count);
    return &g->waiters;
}

void groups_refile(struct queue *q, uint64_t key)
{
    file(q->groups, map_u64_get(&q->groups->by_key, key));
}

void groups_open(struct queue *q)
{
    CHECK(!q->groups);
    struct groups *gs = mem_zalloc(sizeof *gs);
    list_init(&gs->getters);
    list_init(&gs->spare);
    gs->loose = make(gs, 0);
    q->groups = gs;
}

void groups_close(struct queue *q)
{
    struct groups *gs = q->groups;
    if (!gs) return;
    fair_unpark_all(q);
    struct message_group *g;
    for (size_t at = 0; (g = map_u64_next(&gs->by_key, &at, &(uint64_t){0}));) {
        leave_heap(g);
        list_remove(&g->link);
        destroy(g);
    }
    LIST_FOR_SAFE(&gs->spare, link) destroy(LIST_ITEM(link, struct message_group, link));
    LIST_FOR_SAFE(&gs->getters, link) {
        struct getter *getter = LIST_ITEM(link, struct getter, link);
        mem_free(getter->owner.waiting.items);
        mem_free(getter);
    }
    destroy(gs->loose);
    mem_free(gs->free.items);
    map_u64_close(&gs->by_key);
    mem_free(gs);
    q->groups = NULL;
}

/* --- who holds them --- */

void group_owner_init(struct group_owner *o, struct consumer *consumer)
{
    *o = (struct group_owner){.consumer = consumer};
    list_init(&o->held);
}

void group_owner_leave(struct group_owner *o)
{
    LIST_FOR_SAFE(&o->held, link) {
        struct message_group *g = LIST_ITEM(link, struct message_group, link);
        leave_heap(g);
        list_remove(&g->link);
        g->owner = NULL;
    }
    mem_free(o->waiting.items);
    o->waiting = (struct group_heap){0};
    CHECK(list_empty(&o->held));
}

static struct getter *find_getter(const struct groups *gs, uint64_t port)
{
    LIST_FOR(&gs->getters, link) {
        struct getter *g = LIST_ITEM(link, struct getter, link);
        if (g->port == port) return g;
    }
    return NULL;
}

static struct group_owner *getter_of(struct groups *gs, uint64_t port)
{
    struct getter *g = find_getter(gs, port);
    if (g) return &g->owner;
    g = mem_zalloc(sizeof *g);
    g->port = port;
    group_owner_init(&g->owner, NULL);
    list_append(&gs->getters, &g->link);
    return &g->owner;
}

static void set_owner(struct message_group *g, struct group_owner *owner)
{
    struct group_owner *before = g->owner;
    leave_heap(g);
    list_remove(&g->link);
    g->owner = owner;
    if (owner) list_append(&owner->held, &g->link);
    if (!before || before->consumer || !list_empty(&before->held) || before == owner) return;
    struct getter *getter = LIST_ITEM(before, struct getter, owner);
    list_remove(&getter->link);
    mem_free(before->waiting.items);
    mem_free(getter);
}

void groups_delivered(struct queue *q, struct machine_port *port, struct consumer *consumer, uint64_t key)
{
    if (!key) return;
    struct message_group *g = find_or_make(q->groups, key);
    if (!g->unacked++) set_owner(g, consumer ? &consumer->groups : getter_of(q->groups, port->base.id));
    file(q->groups, g);
}

static struct group_owner *owner_of(struct queue *q, struct machine_port *port, const struct unacked_item *item)
{
    struct consumer *c = item->consumer ? consumer_find(port, item->consumer) : NULL;
    if (!item->consumer) return getter_of(q->groups, port->base.id);
    return c && c->queue == q ? &c->groups : NULL;
}

static uint64_t key_of(const struct queue *q, const struct unacked_item *item)
{
    return q && q->groups ? level_key(q->levels[item->level], item->number) : 0;
}

static void find_deliveries(struct queue_machine *m, const struct queue *only)
{
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = (struct machine_port *)LIST_ITEM(link, struct port_base, link);
        const struct unacked_item *item;
        for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
            struct queue *q = only && item->queue != only->id ? NULL : queue_find(m, item->queue);
            uint64_t key = key_of(q, item);
            if (!key) continue;
            struct message_group *g = find_or_make(q->groups, key);
            struct group_owner *owner = owner_of(q, port, item);
            if (!g->unacked++) set_owner(g, owner);
            else g->mixed |= g->owner != owner;
            if (g->mixed) set_owner(g, NULL);
        }
    }
}

/* Of a mixed group: one of those who held it may be left. A port that goes is in the list no more, and settles all. */
static void find_owner(struct queue_machine *m, struct queue *q, struct message_group *g)
{
    CHECK(g->mixed);
    CHECK(g->unacked);
    struct group_owner *owner = NULL;
    bool found = false;
    g->mixed = false;
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = (struct machine_port *)LIST_ITEM(link, struct port_base, link);
        const struct unacked_item *item;
        for (uint64_t dseq = 0; (item = unacked_next(port, &dseq));) {
            if (item->queue != q->id || key_of(q, item) != g->key) continue;
            struct group_owner *one = owner_of(q, port, item);
            g->mixed |= found && one != owner;
            owner = one;
            found = true;
        }
    }
    set_owner(g, g->mixed ? NULL : owner);
}

void groups_find_held(struct queue_machine *m, struct queue *only)
{
    find_deliveries(m, only);
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (!q->groups || (only && q != only)) continue;
        owners_charge_queue(m, q);
        for (size_t d = 0; d < q->delayed_count; d++)
            groups_delayed(q, level_key(q->levels[q->delayed[d].level], q->delayed[d].number));
    }
}

void groups_rescan(struct queue_machine *m, struct queue *q)
{
    groups_close(q);
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i]) q->levels[i]->scanned = q->levels[i]->passed = 0;
    if (!q->settings.message_group.data) return;
    groups_open(q);
    q->groups->indexed = true;
    groups_find_held(m, q);
}

void groups_settled(struct queue_machine *m, struct queue *q, uint64_t key)
{
    if (!key) return;
    struct message_group *g = map_u64_get(&q->groups->by_key, key);
    CHECK(g && g->unacked);
    if (!--g->unacked) {
        set_owner(g, NULL);
        g->mixed = false;
    } else if (g->mixed) {
        find_owner(m, q, g);
    }
    file(q->groups, g);
    queue_mark_changed(m, q); /* others may have it now */
}

void groups_delayed(struct queue *q, uint64_t key)
{
    if (!key) return;
    struct message_group *g = find_or_make(q->groups, key);
    g->delayed++;
    file(q->groups, g);
}

void groups_back(struct queue *q, uint8_t level, uint64_t number, bool was_delayed)
{
    struct groups *gs = q->groups;
    uint64_t key = level_key(q->levels[level], number);
    bool passed = gs->indexed && number < q->levels[level]->scanned;
    if (!passed && !(key && was_delayed)) return;
    struct message_group *g = find_or_make(gs, key);
    if (key) g->delayed -= was_delayed;
    if (passed) place_set_add(&g->places, &gs->skipped, move_place(level, number));
    file(gs, g);
}

/* --- memory --- */

uint64_t groups_bytes(const struct queue *q)
{
    const struct groups *gs = q->groups;
    /* Arrays grow by doubling. */
    return (2 * gs->skipped.windows * sizeof(struct place_window)) +
           ((gs->by_key.count + gs->spare_count) * sizeof(struct message_group));
}

static bool is_ready(void *queue, uint64_t place)
{
    struct level *l = ((struct queue *)queue)->levels[move_place_priority(place)];
    return lookahead_state_of(l, move_place_number(place)) == SLOT_READY;
}

void groups_trim(struct queue *q)
{
    struct groups *gs = q->groups;
    uint64_t allowed = TRIM_PLACES_MIN + gs->by_key.count; /* The work is then proportional to what is freed. */
    for (unsigned i = 0; i < q->level_count && gs->skipped.places > allowed; i++)
        if (q->levels[i]) allowed += 2 * q->levels[i]->passed;
    if (gs->skipped.places <= allowed) return;
    size_t count = 0;
    struct message_group *g, **all = mem_alloc((gs->by_key.count + 1) * sizeof(struct message_group *));
    all[count++] = gs->loose;
    for (size_t at = 0; (g = map_u64_next(&gs->by_key, &at, &(uint64_t){0}));)
        if (g->places.count) all[count++] = g;
    for (size_t i = 0; i < count; i++) {
        place_set_filter(&all[i]->places, &gs->skipped, is_ready, q);
        file(gs, all[i]);
    }
    mem_free(all);
}

/* --- the next message --- */

static void remember(struct groups *gs, uint64_t key, uint64_t place)
{
    struct message_group *g = find_or_make(gs, key);
    bool is_first = !g->places.count || place < place_set_first(&g->places);
    place_set_add(&g->places, &gs->skipped, place);
    if (is_first) file(gs, g);
}

static void forget_first(struct groups *gs, struct message_group *g)
{
    place_set_pop(&g->places, &gs->skipped);
    file(gs, g);
}

/* Continues up to the end of one page. Returns the work in keys. */
static int64_t index_page(struct queue_machine *m, struct groups *gs, struct level *l)
{
    struct key_cursor cursor = {.level = l, .number = gs->index_number};
    uint64_t end = u64_min((cursor.number | (PAGE_SLOTS - 1)) + 1, l->scanned), before = l->passed;
    for (; key_cursor_seek(&cursor, m->store, end); cursor.number++, l->passed++)
        remember(gs, cursor.key, move_place(gs->index_level, cursor.number));
    key_cursor_close(&cursor);
    gs->index_number = end;
    return l->passed > before ? PAGE_SLOTS : 1;
}

bool groups_index(struct queue_machine *m, struct queue *q, int64_t *allowance)
{
    struct groups *gs = q->groups;
    for (; !gs->indexed && gs->index_level < q->level_count; gs->index_level++, gs->index_number = 0) {
        struct level *l = q->levels[gs->index_level];
        if (l && !gs->index_number) {
            l->passed = 0;
            gs->index_number = l->first_page * PAGE_SLOTS;
        }
        while (l && gs->index_number < l->scanned) {
            if (*allowance <= 0) return false;
            *allowance -= index_page(m, gs, l);
        }
    }
    gs->indexed = true;
    return true;
}

/* The group on top of a heap; what has left meanwhile (it expired, say) is forgotten. */
static struct message_group *first_of(struct queue *q, const struct group_heap *h)
{
    while (h->count) {
        struct message_group *g = h->items[0];
        if (is_ready(q, place_set_first(&g->places))) return g;
        forget_first(q->groups, g);
    }
    return NULL;
}

/* Consumers with selectors find their own messages (selection.h). */
static bool takes_any(const struct consumer *c)
{
    return !c->selection && consumer_can_take(c);
}

bool groups_allow(const struct consumer *c, uint64_t key)
{
    const struct message_group *g = key ? map_u64_get(&c->queue->groups->by_key, key) : NULL;
    return !g || is_free(g) || (!g->delayed && g->owner == &c->groups);
}

/* Whose group this should be: as long as consumers stay and have room a value goes to the same one. */
static struct consumer *preferred(const struct queue *q, uint64_t key)
{
    struct consumer *best = next_consumer(q);
    uint64_t most = 0;
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (best && best->selection) {
            if (!takes_any(c)) continue;
            best = c;
        }
        if (!key || !best || c->priority < best->priority) break;
        uint64_t score = hash_u64(key ^ hash_u64(c->port->base.id + c->id));
        if (score < most || !takes_any(c)) continue;
        best = c;
        most = score;
    }
    return best;
}

struct search {
    struct groups *groups;
    struct group_owner *getter; /* NULL: it holds nothing */
    bool gets;
    struct message_group *group; /* the best so far; NULL: none */
    struct group_choice *choice;
    struct lookahead_attempt attempt;
};

static void consider(struct queue *q, struct search *s, const struct group_heap *h, struct consumer *consumer)
{
    if (q->fair) {
        if (h->count && (!s->group || group_before(h->items, &s->group))) s->group = h->items[0];
        return;
    }
    struct message_group *g = first_of(q, h);
    if (!g || (s->group && group_before(&s->group, &g))) return;
    uint64_t place = place_set_first(&g->places);
    s->group = g;
    *s->choice = (struct group_choice){consumer, NULL, move_place_number(place), move_place_priority(place)};
}

static void consider_passed(struct queue *q, struct search *s)
{
    consider(q, s, &s->groups->free, NULL);
    if (s->getter) consider(q, s, &s->getter->waiting, NULL);
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (!s->gets && c->groups.waiting.count && takes_any(c)) consider(q, s, &c->groups.waiting, c);
    }
}

/* False: another has it. */
static bool may_have(const struct search *s, uint64_t key, struct consumer **consumer)
{
    const struct message_group *g = key ? map_u64_get(&s->groups->by_key, key) : NULL;
    *consumer = NULL;
    if (!g || is_free(g)) return true;
    if (g->delayed || !g->owner) return false;
    if (s->gets) return g->owner == s->getter;
    *consumer = g->owner->consumer;
    return *consumer && takes_any(*consumer);
}

bool groups_may_deliver(const struct queue *q, uint64_t key)
{
    struct consumer *consumer;
    return may_have(&(struct search){.groups = q->groups}, key, &consumer);
}

enum look_result { LOOK_NOTHING, LOOK_FOUND, LOOK_POSTPONED };

static enum look_result look_in_level(struct queue_machine *m, struct queue *q, struct search *s, uint8_t level,
                                      struct key_cursor *cursor)
{
    struct level *l = cursor->level;
    struct consumer *consumer;
    while (l->passed < GROUPS_PASSED_MAX && l->passed < l->ready) {
        if (lookahead_must_wait(m, q, l, &s->attempt)) return LOOK_POSTPONED;
        cursor->number = l->scanned;
        if (!key_cursor_seek(cursor, m->store, l->next)) break;
        l->scanned = cursor->number + 1;
        l->passed++;
        if (may_have(s, cursor->key, &consumer)) {
            *s->choice = (struct group_choice){consumer, NULL, cursor->number, level};
            return LOOK_FOUND;
        }
        remember(s->groups, cursor->key, move_place(level, cursor->number));
        s->attempt.skipped++;
        m->entry_skips++;
    }
    return LOOK_NOTHING;
}

/* Looks on from where it has looked to, in the priorities above that of the best message that was passed over. If that is
 * postponed, lower priorities wait too, because they could overtake a message of their own group. */
static enum look_result look_on(struct queue_machine *m, struct queue *q, struct search *s)
{
    enum look_result result = LOOK_NOTHING;
    unsigned lowest = s->group ? s->choice->level + 1U : 0;
    for (unsigned i = q->level_count; i-- > lowest && result == LOOK_NOTHING;) {
        if (!q->levels[i]) continue;
        struct key_cursor cursor = {.level = q->levels[i]};
        result = look_in_level(m, q, s, (uint8_t)i, &cursor);
        key_cursor_close(&cursor);
    }
    return result;
}

static bool look_in_order(struct queue_machine *m, struct queue *q, struct search *s)
{
    consider_passed(q, s);
    enum look_result result = look_on(m, q, s);
    bool takes_passed = result == LOOK_NOTHING && s->group;
    if (takes_passed) forget_first(q->groups, s->group);
    if (s->attempt.skipped) lookahead_track(m, q);
    if (!takes_passed && result != LOOK_FOUND) return false;
    s->choice->slot = lookahead_slot(m, q->levels[s->choice->level], s->choice->number);
    CHECK(s->choice->slot);
    CHECK(s->choice->slot->state == SLOT_READY);
    return true;
}

static bool is_deliverable(uint64_t group, struct consumer **consumer, void *search)
{
    return may_have(search, group, consumer);
}

/* Of the parked lanes at a priority that could deliver now, only the first can have the turn. */
static void unpark_first(struct queue *q, struct search *s, unsigned level)
{
    for (;;) {
        s->group = NULL;
        consider_passed(q, s);
        struct fair_lane *lane = s->group ? s->group->waiters.items[0]->lane : NULL;
        if (!lane || lane->level < level) return;
        fair_unpark(q, lane);
        if (lane->level == level) return;
    }
}

/* With fair keys, the lanes give the order, and nothing is remembered as passed over. */
static bool look_in_lanes(struct queue_machine *m, struct queue *q, struct search *s)
{
    for (unsigned i = q->level_count; i-- > 0;) {
        *s->choice = (struct group_choice){.level = (uint8_t)i};
        if (!q->levels[i] || !q->levels[i]->ready) continue;
        unpark_first(q, s, i);
        if (fair_next(m, q, is_deliverable, s, s->choice)) return true;
    }
    return false;
}

bool groups_next(struct queue_machine *m, struct queue *q, struct machine_port *port, struct group_choice *choice)
{
    if (!q->ready) return false;
    if (!q->groups->indexed) groups_index(m, q, &(int64_t){INT64_MAX}); /* Offline tools do not prepare a machine. */
    struct getter *getter = port ? find_getter(q->groups, port->base.id) : NULL;
    struct search s = {
        .groups = q->groups, .getter = getter ? &getter->owner : NULL, .gets = port != NULL, .choice = choice};
    s.attempt.is_awaited = s.gets;
    if (!(q->fair ? look_in_lanes(m, q, &s) : look_in_order(m, q, &s))) return false;
    if (!port && !choice->consumer)
        choice->consumer = preferred(q, level_key(q->levels[choice->level], choice->number));
    return !lookahead_holds_back(m, q, choice);
}

bool groups_forgot(struct queue *q)
{
    CHECK(q->groups);
    struct group_choice choice;
    struct search s = {.groups = q->groups, .choice = &choice};
    if (q->groups->indexed && !q->fair) consider_passed(q, &s);
    return s.group != NULL;
}
