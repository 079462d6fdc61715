/* A change touches only what it concerns, and gives the same results as the plain computation over everything. */
#include <stdlib.h>

#include "base/hash.h"
#include "router/custody.h"
#include "router/json.h"
#include "router/pattern.h"
#include "router/policy.h"
#include "router/policy_index.h"
#include "router/queue_changes.h"
#include "router/registry_changes.h"
#include "router/setting_table.h"
#include "router/vhost_objects.h"
#include "tests/unit/router/random_definitions.h"

enum { SEEDS = 24, STEPS = 500, MANY = 1000 };

static bool plainly_matches(const struct registry_item *policy, struct slice vhost, struct slice name)
{
    if (!slice_equal(policy->vhost, vhost)) return false;
    json_t *value = json_of(policy->value, NULL);
    bool matches = pattern_matches_once(json_text(value, "pattern"), name);
    json_decref(value);
    return matches;
}

static void check_candidates(const struct topology *t, enum registry_kind kind, struct slice vhost, struct slice name)
{
    ranked_policies list = policy_index_candidates(t, kind, vhost, name);
    const struct registry_item *item;
    for (ranked_policies p = list; *p; p++) {
        assert_ptr_equal((*p)->item, registry_find(t, kind, vhost, (*p)->item->name, S("")));
        if (p == list) continue;
        assert_true(p[-1]->priority >= p[0]->priority);
        assert_true(p[-1]->priority > p[0]->priority || slice_compare(p[-1]->item->name, p[0]->item->name) < 0);
    }
    for (uint64_t cursor = 0; (item = registry_next(t, kind, &cursor));) {
        ranked_policies p = list;
        while (*p && (*p)->item != item) p++;
        if (!*p && plainly_matches(item, vhost, name))
            fail_msg("%.*s is missing for '%.*s'", (int)item->value.size, item->value.data, (int)name.size, name.data);
    }
}

static void the_index_yields_every_matching_policy_in_order(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct definitions d = definitions_open(seed);
        for (int step = 0; step < STEPS; step++) {
            struct topology_command c = definitions_next(&d);
            definitions_apply(&d, c);
            definitions_disturb(&d);
            for (size_t i = 0; policy_is_changed_by(&c) && i < COUNT_OF(random_names); i++)
                for (enum registry_kind kind = REGISTRY_POLICY; kind <= REGISTRY_OPERATOR_POLICY; kind++)
                    check_candidates(d.topology, kind, c.vhost, S(random_names[i]));
        }
        definitions_close(&d);
    }
}

/* All that a leader takes from the topology for a queue. The result is never 0. */
static uintptr_t digest_of_settings(const struct topology *t, const struct queue_record *queue)
{
    struct queue_settings settings;
    struct policy_match match;
    assert_true(policy_queue_arguments(t, queue, &settings));
    migration_keep_messages(t, queue, &settings);
    policy_of_queue(t, queue, &match);
    json_t *definition = policy_in_force(queue, &match);
    char *text = json_dumps(definition, JSON_SORT_KEYS);
    uint64_t digest = hash_bytes(text, strlen(text), ((uint64_t)queue->group << 8) + queue->paused);
    FOR_SETTINGS(row)
        if (row->field && setting_is_number(row)) digest = hash_u64(digest + (uint64_t)setting_get(row, &settings));
    digest = hash_u64(digest + (uint64_t)settings.log_age_ms) + hash_u64(settings.compaction.mode) + settings.rules;
    free(text);
    json_decref(definition);
    return digest | 1;
}

/* Like the leaders, it reads only after policy_version() has changed, and it may be interrupted. */
struct follower {
    uint64_t version, cursors[RANDOM_LAST_GROUP + 1];
    uintptr_t digests[STEPS + 1]; /* by queue ID */
};

static void follow(struct follower *f, struct topology *t, unsigned queues_max)
{
    const struct queue_record *queue;
    if (f->version == policy_version(t)) return;
    for (uint32_t group = 1; group <= RANDOM_LAST_GROUP; group++) {
        while ((queue = queue_changes_next(t, group, &f->cursors[group]))) {
            assert_int_equal(queue->group, group);
            f->digests[queue->id] = digest_of_settings(t, queue);
            if (!--queues_max) return;
        }
    }
    f->version = policy_version(t);
}

