/* A port: this shard's end of a conversation with one group. Numbers commands, keeps chunks until they are applied,
 * sends them again after a change of leader (docs/internals/architecture.md, "Ports"). */
#include "base/bisect.h"
#include "base/check.h"
#include "base/circular.h"
#include "node/queue/machine/port_table.h"
#include "node/queue/machine/queue_machine.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/key_order.h"
#include "node/queue/port/link_receipts.h"
#include "node/queue/port/port_internal.h"
#include "router/site.h"

enum { TAG_CAPACITY_MIN = 16 };

/* The name of a closed port comes again as late as can be. What it sent twice is still answered, with GONE, and a new port
 * that heard this would believe that the cluster has given its node up. */
static uint64_t new_port_id(struct broker *b)
{
    struct ports *ports = b->ports;
    uint64_t id;
    CHECK(ports->by_id.count < PORT_COUNTER_MAX);
    do {
        ports->counter = ports->counter % PORT_COUNTER_MAX + 1;
        id = port_id(b->params.node, b->epoch, ports->counter * BROKER_SHARDS_MAX + b->params.shard);
    } while (map_u64_get(&ports->by_id, id));
    return id;
}

static struct port *port_open_as(struct broker *b, uint64_t id, uint32_t group, uint8_t kind)
{
    struct port *p = mem_zalloc(sizeof *p);
    p->broker = b;
    p->id = id;
    p->group = group;
    p->kind = kind;
    p->window_bytes = PORT_WINDOW_BYTES;
    list_init(&p->questions);
    list_init(&p->dirty_link);
    list_init(&p->closing_link);
    list_init(&p->group_link);
    list_init(&p->pace.link);
    list_init(&p->admission.held);
    list_init(&p->admission.link);
    list_init(&p->key_waits);
    list_init(&p->key_waiters);
    list_append(&b->ports->of_group[group], &p->group_link);
    port_hello_soon(p);
    return p;
}

struct port *port_open(struct broker *b, uint32_t group, uint8_t kind)
{
    struct port *p = port_open_as(b, new_port_id(b), group, kind);
    map_u64_set(&b->ports->by_id, p->id, p);
    return p;
}

struct port *port_open_for_group(struct broker *b, uint32_t source, uint32_t group, port_confirmed_cb confirmed,
                                 void *arg)
{
    struct port *p = port_open_as(b, port_id_of_group(source), group, PORT_OF_DEAD_LETTERS);
    p->confirmed = confirmed;
    p->confirmed_arg = arg;
    return p;
}

bool port_is_synced(const struct port *p)
{
    return p->state == PORT_SYNCED;
}

uint64_t port_applied(const struct port *p)
{
    return p->applied;
}

static void drop_tags(struct port *p)
{
    if (p->channel) connection_count_unanswered(p->channel->connection, -(int64_t)p->sent_bytes);
    delivery_window_close(p);
    p->channel = NULL;
    p->tag_count = p->refused_count = 0;
}

void port_free(struct port *p)
{
    struct broker *b = p->broker;
    LIST_FOR_SAFE(&p->questions, link)
    question_free(LIST_ITEM(link, struct question, port_link));
    drop_tags(p);
    key_order_close(p);
    redirect_close_port(p);
    port_sent_drop(p);
    list_remove(&p->group_link);
    list_remove(&p->closing_link);
    list_remove(&p->dirty_link);
    chunk_writer_close(&p->writer);
    port_close_batch(p);
    mem_free(p->sent);
    mem_free(p->tags);
    mem_free(p->refused);
    if (map_u64_get(&b->ports->by_id, p->id) == p) map_u64_remove(&b->ports->by_id, p->id);
    parting_port_done(p);
    mem_free(p);
}

static void write_close(struct port *p);

/* The site has stopped serving since the port was opened, or its group was recreated. No leader answers it any more. */
static bool has_outlived_its_group(const struct port *p)
{
    const struct broker *b = p->broker;
    uint32_t epoch = port_id_epoch(p->id);
    if (p->is_outdated) return true;
    return p->kind == PORT_OF_CHANNEL && epoch < b->epoch &&
           epoch < topology_site(b->params.topology)->floors[b->params.node];
}

