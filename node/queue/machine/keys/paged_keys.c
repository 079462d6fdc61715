/* Implements paged_keys.h with a number set and a key table. */
#include "node/queue/machine/keys/private.h"

enum { UNSAVED_KEY_OVERHEAD = 32 /* bytes of memory for its number, its value and its slots */ };
enum { RECORD_OVERHEAD = 176 /* bytes of disk for its headers, its first filter and its entry in the manifest */ };

bool keys_can_be_paged(const struct keys_state *state)
{
    return machine_has(state->machine, SINCE_PAGED_KEYS);
}

void keys_note_resident(struct keys_state *state, size_t before, size_t after)
{
    CHECK(state->shared_resident >= keys_shared_part(state->machine, before));
    state->shared_resident -= keys_shared_part(state->machine, before);
    state->shared_resident += keys_shared_part(state->machine, after);
}

/* A set that has paged keys must search them anyway, so it leaves the shared memory to the small ones. */
bool keys_should_page_out(const struct keys_state *state, size_t resident, const struct paged_keys *paged)
{
    const struct queue_machine *m = state->machine;
    if (!keys_shared_part(m, resident) || !machine_has(m, SINCE_PAGED_KEYS)) return false;
    return paged || state->shared_resident > keys_shared_max(m);
}

struct paged_keys *paged_keys_create(struct keys_state *state, uint64_t seed)
{
    struct paged_keys *set = mem_zalloc(sizeof *set);
    list_append(&state->sets, &set->link);
    number_set_init(&set->numbers);
    key_table_init(&set->table, (struct key_scope){state->machine->store, &set->numbers, seed});
    return set;
}

void paged_keys_clear(struct paged_keys **set)
{
    if (!*set) return;
    list_remove(&(*set)->link);
    key_table_close(&(*set)->table);
    number_set_close(&(*set)->numbers);
    mem_free(*set);
    *set = NULL;
}

/* The seed differs from set to set, so that no list of keys collides in all of them. */
void paged_keys_add(struct paged_keys **set, struct keys_state *state, struct paged_key key, uint64_t end_ms)
{
    const struct queue_machine *m = state->machine;
    CHECK(machine_has(m, SINCE_PAGED_KEYS));
    if (!*set) *set = paged_keys_create(state, hash_bytes(key.key.data, key.key.size, hash_u64(m->now_ms)));
    struct paged_keys *s = *set;
    number_set_add(&s->numbers, key.number, end_ms);
    key_table_add(&s->table, key);
    s->next_number = key.number + 1;
    s->checksum = hash_bytes(key.key.data, key.key.size, hash_u64(s->checksum + key.number) + key.value);
    state->machine->paged_key_bytes += key.key.size + UNSAVED_KEY_OVERHEAD;
    if (s->table.unsaved.count <= s->table.layout.partition_count) state->machine->paged_key_bytes += RECORD_OVERHEAD;
}

bool paged_keys_find(struct paged_keys *set, struct slice key, struct paged_key *found)
{
    return set && key_table_find(&set->table, key, found);
}

uint64_t paged_keys_count(const struct paged_keys *set)
{
    return set ? set->numbers.count : 0;
}

uint64_t paged_keys_next_number(const struct paged_keys *set)
{
    return set ? set->next_number : 0;
}

bool paged_keys_uses_range(const struct paged_keys *set, uint64_t number)
{
    return set && number_set_uses_range(&set->numbers, number);
}

bool paged_keys_check(const struct paged_keys *set, bool (*accepts)(void *arg, uint64_t number), void *arg)
{
    return !set || number_set_check(&set->numbers, accepts, arg);
}

void paged_keys_remove(struct paged_keys **set, uint64_t number)
{
    if (*set) number_set_remove(&(*set)->numbers, number);
    if (!paged_keys_count(*set)) paged_keys_clear(set);
}

void paged_keys_remove_range(struct paged_keys **set, uint64_t number)
{
    if (*set) number_set_remove_range(&(*set)->numbers, number);
    if (!paged_keys_count(*set)) paged_keys_clear(set);
}

void paged_keys_trim(struct paged_keys **set, uint64_t count_max, uint64_t now_ms)
{
    if (*set) number_set_trim(&(*set)->numbers, count_max, now_ms);
    if (!paged_keys_count(*set)) paged_keys_clear(set);
}