static void a_reader_of_the_changes_has_the_settings_of_all_queues(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct definitions d = definitions_open(seed);
        struct follower f = {0};
        const struct queue_record *queue;
        for (int step = 0; step < STEPS; step++) {
            definitions_apply(&d, definitions_next(&d));
            queue = topology_queue_by_id(d.topology, topology_last_queue_id(d.topology));
            if (queue && !f.digests[queue->id]) f.digests[queue->id] = digest_of_settings(d.topology, queue);
            definitions_disturb(&d);
            if (random_percent(&d.random, seed % 3 ? 20 : 97)) continue;
            follow(&f, d.topology, random_percent(&d.random, 20) ? 2 : UINT32_MAX);
            for (uint64_t cursor = 0; f.version == policy_version(d.topology) && (queue = topology_next_queue(d.topology, &cursor));)
                if (f.digests[queue->id] != digest_of_settings(d.topology, queue))
                    fail_msg("seed %d, step %d: queue %d has outdated settings", (int)seed, step, (int)queue->id);
        }
        definitions_close(&d);
    }
}

static bool has_text(struct slice value, const char *text)
{
    return value.size && memmem(value.data, value.size, text, strlen(text)) != NULL;
}

/* The rule of version 1.2: the groups that count as forwarding after a change of a policy. */
static uint64_t plainly_forwarding_groups(const struct topology *t, const struct topology_command *c)
{
    static const char queue_key[] = "\"dead-letter-queue\":";
    bool knows_key = topology_level(t) >= LEVEL_OF_VERSION_1_1, forwards = knows_key && has_text(c->arguments, queue_key);
    const struct registry_item *policy;
    const struct queue_record *queue;
    uint64_t groups = 0;
    if (c->type == TOPOLOGY_QUEUE_ARGUMENTS) { /* Since version 1.3, a queue's own group counts when its arguments change. */
        queue = topology_queue(t, c->vhost, c->name);
        return (uint64_t)(!queue->is_log && custody_overlooks_forwarding(t, queue->group)) << queue->group;
    }
    for (uint64_t cursor = 0; (policy = registry_next(t, REGISTRY_POLICY, &cursor));)
        if (slice_equal(policy->vhost, c->vhost))
            forwards |= has_text(policy->value, "\"dead-letter-exchange\"") || (knows_key && has_text(policy->value, queue_key));
    for (uint64_t cursor = 0; forwards && (queue = topology_next_queue(t, &cursor));)
        if (!queue->is_log && slice_equal(queue->vhost, c->vhost) && custody_overlooks_forwarding(t, queue->group))
            groups |= UINT64_C(1) << queue->group;
    return groups;
}

static uint64_t forwarding_groups(const struct topology *t)
{
    uint64_t groups = 0;
    for (uint32_t group = 1; group <= RANDOM_LAST_GROUP; group++) groups |= (uint64_t)custody_of(t, group).has_forwarded << group;
    return groups;
}

static void replicated_state_follows_the_plain_rules(void **state)
{
    (void)state;
    unsigned marked = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct definitions d = definitions_open(seed);
        struct topology *t = d.topology, *copy = topology_create_with_spare(RANDOM_GROUPS, RANDOM_SPARES);
        for (int step = 0; step < STEPS; step++) {
            struct topology_command c = definitions_next(&d);
            uint64_t version = policy_version(t), before = forwarding_groups(t), added = plainly_forwarding_groups(t, &c);
            struct buf bytes = {0};
            struct err err;
            definitions_apply(&d, c);
            if (policy_is_changed_by(&c)) assert_int_equal(forwarding_groups(t), before | (version != policy_version(t) ? added : 0));
            marked += forwarding_groups(t) != before;
            /* A restore refuses whatever a deleted vhost or user has left behind. */
            topology_encode(t, &bytes);
            if (c.type == TOPOLOGY_CLEAR) assert_int_equal(topology_restore(copy, buf_slice(&bytes), &err), 0);
            assert_true(topology_check(t, &err));
            buf_close(&bytes);
        }
        topology_destroy(copy);
        definitions_close(&d);
    }
    assert_true(marked >= SEEDS / 2);
}

