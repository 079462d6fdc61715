#include "node/queue/port/key_order.h"


struct key_wait {
    struct list own_link;   /* port.key_waits of `port`, by rising `publish` */
    struct list other_link; /* port.key_waiters of the awaited port, by rising `settlement` */
    struct port *port;
    uint64_t publish, settlement; /* command numbers */
};

static bool already_follows(const struct port *p, const struct port *other)
{
    for (struct list *at = other->key_waiters.previous; at != &other->key_waiters; at = at->previous) {
        const struct key_wait *wait = LIST_ITEM(at, struct key_wait, other_link);
        if (wait->settlement != other->last_settlement) break;
        if (wait->port == p) return true;
    }
    return false;
}

void key_order_follow(struct port *p, struct port *other)
{
    CHECK(p != other);
    CHECK(p->group == other->group);
    if (!other->prompt_up_to || other->last_settlement <= other->applied || already_follows(p, other)) return;
    port_send_now(other); /* A chunk waits only for chunks that were finished before it, so there is no cycle. */
    struct key_wait *wait = mem_alloc(sizeof *wait);
    *wait = (struct key_wait){.port = p, .publish = p->last_number + 1, .settlement = other->last_settlement};
    list_init(&wait->own_link);
    list_init(&wait->other_link);
    list_append(&p->key_waits, &wait->own_link);
    list_append(&other->key_waiters, &wait->other_link);
}

void key_order_before_publish(struct port *p)
{
    struct broker_connection *c = p->channel->connection;
    if (!c->may_free_keys) return;
    LIST_FOR(&c->channels, link) {
        struct port *other = channel_port_or_null(LIST_ITEM(link, struct backend_channel, link), p->group);
        if (other && other != p) key_order_follow(p, other);
    }
}

bool key_order_holds(const struct port *p, uint64_t last)
{
    return !list_empty(&p->key_waits) && LIST_ITEM(p->key_waits.next, struct key_wait, own_link)->publish <= last;
}

static void destroy(struct key_wait *wait)
{
    list_remove(&wait->own_link);
    list_remove(&wait->other_link);
    mem_free(wait);
}

static void release_up_to(struct port *p, uint64_t settlement)
{
    LIST_FOR_SAFE(&p->key_waiters, link) {
        struct key_wait *wait = LIST_ITEM(link, struct key_wait, other_link);
        struct port *waiter = wait->port;
        if (wait->settlement > settlement) return;
        destroy(wait);
        if (waiter->admission.awaits_turn) waiter->broker->ports->credit_version = UINT64_MAX;
        pace_resume(waiter);
    }
}

void key_order_applied(struct port *p)
{
    release_up_to(p, p->applied);
}

void key_order_close(struct port *p)
{
    LIST_FOR_SAFE(&p->key_waits, link) destroy(LIST_ITEM(link, struct key_wait, own_link));
    release_up_to(p, UINT64_MAX);
}
