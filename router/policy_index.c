#include "router/policy_index.h"

#include <stdlib.h>

#include "base/bisect.h"
#include "base/check.h"
#include "router/dead_letter_queue.h"
#include "router/json.h"
#include "router/pattern.h"
#include "router/pattern_prefixes.h"
#include "router/policy.h"
#include "router/topology_internal.h"

enum {
    KINDS = 2,          /* users' and operators' policies */
    PREFIXES_MAX = 128, /* A pattern with more counts as not anchored. */
    WORD_BITS = 64,
};

/* `items` ends with NULL, unless it is NULL itself. */
struct policy_array {
    struct policy **items;
    size_t count, capacity;
};

/* The policies that have one prefix. */
struct bucket {
    struct slice prefix;
    struct policy_array ranked;
};

struct vhost_policies {
    struct slice name;
    size_t count, with_trait[POLICY_TRAITS];
    struct map_str buckets[KINDS];
    uint64_t prefix_sizes[(TOPOLOGY_NAME_MAX / WORD_BITS) + 1]; /* a bit for each size that a prefix has had */
};

struct policy_index {
    struct map_str vhosts;
    struct map_u64 by_item; /* by the item's address */
    size_t with_trait[POLICY_TRAITS];
    struct policy_array merged[KINDS]; /* for a name that begins with several prefixes */
};

/* --- Arrays in the order of rank --- */

static int compare_rank(const struct policy *a, const struct policy *b)
{
    if (a->priority != b->priority) return a->priority > b->priority ? -1 : 1;
    return slice_compare(a->item->name, b->item->name);
}

static int compare_items(const void *left, const void *right)
{
    return compare_rank(*(ranked_policies)left, *(ranked_policies)right);
}

/* Returns where `p` is, or belongs. */
static size_t position_of(const struct policy_array *a, const struct policy *p)
{
    return BISECT(i, 0, a->count, compare_rank(a->items[i], p) < 0);
}

static void insert_at(struct policy_array *a, size_t at, struct policy *p)
{
    a->items = (struct policy **)mem_grow((void *)a->items, &a->capacity, a->count + 2, sizeof(struct policy *));
    memmove((void *)&a->items[at + 1], (void *)&a->items[at], (a->count - at) * sizeof(struct policy *));
    a->items[at] = p;
    a->items[++a->count] = NULL;
}

/* Adds `p` unless it is there: the alternatives of one pattern can begin alike. */
static void add_ranked(struct policy_array *a, struct policy *p)
{
    size_t at = position_of(a, p);
    if (at == a->count || a->items[at] != p) insert_at(a, at, p);
}

static void remove_ranked(struct policy_array *a, const struct policy *p)
{
    size_t at = position_of(a, p);
    if (at < a->count && a->items[at] == p)
        memmove((void *)&a->items[at], (void *)&a->items[at + 1], (a->count-- - at) * sizeof(struct policy *));
}

/* --- Decoding --- */

static unsigned targets_of(struct slice apply_to)
{
    const unsigned queues = CLASSIC_QUEUES | QUORUM_QUEUES | STREAMS;
    if (slice_is(apply_to, "queues")) return queues;
    if (slice_is(apply_to, "classic_queues")) return CLASSIC_QUEUES;
    if (slice_is(apply_to, "quorum_queues")) return QUORUM_QUEUES;
    if (slice_is(apply_to, "streams")) return STREAMS;
    return slice_is(apply_to, "exchanges") ? EXCHANGES : queues | EXCHANGES;
}

/* RabbitMQ passes over a policy that has a key which the queue's type lacks, so its users often have one policy for each type. */
static unsigned unsuited_types(const json_t *definition)
{
    static const struct {
        const char *key;
        unsigned lacking;
    } keys[] = {{"delivery-limit", CLASSIC_QUEUES},
                {"dead-letter-strategy", CLASSIC_QUEUES},
                {"max-in-memory-length", CLASSIC_QUEUES},
                {"max-in-memory-bytes", CLASSIC_QUEUES},
                {"target-group-size", CLASSIC_QUEUES},
                {"ha-mode", QUORUM_QUEUES}, /* The other ha- keys require it. */
                {"max-priority", QUORUM_QUEUES},
                {"queue-mode", QUORUM_QUEUES},
                {"queue-master-locator", QUORUM_QUEUES},
                {"max-age", CLASSIC_QUEUES | QUORUM_QUEUES},
                {"stream-max-segment-size-bytes", CLASSIC_QUEUES | QUORUM_QUEUES},
                {"initial-cluster-size", CLASSIC_QUEUES | QUORUM_QUEUES}};
    unsigned types = 0;
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        if (json_object_get(definition, keys[i].key)) types |= keys[i].lacking;
    return types;
}