static struct topology_command random_binding_command(struct random *r)
{
    static const char *const sources[] = {"amq.direct", "amq.topic", "amq.fanout"}, *const keys[] = {"1", "2", "3"};
    const char *source = PICK(r, sources), *key = PICK(r, keys);
    struct topology_command c = random_percent(r, 30) ? bind_exchange_of(source, PICK(r, sources), key) : bind_of(source, "a", key);
    c.vhost = S(PICK(r, random_vhosts));
    if (random_percent(r, 35)) c.type = TOPOLOGY_UNBIND;
    return c;
}

static bool plainly_next_binding(const struct topology *t, const struct binding *near, uint64_t *cursor, struct binding *b)
{
    while (topology_next_binding(t, cursor, b)) {
        if (!slice_equal(b->vhost, near->vhost)) continue;
        if (near->destination.data ? b->to_exchange == near->to_exchange && slice_equal(b->destination, near->destination)
                                   : !near->source.data || slice_equal(b->source, near->source))
            return true;
    }
    return false;
}

static void a_narrow_walk_equals_the_filtered_one_while_things_change(void **state)
{
    (void)state;
    const struct binding ends[] = {{.vhost = S("v")},
                                   {.vhost = S("/"), .source = S("amq.topic")},
                                   {.vhost = S("/"), .destination = S("a")},
                                   {.vhost = S("/"), .destination = S("amq.topic"), .to_exchange = true}};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct definitions d = definitions_open(seed);
        uint64_t cursors[COUNT_OF(ends)] = {0}, queue_cursor = 0;
        for (int step = 0; step < STEPS; step++) {
            definitions_apply(&d, definitions_next(&d));
            definitions_apply(&d, random_binding_command(&d.random));
            for (size_t i = 0; i < COUNT_OF(ends); i++) {
                struct binding found, expected;
                uint64_t plain = cursors[i];
                bool has_more = vhost_next_binding(d.topology, &ends[i], &cursors[i], &found);
                assert_int_equal(has_more, plainly_next_binding(d.topology, &ends[i], &plain, &expected));
                if (!has_more) cursors[i] = 0;
                else assert_int_equal(cursors[i], plain);
                if (has_more) assert_ptr_equal(found.routing_key.data, expected.routing_key.data);
            }
            const struct queue_record *queue;
            uint64_t plain = queue_cursor;
            while ((queue = topology_next_queue(d.topology, &plain)) && !slice_is(queue->vhost, "v")) continue;
            assert_ptr_equal(vhost_next_queue(d.topology, S("v"), &queue_cursor), queue);
            if (!queue) queue_cursor = 0;
        }
        definitions_close(&d);
    }
}

static void set_policy(struct definitions *d, const char *vhost, const char *name, const char *pattern)
{
    buf_clear(&d->value);
    buf_printf(&d->value, "{\"apply-to\":\"all\",\"definition\":{\"max-length\":1},\"pattern\":\"%s\",\"priority\":0}", pattern);
    definitions_apply(d, registry_set_command(REGISTRY_POLICY, S(vhost), S(name), S(""), buf_slice(&d->value)));
}

static unsigned count_changed(struct follower *f, struct topology *t)
{
    unsigned count = 0;
    for (uint32_t group = 1; group <= RANDOM_LAST_GROUP; group++)
        while (queue_changes_next(t, group, &f->cursors[group])) count++;
    return count;
}

static void a_change_concerns_only_its_own_queues(void **state)
{
    (void)state;
    struct definitions d = definitions_open(1);
    struct follower f = {0};
    char name[32], pattern[32];
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "customer.%d.jobs", i);
        (void)snprintf(pattern, sizeof pattern, "^customer\\\\.%d\\\\.", i);
        definitions_apply(&d, (struct topology_command){.type = TOPOLOGY_QUEUE_DECLARE, .vhost = S("/"), .name = S(name)});
        assert_int_equal(count_changed(&f, d.topology), 1);
        set_policy(&d, "/", name, pattern);
        assert_int_equal(count_changed(&f, d.topology), 1);
    }
    ranked_policies list = policy_index_candidates(d.topology, REGISTRY_POLICY, S("/"), S("customer.7.jobs"));
    assert_true(list[0] && !list[1]);
    set_policy(&d, "/", "customer.7.jobs", "\\\\.(8|9)\\\\.jobs$");
    assert_int_equal(count_changed(&f, d.topology), 3);
    definitions_apply(&d, registry_set_command(REGISTRY_VHOST, S(""), S("other"), S(""), S("{}")));
    set_policy(&d, "other", "all", "");
    definitions_apply(&d, registry_clear_command(REGISTRY_VHOST, S(""), S("other"), S("")));
    assert_int_equal(count_changed(&f, d.topology), 0);
    for (int i = 0; i < MANY; i++) set_policy(&d, "/", "all", i % 2 ? "^c" : "jobs");
    assert_int_equal(count_changed(&f, d.topology), MANY);
    definitions_close(&d);
}

