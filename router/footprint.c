#include "router/footprint.h"

#include "base/check.h"
#include "router/topology_internal.h"

/* Measured, with the indexes and the allocator's overhead. */
enum { QUEUE_BYTES = 500, EXCHANGE_BYTES = 680, BINDING_BYTES = 620, TOPIC_WORD_BYTES = 250 };

struct user_footprint {
    struct footprint sum;
    uint8_t name[];
};

/* Names and arguments count once more for the checkpoint that is being written. */
struct footprint footprint_of_queue(struct slice name, struct slice arguments)
{
    return (struct footprint){QUEUE_BYTES + 2 * (name.size + arguments.size), 1};
}

struct footprint footprint_of_exchange(struct slice name, struct slice arguments)
{
    return (struct footprint){EXCHANGE_BYTES + 2 * (name.size + arguments.size), 0};
}

struct footprint footprint_of_binding(const struct binding *binding)
{
    struct slice key = binding->routing_key;
    uint64_t bytes = BINDING_BYTES + 2 * (binding->source.size + binding->destination.size);
    for (size_t i = 0; i < key.size; i++) bytes += key.data[i] == '.' ? TOPIC_WORD_BYTES : 0;
    return (struct footprint){bytes + 3 * (key.size + binding->arguments.size), 0};
}

static void add(struct footprint *sum, struct footprint object, int sign)
{
    CHECK(sign > 0 || sum->bytes >= object.bytes);
    sum->bytes += (uint64_t)sign * object.bytes;
    sum->queues += (uint64_t)sign * object.queues;
}

void footprint_count(struct topology *t, struct vhost *v, struct slice creator, struct footprint object, int sign)
{
    if (!creator.size) creator = slice_str("");
    struct user_footprint *user = map_str_get(&t->user_footprints, creator);
    if (!user) {
        user = mem_zalloc(sizeof *user + creator.size);
        memcpy(user->name, creator.data, creator.size);
        map_str_set(&t->user_footprints, slice_of(user->name, creator.size), user);
    }
    add(&t->footprint, object, sign);
    add(&v->footprint, object, sign);
    add(&user->sum, object, sign);
    if (!user->sum.bytes) mem_free(map_str_remove(&t->user_footprints, creator));
    if (!t->footprint.bytes) map_str_close(&t->user_footprints);
}

struct footprint footprint_total(const struct topology *t)
{
    return t->footprint;
}

struct footprint footprint_of_user(const struct topology *t, struct slice user)
{
    const struct user_footprint *found = map_str_get(&t->user_footprints, user.size ? user : slice_str(""));
    return found ? found->sum : (struct footprint){0};
}

bool footprint_next_vhost(const struct topology *t, uint64_t *cursor, struct slice *name, struct footprint *sum)
{
    const struct vhost *v = ordered_next(&t->vhost_order, cursor);
    if (!v) return false;
    *name = v->name;
    *sum = v->footprint;
    return true;
}

bool footprint_next_user(const struct topology *t, uint64_t *cursor, struct slice *name, struct footprint *sum)
{
    size_t at = *cursor;
    const struct user_footprint *user = map_str_next(&t->user_footprints, &at, name);
    *cursor = at;
    if (user) *sum = user->sum;
    return user != NULL;
}

bool footprint_includes_binding(const struct topology *t, struct slice vhost, const struct binding *b)
{
    struct vhost *v = vhost_find(t, vhost);
    return v && binding_find(t, v, b->source, b->destination, b->to_exchange, b->routing_key, b->arguments);
}
