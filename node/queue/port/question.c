/* Questions: what a channel asked and waits for. A change of a queue has two halves, one at the meta group and one at
 * the queue's group; the answer is given when both are done. */
#include "node/queue/machine/scheduled.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/queue_arguments.h"

#include <stdio.h>

#include "base/check.h"
#include "node/queue/port/kafka_consumers.h"
#include "node/queue/port/quota.h"
#include "router/custody.h"
#include "router/policy.h"
#include "router/vhost_quota.h"

struct question *question_new(struct broker *b, struct backend_channel *c, uint8_t kind)
{
    struct question *q = mem_zalloc(sizeof *q);
    q->broker = b;
    q->kind = kind;
    q->channel = c;
    q->deadline_ms = b->now_ms + b->params.question_timeout_ms;
    list_init(&q->port_link);
    list_init(&q->broker_link);
    list_init(&q->owner_link);
    list_init(&q->ahead_link);
    list_append(&b->ports->questions, &q->broker_link);
    if (c) c->question = q;
    return q;
}

void question_on(struct question *q, struct port *p)
{
    list_remove(&q->port_link);
    q->port = p;
    q->number = p->last_number;
    q->era = p->broker->ports->topology_era;
    list_append(&p->questions, &q->port_link);
    port_written(p);
}

void question_ask(struct backend_channel *c, struct port *p, uint8_t kind)
{
    question_on(question_new(p->broker, c, kind), p);
}

static void leave_channel(struct question *q)
{
    if (q->channel && q->channel->question == q) q->channel->question = NULL;
    list_remove(&q->ahead_link);
    q->channel = NULL;
}

void question_free(struct question *q)
{
    events_replied(q, NULL);
    delivery_get_release(q);
    leave_channel(q);
    list_remove(&q->port_link);
    list_remove(&q->broker_link);
    list_remove(&q->owner_link);
    buf_close(&q->command);
    if (q->of_broker) q->broker->ports->refreshing = false;
    if (q->finished) q->finished(q->finished_arg);
    if (q->done) q->done(q->done_arg, &(struct broker_changed){.reply_code = 541, .text = "the node is shutting down"});
    mem_free(q);
}

void question_forget(struct question *q)
{
    leave_channel(q);
    /* A declare or delete that is half done goes on to its end. */
    bool halves = q->kind == QUESTION_CHANGE || q->kind == QUESTION_DELETE || q->kind == QUESTION_HOUSEKEEPING;
    if (!halves || (q->port && q->port->closing)) question_free(q);
}

static void answer(struct question *q, const struct backend_reply *reply)
{
    struct backend_channel *c = q->channel;
    struct backend_reply told = *reply;
    told.ahead = !list_empty(&q->ahead_link);
    events_replied(q, reply);
    leave_channel(q);
    list_remove(&q->port_link); /* the session may close the channel, and with it its ports and what is asked there */
    list_remove(&q->broker_link);
    if (q->done) {
        char text[TOPOLOGY_TEXT_MAX];
        snprintf(text, sizeof text, "%.*s", (int)reply->text.size, (const char *)reply->text.data);
        q->done(q->done_arg, &(struct broker_changed){reply->reply_code, reply->created, text});
        q->done = NULL;
    }
    if (c) session_reply(c->connection->session, c->number, &told); /* its connection stays until the turn's end */
    question_free(q);
}

static void touch_and_answer(struct question *q, const struct backend_reply *reply)
{
    struct broker_connection *connection = q->channel ? q->channel->connection : NULL;
    struct port *own_port = q->own_port ? q->port : NULL;
    answer(q, reply);
    if (own_port) port_close(own_port);
    if (connection && connection->touched) connection->touched(connection->touched_arg);
}

void question_succeed(struct question *q)
{
    touch_and_answer(q, &(struct backend_reply){.code = REPLY_OK});
}

/* --- changes --- */

static void send_change(struct question *q, struct broker *b)
{
    struct port *p = broker_meta_port(b);
    command_topology_encode(port_write(p), buf_slice(&q->command));
    question_on(q, p);
}

