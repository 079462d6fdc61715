/* The broker's side of connections and channels: implements node/queue/client/backend.h. */
#include "node/queue/client/protocol.h"
#include "node/queue/machine/get_limit.h"
#include "node/queue/port/commit_pace.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/key_order.h"
#include "node/queue/port/link_receipts.h"
#include "node/queue/port/operator_get.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/read_counts.h"
#include "node/queue/port/rebind.h"
#include "node/queue/port/unacked_budget.h"
#include "replication/group/generation.h"
#include "replication/sys/bulk_memory.h"
#include "router/federation.h"
#include "router/lives.h"
#include "router/members.h"
#include "router/recreation.h"
#include "router/vhost_quota.h"

#include "base/check.h"
#include "base/u64.h"
#include "node/formats/message/origin.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/queue/machine/link_port.h"
#include "node/queue/machine/port_client.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/port/publish.h"

void connection_touched(struct broker_connection *c)
{
    if (c->touched) c->touched(c->touched_arg);
}

void channel_touched(struct backend_channel *c)
{
    connection_touched(c->connection);
}

struct port *channel_port_or_null(const struct backend_channel *c, uint32_t group)
{
    return c->ports ? c->ports[group] : NULL;
}

/* Work for the HTTP API has no connection that an operator could look up, so its protocol stands in for the name. */
static void name_client(const struct broker_connection *c, struct port *p)
{
    struct session_info info = {.peer = ""};
    if (c->session && !c->actor) session_info(c->session, &info);
    struct port_client client = {buf_slice(&c->user), slice_str(info.peer)};
    if (c->actor && c->actor->actor.user.size) client.user = c->actor->actor.user;
    if (c->actor && c->actor->actor.protocol) client.connection = slice_str(c->actor->actor.protocol);
    command_client_encode(port_write(p), &client);
}

static struct port *open_port(struct backend_channel *c, uint32_t group)
{
    if (!c->ports) c->ports = mem_zalloc(c->connection->broker->params.group_count * sizeof *c->ports);
    struct port *p = c->ports[group] = port_open(c->connection->broker, group, PORT_OF_CHANNEL);
    p->channel = c;
    name_client(c->connection, p);
    if (c->limit) command_limit_encode(port_write(p), c->limit);
    if (c->link_id) command_link_encode(port_write(p), c->link_id, c->link_ordered);
    return p;
}

struct port *channel_port(struct backend_channel *c, uint32_t group)
{
    CHECK(group > 0 && group < c->connection->broker->params.group_count);
    struct port *p = channel_port_or_null(c, group);
    if (!p) p = open_port(c, group);
    if (p->share.is_holding != c->commit.holds) commit_switch_port(p);
    return p;
}

static struct broker *broker_of(void *self)
{
    return ((struct broker_connection *)self)->broker;
}

static struct topology *backend_topology(void *self)
{
    return broker_of(self)->params.topology;
}

static bool backend_may_come(void *self, struct slice user, bool loopback)
{
    const char *const *local = broker_of(self)->params.local_users;
    while (!loopback && local && *local && !slice_is(user, *local)) local++;
    return loopback || !local || !*local;
}

static bool backend_login(void *self, struct slice user, struct slice password, bool loopback)
{
    return backend_may_come(self, user, loopback) && auth_password_fits(broker_of(self)->ports->auth, user, password);
}

static struct auth *backend_auth(void *self)
{
    return broker_auth(broker_of(self));
}

static uint32_t backend_logged_in(void *self, struct slice address, struct slice user, bool welcome)
{
    struct broker *b = broker_of(self);
    if (!((struct broker_connection *)self)->hidden) {
        b->ports->logins[welcome]++;
        login_sources_note(&b->ports->login_sources, address, user, welcome);
    }
    events_login(self, user, welcome);
    return welcome ? 0 : guess_failed(b->ports->guesses, address, b->now_ms);
}

static bool backend_admit(void *self, struct slice user, bool loopback)
{
    struct broker *b = broker_of(self);
    return auth_has_user(b->ports->auth, user) && backend_may_come(self, user, loopback);
}

static uint64_t backend_count(void *self, enum backend_census what, struct slice name)
{
    return census_count(broker_of(self), (uint8_t)what, name);
}