void closing_ports_free_outlived(struct broker *b)
{
    struct list outlived; /* Freeing one port can close or free others. */
    list_init(&outlived);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        LIST_FOR(&b->ports->of_group[group], link) {
            struct port *p = LIST_ITEM(link, struct port, group_link);
            if (!p->closing || !has_outlived_its_group(p)) continue;
            list_remove(&p->closing_link);
            list_append(&outlived, &p->closing_link);
        }
    }
    while (!list_empty(&outlived)) port_free(LIST_ITEM(outlived.next, struct port, closing_link));
}

void port_close(struct port *p)
{
    drop_tags(p);
    LIST_FOR_SAFE(&p->questions, link)
    question_forget(LIST_ITEM(link, struct question, port_link));
    if (p->last_number == 0 || has_outlived_its_group(p)) { /* the group has never heard of it, or will not answer */
        port_free(p);
        return;
    }
    p->closing = true;
    p->heard_up_to = p->applied;
    p->silent_since_ms = p->broker->now_ms;
    list_remove(&p->closing_link);
    list_append(&p->broker->ports->closing, &p->closing_link);
    port_hurry(p);
    if (p->applied >= p->last_number) write_close(p); /* else after what is under way */
}

/* CLOSE goes alone, when all before it is known to be applied. A group forgets a port with its CLOSE: were the first
 * chunk sent again after that, to a new leader, it would look like a new port's and its messages would be there
 * twice. So a port that may be forgotten is one that has told of its past (`known` in its hello, `previous` in its
 * chunk), and is answered with GONE. */
static void write_close(struct port *p)
{
    CHECK(!p->channel);
    p->close_written = true;
    list_remove(&p->closing_link);
    if (!p->attended) parting_port_done(p);
    if (p->orderly.kind) command_orderly_close_encode(port_write(p), &p->orderly);
    else command_close_encode(port_write(p), p->lost);
    port_written(p);
}

/* --- writing --- */

static void count_open_bytes(struct port *p, uint64_t bytes)
{
    p->broker->ports->open_bytes += bytes - p->open_bytes;
    p->open_bytes = bytes;
}

static void finish_chunk(struct port *p);
static void send_chunk(struct port *p, struct blob *blob);

static struct chunk_writer *open_writer(struct port *p, uint8_t flags)
{
    port_hurry(p);
    if (!p->writer_open) {
        chunk_writer_begin(&p->writer, p->id, p->last_number, flags);
        p->writer_open = true;
        list_remove(&p->dirty_link);
        list_append(&p->broker->ports->dirty, &p->dirty_link);
    }
    return &p->writer;
}

struct chunk_writer *port_write(struct port *p)
{
    struct chunk_writer *w = open_writer(p, 0);
    port_end_batch(p);
    p->last_number++;
    return w;
}

struct chunk_writer *port_write_numbered(struct port *p, uint64_t number)
{
    struct chunk_writer *w = open_writer(p, CHUNK_SPARSE);
    CHECK(number > p->last_number);
    p->last_number = number;
    return w;
}

void port_written(struct port *p)
{
    if (p->kind == PORT_OF_META) return; /* The topology changes of one turn must take effect together. */
    uint64_t size = p->writer.bytes.size + port_batch_size(p), cost = p->admission.cost;
    count_open_bytes(p, size);
    if (size >= BROKER_CHUNK_SIZE_MAX || p->admission.targets >= FANOUT_CHUNK_TARGETS ||
        (cost && cost + DISK_COST_WRITES * size >= p->broker->ports->chunk_cost_max))
        finish_chunk(p);
}

void port_tag(struct port *p, uint64_t tag)
{
    if (p->tag_count == p->tag_capacity)
        p->tags = circular_grow(p->tags, sizeof *p->tags, &p->tag_capacity, TAG_CAPACITY_MIN, p->tag_head,
                                p->tag_head + p->tag_count);
    p->tags[(p->tag_head + p->tag_count++) & (p->tag_capacity - 1)] = (struct port_tag){p->last_number, tag};
}

void broker_post_chunk(struct broker *b, uint32_t group, uint64_t port, struct blob *blob)
{
    const struct topology *t = b->params.topology;
    struct mail *m = mail_create(MAIL_CHUNK);
    m->group = group;
    m->port = port;
    m->chunk.policy_index = topology_policy_index(t);
    m->part = (struct part){blob_ref(blob), 0, blob->size};
    broker_post_to_group(b, m);
}