void question_change_again(struct question *q)
{
    q->kind = QUESTION_CHANGE;
    send_change(q, q->broker);
}

void question_ask_again(struct question *q)
{
    struct broker *b = q->broker;
    if (q->kind == QUESTION_REFRESH || q->kind == QUESTION_POLICY) {
        struct port *p = broker_meta_port(b); /* another one, under a new epoch */
        command_empty_encode(port_write(p), COMMAND_NOTHING);
        question_on(q, p);
    } else if (q->change_type == TOPOLOGY_QUEUE_DECLARE && !q->channel && !q->done) {
        question_free(q); /* its connection's end may stand behind it already: a queue made now would stay for ever */
    } else {
        send_change(q, b);
    }
}

bool broker_topology_is_fresh(struct broker *b)
{
    uint8_t leader = b->leaders[0].node;
    bool is_alone = leader == b->params.node && b->params.shard == 0 && topology_member_count(b->params.topology) < 2;
    if (is_alone) return true;
    return leader && b->ports->topology_fresh_era == b->ports->topology_era &&
           (leader == b->params.node || b->io->connected(b->io->self, leader));
}

void broker_topology_refresh(struct broker *b)
{
    if (b->ports->refreshing) return;
    struct question *q = question_new(b, NULL, QUESTION_REFRESH);
    struct port *p = broker_meta_port(b);
    q->of_broker = b->ports->refreshing = true;
    b->ports->refreshes++;
    command_empty_encode(port_write(p), COMMAND_NOTHING);
    question_on(q, p);
}

uint64_t broker_topology_ticket(const struct broker *b)
{
    return b->ports->refreshes + 1;
}

bool broker_topology_confirmed(struct broker *b, uint64_t ticket)
{
    if (b->ports->refresh_answered >= ticket) return true;
    broker_topology_refresh(b);
    return false;
}

void question_housekeeping(struct broker *b, const struct topology_command *command)
{
    question_housekeeping_then(b, command, NULL, NULL);
}

void question_housekeeping_then(struct broker *b, const struct topology_command *command, void (*finished)(void *arg),
                                void *arg)
{
    struct question *q = question_new(b, NULL, QUESTION_HOUSEKEEPING);
    q->change_type = command->type;
    q->finished = finished;
    q->finished_arg = arg;
    events_expect_change(q, command);
    topology_command_encode(&q->command, command);
    send_change(q, b);
}

void broker_change(struct broker *b, const struct topology_command *command,
                   void (*done)(void *arg, const struct broker_changed *changed), void *arg)
{
    struct question *q = question_new(b, NULL, QUESTION_CHANGE);
    q->change_type = command->type;
    q->done = done;
    q->done_arg = arg;
    topology_command_encode(&q->command, command);
    send_change(q, b);
}

void question_declare_ahead(struct broker *b, struct backend_channel *c, const struct topology_command *command)
{
    CHECK(command->type == TOPOLOGY_QUEUE_DECLARE || command->type == TOPOLOGY_BIND || command->type == TOPOLOGY_UNBIND);
    CHECK(!command->exclusive);
    struct question *q = question_new(b, NULL, QUESTION_CHANGE);
    q->channel = c;
    list_append(&c->ahead, &q->ahead_link);
    events_expect_change(q, command);
    q->change_type = command->type;
    topology_command_encode(&q->command, command);
    send_change(q, b);
}

static void delete_in_group(struct question *q, uint8_t flags)
{
    q->group = pins_group_of_queue(q->channel, q->queue_id, q->group);
    struct port *p = channel_port(q->channel, q->group);
    q->kind = QUESTION_DELETE;
    command_delete_encode(port_write(p), q->queue_id, flags);
    question_on(q, p);
}