/* What the limits of this node are held against; conversations of this process are not clients. */
static void count_here(struct broker_connection *c, uint8_t what, int difference)
{
    const struct session_settings *settings = c->broker->params.session_settings;
    uint64_t limit = what == BACKEND_CHANNELS_OF_NODE ? settings->node_channel_max : settings->node_connection_max;
    if (limit && !c->hidden) census_add(c->broker, what, slice_str(settings->node_name), difference);
}

static void count_for_user(struct broker_connection *c, enum backend_census what, int difference)
{
    if (!c->hidden) census_add(c->broker, what, buf_slice(&c->user), difference);
}

static void backend_entered(void *self, struct slice user, struct slice vhost)
{
    struct broker_connection *c = self;
    buf_set(&c->user, user);
    buf_set(&c->vhost, vhost);
    connection_index_update(c);
    count_for_user(c, BACKEND_CONNECTIONS_OF_USER, 1);
    census_add(c->broker, BACKEND_CONNECTIONS_OF_VHOST, vhost, 1);
    count_here(c, BACKEND_CONNECTIONS_OF_NODE, 1);
    events_connection(c, true);
    quota_apply(c);
}

static void leave(struct broker_connection *c)
{
    if (c->vhost.size) {
        count_for_user(c, BACKEND_CONNECTIONS_OF_USER, -1);
        census_add(c->broker, BACKEND_CONNECTIONS_OF_VHOST, buf_slice(&c->vhost), -1);
        count_here(c, BACKEND_CONNECTIONS_OF_NODE, -1);
    }
    events_connection(c, false);
    buf_close(&c->user);
    buf_close(&c->vhost);
}

static struct backend_channel *backend_channel_open(void *self, uint16_t number)
{
    struct broker_connection *connection = self;
    struct backend_channel *c = mem_zalloc(sizeof *c);
    c->connection = connection;
    c->number = number;
    list_init(&c->outside_link);
    list_init(&c->ahead);
    list_append(&connection->channels, &c->link);
    if (number && connection->user.size) {
        count_for_user(connection, BACKEND_CHANNELS_OF_USER, 1);
        count_here(connection, BACKEND_CHANNELS_OF_NODE, 1);
    }
    events_channel(c, true);
    return c;
}

static bool backend_channel_close(void *self, struct backend_channel *c)
{
    struct broker *b = broker_of(self);
    struct parting *parting = parting_begin(self, c->number);
    if (c->question) question_forget(c->question);
    LIST_FOR_SAFE(&c->ahead, link) question_forget(LIST_ITEM(link, struct question, ahead_link));
    readers_close_channel(c);
    commit_close(c);
    events_channel(c, false);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct port *p = channel_port_or_null(c, group);
        if (!p) continue;
        p->lost = c->connection->lost;
        /* The client has seen the deliveries of a moved queue, even if their new group has not repeated them yet. */
        if (!p->lost) p->orderly = (struct command_orderly_close){c->orderly, u64_max(p->in_hand, p->taken_over_up_to)};
        if (port_id_epoch(p->id) == b->epoch) parting_join(parting, p); /* else the cluster has closed it */
        port_close(p);
    }
    list_remove(&c->link);
    list_remove(&c->outside_link);
    if (c->number && c->connection->user.size) {
        count_for_user(c->connection, BACKEND_CHANNELS_OF_USER, -1);
        count_here(c->connection, BACKEND_CHANNELS_OF_NODE, -1);
    }
    if (c->connection->receipts) link_receipts_close_channel(c->connection->receipts, c->number);
    redirect_close_channel(c);
    mem_free(c->ports);
    mem_free(c);
    return parting_seal(parting);
}

static void backend_lost(void *self)
{
    ((struct broker_connection *)self)->lost = true;
}

/* Its exclusive queues go with it: first from the topology; the groups' leaders see to the rest (reap.c). Which they are
 * is known to the topology alone, after what is still under way: a declare may have lost its client. */
static bool backend_leave(void *self)
{
    struct broker_connection *c = self;
    struct topology_command command = {.type = TOPOLOGY_OWNERS_GONE, .connection = c->token};
    if (!owner_end(c)) return true;
    events_owner_gone(c);
    struct parting *parting = parting_begin(c, 0);
    parting_wait(parting, &command);
    return parting_seal(parting);
}

struct publishing {
    struct backend_channel *channel;
    uint64_t tag;
    struct part body; /* See fanout_copy_create(). */
};

