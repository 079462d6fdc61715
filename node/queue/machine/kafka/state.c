/* Creates and destroys vhosts, groups and members, and keeps their timers and sizes. */
#include "base/heap.h"
#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/kafka/private.h"

enum { VHOST_KEY_MAX = sizeof(uint64_t) + UINT8_MAX, MINUTE_MS = 60000 };

void kafka_text_set(struct slice *text, struct slice value)
{
    void *copy = value.size ? memcpy(mem_alloc(value.size), value.data, value.size) : NULL;
    mem_free((void *)text->data);
    *text = slice_of(copy, value.size);
}

struct sorted_cursor kafka_set_remove(struct sorted_set *set, struct slice key)
{
    CHECK(sorted_set_remove(set, key));
    return sorted_set_seek(set, key);
}

/* --- Vhosts --- */

static struct slice vhost_key(uint8_t space[VHOST_KEY_MAX], struct slice name, uint64_t id)
{
    CHECK(name.size <= UINT8_MAX);
    memcpy(space, &id, sizeof id);
    if (name.size) memcpy(space + sizeof id, name.data, name.size);
    return slice_of(space, sizeof id + name.size);
}

struct kafka_vhost *kafka_vhost_find(const struct queue_machine *m, struct slice name, uint64_t id)
{
    uint8_t space[VHOST_KEY_MAX];
    return (struct kafka_vhost *)sorted_set_find(&m->kafka->vhosts, vhost_key(space, name, id));
}

struct kafka_vhost *kafka_vhost_acquire(struct queue_machine *m, struct slice name, uint64_t id)
{
    uint8_t space[VHOST_KEY_MAX];
    struct kafka_vhost *v = kafka_vhost_find(m, name, id);
    if (!v) v = mem_zalloc(sizeof *v);
    if (v->users++) return v;
    kafka_text_set(&v->key, vhost_key(space, name, id));
    v->name = slice_of(v->key.data + sizeof id, name.size);
    v->id = id;
    sorted_set_add(&m->kafka->vhosts, &v->key);
    return v;
}

void kafka_vhost_release(struct queue_machine *m, struct kafka_vhost *v)
{
    if (--v->users) return;
    for (unsigned account = 0; account < KAFKA_ACCOUNTS; account++) CHECK(!v->bytes[account]);
    kafka_set_remove(&m->kafka->vhosts, v->key);
    mem_free((void *)v->key.data);
    mem_free(v);
}

/* --- Groups --- */

static bool is_before(const void *left, const void *right)
{
    const struct kafka_group *a = *(struct kafka_group *const *)left, *b = *(struct kafka_group *const *)right;
    if (a->due_ms != b->due_ms) return a->due_ms < b->due_ms;
    return (a->vhost == b->vhost ? slice_compare(a->name, b->name) : slice_compare(a->vhost->key, b->vhost->key)) < 0;
}

static void placed(void *item, size_t index)
{
    (*(struct kafka_group **)item)->timer_index = index;
}

static const struct heap_order timer_order = {sizeof(struct kafka_group *), is_before, placed};

struct kafka_group *kafka_group_create(struct queue_machine *m, struct slice vhost, uint64_t vhost_id,
                                       struct slice name)
{
    struct kafka_state *state = m->kafka;
    struct kafka_vhost *v = kafka_vhost_find(m, vhost, vhost_id);
    if (v && v->group_count >= KAFKA_VHOST_GROUPS_MAX) return NULL;
    owners_charge_vhost(m, vhost);
    struct kafka_group *g = mem_zalloc(sizeof *g);
    kafka_text_set(&g->name, name);
    g->vhost = kafka_vhost_acquire(m, vhost, vhost_id);
    g->vhost->group_count++;
    sorted_set_add(&g->vhost->groups, &g->name);
    g->used_ms = m->now_ms;
    g->retention_minutes = machine_has(m, SINCE_LASTING_OFFSETS) ? 0 : KAFKA_FORMER_RETENTION_MINUTES;
    g->due_ms = kafka_group_expires_ms(g);
    state->timers = (struct kafka_group **)heap_push(&timer_order, (void *)state->timers, &state->group_count,
                                                     &state->timer_capacity, (const void *)&g);
    return g;
}

void kafka_group_destroy(struct queue_machine *m, struct kafka_group *g)
{
    CHECK(!sorted_set_last(&g->pending));
    kafka_group_forget_topics(g);
    KAFKA_FOR(kafka_member, member, &g->members) member_at = kafka_member_destroy(g, member);
    KAFKA_FOR(kafka_member, member, &g->invited) member_at = kafka_member_destroy(g, member);
    KAFKA_FOR(kafka_offset, offset, &g->offsets) offset_at = kafka_offset_destroy(m, g, offset);
    heap_remove(&timer_order, (void *)m->kafka->timers, &m->kafka->group_count, g->timer_index);
    kafka_set_remove(&g->vhost->groups, g->name);
    g->vhost->group_count--;
    kafka_vhost_release(m, g->vhost);
    mem_free((void *)g->name.data);
    mem_free((void *)g->protocol_type.data);
    mem_free((void *)g->protocol.data);
    mem_free(g);
}

void kafka_group_set_timer(struct queue_machine *m, struct kafka_group *g, uint64_t due_ms)
{
    g->due_ms = due_ms;
    heap_update(&timer_order, (void *)m->kafka->timers, m->kafka->group_count, g->timer_index);
}

