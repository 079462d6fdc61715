#include "node/queue/machine/held/outcomes.h"

#include "node/queue/machine/held/private.h"

enum { OUTCOME_BITS = 8 }; /* The ID of the vhost lies above them in a key's value. */

struct key_set *outcomes_key_set(const struct queue_machine *m)
{
    return &m->held->halves.settled;
}

static void remove_resident(struct queue_machine *m, struct recall_entry *e)
{
    struct recall *resident = &outcomes_key_set(m)->resident;
    keys_note_resident(m->keys, recall_count(resident), recall_count(resident) - 1);
    recall_remove(resident, e);
}

void outcomes_page_out(struct queue_machine *m, size_t count_max)
{
    struct key_set *set = outcomes_key_set(m);
    for (; count_max && keys_should_page_out(m->keys, recall_count(&set->resident), set->paged); count_max--) {
        struct recall_entry *e = recall_oldest(&set->resident);
        struct paged_key key = {slice_of(e->key, e->size), paged_keys_next_number(set->paged), e->value};
        paged_keys_add(&set->paged, m->keys, key, UINT64_MAX);
        remove_resident(m, e);
    }
    if (set->paged) recall_shrink(&set->resident);
}

void outcomes_add(struct queue_machine *m, struct slice key, struct remembered_outcome outcome)
{
    struct key_set *set = outcomes_key_set(m);
    size_t count_max = bound_or(m->bounds.half_outcomes, HALF_SETTLED_MAX);
    CHECK(outcome.outcome > HALF_OPEN);
    CHECK(outcome.outcome != HALF_UNKNOWN);
    recall_add(&set->resident, key, outcome.vhost_id << OUTCOME_BITS | outcome.outcome);
    size_t resident = recall_count(&set->resident);
    keys_note_resident(m->keys, resident - 1, resident);
    paged_keys_trim(&set->paged, count_max > resident ? count_max - resident : 0, 0);
    if (resident > count_max) remove_resident(m, recall_oldest(&set->resident));
    outcomes_page_out(m, PAGED_OUT_PER_KEY);
}

struct remembered_outcome outcomes_find(const struct queue_machine *m, struct slice key)
{
    struct key_set *set = outcomes_key_set(m);
    const struct recall_entry *e = recall_find(&set->resident, key);
    struct paged_key paged;
    if (!e && !paged_keys_find(set->paged, key, &paged)) return (struct remembered_outcome){HALF_UNKNOWN, 0};
    uint64_t value = e ? e->value : paged.value;
    return (struct remembered_outcome){(uint8_t)value, value >> OUTCOME_BITS};
}

void outcomes_remove(struct queue_machine *m, struct slice key)
{
    struct key_set *set = outcomes_key_set(m);
    struct recall_entry *e = recall_find(&set->resident, key);
    struct paged_key paged;
    if (e) remove_resident(m, e);
    else if (paged_keys_find(set->paged, key, &paged)) paged_keys_remove(&set->paged, paged.number);
}

void outcomes_restore(struct queue_machine *m, struct reader *r)
{
    struct recall *resident = &outcomes_key_set(m)->resident;
    CHECK(!recall_count(resident));
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        struct slice key = reader_counted(r), user, vhost, id;
        uint64_t value = reader_varint(r);
        if (recall_find(resident, key)) reader_fail(r);
        if (r->failed) break;
        half_key_read(key, &user, &vhost, &id);
        owners_charge_vhost(m, vhost);
        recall_add(resident, key, value);
    }
    keys_note_resident(m->keys, 0, recall_count(resident));
}

void outcomes_close(struct queue_machine *m)
{
    struct key_set *set = outcomes_key_set(m);
    keys_note_resident(m->keys, recall_count(&set->resident), 0);
    recall_close(&set->resident);
    paged_keys_clear(&set->paged);
}