void port_post_chunk(struct port *p, struct blob *blob)
{
    broker_post_chunk(p->broker, p->group, p->id, blob);
}

static void post_hello(struct port *p)
{
    struct mail *m = mail_create(MAIL_HELLO);
    m->group = p->group;
    m->port = p->id;
    m->hello.last_delivery = p->declines_deliveries ? UINT64_MAX / 2 : p->in_hand;
    m->hello.is_known = p->applied > 0 && p->kind != PORT_OF_DEAD_LETTERS;
    broker_post_to_group(p->broker, m);
}

static void say_hello(struct port *p)
{
    p->state = PORT_HELLO_SENT;
    post_hello(p);
}

static void finish_chunk(struct port *p)
{
    enum { KEPT_BYTES = 512, SHARD_KEPT_BYTES = 4 << 20 }; /* The ports divide the second for their idle writers. */
    p->writer_open = p->patient = false;
    port_end_batch(p);
    struct blob *chunk = chunk_writer_finish(&p->writer, p->received);
    if (chunk->size > KEPT_BYTES && chunk->size * (uint64_t)p->broker->ports->by_id.count > SHARD_KEPT_BYTES)
        chunk_writer_close(&p->writer);
    count_open_bytes(p, 0);
    send_chunk(p, chunk);
}

void ports_trim(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        LIST_FOR(&b->ports->of_group[group], link) {
            struct port *p = LIST_ITEM(link, struct port, group_link);
            if (!p->writer_open) chunk_writer_close(&p->writer);
        }
    }
}

void ports_trim_connection(struct broker_connection *c)
{
    LIST_FOR(&c->channels, link) {
        for (uint32_t group = 1; group < c->broker->params.group_count; group++) {
            struct port *p = channel_port_or_null(LIST_ITEM(link, struct backend_channel, link), group);
            if (p && !p->writer_open) chunk_writer_close(&p->writer);
        }
    }
}

void port_send_now(struct port *p)
{
    if (p->writer_open) finish_chunk(p);
}

bool port_write_in_place(struct port *p, struct slice head, struct blob *space, uint64_t tag)
{
    CHECK(!p->writer_open);
    if (!chunk_writer_enqueue_in_place(open_writer(p, 0), p->received, head, space)) return false;
    p->last_number += 2;
    if (tag) port_tag(p, tag);
    send_chunk(p, blob_ref(space));
    return true;
}

/* Takes over the reference. */
static void send_chunk(struct port *p, struct blob *blob)
{
    p->writer_open = p->patient = false;
    p->received_told = p->received;
    p->received_bytes_told = p->received_bytes;
    admission_add(p, blob);
    if (p->state == PORT_SYNCED) pace_post(p);
}

/* May free the port. */
void port_flush(struct port *p)
{
    list_remove(&p->dirty_link);
    if (p->writer_open) finish_chunk(p);
    if (p->state == PORT_UNSYNCED && !p->is_outdated && p->broker->leaders[p->group].node) say_hello(p);
}

/* --- staying in step with the leader --- */

/* The hello goes with the next flush: whoever is in the middle of a walk over ports must not see them change. */
void port_hello_soon(struct port *p)
{
    p->state = PORT_UNSYNCED;
    p->retold = p->settled = 0;
    pace_forget(p);
    list_remove(&p->dirty_link);
    list_append(&p->broker->ports->dirty, &p->dirty_link);
}

/* A large message is a while on its way. Sent again, it would be so twice. */
static uint64_t patience_ms(const struct port *p)
{
    return PORT_SILENCE_MS + (p->state == PORT_SYNCED ? p->sent_bytes / REACH_BYTES_A_MS : 0);
}

void port_look_at_silence(struct port *p)
{
    uint64_t now_ms = p->broker->now_ms;
    bool waits = p->state == PORT_HELLO_SENT || (p->state == PORT_SYNCED && p->sent_count);
    if (!waits || p->applied != p->heard_up_to) {
        p->heard_up_to = p->applied;
        p->silent_since_ms = now_ms;
    } else if (now_ms - p->silent_since_ms >= patience_ms(p)) {
        p->silent_since_ms = now_ms;
        port_hello_soon(p);
    }
}

