/* Chooses the name of an exchange link's queue at the upstream, so that no two clusters share one.
 *
 * The usual name is RabbitMQ's, "federation: X -> CLUSTER". Two clusters can have the same name, so a link claims the
 * queue before it uses it: it declares the exchange "QUEUE C" with an alternate-exchange argument that holds the
 * cluster's ID. Every broker compares that argument, so the first cluster succeeds now and at every later start, and any
 * other one gets 406. That one uses the name with its ID in it. The claim is bound to the queue and is auto-delete, so it
 * is deleted with the queue.
 *
 * A queue that exists without a claim was declared by RabbitMQ or by an older version of Warren. Only a cluster that had
 * upstreams before its upgrade takes it for its own, and so does a link whose upstream has the key downstream-name. */
#include "node/formats/message/table.h"
#include "node/sites/links/federation/exchange_link_internal.h"

enum { QUEUE_NAME_MAX = AMQP_SHORTSTR_MAX - 2 /* the names of the exchanges have a suffix */ };
enum { LOOK_USUAL_QUEUE, LOOK_UNIQUE_QUEUE, LOOK_CLAIM };

static void put_name(struct buf *name, const struct exchange_link *l, bool unique)
{
    buf_clear(name);
    federated_put_queue_name(name, &l->federated, slice_str(bridge_uri(&l->bridge, BRIDGE_SOURCE)->vhost), unique);
}

static void use_queue(struct exchange_link *l, bool unique)
{
    put_name(&l->queue, l, unique);
    l->queue_exists = l->there[unique ? LOOK_UNIQUE_QUEUE : LOOK_USUAL_QUEUE];
    if (l->queue.size <= QUEUE_NAME_MAX) exchange_link_setup_exchanges(l);
    else bridge_fail(&l->bridge, "upstream: the name of the internal exchange would be longer than 255 bytes");
}

/* The default name of a new cluster contains its ID, and a cluster without an ID has nothing to claim a queue with. */
static bool needs_claim(const struct federated *f)
{
    return !f->upstream.downstream_name && *f->cluster_id && !strstr(f->link_name, f->cluster_id);
}

void exchange_link_naming_begin(struct exchange_link *l)
{
    struct buf name = {0};
    l->step = STEP_NAME;
    l->looks = 0;
    l->claimed = false;
    memset(l->there, 0, sizeof l->there);
    put_name(&l->queue, l, false);
    if (l->queue.size > QUEUE_NAME_MAX) {
        use_queue(l, false);
        return;
    }
    exchange_link_look_for_queue(l, LOOK_USUAL_QUEUE, buf_slice(&l->queue));
    if (!needs_claim(&l->federated)) return;
    put_name(&name, l, true);
    if (name.size <= QUEUE_NAME_MAX) exchange_link_look_for_queue(l, LOOK_UNIQUE_QUEUE, buf_slice(&name));
    exchange_link_put_exchange_name(&name, l, SUFFIX_CLAIM);
    exchange_link_look_for_exchange(l, LOOK_CLAIM, buf_slice(&name));
    buf_close(&name);
}

/* For a queue that is somebody else's, the link only asks whether it has the permissions for names of its own: it
 * declares the claim of the name with its ID. */
static void send_claim(struct exchange_link *l, bool unique)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    struct buf name = {0}, owner = {0}, arguments = {0};
    l->claims_unique = unique;
    put_name(&l->queue, l, unique);
    if (l->queue.size > QUEUE_NAME_MAX) {
        use_queue(l, unique);
        return;
    }
    exchange_link_put_exchange_name(&name, l, SUFFIX_CLAIM);
    /* It begins like the queue's name, because the user needs write permission on it. No such exchange is declared. */
    size_t kept = AMQP_SHORTSTR_MAX - CLUSTER_ID_SIZE;
    buf_put(&owner, l->queue.data, l->queue.size < kept ? l->queue.size : strlen("federation:"));
    buf_printf(&owner, " %s", l->federated.cluster_id);
    amqp_table_put_string(&arguments, "alternate-exchange", buf_slice(&owner));
    amqp_table_put_string(&arguments, "x-internal-purpose", slice_str("federation"));
    m.exchange_declare = (struct amqp_exchange_declare){.exchange = buf_slice(&name),
                                                        .type = slice_str("fanout"),
                                                        .durable = true,
                                                        .auto_delete = true,
                                                        .internal = true,
                                                        .arguments = buf_slice(&arguments)};
    l->step = STEP_CLAIM;
    exchange_link_send(l, exchange_link_spare_channel(l, 0), &m, TOKEN_CLAIMED);
    buf_close(&name);
    buf_close(&owner);
    buf_close(&arguments);
}

void exchange_link_naming_looked(struct exchange_link *l)
{
    /* Under the default name, a cluster of an older version may come later, and would not heed the claim. */
    bool taken = l->there[LOOK_USUAL_QUEUE] || !strcmp(l->federated.link_name, CLUSTER_NAME_DEFAULT);
    bool foreign = taken && !l->there[LOOK_CLAIM] && !l->federated.had_upstreams;
    if (!needs_claim(&l->federated)) use_queue(l, false);
    else if (l->there[LOOK_UNIQUE_QUEUE]) use_queue(l, true);
    else send_claim(l, foreign);
}

bool exchange_link_naming_claimed(struct exchange_link *l, uint16_t reply_code)
{
    /* Permissions that allow the usual names only were given for this one cluster, and must keep working. */
    if (reply_code && reply_code != AMQP_ACCESS_REFUSED && reply_code != AMQP_PRECONDITION_FAILED) return false;
    l->claimed = !reply_code;
    use_queue(l, reply_code == AMQP_PRECONDITION_FAILED || (l->claimed && l->claims_unique));
    return true;
}