static bool publish_in_place(struct port *p, uint8_t flags, const struct publish *m, const struct publish_share *share,
                             uint64_t tag)
{
    struct chunk_writer head = {0};
    command_enqueue_head_encode(&head, 0, flags, m->priority, m->ttl_ms, share->queues, share->queue_count, share->marks,
                                &m->content);
    bool done = port_write_in_place(p, buf_slice(&head.bytes), m->space, tag);
    chunk_writer_close(&head);
    return done;
}

/* A transaction's delayed message can be due before the ack that frees its key. */
static uint8_t flags_for_delay_with_acks(const struct enqueue_marks *marks)
{
    struct enqueue_store store;
    if (!marks || !marks->key.data) return 0;
    for (struct reader r = reader_of(marks->stores); enqueue_store_next(&r, &store);)
        if (store.kind == ENQUEUE_STORE_DELAY) return ENQUEUE_DELAYED_WITH_ACKS;
    return 0;
}

/* For a single queue, DISK_COST_WRITES covers the body. A small message is charged as if each queue had a copy. */
static void charge_share(struct port *p, const struct publish *m, const struct publish_share *share)
{
    enum { LOOKUP_FROM_BYTES = 256 };
    uint64_t bytes = m->content.body.size + m->content.properties.size;
    if (p->broker->ports->quotas) quota_charge(p->channel->connection, share->queue_count, bytes);
    if (share->queue_count > 1) p->admission.targets += share->queue_count - 1;
    if (share->queue_count < 2) p->admission.cost += QUEUED_INDEX_BYTES;
    else if (bytes < LOOKUP_FROM_BYTES) p->admission.cost += share->queue_count * (QUEUED_INDEX_BYTES + bytes);
    else
        for (uint32_t i = 0; i < share->queue_count; i++)
            p->admission.cost += disk_cost_in_queue(p->broker, share->queues[i], 1, bytes);
}

static void publish_share(void *arg, const struct publish *m, const struct publish_share *share)
{
    struct publishing *publishing = arg;
    struct backend_channel *c = publishing->channel;
    struct port *p = channel_port(c, share->group);
    uint8_t flags = publish_flags(m, share);
    if (c->commit.holds) p->share.has_messages = p->share.is_awaited = true;
    if (c->commit.holds) commit_pace_count(c, share->queue_count + (share->marks ? share->marks->store_count : 0));
    if (flags & ENQUEUE_WITH_ACKS) flags |= flags_for_delay_with_acks(share->marks);
    if (c->link_ordered && c->connection->exemptions & EXEMPT_FROM_DROP_HEAD) flags |= ENQUEUE_NO_DROP_HEAD;
    if (share->marks && share->marks->key.data) key_order_before_publish(p);
    if (!share->only && fanout_takes_turns(p->broker, m->content.body.size)) {
        port_send_now(p);
        charge_share(p, m, share);
        admission_add_copy(p, fanout_copy_create(p, flags, m, share, &publishing->body));
        if (publishing->tag) port_tag(p, publishing->tag);
        return;
    }
    bool may_be_in_place = m->space && share->only && !share->of_log;
    if (may_be_in_place) port_send_now(p);
    charge_share(p, m, share);
    if (may_be_in_place && publish_in_place(p, flags, m, share, publishing->tag)) return;
    if (share->of_log) port_append(p, share->queues[0], &m->content);
    else
        command_enqueue_marked_encode(port_write(p), 0, flags, m->priority, m->ttl_ms, share->queues,
                                      share->queue_count, share->marks, &m->content);
    if (publishing->tag) port_tag(p, publishing->tag);
    port_written(p);
}

static unsigned publish_routed(struct publishing *publishing, const struct route *route, const struct publish *m)
{
    const struct backend_channel *c = publishing->channel;
    bool batches = !c->commit.holds; /* A transaction cannot hold COMMAND_APPEND. */
    if (!c->link_ordered || !publishing->tag) return publish_shares(route, m, batches, publish_share, publishing);
    return link_receipts_publish(c->connection->receipts, c->number, publishing->tag, route, m, publish_share,
                                 publishing);
}

static bool is_exempt_from_keys(unsigned exemptions, struct slice properties)
{
    struct amqp_properties_brief brief;
    if (!(exemptions & EXEMPT_FROM_KEYS_ON_RETURN)) return exemptions & EXEMPT_FROM_KEYS;
    return !amqp_properties_brief(properties, &brief) && federation_hops(brief.headers) > 1;
}