/* Returns false if the cluster cannot be asked yet. */
static bool ask_for_scheduled(struct question *q, const struct command_scheduled *c)
{
    const struct topology *t = q->broker->params.topology;
    if (topology_level(t) < LEVEL_OF_VERSION_1_3) return false;
    struct port *p = channel_port(q->channel, topology_home_group(t, c->vhost, c->exchange));
    q->kind = QUESTION_SCHEDULED;
    command_scheduled_encode(port_write(p), c);
    question_on(q, p);
    return true;
}

static void scheduled_replied(struct question *q, const struct effect *e)
{
    struct topology_command c;
    char text[TOPOLOGY_TEXT_MAX] = "";
    if (e->code == REPLY_OK && q->change_type == TOPOLOGY_QUEUE_DELETE) {
        delete_in_group(q, q->delete_flags);
        return;
    }
    if (e->code == REPLY_OK) {
        question_change_again(q);
        return;
    }
    CHECK(topology_command_decode(buf_slice(&q->command), &c));
    if (c.type == TOPOLOGY_EXCHANGE_DELETE)
        snprintf(text, sizeof text, "PRECONDITION_FAILED - exchange '%.*s' in vhost '%.*s' in use: it holds delayed messages",
                 (int)c.name.size, (const char *)c.name.data, (int)c.vhost.size, (const char *)c.vhost.data);
    touch_and_answer(q, &(struct backend_reply){.reply_code = 406, .code = text[0] ? REPLY_REFUSED : e->code, .text = slice_str(text)});
}

/* A delete happens when the topology lets go of the queue: to others it is there before, and not after. Then its group
 * empties it, and says how many messages it had. Under a condition it is the group that decides, and comes first. */
void question_change(struct broker *b, struct backend_channel *c, const struct topology_command *command,
                     uint8_t delete_flags)
{
    struct question *q = question_new(b, c, QUESTION_CHANGE);
    events_expect_change(q, command);
    q->change_type = command->type;
    topology_command_encode(&q->command, command);
    if (command->type == TOPOLOGY_EXCHANGE_DELETE && command->if_unused &&
        ask_for_scheduled(q, &(struct command_scheduled){.vhost = command->vhost, .exchange = command->name}))
        return;
    const struct queue_record *record = NULL;
    if (command->type == TOPOLOGY_QUEUE_DELETE)
        record = topology_queue(b->params.topology, command->vhost, command->name);
    struct topology_result result = {0};
    if (record) topology_examine(b->params.topology, command, &result);
    if (!record || result.reply_code) {
        send_change(q, b); /* the topology answers alone */
        return;
    }
    if ((delete_flags & DELETE_IF_UNUSED) && stream_has_consumers(b, record->id)) {
        touch_and_answer(q, &(struct backend_reply){.reply_code = 406, .code = REPLY_IN_USE});
        return;
    }
    q->queue_id = record->id;
    q->group = record->group;
    q->deletes_anyway = !delete_flags;
    struct queue_settings arguments;
    q->dead_letters =
        policy_queue_arguments(b->params.topology, record, &arguments) && arguments.has_dead_letter_exchange;
    q->delete_flags = delete_flags;
    struct command_scheduled scheduled = {.vhost = record->vhost, .queue = record->name};
    if (q->deletes_anyway) send_change(q, b);
    else if (!(delete_flags & DELETE_IF_EMPTY) || !ask_for_scheduled(q, &scheduled)) delete_in_group(q, delete_flags);
}

/* An auto-delete queue may be about to go with a consumer that is not missed yet; the client that declares it shall find
 * it when it consumes. */
void question_claim(struct port *p, uint64_t queue)
{
    struct topology *t = p->broker->params.topology;
    const struct queue_record *record = topology_queue_by_id(t, queue);
    if (!record || !record->auto_delete) return;
    command_queue_encode(port_write(p), COMMAND_CLAIM, queue);
}

/* The leader of the group has heard of the queue, and puts it in front of whatever comes (node/queue/leader/births.c). Readers of
 * a log ask the replica that is next to them, so the log must be there. */
