/* Seeded changes of vhosts, users, queues and policies, from so few names that they keep meeting each other. */
#ifndef WARREN_TESTS_UNIT_ROUTER_RANDOM_DEFINITIONS_H
#define WARREN_TESTS_UNIT_ROUTER_RANDOM_DEFINITIONS_H

#include "base/random.h"
#include "router/handover.h"
#include "router/kafka_topic.h"
#include "router/members.h"
#include "router/migration_vhost.h"
#include "router/registry.h"
#include "tests/unit/router/harness.h"

enum { RANDOM_GROUPS = 2, RANDOM_SPARES = 6, RANDOM_LAST_GROUP = RANDOM_GROUPS + RANDOM_SPARES };

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))
#define PICK(random, array) ((array)[random_below(random, COUNT_OF(array))])

static const char *const random_vhosts[] = {"/", "/", "/", "/", "v", "v", "vv", MIGRATION_VHOST};
static const char *const random_users[] = {"u", "uu", "w"};
static const char *const random_names[] = {"a", "a\n", "ab", "ab.c", "abc", "abd", "aab", "A", "b", "ba", "b.1", "c",
                                           (MIGRATION_VHOST ".a")};

struct definitions {
    struct random random;
    struct topology *topology;
    struct buf value; /* of the last command */
};

static inline void definitions_apply(struct definitions *d, struct topology_command c)
{
    struct topology_result result;
    topology_apply(d->topology, topology_index(d->topology) + 1, &c, &result);
}

static inline void definitions_raise_level(struct definitions *d, uint16_t level)
{
    static const char *const nodes[] = {"w@1", "w@2", "w@3"};
    for (size_t i = 0; i < COUNT_OF(nodes); i++) {
        struct topology_command tell = member_tell_command((uint8_t)(i + 1), S(nodes[i]), S(""), S(""), S(""));
        tell.group = level;
        definitions_apply(d, tell);
    }
    definitions_apply(d, members_level_command(level));
}

static inline struct definitions definitions_open(uint64_t seed)
{
    struct definitions d = {{seed}, topology_create_with_spare(RANDOM_GROUPS, RANDOM_SPARES)};
    definitions_raise_level(&d, seed % 2 ? LEVEL_OF_VERSION_1_3 : seed % 4 ? LEVEL_OF_VERSION_1_2 : LEVEL_OF_VERSION_1);
    return d;
}

static inline void definitions_close(struct definitions *d)
{
    topology_destroy(d->topology);
    buf_close(&d->value);
}

/* Pieces are joined at random, so some patterns are invalid. The backslashes are those of JSON. */
static inline void put_random_pattern(struct random *r, struct buf *b)
{
    static const char *const whole[] = {"", ".*", "^a", "^ab", "^a$", "^b", "b", "^(a|b)", "^a|^ab", "^ab\\\\.", "(?i)^a",
                                        "^(.*)*(.*)*\\\\1x|c"};
    static const char *const pieces[] = {"a", "a", "b", "b", "c", "\\\\.", ".", "*", "?", "+", "|", "|^", "(", ")", "(a|b)", "(b|)",
                                         "$", "[ab]", "{0}", "{1,2}", "(?i)", "\\\\Q", "\\\\E", "(?#|)", "\\\\w"};
    if (random_percent(r, 60)) {
        buf_put_slice(b, S(PICK(r, whole)));
        return;
    }
    if (random_percent(r, 85)) buf_put_u8(b, '^');
    for (uint64_t n = 1 + random_below(r, 4); n; n--) buf_put_slice(b, S(PICK(r, pieces)));
}

static inline struct slice random_policy(struct definitions *d, bool of_operator)
{
    static const char *const targets[] = {"all", "all", "queues", "queues", "classic_queues", "quorum_queues", "streams", "exchanges"};
    static const char *const limits[] = {"\"max-length\":5", "\"max-length-bytes\":900", "\"delivery-limit\":3", "\"message-ttl\":70"};
    static const char *const others[] = {
        "\"dead-letter-exchange\":\"x\"", "\"dead-letter-queue\":true", "\"ha-mode\":\"all\"", "\"max-age\":\"1h\"",
        "\"replay-age\":\"1h\"", "\"compaction-key\":\"k\"", "\"alternate-exchange\":\"alt\"", "\"member-placement-tag\":\"rack\"",
        "\"member-placement-tag\":\"hall\"", "\"target-group-size\":1", "\"ha-mode\":\"nodes\",\"ha-params\":[\"w@2\"]",
        "\"federation-upstream\":\"up\""};
    struct random *r = &d->random;
    const char *definition = of_operator || random_percent(r, 30) ? PICK(r, limits) : PICK(r, others);
    bool combines = !of_operator && topology_level(d->topology) >= LEVEL_OF_VERSION_1_3 && random_percent(r, 25);
    buf_printf(&d->value, "{\"apply-to\":\"%s\",%s\"definition\":{%s},\"pattern\":\"", PICK(r, targets),
               combines ? "\"combine\":true," : "", definition);
    put_random_pattern(r, &d->value);
    buf_printf(&d->value, "\",\"priority\":%d}", (int)random_below(r, 3));
    return buf_slice(&d->value);
}