/* The leader's reply may be waiting behind a delivery that it cannot read, so the port asks for the reply alone. It stays
 * synchronised and resends nothing: a leader that is only slow still has its chunks. */
void closing_ports_tick(struct broker *b)
{
    enum { CLOSING_SILENCE_MS = 3000 };
    struct list silent; /* A reply can free any port while the others are still being asked. */
    list_init(&silent);
    LIST_FOR_SAFE(&b->ports->closing, link) {
        struct port *p = LIST_ITEM(link, struct port, closing_link);
        if (p->state != PORT_SYNCED || p->applied != p->heard_up_to) {
            p->heard_up_to = p->applied;
            p->silent_since_ms = b->now_ms;
        } else if (p->kind == PORT_OF_CHANNEL && b->now_ms - p->silent_since_ms >= CLOSING_SILENCE_MS) {
            list_remove(link);
            list_append(&silent, link);
        }
    }
    while (!list_empty(&silent)) {
        struct port *p = LIST_ITEM(silent.next, struct port, closing_link);
        list_remove(&p->closing_link);
        list_append(&b->ports->closing, &p->closing_link);
        p->silent_since_ms = b->now_ms;
        p->declines_deliveries = true;
        post_hello(p);
    }
}

/* The leader has told all that the port may have missed: what is not applied goes again, in order and at its pace. */
void port_welcomed(struct port *p)
{
    if (p->state != PORT_HELLO_SENT || (p->redirects && !redirect_welcomed(p))) return;
    p->state = PORT_SYNCED;
    p->was_welcomed = true;
    pace_post(p);
    if (p->kind != PORT_OF_META) return;
    LIST_FOR_SAFE(&p->questions, link)
    {
        struct question *q = LIST_ITEM(link, struct question, port_link);
        if (q->number <= p->applied) question_ask_again(q); /* its reply is lost for good; changes may be asked twice */
    }
}

/* Returns the index of the first refused number that is not below `number`. A link can have its whole window refused. */
static size_t find_refused(const struct port *p, uint64_t number)
{
    return BISECT(i, 0, p->refused_count, p->refused[i] < number);
}

bool port_was_refused(const struct port *p, uint64_t number)
{
    size_t at = find_refused(p, number);
    return at < p->refused_count && p->refused[at] == number;
}

static void add_refused(struct port *p, uint64_t number)
{
    size_t at = find_refused(p, number);
    p->refused = mem_grow(p->refused, &p->refused_capacity, p->refused_count + 1, sizeof *p->refused);
    memmove(p->refused + at + 1, p->refused + at, (p->refused_count++ - at) * sizeof *p->refused);
    p->refused[at] = number;
}

/* A refusal can arrive before the confirm of an earlier command, which the leader holds back for a half-message commit
 * (node/queue/leader/committed.c). It must be kept until its own command is answered. */
static void forget_answered_refusals(struct port *p)
{
    size_t kept = 0;
    for (size_t i = 0; i < p->refused_count; i++)
        if (p->refused[i] > p->applied) p->refused[kept++] = p->refused[i];
    p->refused_count = kept;
}

/* A group looks again at those that an earlier leader of its sent: they are among its newest. */
static void forget_refused(struct port *p)
{
    if (p->kind != PORT_OF_DEAD_LETTERS) {
        forget_answered_refusals(p);
        return;
    }
    if (p->refused_count <= 2 * PORT_REFUSED_KEPT_OF_GROUP) return;
    p->refused_count -= PORT_REFUSED_KEPT_OF_GROUP;
    memmove(p->refused, p->refused + PORT_REFUSED_KEPT_OF_GROUP, p->refused_count * sizeof *p->refused);
}

inline void channel_confirm(struct backend_channel *c, uint64_t tag, uint32_t group, bool ok)
{
    if (c->link_ordered) link_receipts_confirm(c->connection->receipts, c->number, tag, group, ok);
    session_confirm(c->connection->session, c->number, tag, ok);
}