void kafka_group_wake(struct queue_machine *m, struct kafka_group *g, uint64_t due_ms)
{
    if (due_ms < g->due_ms) kafka_group_set_timer(m, g, due_ms);
}

uint64_t kafka_group_expires_ms(const struct kafka_group *g)
{
    if (g->bytes[KAFKA_OF_MEMBERS] || sorted_set_last(&g->pending)) return UINT64_MAX;
    if (!g->bytes[KAFKA_OF_OFFSETS]) return g->used_ms + KAFKA_UNUSED_RETENTION_MS;
    return g->retention_minutes ? g->used_ms + ((uint64_t)g->retention_minutes * MINUTE_MS) : UINT64_MAX;
}

/* The timers are only lower bounds, so they can stay. */
void kafka_groups_lift_former_retention(struct queue_machine *m)
{
    CHECK(machine_has(m, SINCE_LASTING_OFFSETS));
    for (size_t i = 0; i < m->kafka->group_count; i++) m->kafka->timers[i]->retention_minutes = 0;
}

bool kafka_group_fits(const struct kafka_group *g, enum kafka_account account, int64_t growth)
{
    return growth <= 0 || (g->bytes[account] + (uint64_t)growth <= KAFKA_GROUP_BYTES_MAX &&
                           g->vhost->bytes[account] + (uint64_t)growth <= KAFKA_VHOST_BYTES_MAX);
}

void kafka_group_account(struct kafka_group *g, enum kafka_account account, int64_t growth)
{
    CHECK((int64_t)g->bytes[account] + growth >= 0);
    g->bytes[account] += (uint64_t)growth;
    g->vhost->bytes[account] += (uint64_t)growth;
}

/* --- Members --- */

void kafka_member_set(struct kafka_group *g, struct slice *field, struct slice value)
{
    kafka_group_account(g, KAFKA_OF_MEMBERS, (int64_t)value.size - (int64_t)field->size);
    kafka_text_set(field, value);
}

static void set_fields(struct kafka_group *g, struct kafka_member *member, const struct kafka_group_member *from)
{
    kafka_member_set(g, &member->id, from->id);
    kafka_member_set(g, &member->instance, from->instance);
    kafka_member_set(g, &member->client_id, from->client_id);
    kafka_member_set(g, &member->host, from->host);
    kafka_member_set(g, &member->protocols, from->metadata);
    kafka_member_set(g, &member->assignment, from->assignment);
}

struct kafka_member *kafka_member_create(struct kafka_group *g, const struct kafka_group_member *from)
{
    struct kafka_member *member = mem_zalloc(sizeof *member);
    set_fields(g, member, from);
    kafka_group_account(g, KAFKA_OF_MEMBERS, KAFKA_MEMBER_OVERHEAD);
    g->member_count += member->protocols.size != 0;
    sorted_set_add(member->protocols.size ? &g->members : &g->invited, &member->id);
    if (member->instance.size) sorted_set_add(&g->instances, &member->instance);
    return member;
}

struct sorted_cursor kafka_member_destroy(struct kafka_group *g, struct kafka_member *member)
{
    struct sorted_cursor next = kafka_set_remove(member->protocols.size ? &g->members : &g->invited, member->id);
    if (member->instance.size) kafka_set_remove(&g->instances, member->instance);
    if (g->leader == member) g->leader = NULL;
    kafka_member_disown(g, member);
    kafka_member_set(g, &member->request, (struct slice){0});
    kafka_member_set(g, &member->target, (struct slice){0});
    g->member_count -= member->protocols.size != 0;
    g->waiting_count -= member->waiting.port != 0;
    kafka_group_account(g, KAFKA_OF_MEMBERS, -KAFKA_MEMBER_OVERHEAD);
    set_fields(g, member, &(struct kafka_group_member){0});
    mem_free(member);
    return next;
}

void kafka_member_rename(struct kafka_group *g, struct kafka_member *member, const struct kafka_group_member *from)
{
    kafka_set_remove(&g->members, member->id);
    kafka_member_set(g, &member->id, from->id);
    sorted_set_add(&g->members, &member->id);
    kafka_member_set(g, &member->client_id, from->client_id);
    kafka_member_set(g, &member->host, from->host);
}

struct kafka_protocol kafka_member_preference(const struct kafka_member *member)
{
    struct kafka_protocol first = {0};
    struct reader r = reader_of(member->protocols);
    kafka_group_pair_next(&r, &first.name, &first.metadata);
    return first;
}

struct kafka_group_member kafka_member_fields(const struct kafka_member *member)
{
    return (struct kafka_group_member){member->id,   member->instance,  member->client_id,
                                       member->host, member->protocols, member->assignment};
}

int64_t kafka_member_bytes(struct kafka_group_member fields)
{
    return (int64_t)(KAFKA_MEMBER_OVERHEAD + fields.id.size + fields.instance.size + fields.client_id.size +
                     fields.host.size + fields.metadata.size + fields.assignment.size);
}

bool kafka_member_supports(const struct kafka_member *member, struct slice protocol, struct slice *metadata)
{
    struct slice name, value;
    for (struct reader r = reader_of(member->protocols); kafka_group_pair_next(&r, &name, &value);) {
        if (!slice_equal(name, protocol)) continue;
        if (metadata) *metadata = value;
        return true;
    }
    return false;
}
