#include "node/queue/port/connection_index.h"

#include <ctype.h>

#include "base/hash.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/session_search.h"
#include "router/registry_changes.h"

/* A directory's user may be listed under another spelling. Names with the same hash only cause needless checks. */
static uint64_t hash_of(struct slice name)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < name.size; i++) hash = hash_u64(hash + (uint64_t)tolower(name.data[i]));
    return hash | 1;
}

void connection_index_update(struct broker_connection *c)
{
    connection_index_remove(c);
    for (unsigned key = 0; key < CONNECTION_KEYS; key++) {
        struct map_u64 *lists = &c->broker->ports->connection_index.lists[key];
        struct connection_entry *entry = &c->index_entries[key];
        entry->hash = hash_of(buf_slice(key == CONNECTION_BY_USER ? &c->user : &c->vhost));
        struct list *list = map_u64_get(lists, entry->hash);
        if (!list) {
            list = mem_alloc(sizeof *list);
            list_init(list);
            map_u64_set(lists, entry->hash, list);
        }
        list_append(list, &entry->link);
    }
}

void connection_index_remove(struct broker_connection *c)
{
    for (unsigned key = 0; key < CONNECTION_KEYS; key++) {
        struct map_u64 *lists = &c->broker->ports->connection_index.lists[key];
        struct connection_entry *entry = &c->index_entries[key];
        if (!entry->hash) continue;
        list_remove(&entry->link);
        if (list_empty(map_u64_get(lists, entry->hash))) mem_free(map_u64_remove(lists, entry->hash));
        if (!lists->count) map_u64_close(lists);
        entry->hash = 0;
    }
}

static void check_connection(struct broker_connection *c)
{
    if (!c->session) return;
    session_registry_changed(c->session, c->broker->now_ms);
    if (c->touched) c->touched(c->touched_arg);
}

/* The lists that the changes concern. Deleting a vhost changes many items, but each list is checked once. */
struct concerned {
    struct map_u64 seen[CONNECTION_KEYS];
    struct {
        enum connection_key key;
        uint64_t hash;
    } lists[REGISTRY_CHANGES_KEPT + 1];
    size_t count;
};

static void add_list(struct concerned *c, enum connection_key key, struct slice name)
{
    uint64_t hash = hash_of(name);
    if (map_u64_set(&c->seen[key], hash, c)) return;
    c->lists[c->count].key = key;
    c->lists[c->count++].hash = hash;
}

static void note_change(void *arg, enum registry_kind kind, struct slice vhost, struct slice name)
{
    (void)vhost;
    if (kind == REGISTRY_VHOST) add_list(arg, CONNECTION_BY_VHOST, name);
    if (kind == REGISTRY_USER || kind == REGISTRY_PERMISSION || kind == REGISTRY_TOPIC_PERMISSION) add_list(arg, CONNECTION_BY_USER, name);
}

static struct broker_connection *connection_at(struct list *link, enum connection_key key)
{
    struct connection_entry *entries = LIST_ITEM(link, struct connection_entry, link) - key;
    return LIST_ITEM(entries, struct broker_connection, index_entries);
}

/* A connection that is refused is freed later, so the list stays. */
static void check_list(const struct connection_index *index, enum connection_key key, uint64_t hash)
{
    struct list *list = map_u64_get(&index->lists[key], hash);
    if (!list) return;
    LIST_FOR(list, at) check_connection(connection_at(at, key));
}

void connection_index_follow_registry(struct broker *b)
{
    struct connection_index *index = &b->ports->connection_index;
    if (index->registry_version == registry_version(b->params.topology)) return;
    struct concerned concerned = {0};
    add_list(&concerned, CONNECTION_BY_VHOST, (struct slice){0});
    if (registry_changes_follow(b->params.topology, &index->registry_version, note_change, &concerned)) {
        for (size_t i = 0; i < concerned.count; i++) check_list(index, concerned.lists[i].key, concerned.lists[i].hash);
    } else {
        LIST_FOR_SAFE(&b->ports->connections, link) check_connection(LIST_ITEM(link, struct broker_connection, link));
    }
    for (unsigned key = 0; key < CONNECTION_KEYS; key++) map_u64_close(&concerned.seen[key]);
}

/* An HTTP request has a session too, but nobody watches it, and no listing shows it. */
static const struct session *listed_session(const struct broker_connection *c)
{
    return c && c->touched ? c->session : NULL;
}

void backend_uses(void *self, struct use *use, uint64_t key)
{
    struct broker_connection *c = self;
    if (listed_session(c)) use_begin(use, &c->broker->ports->connection_index.uses, key, c->session);
}

bool session_search_by_use(const struct broker *b, uint64_t key, session_found *found, void *arg)
{
    return use_index_search(&b->ports->connection_index.uses, key, found, arg);
}

bool session_search_by_name(const struct broker *b, enum connection_key key, struct slice name, session_found *found, void *arg)
{
    const uint64_t hashes[] = {hash_of(name), hash_of((struct slice){0})};
    for (size_t i = 0; i < sizeof hashes / sizeof *hashes; i++) {
        struct list *list = map_u64_get(&b->ports->connection_index.lists[key], hashes[i]);
        if (!list) continue;
        LIST_FOR(list, at) {
            const struct session *session = listed_session(connection_at(at, key));
            if (session && !found(arg, session)) return false;
        }
    }
    return true;
}

const struct session *session_search_by_port(const struct broker *b, uint64_t port)
{
    const struct port *p = map_u64_get(&b->ports->by_id, port);
    return p && p->channel ? listed_session(p->channel->connection) : NULL;
}

const struct session *session_search_by_owner(const struct broker *b, uint64_t token)
{
    return listed_session(map_u64_get(&b->ports->owners, token));
}