static unsigned publish_exempt(struct publishing *publishing, const struct route *route, const struct publish *original)
{
    const struct broker_connection *connection = publishing->channel->connection;
    struct amqp_marks marks = *original->marks;
    struct publish m = *original;
    m.marks = &marks;
    if (publishing->channel->link_id || connection->exemptions & EXEMPT_FROM_SEQUENCES) marks.producer.size = 0;
    if (is_exempt_from_keys(connection->exemptions, m.content.properties)) m.flags |= ENQUEUE_JUDGED;
    return publish_routed(publishing, route, &m);
}

static unsigned publish_unpacked(struct publishing *publishing, const struct route *route, const struct publish *packed,
                                 const struct message_origin *origin)
{
    struct publish m = *packed;
    m.content.exchange = origin->exchange;
    m.content.routing_key = origin->routing_key;
    m.content.properties = origin->properties;
    m.space = NULL; /* It was reserved for the packed form. */
    return publish_routed(publishing, route, &m);
}

/* A consumer that requeues a message causes a firehose copy each time, although its vhost's publishers are blocked. */
static bool evades_quota(const struct broker_connection *c, const struct publish *m)
{
    return c->is_over_quota && slice_is(m->content.exchange, "amq.rabbitmq.trace") &&
           vhost_quota_is_far_above(quota_blocks_connection(c));
}

static inline unsigned publish(void *self, struct backend_channel *c, const struct route *route, const struct publish *m,
                               uint64_t tag)
{
    struct publishing publishing = {c, tag};
    struct message_origin origin;
    if (!tag && evades_quota(c->connection, m)) return 0;
    if (c->connection->exemptions & EXEMPT_FROM_READDRESSING && message_origin_unpack(m->content.properties, &origin))
        return publish_unpacked(&publishing, route, m, &origin);
    if (m->marks && !m->half && (c->link_id || c->connection->exemptions)) return publish_exempt(&publishing, route, m);
    if (!m->half) return publish_routed(&publishing, route, m);
    CHECK(route->store_count == 1);
    struct route_store store = route->stores[0];
    store.owner = topology_vhost_id(broker_of(self)->params.topology, m->vhost);
    return publish_shares(&(struct route){.stores = &store, .store_count = 1}, m, true, publish_share, &publishing);
}

static unsigned backend_publish(void *self, struct backend_channel *c, const struct route *route,
                                const struct publish *m, uint64_t tag)
{
    struct route corrected;
    if (c->redirects.pin_count | c->commit.holds) route = pins_correct_route(c, route, &corrected);
    unsigned groups = publish(self, c, route, m, tag);
    if (route == &corrected) mem_free(corrected.targets);
    return groups;
}

static void backend_append(void *self, struct backend_channel *c, uint32_t group, const struct command_append *batch,
                           uint64_t tag)
{
    (void)self;
    struct port *p = channel_port(c, group);
    command_append_encode(port_write(p), batch);
    p->admission.cost += QUEUED_INDEX_BYTES;
    quota_charge(c->connection, 1, batch->entries.size);
    if (tag) port_tag(p, tag);
    port_written(p);
}

static bool backend_moves(void *self, struct backend_channel *c)
{
    struct broker *b = broker_of(self);
    bool waits = c->commit.waiting_tag != 0; /* for memory (commit_pace.h) */
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct port *p = channel_port_or_null(c, group);
        waits |= p && admission_awaits_space(p);
        if (!p || !p->sent_count) continue;
        if (!reach_moves(b, group, b->params.question_timeout_ms)) return false;
        waits = true;
    }
    return waits;
}

static void backend_settle(void *self, struct backend_channel *c, uint32_t group, uint64_t first, uint64_t last,
                           uint8_t outcome, uint32_t spare)
{
    (void)self;
    struct port *p = channel_port(c, group);
    p->share.is_awaited |= c->commit.holds && outcome != SETTLE_ACK;
    port_settle(p, outcome, first, last, spare);
    if (p->redirects) redirect_settlement(p, &(struct command_modify){.outcome = outcome, .first = first, .last = last});
}

static void backend_orderly(void *self, struct backend_channel *c, enum orderly_close kind)
{
    (void)self;
    c->orderly = (uint8_t)kind;
}