static void confirm_up_to(struct port *p, uint64_t number)
{
    while (p->tag_count && p->tags[p->tag_head].number <= number) {
        struct port_tag tag = p->tags[p->tag_head];
        p->tag_head = (p->tag_head + 1) & (p->tag_capacity - 1);
        p->tag_count--;
        bool ok = !p->refused_count || !port_was_refused(p, tag.number);
        if (tag.tag >= SHARED_TAG_MIN && p->channel) {
            if (tag.tag == COMMIT_TAG) commit_take_reply(p->channel, ok);
            else redirect_confirm(p->channel, tag.tag, ok);
            continue;
        }
        if (p->confirmed) p->confirmed(p->confirmed_arg, p->group, tag.tag, ok);
        if (p->channel) channel_confirm(p->channel, tag.tag, p->group, ok);
    }
    forget_refused(p);
}

static void applied(struct port *p, uint64_t number)
{
    if (number <= p->applied) return;
    p->applied = number;
    port_sent_applied(p, number);
    key_order_applied(p);
    confirm_up_to(p, number);
    if (p->channel) channel_touched(p->channel);
    if (p->last_number < number) p->last_number = number; /* a group's port goes on where an earlier leader stopped */
    if (p->window) delivery_window_update(p);
}

/* A client that is not told of cancelled consumers loses its channel, and this port may be gone with it. */
static void cancelled(struct port *p, const struct effect *e)
{
    if (!p->channel) return;
    struct broker_connection *connection = p->channel->connection;
    events_consumer_gone(p->channel, e->consumer);
    uint32_t group = redirect_named_group(p->channel, e->consumer, p->group);
    session_consumer_cancelled(connection->session, p->channel->number, group, e->consumer, e->cancelled.timeout_ms);
    connection_touched(connection);
}

/* Of a reader in a team: told again after a HELLO, whether it knows or not. */
static void activate(struct port *p, const struct effect *e)
{
    if (!p->channel) return;
    struct broker_connection *connection = p->channel->connection;
    session_activate(connection->session, p->channel->number, e->consumer, e->code);
    connection_touched(connection);
}

static void gone(struct port *p)
{
    struct broker *b = p->broker;
    if (p->closing) {
        port_free(p);
        return;
    }
    uint32_t epoch = port_id_epoch(p->id);
    if (p->kind == PORT_OF_DEAD_LETTERS) return;
    if (epoch == b->epoch) b->io->epoch_gone(b->io->self, epoch);
}

void port_effect(struct port *p, const struct effect *e)
{
    switch (e->type) {
    case EFFECT_APPLIED:
        applied(p, e->number);
        if (!p->closing || p->applied < p->last_number) return;
        if (p->close_written) port_free(p);
        else write_close(p);
        return;
    case EFFECT_REFUSED:
        if (e->number <= p->applied || port_was_refused(p, e->number)) return;
        add_refused(p, e->number);
        return;
    case EFFECT_DELIVER:
        port_deliver(p, e);
        return;
    case EFFECT_CREDIT:
        port_credit(p, e);
        return;
    case EFFECT_APPENDED:
        port_appended(p, e);
        return;
    case EFFECT_WINDOW:
        if (p->window) delivery_window_request(p, (uint32_t)e->number);
        return;
    case EFFECT_HANDOVER:
        redirect_note(p, e);
        return;
    case EFFECT_SETTLED:
        port_settled(p, e);
        return;
    case EFFECT_REPLY:
        if (delivery_window_has_declined(p)) return;
        LIST_FOR_SAFE(&p->questions, link)
        {
            struct question *q = LIST_ITEM(link, struct question, port_link);
            if (q->number == e->number) {
                question_replied(q, e);
                return;
            }
        }
        return;
    case EFFECT_CANCELLED:
        cancelled(p, e);
        return;
    case EFFECT_ACTIVATE:
        activate(p, e);
        return;
    case EFFECT_RESYNC:
        if (p->state == PORT_SYNCED) port_hello_soon(p);
        return;
    case EFFECT_GONE:
        gone(p);
        return;
    default:
        return;
    }
}

bool broker_has_closing_settlements(const struct broker *b)
{
    LIST_FOR(&b->ports->closing, link) {
        const struct port *p = LIST_ITEM(link, struct port, closing_link);
        if (p->last_settlement > p->applied) return true;
    }
    return false;
}