bool policy_text_has(struct slice value, enum policy_trait trait)
{
    CHECK(trait != POLICY_FEDERATES);
    const char *key = trait == POLICY_NAMES_DEAD_LETTER_QUEUE ? "\"" DEAD_LETTER_QUEUE_KEY "\":" : "\"dead-letter-exchange\"";
    return value.size && memmem(value.data, value.size, key, strlen(key)) != NULL;
}

static unsigned traits_of(const struct policy *p)
{
    static const char federation[] = "federation-upstream";
    unsigned traits = 0;
    json_t *definition = json_object_get(p->value, "definition");
    if (p->item->kind != REGISTRY_POLICY) return 0;
    for (unsigned trait = 0; trait < POLICY_FEDERATES; trait++) traits |= (unsigned)policy_text_has(p->item->value, trait) << trait;
    for (void *at = json_object_iter(definition); at; at = json_object_iter_next(definition, at))
        if (!strncmp(json_object_iter_key(at), federation, sizeof federation - 1)) traits |= 1U << POLICY_FEDERATES;
    return traits;
}

static struct policy *decode(const struct registry_item *item)
{
    struct policy *p = mem_zalloc(sizeof *p);
    p->item = item;
    p->value = json_of(item->value, NULL);
    p->definition = json_object_get(p->value, "definition");
    p->expression = json_text(p->value, "pattern");
    p->priority = json_integer_value(json_object_get(p->value, "priority"));
    p->targets = targets_of(json_text(p->value, "apply-to"));
    p->unsuited = unsuited_types(p->definition);
    p->traits = traits_of(p);
    p->combines = json_is_true(json_object_get(p->value, POLICY_COMBINE_KEY));
    return p;
}

const struct pattern *policy_pattern(struct policy *p)
{
    if (!p->is_compiled) p->pattern = pattern_create(p->expression, NULL);
    p->is_compiled = true;
    return p->pattern;
}

struct prefix_list {
    struct buf counted;
    unsigned count;
};

static bool collect_prefix(void *arg, struct slice prefix, bool whole)
{
    struct prefix_list *list = arg;
    (void)whole; /* `$` also matches before a final line break. */
    buf_put_counted(&list->counted, slice_of(prefix.data, prefix.size < TOPOLOGY_NAME_MAX ? prefix.size : TOPOLOGY_NAME_MAX));
    return prefix.size && ++list->count <= PREFIXES_MAX;
}

void policy_visit_prefixes(const struct policy *p, void (*visit)(void *arg, struct slice prefix), void *arg)
{
    struct prefix_list list = {0};
    if (pattern_visit_prefixes(p->expression, collect_prefix, &list))
        for (struct reader r = reader_of(buf_slice(&list.counted)); reader_left(&r);) visit(arg, reader_counted(&r));
    else visit(arg, slice_str(""));
    buf_close(&list.counted);
}

/* --- Changes --- */

struct policy_index *policy_index_create(void)
{
    struct policy_index *index = mem_zalloc(sizeof *index);
    map_str_guard(&index->vhosts);
    return index;
}

void policy_index_destroy(struct policy_index *index)
{
    CHECK(!index->by_item.count);
    map_str_close(&index->vhosts);
    map_u64_close(&index->by_item);
    for (unsigned kind = 0; kind < KINDS; kind++) mem_free((void *)index->merged[kind].items);
    mem_free(index);
}

static unsigned slot_of(enum registry_kind kind)
{
    CHECK(kind == REGISTRY_POLICY || kind == REGISTRY_OPERATOR_POLICY);
    return kind == REGISTRY_OPERATOR_POLICY;
}

struct filing {
    struct vhost_policies *vhost;
    struct policy *policy;
};

static void add_to_bucket(void *arg, struct slice prefix)
{
    const struct filing *f = arg;
    struct map_str *buckets = &f->vhost->buckets[slot_of(f->policy->item->kind)];
    struct bucket *b = map_str_get(buckets, prefix);
    if (!b) {
        b = mem_zalloc(sizeof *b);
        b->prefix = slice_keep(prefix);
        map_str_set(buckets, b->prefix, b);
        f->vhost->prefix_sizes[prefix.size / WORD_BITS] |= UINT64_C(1) << (prefix.size % WORD_BITS);
    }
    add_ranked(&b->ranked, f->policy);
}

static void remove_from_bucket(void *arg, struct slice prefix)
{
    const struct filing *f = arg;
    struct map_str *buckets = &f->vhost->buckets[slot_of(f->policy->item->kind)];
    struct bucket *b = map_str_get(buckets, prefix);
    if (b) remove_ranked(&b->ranked, f->policy);
    if (!b || b->ranked.count) return;
    map_str_remove(buckets, prefix);
    slice_drop(b->prefix);
    mem_free((void *)b->ranked.items);
    mem_free(b);
}