static void a_bridge_queue_is_placed_as_version_1_2_does_until_the_upgrade(void **state)
{
    (void)state;
    struct definitions d = definitions_open(2);
    struct topology_command proxy = queue_of(MIGRATION_VHOST ".queue.a"), outbox = queue_of(MIGRATION_VHOST ".outbox");
    struct slice policy = S("{\"apply-to\":\"all\",\"definition\":{\"member-placement-tag\":\"rack\"},\"pattern\":\"\",\"priority\":0}");
    assert_int_equal(topology_level(d.topology), LEVEL_OF_VERSION_1_2);
    definitions_apply(&d, registry_set_command(REGISTRY_POLICY, S("/"), S("p"), S(""), policy));
    assert_true(change(d.topology, outbox).group <= RANDOM_GROUPS);
    definitions_apply(&d, registry_set_command(REGISTRY_VHOST, S(""), S(MIGRATION_VHOST), S(""), S("{}")));
    assert_true(change(d.topology, proxy).group > RANDOM_GROUPS);
    definitions_raise_level(&d, LEVEL_OF_VERSION_1_3);
    assert_true(change(d.topology, queue_of(MIGRATION_VHOST ".queue.b")).group <= RANDOM_GROUPS);
    definitions_close(&d);
}

static void print_change(void *text, enum registry_kind kind, struct slice vhost, struct slice name)
{
    buf_printf(text, "%s:%.*s:%.*s ", registry_kind_word(kind), (int)vhost.size, (const char *)vhost.data, (int)name.size,
               (const char *)name.data);
}

static void changes_of_the_registry_are_all_told_or_none(void **state)
{
    (void)state;
    struct definitions d = definitions_open(1);
    struct buf text = {0};
    uint64_t version = 0;
    assert_false(registry_changes_follow(d.topology, &version, print_change, &text));
    definitions_apply(&d, registry_set_command(REGISTRY_VHOST, S(""), S("v"), S(""), S("{}")));
    set_policy(&d, "v", "p", "");
    definitions_apply(&d, registry_clear_command(REGISTRY_VHOST, S(""), S("v"), S("")));
    assert_true(registry_changes_follow(d.topology, &version, print_change, &text));
    assert_true(slice_is(buf_slice(&text), "vhost::v policy:v:p policy:v:p vhost::v "));
    for (int count = REGISTRY_CHANGES_KEPT; count <= REGISTRY_CHANGES_KEPT + 1; count++) {
        buf_clear(&text);
        for (int i = 0; i < count; i++) set_policy(&d, "/", "p", i % 2 ? "a" : "b");
        bool is_known = registry_changes_follow(d.topology, &version, print_change, &text);
        assert_int_equal(is_known, count == REGISTRY_CHANGES_KEPT);
        assert_int_equal(text.size, is_known ? (size_t)count * strlen("policy:/:p ") : 0);
    }
    topology_reset(d.topology);
    set_policy(&d, "/", "p", "");
    assert_false(registry_changes_follow(d.topology, &version, print_change, &text));
    buf_close(&text);
    definitions_close(&d);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_index_yields_every_matching_policy_in_order),
        cmocka_unit_test(a_reader_of_the_changes_has_the_settings_of_all_queues),
        cmocka_unit_test(replicated_state_follows_the_plain_rules),
        cmocka_unit_test(a_narrow_walk_equals_the_filtered_one_while_things_change),
        cmocka_unit_test(a_change_concerns_only_its_own_queues),
        cmocka_unit_test(a_bridge_queue_is_placed_as_version_1_2_does_until_the_upgrade),
        cmocka_unit_test(changes_of_the_registry_are_all_told_or_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