static bool is_made(const struct broker *b, const struct effect *e)
{
    uint64_t group = change_group(e->result);
    const struct queue_record *record = topology_queue_by_id(b->params.topology, e->result.change.queue);
    bool made = change_has_created(e->result) && e->consumer && group < b->params.group_count &&
                e->consumer == b->leaders[group].node;
    return made && record && !queue_arguments_of_log(record->arguments);
}

/* The topology has the queue: now its group makes it. */
static void configure_queue(struct question *q, struct broker *b, const struct effect *e)
{
    q->queue_id = e->result.change.queue;
    q->group = change_group(e->result);
    q->created = change_has_created(e->result);
    struct topology_command command;
    struct command_configure configure;
    CHECK(topology_command_decode(buf_slice(&q->command), &command));
    struct queue_record record = {.id = q->queue_id,
                                  .vhost = command.vhost,
                                  .name = command.name,
                                  .exclusive = command.exclusive,
                                  .auto_delete = command.auto_delete,
                                  .arguments = command.arguments};
    const struct queue_record *first = topology_queue_by_id(b->params.topology, q->queue_id);
    if (first) record = *first; /* which may say the same in other words */
    if (!first && q->queue_id <= topology_last_queue_id(b->params.topology)) { /* It has been deleted since. */
        question_change_again(q);
        return;
    }
    if (!queue_record_configure(b->params.topology, &record, &configure) || q->group == 0 ||
        q->group >= b->params.group_count) {
        touch_and_answer(q, &(struct backend_reply){.reply_code = 541, .code = REPLY_INVALID});
        return;
    }
    q->kind = QUESTION_CONFIGURE;
    q->group = pins_group_of_queue(q->channel, q->queue_id, first ? first->group : q->group);
    struct port *p = channel_port(q->channel, q->group);
    question_claim(p, q->queue_id);
    command_configure_encode(port_write(p), &configure);
    question_on(q, p);
}

/* A new binding: the exchange's home group sends what it kept. False: there is nothing to send, or no room for it. */
static bool bind_history(struct question *q, struct broker *b)
{
    struct topology *t = b->params.topology;
    struct topology_command command;
    CHECK(topology_command_decode(buf_slice(&q->command), &command));
    if (command.type != TOPOLOGY_BIND || !topology_keeps_history(t, command.vhost, command.source)) return false;
    const struct queue_record *queue = command.to_exchange ? NULL : topology_queue(t, command.vhost, command.name);
    struct command_history bind = {.vhost = command.vhost, .exchange = command.source, .destination = command.name};
    if (!queue && !command.to_exchange) return false;
    if (vhost_quota_is_far_above(quota_blocks_vhost(b, command.vhost))) return false;
    if (queue) bind.queue = queue->id;
    topology_exchange_id(t, command.vhost, command.source, &bind.owner);
    uint32_t group = topology_home_group(t, command.vhost, command.source);
    q->kind = QUESTION_HISTORY;
    q->created = true;
    q->own_port = !q->channel;
    struct port *p = q->channel ? channel_port(q->channel, group) : port_open(b, group, PORT_OF_CHANNEL);
    command_history_encode(port_write(p), COMMAND_HISTORY_BIND, &bind);
    question_on(q, p);
    return true;
}

static bool awaits_policy(const struct question *q)
{
    struct topology_command command;
    return topology_command_decode(buf_slice(&q->command), &command) && policy_is_changed_by(&command);
}

/* The reply names a node whose queues may still have their old limits (node/queue/leader/meta_wait.c). */
static void wait_for_lagging_leader(struct question *q)
{
    q->kind = QUESTION_POLICY;
    q->port = NULL;
    list_remove(&q->port_link);
    list_append(&q->broker->ports->policy_waits, &q->port_link);
}