static inline struct topology_command random_item_command(struct definitions *d)
{
    static const char *const policies[] = {"p", "q", "r", "s", "t", "u"};
    struct random *r = &d->random;
    struct slice vhost = S(PICK(r, random_vhosts)), none = S("");
    struct registry_item item = {REGISTRY_PERMISSION, vhost, S(PICK(r, random_users)), none,
                                 S("{\"configure\":\"\",\"read\":\".*\",\"write\":\".*\"}")};
    uint64_t choice = random_below(r, 100);
    unsigned clears = 30;
    if (choice < 60) {
        item.kind = choice < 48 ? REGISTRY_POLICY : REGISTRY_OPERATOR_POLICY;
        item.name = S(PICK(r, policies));
        item.value = random_policy(d, item.kind == REGISTRY_OPERATOR_POLICY);
    } else if (choice < 68) {
        item = (struct registry_item){REGISTRY_VHOST, none, vhost, none, S("{}")};
        clears = slice_is(vhost, "/") ? 3 : 25;
    } else if (choice < 76) {
        item = (struct registry_item){REGISTRY_USER, none, item.name, none,
                                      S("{\"hashing_algorithm\":\"rabbit_password_hashing_sha256\",\"password_hash\":\"\",\"tags\":[]}")};
    } else if (choice < 80) {
        item = (struct registry_item){REGISTRY_USER_LIMIT, none, item.name, S("max-channels"), S("4")};
    } else if (choice < 88) {
        item = (struct registry_item){REGISTRY_PARAMETER, vhost, S(KAFKA_CONFIG_COMPONENT), S(PICK(r, random_names)),
                                      S(choice % 2 ? "{\"retention.ms\":\"5000\"}" : "{\"cleanup.policy\":\"compact\"}")};
    }
    if (random_percent(r, clears)) return registry_clear_command(item.kind, item.vhost, item.name, item.detail);
    return registry_set_command(item.kind, item.vhost, item.name, item.detail, item.value);
}

static inline struct topology_command random_queue_command(struct definitions *d)
{
    static const char *const types[] = {"classic", "quorum", "stream"};
    struct random *r = &d->random;
    struct topology_command c = {.type = TOPOLOGY_QUEUE_DECLARE, .durable = true};
    c.vhost = S(PICK(r, random_vhosts));
    c.name = S(PICK(r, random_names));
    const struct queue_record *queue = topology_queue(d->topology, c.vhost, c.name);
    uint64_t choice = random_below(r, 4);
    if (!queue) {
        put_text(&d->value, "x-queue-type", PICK(r, types));
        if (!choice) put_integer(&d->value, "x-quorum-initial-group-size", 1);
        c.arguments = buf_slice(&d->value);
    } else if (queue->handover.target) {
        c = handover_finish_command(queue->id, queue->handover.serial, queue->handover.target);
    } else if (choice == 0) {
        c = handover_begin_command(queue->id, 0);
    } else if (choice == 1) {
        c.type = TOPOLOGY_PAUSE;
        c.node = (uint8_t)random_below(r, PAUSE_BOTH + 1);
        c.epoch = ~c.node & PAUSE_BOTH;
    } else if (choice == 2 && topology_level(d->topology) >= LEVEL_OF_VERSION_1_3) {
        c.type = TOPOLOGY_QUEUE_ARGUMENTS;
        if (queue->is_log) put_text(&d->value, "x-queue-type", "stream");
        put_integer(&d->value, "x-max-length-bytes", (int64_t)random_below(r, 3));
        c.arguments = buf_slice(&d->value);
    } else {
        c.type = TOPOLOGY_QUEUE_DELETE;
    }
    return c;
}

/* The command borrows from `d` until the next call. */
static inline struct topology_command definitions_next(struct definitions *d)
{
    buf_clear(&d->value);
    return random_percent(&d->random, 45) ? random_queue_command(d) : random_item_command(d);
}

/* Now and then, restores the topology from its own bytes, or upgrades the cluster. */
static inline void definitions_disturb(struct definitions *d)
{
    struct buf bytes = {0};
    struct err err;
    if (!random_below(&d->random, 300)) definitions_raise_level(d, LEVEL_OF_VERSION_1_3);
    if (random_below(&d->random, 100)) return;
    topology_encode(d->topology, &bytes);
    assert_int_equal(topology_restore(d->topology, buf_slice(&bytes), &err), 0);
    buf_close(&bytes);
}

#endif
