/* Commits of half messages: whoever says commit is answered when the message is in its queues, as every publisher is.
 * The message goes on as a letter of its group (forward.h), so the answer waits until that letter is done with, and
 * what the same port hears later waits behind it: an answer counts for all that was sent before, too. */
#include "node/queue/leader/leader_internal.h"

struct commit {
    struct list link;
    uint64_t letter;
    uint64_t since_ms;
    struct effect answer; /* EFFECT_APPLIED */
};

void committed_keep(struct host *h, uint64_t letter, const struct effect *answer)
{
    const struct commit *before = map_u64_get(&h->committed_by, answer->port);
    struct commit *c = mem_zalloc(sizeof *c);
    c->letter = letter || !before ? letter : before->letter;
    c->since_ms = h->broker->now_ms;
    c->answer = *answer;
    list_append(&h->committed, &c->link);
    map_u64_set(&h->committed_by, answer->port, c);
}

bool committed_holds(const struct host *h, uint64_t port)
{
    return !list_empty(&h->committed) && map_u64_get(&h->committed_by, port);
}

static void forget(struct host *h, struct commit *c)
{
    if (map_u64_get(&h->committed_by, c->answer.port) == c) map_u64_remove(&h->committed_by, c->answer.port);
    list_remove(&c->link);
    mem_free(c);
}

/* A queue that cannot be reached does not keep a client waiting: what is safe is safe. */
static bool is_over(const struct host *h, const struct commit *c)
{
    return c->letter <= h->dead_letter_done || h->broker->now_ms - c->since_ms >= PORT_SILENCE_MS;
}

static struct commit *first(const struct host *h)
{
    return list_empty(&h->committed) ? NULL : LIST_ITEM(h->committed.next, struct commit, link);
}

void committed_turn(struct host *h)
{
    bool carries = false;
    for (struct commit *c; (c = first(h)) && is_over(h, c); carries = true) {
        if (!load_defer(h, &c->answer)) carry_effect(h, &c->answer);
        forget(h, c);
    }
    if (carries) carry_flush(h);
}

void committed_abandon(struct host *h)
{
    for (struct commit *c; (c = first(h));) forget(h, c);
    map_u64_close(&h->committed_by);
}