static void change_replied(struct question *q, struct broker *b, const struct effect *e)
{
    bool locked = e->code == REPLY_REFUSED && e->result.refusal.code == 405 &&
                  q->change_type == TOPOLOGY_QUEUE_DECLARE && q->channel;
    if (locked && owner_wait(q)) return;
    if (e->code == REPLY_REFUSED) {
        struct backend_reply reply = {.reply_code = (uint16_t)e->result.refusal.code, .code = e->code, .text = e->text};
        if (q->deleted_messages && e->result.refusal.code == 404)
            reply.reply_code = 0, reply.result.counts.messages = q->deleted_messages;
        touch_and_answer(q, &reply);
    } else if (e->code == REPLY_OK && q->change_type == TOPOLOGY_QUEUE_DECLARE && q->channel && !is_made(b, e)) {
        configure_queue(q, b, e);
    } else if (e->code == REPLY_OK && e->consumer && awaits_policy(q)) {
        q->created = change_has_created(e->result);
        wait_for_lagging_leader(q);
    } else if (e->code == REPLY_OK && q->deletes_anyway && q->channel) {
        delete_in_group(q, 0);
    } else if (e->code == REPLY_OK && change_has_created(e->result) && (q->channel || q->done) && bind_history(q, b)) {
        return; /* answered when that is done */
    } else {
        struct backend_reply reply = {.reply_code = e->code == REPLY_OK ? 0 : 541,
                                      .code = e->code,
                                      .result.counts.messages = q->deleted_messages,
                                      .queue_id = e->result.change.queue,
                                      .group = change_group(e->result),
                                      .created = change_has_created(e->result)};
        touch_and_answer(q, &reply);
    }
}

/* The client gets its reply when the topology knows that the queue has left nothing to protect, so that a node which fails
 * right afterwards can be replaced. Returns false if there is nothing to tell. */
static bool release_deleted_queue(struct question *q, struct broker *b)
{
    if (!custody_of(b->params.topology, q->group).deleted_queues) return false;
    struct topology_command release = custody_release_command(q->group, q->queue_id);
    buf_clear(&q->command);
    topology_command_encode(&q->command, &release);
    q->deletes_anyway = false;
    question_change_again(q);
    return true;
}

static void delete_replied(struct question *q, struct broker *b, const struct effect *e)
{
    if (e->code == REPLY_IN_USE || e->code == REPLY_NOT_EMPTY) {
        touch_and_answer(q, &(struct backend_reply){.reply_code = 406, .code = e->code});
        return;
    }
    q->deleted_messages = e->code == REPLY_OK ? e->result.deleted.messages : 0;
    if (q->deletes_anyway) {
        if (e->code == REPLY_OK && e->result.deleted.leaves_nothing && release_deleted_queue(q, b)) return;
        touch_and_answer(q, &(struct backend_reply){.result.counts.messages = q->deleted_messages});
        return;
    }
    q->kind = QUESTION_CHANGE;
    struct topology_command command;
    CHECK(topology_command_decode(buf_slice(&q->command), &command));
    command.queue_id = q->queue_id;
    struct buf again = {0};
    topology_command_encode(&again, &command);
    buf_close(&q->command);
    q->command = again;
    send_change(q, b);
}

/* The topology has the queue and its group has not heard of it yet: whoever declares it is half done (or died there). A
 * second declaration makes it as well. */
static bool declare_it_here(struct question *q, struct broker *b)
{
    const struct queue_record *record = q->channel ? topology_queue_by_id(b->params.topology, q->queue_id) : NULL;
    struct command_configure configure;
    if (!record || !queue_record_configure(b->params.topology, record, &configure)) return false;
    q->kind = QUESTION_CONFIGURE;
    q->group = record->group;
    struct port *p = channel_port(q->channel, q->group);
    command_configure_encode(port_write(p), &configure);
    question_on(q, p);
    return true;
}

static uint16_t reply_code_of(uint8_t code)
{
    switch (code) {
    case REPLY_OK:
    case REPLY_EMPTY:
        return 0;
    case REPLY_NOT_FOUND:
        return 404;
    case REPLY_EXCLUSIVE:
        return 403;
    case REPLY_IN_USE:
    case REPLY_NOT_EMPTY:
        return 406;
    default:
        return 541;
    }
}

