/* A declare meets a queue that another connection owns. Perhaps that connection has just broken, and its client is back
 * under the same name: then the declare waits until the queue is gone, and makes it anew. Only the shard that has the
 * owner can tell, once it has looked at its sockets; it is asked by MAIL_OWNER and answers with MAIL_OWNER_IS. An owner
 * on a node that is out of reach is waited for, too. */
#include "node/queue/port/port_internal.h"

enum {
    OWNER_PATIENCE_MS = 5000, /* for a queue whose owner is gone, or cannot be asked */
    OWNER_LOOKS = 2           /* turns at later times: sockets are read before the first, and closed at its end */
};

/* --- who owns: the connections of this shard that have declared exclusive queues --- */

void owner_begin(struct broker_connection *c)
{
    if (c->has_owned) return;
    c->has_owned = true;
    map_u64_set(&c->broker->ports->owners, c->token, c);
}

bool owner_end(struct broker_connection *c)
{
    bool owned = c->has_owned;
    c->has_owned = false;
    if (owned) map_u64_remove(&c->broker->ports->owners, c->token);
    return owned;
}

/* --- the way there and back --- */

/* To the shard in `id`, on any node; moves. */
static void send_to(struct broker *b, uint64_t id, struct mail *m)
{
    uint8_t node = port_id_node(id);
    uint16_t shard = port_shard(id);
    if (node != b->params.node) broker_send_mail(b, node, m);
    else if (shard == b->params.shard) owners_mail(b, m);
    else if (shard < b->params.shard_count) b->io->post(b->io->self, shard, m);
    else mail_destroy(m);
}

void owners_turn(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->owners_asked, link)
    {
        struct mail *m = LIST_ITEM(link, struct mail, link);
        if (m->owner.polled_ms == b->now_ms) continue;
        m->owner.polled_ms = b->now_ms;
        if (m->owner.polls++ < OWNER_LOOKS) continue;
        list_remove(&m->link);
        m->type = MAIL_OWNER_IS;
        m->owner_reply.is_present = map_u64_get(&b->ports->owners, m->owner.token) != NULL;
        send_to(b, m->port, m);
    }
}

/* --- who waits --- */

static void judge(struct question *q)
{
    list_remove(&q->owner_link);
    question_change_again(q);
}

bool owner_wait(struct question *q)
{
    struct broker *b = q->broker;
    struct topology *t = b->params.topology;
    struct topology_command command;
    if (q->owner || !topology_command_decode(buf_slice(&q->command), &command)) return false;
    const struct queue_record *record = topology_queue(t, command.vhost, command.name);
    if (!record) { /* it has gone since it was in the way */
        q->owner = UINT64_MAX;
        question_change_again(q);
        return true;
    }
    if (!record->exclusive || record->owner == command.connection) return false;
    q->kind = QUESTION_OWNER;
    q->owner = record->owner;
    q->queue_id = record->id;
    q->owner_until_ms = b->now_ms + OWNER_PATIENCE_MS;
    list_remove(&q->port_link);
    list_append(&b->ports->owner_waits, &q->owner_link);
    struct mail *m = mail_create(MAIL_OWNER);
    q->owner_asked = port_id(b->params.node, 0, ++b->ports->owner_counter << 6 | b->params.shard);
    m->port = q->owner_asked;
    m->owner.token = q->owner;
    send_to(b, q->owner, m);
    return true;
}

static void heard(struct broker *b, const struct mail *m)
{
    LIST_FOR_SAFE(&b->ports->owner_waits, link)
    {
        struct question *q = LIST_ITEM(link, struct question, owner_link);
        if (q->owner_asked == m->port && m->owner_reply.is_present)
            judge(q); /* it is there: what the topology said counts */
    }
}

void owners_look(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->owner_waits, link)
    {
        struct question *q = LIST_ITEM(link, struct question, owner_link);
        if (q->owner_until_ms <= b->now_ms || !topology_queue_by_id(b->params.topology, q->queue_id)) judge(q);
    }
}

void owners_mail(struct broker *b, struct mail *m)
{
    uint64_t to = m->type == MAIL_OWNER ? m->owner.token : m->port;
    if (port_id_node(to) != b->params.node) {
        mail_destroy(m);
    } else if (port_shard(to) != b->params.shard) {
        send_to(b, to, m);
    } else if (m->type == MAIL_OWNER) {
        list_append(&b->ports->owners_asked, &m->link);
    } else {
        heard(b, m);
        mail_destroy(m);
    }
}

void owners_close(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->owners_asked, link)
    {
        list_remove(link);
        mail_destroy(LIST_ITEM(link, struct mail, link));
    }
    map_u64_close(&b->ports->owners);
}
