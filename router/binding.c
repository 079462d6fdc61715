/* Bindings: the index of each exchange, and auto-delete of sources that lost their last one. */
#include "base/field_table.h"
#include "router/members.h"
#include "router/selector.h"
#include "router/topology_internal.h"

/* In whatever order and width a client encodes the arguments, it means the same binding. */
static struct slice identity_of(const struct topology *t, struct slice source, struct slice destination, bool to_exchange,
                                struct slice key, struct slice arguments)
{
    struct buf b = {0};
    buf_put_u8(&b, to_exchange);
    buf_put_counted(&b, source);
    buf_put_counted(&b, destination);
    buf_put_counted(&b, key);
    (t->ignores_widths ? table_put_canonical : table_put_sorted)(&b, arguments);
    return buf_slice(&b);
}

struct binding_record *binding_find(const struct topology *t, struct vhost *v, struct slice source, struct slice destination,
                                    bool to_exchange, struct slice key, struct slice arguments)
{
    struct slice identity = identity_of(t, source, destination, to_exchange, key, arguments);
    struct binding_record *b = map_str_get(&v->bindings, identity);
    slice_drop(identity);
    return b;
}

bool topology_has_binding(const struct topology *t, struct slice vhost, struct slice exchange, struct slice queue,
                          struct slice key)
{
    struct vhost *v = vhost_find(t, vhost);
    return v && binding_find(t, v, exchange, queue, false, key, (struct slice){0});
}

void same_key_insert(struct binding_record *b, struct binding_record *before, struct binding_record *after)
{
    b->same_key_before = before;
    b->same_key = after;
    if (before) before->same_key = b;
    if (after) after->same_key_before = b;
}

void same_key_remove(struct binding_record *b)
{
    if (b->same_key_before) b->same_key_before->same_key = b->same_key;
    if (b->same_key) b->same_key->same_key_before = b->same_key_before;
}

static void key_insert(struct exchange_record *x, struct binding_record *b)
{
    struct binding_record *first = map_str_get(&x->by_key, b->routing_key);
    if (first) same_key_insert(b, first, first->same_key);
    else map_str_set(&x->by_key, b->routing_key, b);
}

/* The map's key bytes belong to the first of the chain: when that goes, the next takes its place. */
static void key_remove(struct exchange_record *x, struct binding_record *b)
{
    bool first = !b->same_key_before;
    same_key_remove(b);
    if (!first) return;
    map_str_remove(&x->by_key, b->routing_key);
    if (b->same_key) map_str_set(&x->by_key, b->same_key->routing_key, b->same_key);
}

static void count_footprint(struct topology *t, const struct binding_record *b, int sign)
{
    struct binding binding = {.source = b->source->base.name,
                              .destination = b->to_queue ? b->to_queue->base.name : b->to_exchange->base.name,
                              .routing_key = b->routing_key,
                              .arguments = b->arguments};
    struct slice creator = b->to_queue ? b->to_queue->creator : b->to_exchange->creator;
    footprint_count(t, b->source->vhost, creator, footprint_of_binding(&binding), sign);
}

static struct slice identity_of_record(const struct topology *t, const struct binding_record *b)
{
    struct slice destination = b->to_queue ? b->to_queue->base.name : b->to_exchange->base.name;
    return identity_of(t, b->source->base.name, destination, b->to_exchange != NULL, b->routing_key, b->arguments);
}

struct binding_record *binding_create(struct topology *t, struct exchange_record *source,
                                      struct exchange_record *to_exchange, struct queue_entry *to_queue,
                                      struct slice key, struct slice arguments)
{
    struct binding_record *b = mem_zalloc(sizeof *b);
    b->source = source;
    b->to_exchange = to_exchange;
    b->to_queue = to_queue;
    b->routing_key = slice_keep(key);
    b->arguments = slice_keep(arguments);
    b->identity = identity_of_record(t, b);
    struct table_value text;
    if (table_find(arguments, slice_str(SELECTOR_ARGUMENT), &text) && text.type == 'S')
        b->selector = selector_create(text.bytes, &(struct err){0});
    b->serial = ++t->serial;
    list_append(&source->from, &b->source_link);
    list_append(to_queue ? &to_queue->to : &to_exchange->to, &b->destination_link);
    map_str_set(&source->vhost->bindings, b->identity, b);
    ordered_add(&t->bindings, b->serial, b);
    ordered_add(&source->vhost->binding_order, b->serial, b);
    if (source->kind == EXCHANGE_DIRECT) key_insert(source, b);
    if (source->kind == EXCHANGE_TOPIC) topic_insert(&source->topics, b);
    if (source->choices) choice_insert(source->choices, source->kind, b);
    source->binding_count++;
    count_footprint(t, b, 1);
    t->version++;
    return b;
}

void binding_remove(struct topology *t, struct binding_record *b)
{
    struct exchange_record *source = b->source;
    count_footprint(t, b, -1);
    if (source->kind == EXCHANGE_DIRECT) key_remove(source, b);
    if (source->kind == EXCHANGE_TOPIC) topic_remove(&source->topics, b);
    if (source->choices) choice_remove(source->choices, b);
    if (b->identity.data) map_str_remove(&source->vhost->bindings, b->identity);
    ordered_remove(&t->bindings, b->serial);
    ordered_remove(&b->source->vhost->binding_order, b->serial);
    list_remove(&b->source_link);
    list_remove(&b->destination_link);
    slice_drop(b->identity);
    slice_drop(b->routing_key);
    slice_drop(b->arguments);
    selector_destroy(b->selector);
    mem_free(b);
    source->binding_count--;
    t->version++;
    if (source->base.auto_delete && list_empty(&source->from)) exchange_remove(t, source);
}