/* The leader does not wait for ever until this node has applied what it asks for. A no from a copy that is behind would be
 * a guess: who asked gets none, or in the end an error. */
static void wait_for_topology(struct question *q, uint64_t index)
{
    struct broker *b = q->broker;
    q->topology_index = index;
    q->port = NULL; /* which may go meanwhile */
    list_remove(&q->port_link);
    list_append(&b->ports->behind, &q->port_link);
    questions_look_at_topology(b);
}

/* They wait in the order of what they were told, as good as always. */
void questions_look_at_topology(struct broker *b)
{
    struct list *behind = &b->ports->behind;
    while (!list_empty(behind)) {
        struct question *q = LIST_ITEM(behind->next, struct question, port_link);
        if (q->topology_index > topology_index(b->params.topology)) return;
        if (q->era == b->ports->topology_era) b->ports->topology_fresh_era = q->era;
        if (q->of_broker) b->ports->refresh_answered = b->ports->refreshes;
        b->refreshed |= q->of_broker;
        question_succeed(q);
    }
}

/* Every MQTT subscriber asks the group of the retained messages once. A port that stayed open would cost memory on each
 * replica for as long as the client is connected. This comes before the answer, which may use or close the channel. */
static void close_opened_port(struct question *q)
{
    struct port *p = q->port;
    if (!q->channel || p->last_number != q->number) return; /* The channel has used it since. */
    q->channel->ports[p->group] = NULL;
    q->port = NULL;
    list_remove(&q->port_link);
    port_close(p);
}

void question_replied(struct question *q, const struct effect *e)
{
    struct broker *b = q->port->broker;
    switch (q->kind) {
    case QUESTION_CHANGE:
        change_replied(q, b, e);
        return;
    case QUESTION_DELETE:
        delete_replied(q, b, e);
        return;
    case QUESTION_SCHEDULED:
        scheduled_replied(q, e);
        return;
    case QUESTION_HOUSEKEEPING:
        if (e->code == REPLY_OK) events_replied(q, &(struct backend_reply){.created = change_has_created(e->result)});
        else events_replied(q, &(struct backend_reply){.reply_code = 404});
        question_free(q);
        return;
    case QUESTION_REFRESH:
        if (e->code == REPLY_OK) {
            wait_for_topology(q, e->result.topology.index);
            return;
        }
        break;
    case QUESTION_POLICY:
        if (!e->consumer) break;
        wait_for_lagging_leader(q);
        return;
    case QUESTION_CONFIGURE:
    case QUESTION_STAT:
        if (e->code == REPLY_NOT_FOUND && q->command.size) { /* it goes, or has gone: only the topology knows */
            q->kind = QUESTION_CHANGE;
            send_change(q, b);
            return;
        }
        if (e->code == REPLY_NOT_FOUND && declare_it_here(q, b)) return;
        break;
    case QUESTION_GET:
        if (e->code != REPLY_EMPTY || !e->result.counts.messages || !q->channel || (q->get_flags & GET_PAUSED)) break;
        delivery_get_reserve(q, (uint32_t)e->result.counts.messages);
        return;
    case QUESTION_SEEK:
        if (q->channel)
            reader_found(q->channel, q->reader, e->code == REPLY_OK, e->result.position.offset,
                         e->result.position.not_before_ms);
        break;
    case QUESTION_KAFKA_GROUP:
        if (!kafka_group_request_admit_reply(q, e->text.size)) {
            touch_and_answer(q, &(struct backend_reply){.reply_code = 541, .code = REPLY_INVALID});
            return;
        }
        kafka_group_request_note_refusal(q, e);
        if (e->code != REPLY_EMPTY) break;
        kafka_group_request_send(q, q->port); /* The result of a read was lost. */
        return;
    case QUESTION_MQTT:
        if (q->opened_port) close_opened_port(q);
        break;
    default:
        break;
    }
    struct backend_reply reply = {.reply_code = reply_code_of(e->code),
                                  .code = e->code,
                                  .result = e->result,
                                  .queue_id = q->queue_id,
                                  .group = q->group,
                                  .created = q->created,
                                  .text = e->text};
    if (e->code == REPLY_OK && (q->kind == QUESTION_CONFIGURE || q->kind == QUESTION_STAT))
        reply.result.counts.consumers += kafka_consumers_of_stream(b, q->queue_id);
    touch_and_answer(q, &reply);
}

