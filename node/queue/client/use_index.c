#include "node/queue/client/use_index.h"

#include "base/hash.h"
#include "base/mem.h"

struct use_list {
    struct list uses;
    struct use_index *index;
    uint64_t key;
};

uint64_t use_key_of_exchange(struct slice vhost, struct slice exchange)
{
    return hash_bytes(exchange.data, exchange.size, hash_slice(vhost));
}

void use_begin(struct use *use, struct use_index *index, uint64_t key, const struct session *session)
{
    if (use->session) return;
    struct use_list *list = map_u64_get(&index->lists, key);
    if (!list) {
        list = mem_alloc(sizeof *list);
        *list = (struct use_list){.index = index, .key = key};
        list_init(&list->uses);
        map_u64_set(&index->lists, key, list);
    }
    use->session = session;
    list_append(&list->uses, &use->link);
}

void use_copy(struct use *use, struct use *original)
{
    if (use->session || !original->session) return;
    use->session = original->session;
    list_insert_before(&original->link, &use->link);
}

void use_end(struct use *use)
{
    if (!use->session) return;
    struct list *next = use->link.next;
    use->session = NULL;
    list_remove(&use->link);
    if (!list_empty(next)) return; /* Only the head can be alone. */
    const struct use_list *list = LIST_ITEM(next, struct use_list, uses);
    mem_free(map_u64_remove(&list->index->lists, list->key));
}

bool use_index_search(const struct use_index *index, uint64_t key, session_found *found, void *arg)
{
    struct use_list *list = map_u64_get(&index->lists, key);
    if (!list) return true;
    LIST_FOR(&list->uses, link)
        if (!found(arg, LIST_ITEM(link, struct use, link)->session)) return false;
    return true;
}

void use_index_close(struct use_index *index)
{
    struct use_list *list;
    for (size_t cursor = 0; (list = map_u64_next(&index->lists, &cursor, &(uint64_t){0}));) {
        LIST_FOR(&list->uses, link) LIST_ITEM(link, struct use, link)->session = NULL;
        mem_free(list);
    }
    map_u64_close(&index->lists);
}