static void backend_modify(void *self, struct backend_channel *c, uint32_t group, const struct command_modify *modify)
{
    (void)self;
    struct port *p = channel_port(c, group);
    p->share.is_awaited |= c->commit.holds;
    command_modify_encode(port_write(p), modify);
    p->last_settlement = p->last_number;
    port_written(p);
    if (p->redirects) redirect_settlement(p, modify);
}

static bool backend_admits_annotations(void *self)
{
    return unacked_budget_admits_annotations(self);
}

static unsigned backend_confirm_settlements(void *self, struct backend_channel *c, uint64_t tag)
{
    unsigned groups = 0;
    for (uint32_t group = 1; group < broker_of(self)->params.group_count; group++) {
        struct port *p = channel_port_or_null(c, group);
        if (!p || p->last_settlement <= p->applied) continue;
        port_tag(p, tag);
        port_hurry(p);
        groups++;
    }
    return groups;
}

static void backend_credit(void *self, struct backend_channel *c, uint32_t group, const struct command_credit *credit)
{
    (void)self;
    struct port *p = channel_port(c, redirect_real_group(c, credit->consumer, group));
    command_credit_encode(port_write(p), credit);
    port_written(p);
}

static void backend_mqtt(void *self, struct backend_channel *c, uint32_t group, const struct command_mqtt *command,
                         uint64_t tag)
{
    (void)self;
    bool is_new = !channel_port_or_null(c, group);
    struct port *p = channel_port(c, group);
    p->attended |= command->op == MQTT_OP_CONNECT;
    command_mqtt_encode(port_write(p), command);
    if (tag) port_tag(p, tag);
    if (!mqtt_op_is_replied(command->op)) {
        port_written(p);
        return;
    }
    struct question *q = question_new(p->broker, c, QUESTION_MQTT);
    q->opened_port = is_new && command->op == MQTT_OP_BARRIER;
    question_on(q, p);
}

static void backend_limit(void *self, struct backend_channel *c, uint32_t prefetch)
{
    struct broker *b = broker_of(self);
    c->limit = prefetch;
    struct session *s = c->connection->session;
    bool free = session_wants_deliveries(s) && !session_is_holding(s, c->number);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct port *p = channel_port_or_null(c, group);
        if (!p) continue;
        if (free) port_shown(p); /* what waited may all have been shown just now */
        command_limit_encode(port_write(p), prefetch);
    }
}

static void backend_link(void *self, struct backend_channel *c, uint64_t id, bool ordered)
{
    c->link_id = id;
    c->link_ordered = ordered;
    if (ordered && !c->connection->receipts)
        c->connection->receipts = link_receipts_create(id ^ broker_of(self)->now_ms);
    for (uint32_t group = 1; group < broker_of(self)->params.group_count; group++) {
        struct port *p = channel_port_or_null(c, group);
        if (p) command_link_encode(port_write(p), id, ordered);
    }
}

/* A session may have noted the queue's group before the queue moved. */
static uint32_t current_group(struct backend_channel *c, uint64_t queue, uint32_t group)
{
    const struct queue_record *record = topology_queue_by_id(c->connection->broker->params.topology, queue);
    return pins_group_of_queue(c, queue, record ? record->group : group);
}

static void backend_attach(void *self, struct backend_channel *c, uint32_t group, const struct command_attach *attach)
{
    if (attach->priority == INT32_MAX || attach->priority == INT32_MIN)
        broker_note(broker_of(self), 1, "node limit_applied key=x-priority limit=%d", attach->priority);
    struct port *p = channel_port(c, current_group(c, attach->queue, group));
    redirect_set_consumer(c, attach->consumer, group, p->group);
    p->attended = true;
    delivery_window_open(p);
    command_attach_encode(port_write(p), attach);
    question_ask(c, p, QUESTION_ATTACH);
    events_expect_consumer(c->question, attach);
}

static void backend_detach(void *self, struct backend_channel *c, uint32_t group, uint32_t consumer)
{
    (void)self;
    struct port *p = channel_port(c, redirect_real_group(c, consumer, group));
    redirect_set_consumer(c, consumer, p->group, p->group);
    command_detach_encode(port_write(p), consumer);
    question_ask(c, p, QUESTION_DETACH);
    events_consumer_gone(c, consumer);
}

static void ask_queue(struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t command, uint8_t kind)
{
    group = current_group(c, queue, group);
    struct port *p = channel_port(c, group);
    command_queue_encode(port_write(p), command, queue);
    question_ask(c, p, kind);
    c->question->queue_id = queue;
    c->question->group = group;
}