void question_placed(struct question *q, uint64_t offset, uint64_t ms)
{
    reader_found(q->channel, q->reader, true, offset, ms);
    touch_and_answer(q, &(struct backend_reply){
                            .code = REPLY_OK, .result.position.offset = offset, .result.position.not_before_ms = ms});
}

static void ask_later(struct question *q)
{
    struct broker *b = q->broker;
    list_remove(&q->broker_link);
    q->deadline_ms = b->now_ms + b->params.question_timeout_ms;
    list_append(&b->ports->questions, &q->broker_link);
}

/* Nobody leads the queue's group, perhaps never again. A leader that comes back deletes what the topology does not have
 * (delete_gone()). */
static void delete_without_its_group(struct question *q)
{
    static const struct effect unheard = {.code = REPLY_NOT_FOUND};
    struct topology_command command;
    CHECK(topology_command_decode(buf_slice(&q->command), &command));
    broker_note(q->broker, 1,
                "queue deleted_without_leader vhost=\"%.*s\" queue=\"%.*s\" group=%u action=\"its messages are deleted "
                "when the Raft group has a leader again\"",
                (int)command.vhost.size, (const char *)command.vhost.data, (int)command.name.size,
                (const char *)command.name.data, q->group);
    /* This is how an operator gives a lost queue up. Its dead letters belong to other queues, and stay protected. */
    if (!q->dead_letters && custody_of(q->broker->params.topology, q->group).deleted_queues) {
        struct topology_command give_up = custody_give_up_command(q->group, q->queue_id);
        question_housekeeping(q->broker, &give_up);
    }
    delete_replied(q, q->broker, &unheard);
}

/* Its group has much to do, and does it. */
static bool is_on_its_way(const struct question *q)
{
    if (q->kind == QUESTION_POLICY) return false;
    if (kafka_group_request_awaits_members(q) || (q->port && admission_awaits_space(q->port))) return true;
    return q->port && q->port->applied < q->number &&
           reach_moves(q->broker, q->port->group, q->broker->params.question_timeout_ms);
}

void questions_tick(struct broker *b)
{
    static const char text[] =
        "INTERNAL_ERROR - timed out waiting for the cluster; check that a majority of the nodes is running";
    static const char policy_text[] = "INTERNAL_ERROR - the change is stored, but some queues may still have their old "
                                      "limits because a node lags; check the nodes, and repeat the request";
    LIST_FOR_SAFE(&b->ports->policy_waits, link) question_ask_again(LIST_ITEM(link, struct question, port_link));
    while (!list_empty(&b->ports->questions)) {
        struct question *q = LIST_ITEM(b->ports->questions.next, struct question, broker_link);
        if (q->deadline_ms > b->now_ms) return;
        if (q->arrived_ms) {
            topology_lease_time_out(q);
            continue;
        }
        /* This comes first: the delete reached its group only after the meta group's commit, so the group has been
         * silent for less than the timeout and would count as making progress. */
        if (q->kind == QUESTION_DELETE && q->deletes_anyway && !b->leaders[q->group].node) {
            delete_without_its_group(q);
            continue;
        }
        if (q->kind == QUESTION_HOUSEKEEPING || delivery_get_waits(q) ||
            is_on_its_way(q)) { /* must be done some time, or will be */
            ask_later(q);
            continue;
        }
        touch_and_answer(q,
                         &(struct backend_reply){.reply_code = 541,
                                                 .code = REPLY_INVALID,
                                                 .text = slice_str(q->kind == QUESTION_POLICY ? policy_text : text)});
    }
}