/* `difference` is 1 or SIZE_MAX. */
static void count_policy(struct policy_index *index, const struct filing *f, size_t difference)
{
    f->vhost->count += difference;
    for (unsigned trait = 0; trait < POLICY_TRAITS; trait++) {
        if (!(f->policy->traits >> trait & 1)) continue;
        f->vhost->with_trait[trait] += difference;
        index->with_trait[trait] += difference;
    }
}

void policy_index_add(struct policy_index *index, const struct registry_item *item)
{
    struct filing f = {map_str_get(&index->vhosts, item->vhost), decode(item)};
    if (!f.vhost) {
        f.vhost = mem_zalloc(sizeof *f.vhost);
        f.vhost->name = slice_keep(item->vhost);
        for (unsigned kind = 0; kind < KINDS; kind++) map_str_guard(&f.vhost->buckets[kind]);
        map_str_set(&index->vhosts, f.vhost->name, f.vhost);
    }
    const struct policy *earlier = map_u64_set(&index->by_item, (uintptr_t)item, f.policy);
    CHECK(!earlier);
    count_policy(index, &f, 1);
    policy_visit_prefixes(f.policy, add_to_bucket, &f);
}

void policy_index_remove(struct policy_index *index, const struct registry_item *item)
{
    struct filing f = {map_str_get(&index->vhosts, item->vhost), map_u64_remove(&index->by_item, (uintptr_t)item)};
    CHECK(f.vhost);
    CHECK(f.policy);
    policy_visit_prefixes(f.policy, remove_from_bucket, &f);
    count_policy(index, &f, SIZE_MAX);
    pattern_destroy(f.policy->pattern);
    json_decref(f.policy->value);
    mem_free(f.policy);
    if (f.vhost->count) return;
    map_str_remove(&index->vhosts, f.vhost->name);
    for (unsigned kind = 0; kind < KINDS; kind++) {
        CHECK(!f.vhost->buckets[kind].count);
        map_str_close(&f.vhost->buckets[kind]);
    }
    slice_drop(f.vhost->name);
    mem_free(f.vhost);
}

/* --- Lookups --- */

struct policy *policy_index_get(const struct topology *t, const struct registry_item *item)
{
    struct policy *p = map_u64_get(&t->policies->by_item, (uintptr_t)item);
    CHECK(p);
    return p;
}

/* `longest` may be `merged` itself. Copying it and inserting the few others is cheaper than sorting all. */
static void merge(struct policy_array *merged, const struct policy_array *longest, const struct policy_array *other)
{
    if (longest != merged) {
        merged->items = (struct policy **)mem_grow((void *)merged->items, &merged->capacity, longest->count + 1, sizeof(struct policy *));
        memcpy((void *)merged->items, (const void *)longest->items, (longest->count + 1) * sizeof(struct policy *));
        merged->count = longest->count;
    }
    for (size_t i = 0; i < other->count; i++) add_ranked(merged, other->items[i]);
}

ranked_policies policy_index_candidates(const struct topology *t, enum registry_kind kind, struct slice vhost, struct slice name)
{
    static struct policy *const none[] = {NULL};
    const struct vhost_policies *v = map_str_get(&t->policies->vhosts, vhost);
    const struct policy_array *found = NULL;
    struct policy_array *merged = &t->policies->merged[slot_of(kind)];
    if (!v || !v->buckets[slot_of(kind)].count) return none;
    for (size_t size = 0; size <= name.size && size <= TOPOLOGY_NAME_MAX; size++) {
        if (!(v->prefix_sizes[size / WORD_BITS] >> (size % WORD_BITS) & 1)) continue;
        const struct bucket *b = map_str_get(&v->buckets[slot_of(kind)], slice_of(name.data, size));
        if (!b) continue;
        if (found && (found == merged || found->count >= b->ranked.count)) merge(merged, found, &b->ranked);
        else if (found) merge(merged, &b->ranked, found);
        found = found ? merged : &b->ranked;
    }
    return found ? found->items : none;
}

void policy_index_visit_vhosts(struct topology *t, enum registry_kind kind, void (*visit)(struct topology *t, ranked_policies list))
{
    struct policy_array all = {0};
    uint64_t cursor = 0;
    for (const struct registry_item *item = registry_next(t, kind, &cursor), *next; item; item = next) {
        insert_at(&all, all.count, policy_index_get(t, item));
        next = registry_next(t, kind, &cursor);
        if (next && slice_equal(next->vhost, item->vhost)) continue;
        qsort((void *)all.items, all.count, sizeof(struct policy *), compare_items);
        visit(t, all.items);
        all.count = 0;
    }
    mem_free((void *)all.items);
}

bool policy_index_vhost_has(const struct topology *t, struct slice vhost, enum policy_trait trait)
{
    const struct vhost_policies *v = map_str_get(&t->policies->vhosts, vhost);
    return v && v->with_trait[trait];
}

bool policy_index_has(const struct topology *t, enum policy_trait trait)
{
    return t->policies->with_trait[trait] != 0;
}