static void ask_for_message(struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t flags)
{
    group = current_group(c, queue, group);
    struct port *p = channel_port(c, group);
    p->attended = true;
    command_get_encode(port_write(p), queue, flags);
    question_ask(c, p, QUESTION_GET);
    c->question->get_flags = flags;
    c->question->queue_id = queue;
    c->question->group = group;
}

static void backend_get(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, bool no_ack)
{
    (void)self;
    uint8_t flags = no_ack ? GET_NO_ACK : 0;
    if (delivery_get_must_reserve(c->connection->broker)) flags |= GET_IF_SMALL;
    ask_for_message(c, group, queue, flags);
}

void channel_get_for_operator(struct backend_channel *c, uint32_t group, uint64_t queue, bool has_reserved)
{
    ask_for_message(c, group, queue, has_reserved ? GET_PAUSED : GET_PAUSED | GET_IF_SMALL);
}

static void backend_purge(void *self, struct backend_channel *c, uint32_t group, uint64_t queue)
{
    (void)self;
    ask_queue(c, group, queue, COMMAND_PURGE, QUESTION_PURGE);
    events_expect_purge(c->question, queue);
}

static void backend_stat(void *self, struct backend_channel *c, uint32_t group, uint64_t queue,
                         const struct topology_command *declare)
{
    (void)self;
    if (declare) question_claim(channel_port(c, current_group(c, queue, group)), queue);
    ask_queue(c, group, queue, COMMAND_STAT, QUESTION_STAT);
    if (!declare) return;
    c->question->change_type = declare->type;
    topology_command_encode(&c->question->command, declare);
}

/* A larger number is not refused, because applications use one to mean all nodes. */
static void note_replica_limit(struct broker *b, const struct topology_command *command)
{
    static const char *const keys[] = {"x-quorum-initial-group-size", "x-quorum-target-group-size",
                                       "x-initial-cluster-size"};
    int64_t asked;
    if (command->type != TOPOLOGY_QUEUE_DECLARE) return;
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++)
        if (amqp_table_find_integer(command->arguments, keys[i], &asked) && asked > PLACED_MAX)
            broker_note(b, 1, "node limit_applied key=%s asked=%lld limit=%d", keys[i], (long long)asked, PLACED_MAX);
}

static void backend_change(void *self, struct backend_channel *c, const struct topology_command *command,
                           uint8_t delete_flags)
{
    if (command->type == TOPOLOGY_QUEUE_DECLARE && command->exclusive) owner_begin(c->connection);
    struct broker *b = broker_of(self);
    note_replica_limit(b, command);
    if (rebind_accept(b, c, command)) return;
    question_change(b, c, command, delete_flags);
    if (!broker_topology_is_fresh(b)) broker_topology_refresh(b); /* The next request may not need the meta group then. */
}

static struct blob *backend_large_blob(void *self, size_t size)
{
    return bulk_memory_take(broker_of(self)->params.bulk_memory, size);
}

static void backend_declare_ahead(void *self, struct backend_channel *c, const struct topology_command *command)
{
    note_replica_limit(broker_of(self), command);
    question_declare_ahead(broker_of(self), c, command);
}

static void backend_refresh(void *self, struct backend_channel *c)
{
    struct port *p = broker_meta_port(broker_of(self));
    command_empty_encode(port_write(p), COMMAND_NOTHING);
    question_ask(c, p, QUESTION_REFRESH);
}

static bool backend_topology_is_fresh(void *self)
{
    return broker_topology_is_fresh(broker_of(self));
}

static bool backend_topology_predates_start(void *self)
{
    const struct broker *b = broker_of(self);
    return topology_life(b->params.topology, b->params.node, b->epoch) == LIFE_UNKNOWN;
}

static const char *backend_refuses_clients(void *self)
{
    return broker_refuses_clients(broker_of(self));
}

static bool backend_leads(void *self, uint32_t group)
{
    struct broker *b = broker_of(self);
    return broker_leader(b, group) == b->params.node;
}

static uint8_t backend_leader(void *self, uint32_t group)
{
    return broker_leader(broker_of(self), group);
}

static bool backend_reaches(void *self, uint8_t node)
{
    const struct broker *b = broker_of(self);
    return node == b->params.node || b->io->connected(b->io->self, node);
}

