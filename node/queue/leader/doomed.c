/* Queues that go by themselves: auto-delete ones without consumers, and those that x-expires ends. The leader of their group
 * has the topology delete them, and keeps back until then what tells a client that it may count on it: the answer to the
 * cancel that took the last consumer, the end of the port that had it. So cancel-ok and close-ok come when the queue is
 * gone on every node that is reachable. A new leader finishes what an earlier one began before it tells a port that its
 * end is over. */
#include "node/queue/leader/leader_internal.h"

/* In the order in which things happened: what is kept goes out when no deletion stands before it. */
struct doomed {
    struct list link;
    struct host *host;    /* NULL: it leads no more */
    bool open;            /* a deletion that has no answer */
    struct effect effect; /* kept; type 0: none */
    struct mail *hello;   /* kept, to be answered later; NULL: none */
};

static struct doomed *append(struct host *h)
{
    struct doomed *d = mem_zalloc(sizeof *d);
    d->host = h;
    list_append(&h->doomed, &d->link);
    host_wake(h);
    return d;
}

static void end(struct doomed *d)
{
    list_remove(&d->link);
    mail_destroy(d->hello);
    mem_free(d);
}

static void deleted(void *arg)
{
    struct doomed *d = arg;
    d->open = false;
    if (!d->host) end(d);
}

void doomed_delete(struct host *h, uint64_t queue)
{
    struct topology_command command = {.type = TOPOLOGY_QUEUE_DELETE, .queue_id = queue};
    struct doomed *d = append(h);
    d->open = true;
    question_housekeeping_then(h->broker, &command, deleted, d);
}

void doomed_keep(struct host *h, const struct effect *e)
{
    append(h)->effect = *e;
}

bool doomed_keep_hello(struct host *h, struct mail *m)
{
    if (list_empty(&h->doomed)) return false;
    append(h)->hello = m;
    return true;
}

static struct doomed *first(const struct host *h)
{
    return list_empty(&h->doomed) ? NULL : LIST_ITEM(h->doomed.next, struct doomed, link);
}

bool doomed_has_work(const struct host *h)
{
    const struct doomed *d = first(h);
    return d && !d->open;
}

void doomed_turn(struct host *h)
{
    bool carries = false;
    for (struct doomed *d; doomed_has_work(h);) {
        d = first(h);
        list_remove(&d->link);
        if (d->effect.type) carry_effect(h, &d->effect);
        carries |= d->effect.type != 0;
        if (d->hello) host_answer_hello(h, d->hello);
        end(d);
    }
    if (carries) carry_flush(h);
}

void doomed_abandon(struct host *h)
{
    LIST_FOR_SAFE(&h->doomed, link) {
        struct doomed *d = LIST_ITEM(link, struct doomed, link);
        list_remove(link);
        d->host = NULL;
        if (!d->open) end(d);
    }
}