void bindings_follow_level(struct topology *t)
{
    struct binding_record *b;
    if (t->ignores_widths == (topology_level(t) >= LEVEL_OF_VERSION_1_3)) return;
    t->ignores_widths = !t->ignores_widths;
    for (uint64_t cursor = 0; (b = ordered_next(&t->bindings, &cursor));) {
        if (!b->arguments.size) continue;
        map_str_remove(&b->source->vhost->bindings, b->identity);
        slice_drop(b->identity);
        b->identity = (struct slice){0};
    }
    for (uint64_t cursor = 0; (b = ordered_next(&t->bindings, &cursor));) {
        if (b->identity.data) continue;
        struct slice identity = identity_of_record(t, b);
        if (map_str_get(&b->source->vhost->bindings, identity)) {
            slice_drop(identity);
            binding_remove(t, b); /* The older one stays, so this deletes no exchange. */
        } else {
            b->identity = identity;
            map_str_set(&b->source->vhost->bindings, identity, b);
        }
    }
}

struct ends {
    struct vhost *vhost;
    struct exchange_record *source, *to_exchange;
    struct queue_entry *to_queue;
};

static bool find_ends(struct topology *t, const struct topology_command *c, struct ends *e, struct topology_result *r)
{
    *e = (struct ends){.vhost = vhost_find(t, c->vhost)};
    if (!e->vhost) {
        refuse(r, 530, "NOT_ALLOWED - vhost %.*s not found", SLICE_FORMAT(c->vhost));
        return false;
    }
    e->source = map_str_get(&e->vhost->exchanges, c->source);
    if (c->to_exchange) e->to_exchange = map_str_get(&e->vhost->exchanges, c->name);
    else e->to_queue = map_str_get(&e->vhost->queues, c->name);
    if (!c->source.size || (c->to_exchange && !c->name.size)) {
        refuse(r, 403, "ACCESS_REFUSED - operation not permitted on the default exchange");
    } else if (!e->source) {
        refuse_not_found(r, "exchange", c->source, c->vhost);
    } else if (!e->to_exchange && !e->to_queue) {
        refuse_not_found(r, c->to_exchange ? "exchange" : "queue", c->name, c->vhost);
    } else if (e->to_queue && e->to_queue->base.exclusive && e->to_queue->base.owner != c->connection) {
        refuse(r, 405,
               "RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '%.*s' in vhost '%.*s'. It could be "
               "originally declared on "
               "another connection or the exclusive property value does not match that of the original declaration.",
               SLICE_FORMAT(c->name), SLICE_FORMAT(c->vhost));
    }
    return r->reply_code == 0;
}

/* An older node accepts any argument, so below level 13 only the check before the proposal may refuse one. */
static bool check_selector(const struct topology *t, const struct exchange_record *source, struct slice arguments,
                           bool change, struct topology_result *r)
{
    struct slice text;
    struct err err;
    if (change && topology_level(t) < LEVEL_OF_VERSION_1) return true;
    if (!selector_read_argument(arguments, topology_level(t), &text, &err))
        refuse(r, 406, "PRECONDITION_FAILED - invalid selector: %s", err.text);
    else if (text.size && (source->choices || source->traits.history_length))
        refuse(r, 406, "PRECONDITION_FAILED - the bindings of this type of exchange cannot have a selector");
    return !r->reply_code;
}

void binding_declare(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct ends e;
    if (!find_ends(t, c, &e, r)) return;
    if (!binding_find(t, e.vhost, c->source, c->name, c->to_exchange, c->routing_key, c->arguments)) {
        if (e.source->kind == EXCHANGE_HEADERS && !headers_check(c->arguments, r)) return;
        if (!choice_check_binding(e.source->kind, c->to_exchange, c->routing_key, r)) return;
        if (!check_selector(t, e.source, c->arguments, change, r)) return;
        r->created = true;
        if (change) binding_create(t, e.source, e.to_exchange, e.to_queue, c->routing_key, c->arguments);
    }
    if (change && e.to_queue && !e.to_queue->base.exclusive && queue_is_of_mqtt_session(t, c->name))
        e.to_queue->base.binds++;
}

/* The UNBIND of an MQTT connection can arrive after the client has subscribed again through another one. */
static bool is_overtaken(const struct topology_command *c, const struct queue_entry *q)
{
    return c->queue_id && (!q || q->base.id != c->queue_id || (uint32_t)q->base.binds != c->epoch);
}

void binding_delete(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct ends e;
    bool there = find_ends(t, c, &e, r);
    struct binding_record *b =
        e.vhost ? binding_find(t, e.vhost, c->source, c->name, c->to_exchange, c->routing_key, c->arguments) : NULL;
    if (!there) {
        /* Unbinding what is not there succeeds, also from a queue that is another's. */
        if (r->reply_code == 404 || (r->reply_code == 405 && !b)) *r = (struct topology_result){0};
        return;
    }
    if (b && change && !is_overtaken(c, e.to_queue)) binding_remove(t, b);
}