static bool has_removed_member(const struct topology *t)
{
    for (int node = 1; node < MEMBERS_MAX; node++)
        if (topology_member(t, (uint8_t)node)->state == MEMBER_GONE) return true;
    return false;
}

/* One that nobody has led yet is just beginning, unless its time is over or all its places were given up.
 * An ordinary group is given new places even if it was lost with a removed member, and after a restart nothing tells it
 * from one that is beginning. */
static bool backend_led(void *self, uint32_t group)
{
    struct broker *b = broker_of(self);
    if (b->leaders[group].node) return true;
    bool had_time = b->meta_first_led_ms && b->now_ms >= b->meta_first_led_ms + BROKER_FIRST_ELECTION_MS;
    if (b->leaders[group].first_leader_due_ms && b->now_ms >= b->leaders[group].first_leader_due_ms) return false;
    if (topology_group_is_usual(b->params.topology, group) && (had_time || has_removed_member(b->params.topology)))
        return false;
    const struct placed *p = topology_placed(b->params.topology, group);
    uint64_t founders = topology_founders(b->params.topology, group);
    bool kept = !p->count;
    for (uint32_t i = 0; i < p->count; i++) {
        bool may_begin = !founders || founders >> p->nodes[i] & 1; /* A spare group begins only on its founders. */
        kept |= may_begin && topology_member(b->params.topology, p->nodes[i])->state != MEMBER_GONE;
    }
    struct recreation recreation = recreation_of(b->params.topology, group);
    return b->leaders[group].term <= (recreation.id ? 0 : generation_base_term(recreation.generation)) && kept;
}

static uint64_t backend_connection_token(void *self)
{
    return ((struct broker_connection *)self)->token;
}

static void backend_random_bytes(void *self, void *bytes, size_t size)
{
    struct broker *b = broker_of(self);
    b->io->random_bytes(b->io->self, bytes, size);
}

static void backend_fill(struct backend *backend, struct broker_connection *c)
{
    *backend = (struct backend){
        .self = c,
        .topology = backend_topology,
        .login = backend_login,
        .admit = backend_admit,
        .may_come = backend_may_come,
        .outside = backend_outside,
        .ask = backend_ask,
        .prefetch = backend_prefetch,
        .logged_in = backend_logged_in,
        .auth = backend_auth,
        .count = backend_count,
        .entered = backend_entered,
        .refused = backend_refused,
        .count_reads = backend_count_reads,
        .uses = backend_uses,
        .channel_open = backend_channel_open,
        .channel_close = backend_channel_close,
        .lost = backend_lost,
        .orderly = backend_orderly,
        .leave = backend_leave,
        .publish = backend_publish,
        .reserve_commit = quota_reserve_commit,
        .settle_commit = quota_settle_commit,
        .hold = backend_hold,
        .commit = backend_commit,
        .roll_back = backend_roll_back,
        .pace_commit = backend_pace_commit,
        .moves = backend_moves,
        .settle = backend_settle,
        .modify = backend_modify,
        .admits_annotations = backend_admits_annotations,
        .confirm_settlements = backend_confirm_settlements,
        .credit = backend_credit,
        .mqtt = backend_mqtt,
        .kafka_group = backend_kafka_group,
        .read_retained = backend_read_retained,
        .browse = backend_browse,
        .query_streams = backend_query_streams,
        .limit = backend_limit,
        .link = backend_link,
        .attach = backend_attach,
        .detach = backend_detach,
        .get = backend_get,
        .purge = backend_purge,
        .stat = backend_stat,
        .large_blob = backend_large_blob,
        .change = backend_change,
        .declare_ahead = backend_declare_ahead,
        .refresh = backend_refresh,
        .topology_is_fresh = backend_topology_is_fresh,
        .judge_route = topology_lease_judge_route,
        .await_route = topology_lease_await_route,
        .topology_predates_start = backend_topology_predates_start,
        .refuses_clients = backend_refuses_clients,
        .leads = backend_leads,
        .leader = backend_leader,
        .reaches = backend_reaches,
        .led = backend_led,
        .append = backend_append,
        .partition = backend_partition,
        .read = backend_read,
        .read_more = backend_read_more,
        .read_end = backend_read_end,
        .recall = backend_recall,
        .stream_end = backend_stream_end,
        .store_offset = backend_store_offset,
        .join = backend_join,
        .part = backend_part,
        .connection_token = backend_connection_token,
        .random_bytes = backend_random_bytes,
    };
}

/* --- connections --- */

static struct broker_connection *open_connection(struct broker *b, uint32_t serial)
{
    struct broker_connection *c = mem_zalloc(sizeof *c);
    c->broker = b;
    c->token = port_id(b->params.node, b->epoch, serial << 6 | b->params.shard);
    list_init(&c->channels);
    list_init(&c->partings);
    list_init(&c->watcher_link);
    list_append(&b->ports->connections, &c->link);
    connection_index_update(c);
    backend_fill(&c->backend, c);
    return c;
}

struct broker_connection *broker_connection_open(struct broker *b)
{
    return open_connection(b, (uint32_t)++b->ports->token_counter);
}

struct broker_connection *broker_connection_open_local(struct broker *b)
{
    struct broker_connection *c = open_connection(b, 0);
    c->hidden = true;
    return c;
}

uint64_t broker_channel_port(const struct broker_connection *c, uint16_t number, uint32_t group)
{
    LIST_FOR(&c->channels, link) {
        const struct backend_channel *channel = LIST_ITEM(link, struct backend_channel, link);
        if (channel->number != number || group >= c->broker->params.group_count) continue;
        const struct port *p = channel_port_or_null(channel, group);
        return p ? p->id : 0;
    }
    return 0;
}

void broker_connection_exempt(struct broker_connection *c, unsigned exemptions)
{
    c->exemptions = (uint8_t)exemptions;
}

void broker_connection_hide(struct broker_connection *c)
{
    c->hidden = true;
}

const struct backend *broker_connection_backend(struct broker_connection *c)
{
    return &c->backend;
}

void broker_connection_attach(struct broker_connection *c, struct session *session, void (*touched)(void *arg),
                              void *arg)
{
    c->session = session;
    if (session) session->account.pool = read_budget_pool(c->broker);
    c->touched = touched;
    c->touched_arg = arg;
    list_remove(&c->watcher_link);
    if (session && session_watches_deletions(session))
        list_append(&c->broker->ports->deletion_watchers, &c->watcher_link);
}

void broker_connection_close(struct broker_connection *c)
{
    CHECK(list_empty(&c->channels));
    backend_leave(c);
    partings_forget(c);
    leave(c);
    read_budget_forget(c);
    link_receipts_destroy(c->receipts);
    list_remove(&c->link);
    list_remove(&c->watcher_link);
    connection_index_remove(c);
    mem_free(c);
}

void broker_bound_unanswered(struct broker *b, uint64_t bytes)
{
    b->ports->unanswered_max = bytes;
}

/* By all connections of this shard. */
static uint64_t unanswered_max(const struct broker *b)
{
    uint64_t max = BROKER_UNANSWERED_MAX / b->params.shard_count;
    uint64_t bound = b->ports->unanswered_max / b->params.shard_count;
    if (max < BROKER_CONNECTION_BYTES_MAX) max = BROKER_CONNECTION_BYTES_MAX;
    return bound && bound < max ? bound : max;
}

/* What clients that are gone have left behind counts, too. */
bool broker_connection_congested(const struct broker_connection *c)
{
    const struct ports *ports = c->broker->ports;
    uint64_t max = unanswered_max(c->broker);
    uint64_t left_behind = ports->sent_bytes - ports->unanswered_bytes;
    if (c->unanswered_bytes > BROKER_CONNECTION_BYTES_MAX || c->broker->now_ms < c->quota_pause_ms) return true;
    if (ports->sent_bytes <= max || !c->unanswered_bytes) return false;
    return left_behind >= max || c->unanswered_bytes > (max - left_behind) / ports->unanswered_connections;
}

bool broker_connection_behind(const struct broker_connection *c)
{
    return c->behind;
}

void broker_connection_drained(struct broker_connection *c)
{
    c->behind = false;
    LIST_FOR(&c->channels, link) {
        struct backend_channel *channel = LIST_ITEM(link, struct backend_channel, link);
        if (session_is_holding(c->session, channel->number)) {
            c->behind = true;
            continue;
        }
        for (uint32_t group = 1; group < c->broker->params.group_count; group++) {
            struct port *p = channel_port_or_null(channel, group);
            if (!p || p->received == p->in_hand) continue;
            port_shown(p);
            port_receipt(p);
        }
    }
}
