/* A session: its beginning and end, its windows, and the way of its frames to their links. */
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/rules/link_claim.h"
#include "router/jms.h"

enum { END_TIMEOUT_MS = 5000 /* How long an end waits until the queues have taken back the unsettled messages. */ };

static struct amqp10_session *create(struct amqp10_connection *c, uint16_t number, const struct amqp10_begin *begin)
{
    struct amqp10_session *s = mem_alloc(sizeof *s);
    uint32_t last_handle = c->settings->link_max - 1;
    *s = (struct amqp10_session){.connection = c,
                                 .number = number,
                                 .handle_max = begin->handle_max < last_handle ? begin->handle_max : last_handle,
                                 .next_incoming_id = begin->next_outgoing_id,
                                 .incoming_window = c->settings->incoming_window,
                                 .remote_window = begin->incoming_window};
    struct list *lists[] = {&s->ending, &s->waiting, &s->readers, &s->changed_credit};
    for (size_t i = 0; i < sizeof lists / sizeof(struct list *); i++) list_init(lists[i]);
    s->deliveries.publisher = &s->publisher;
    list_append(&c->turns, &s->turn);
    map_u64_set(&c->sessions, number, s);
    return s;
}

uint64_t amqp10_shovel_id(const struct amqp10_connection *c)
{
    return link_claim_id(&c->principal, buf_slice(&c->client_properties));
}

/* A shovel names itself, so that its queues treat it as they treat one that speaks AMQP 0-9-1. */
static void announce_link(struct amqp10_session *s)
{
    const struct amqp10_connection *c = s->connection;
    uint64_t id = amqp10_shovel_id(c);
    if (id) c->backend->link(c->backend->self, s->channel, id, false);
    s->shovel_must_resume = id != 0;
}

enum amqp10_progress amqp10_on_begin(struct amqp10_connection *c, const struct amqp10_frame *f)
{
    struct refusal refusal;
    if (f->channel > c->channel_max)
        return amqp10_fail(c, FAULT(CONDITION_FRAMING_ERROR, "channel number (%u) exceeds maximum channel number (%u)",
                                    f->channel, c->channel_max));
    if (map_u64_get(&c->sessions, f->channel))
        return amqp10_fail(c, FAULT(CONDITION_ILLEGAL_STATE, "channel %u already has a session", f->channel));
    if (f->performative.begin.remote_channel.present)
        return amqp10_fail(
            c, FAULT(CONDITION_ILLEGAL_STATE, "begin has a remote-channel, but the server began no session"));
    if (access_check_channel_limit(&c->principal, &refusal) != RULE_DONE)
        return amqp10_fail(c, FAULT(CONDITION_LIMIT_EXCEEDED, "%s", refusal_reason(&refusal)));
    struct amqp10_session *s = create(c, f->channel, &f->performative.begin);
    uint16_t channel = s->number + 1;
    s->channel = c->backend->channel_open(c->backend->self, channel);
    announce_link(s);
    s->stats.channels_opened++;
    publisher_init(&s->publisher, &c->principal, s->channel, channel, &s->stats, &s->counts);
    s->publisher.jms_client = jms_client_number(buf_slice(&c->container));
    confirms_enable(&s->publisher.confirms);
    struct amqp10_performative answer = {.code = AMQP10_BEGIN,
                                         .begin = {.remote_channel = amqp10_some(s->number),
                                                   .incoming_window = c->settings->incoming_window,
                                                   .outgoing_window = UINT32_MAX,
                                                   .handle_max = s->handle_max}};
    amqp10_send(c, s->number, &answer);
    return AMQP10_DONE;
}

/* --- Windows --- */

/* A session without publishers stays open during an alarm, so that it can commit acknowledgements and purge queues. */
void amqp10_session_adjust_window(struct amqp10_session *s)
{
    struct amqp10_connection *c = s->connection;
    uint32_t full = c->settings->incoming_window;
    bool closes = c->conn.alarm && s->publishers;
    if (!s->channel || s->is_ending || (closes ? s->window_closed : s->incoming_window > full / 2)) return;
    c->blocked_by_alarm |= closes;
    s->window_closed = closes;
    s->incoming_window = closes ? 0 : full;
    amqp10_send_flow(s, NULL);
}

static void take_remote_window(struct amqp10_session *s, const struct amqp10_flow *flow)
{
    uint32_t in_flight = s->next_outgoing_id - flow->next_incoming_id.value;
    s->remote_window = flow->incoming_window > in_flight ? flow->incoming_window - in_flight : 0;
    amqp10_flush_waiting(s);
}

/* --- Frames --- */

/* Ends the session and returns NULL if no link has the handle. */
static struct amqp10_link *find_link(struct amqp10_session *s, uint32_t handle)
{
    struct amqp10_link *link = map_u64_get(&s->links, handle);
    if (!link) amqp10_session_end(s, FAULT("amqp:session:unattached-handle", "no link has the handle %u", handle));
    return link;
}

static enum amqp10_progress on_flow(struct amqp10_session *s, const struct amqp10_flow *flow)
{
    if (!s->connection->request.step) take_remote_window(s, flow);
    if (!flow->handle.present) {
        if (flow->echo) amqp10_send_flow(s, NULL);
        return AMQP10_DONE;
    }
    struct amqp10_link *link = find_link(s, flow->handle.value);
    if (!link || !amqp10_link_is_open(link)) return AMQP10_DONE;
    if (!amqp10_link_is_incoming(link)) return amqp10_consumer_on_flow(link, flow);
    if (flow->echo) amqp10_send_flow(s, link);
    return AMQP10_DONE;
}

static enum amqp10_progress on_transfer(struct amqp10_session *s, const struct amqp10_frame *f)
{
    struct amqp10_link *link = find_link(s, f->performative.transfer.handle);
    if (!link) return AMQP10_DONE;
    if (s->incoming_window <= -(int64_t)s->connection->settings->incoming_window)
        return amqp10_session_end(
            s, FAULT("amqp:session:window-violation", "transfers continued after the window had closed"));
    enum amqp10_progress progress = amqp10_on_transfer(link, f);
    if (progress != AMQP10_DONE) return progress;
    s->next_incoming_id++;
    s->incoming_window--;
    amqp10_session_adjust_window(s);
    amqp10_link_grant_credit(link);
    return AMQP10_DONE;
}

static enum amqp10_progress on_end(struct amqp10_session *s, bool has_error)
{
    if (!has_error) amqp10_session_leave(s);
    s->client_ended = true;
    if (s->channel) return amqp10_session_end(s, NO_FAULT);
    amqp10_session_destroy(s);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_session_frame(struct amqp10_session *s, const struct amqp10_frame *f)
{
    const struct amqp10_performative *p = &f->performative;
    if (p->code == AMQP10_END) return on_end(s, p->end.error.size != 0);
    if (!s->channel) return AMQP10_DONE; /* The client has not seen our end yet. */
    if (p->code == AMQP10_TRANSFER) return on_transfer(s, f);
    if (p->code == AMQP10_DISPOSITION) return amqp10_on_disposition(s, &p->disposition);
    if (p->code == AMQP10_FLOW) return on_flow(s, &p->flow);
    if (p->code == AMQP10_ATTACH) return amqp10_on_attach(s, &p->attach);
    struct amqp10_link *link = find_link(s, p->detach.handle);
    if (link) amqp10_on_detach(link, &p->detach);
    return AMQP10_DONE;
}

/* --- Ending --- */

enum amqp10_progress amqp10_session_end(struct amqp10_session *s, struct amqp10_fault fault)
{
    struct amqp10_connection *c = s->connection;
    struct amqp10_link *link;
    uint64_t handle;
    if (s->is_ending || !s->channel) return AMQP10_DONE;
    s->is_ending = true;
    amqp10_fault_put(c, &s->error, fault, (struct slice){0});
    list_append(&c->ending, &s->ending);
    for (size_t at = 0; (link = map_u64_next(&s->links, &at, &handle));)
        if (link->owns_queue) amqp10_link_detach(link, NO_FAULT);
    return AMQP10_DONE;
}

void amqp10_session_close_channel(struct amqp10_session *s)
{
    struct amqp10_connection *c = s->connection;
    struct backend_channel *channel = s->channel;
    if (!channel) return;
    conn_finish_auto_acks(&c->conn, &s->deliveries);
    /* The client holds nothing, so the transfers that wait for it have not failed. */
    if (c->conn.ended && !list_empty(&s->waiting) && !s->deliveries.unacked.live)
        deliveries_leave(&s->deliveries, CLOSE_FAILS_NONE);
    deliveries_flush(&s->deliveries);
    s->channel = s->publisher.channel = NULL;
    s->stats.channels_closed++;
    c->conn.partings += !c->backend->channel_close(c->backend->self, channel);
}

static void destroy_links(struct amqp10_session *s)
{
    struct map_u64 links = s->links;
    struct amqp10_link *link;
    uint64_t handle;
    s->links = (struct map_u64){0};
    for (size_t at = 0; (link = map_u64_next(&links, &at, &handle));) amqp10_link_destroy(link);
    map_u64_close(&links);
}

enum amqp10_progress amqp10_session_continue_ending(struct amqp10_session *s)
{
    struct amqp10_connection *c = s->connection;
    if (s->channel) {
        if (confirms_outstanding(&s->publisher.confirms)) return AMQP10_BLOCKED;
        amqp10_session_close_channel(s);
        c->request.until_ms = c->conn.now_ms + END_TIMEOUT_MS;
    }
    if (c->conn.partings && c->conn.now_ms < c->request.until_ms) return AMQP10_BLOCKED;
    amqp10_send(c, s->number, &(struct amqp10_performative){.code = AMQP10_END, .end.error = buf_slice(&s->error)});
    list_remove(&s->ending);
    destroy_links(s);
    if (s->client_ended) amqp10_session_destroy(s);
    return AMQP10_DONE;
}

void amqp10_session_destroy(struct amqp10_session *s)
{
    struct amqp10_connection *c = s->connection;
    CHECK(!s->channel);
    destroy_links(s);
    CHECK(!s->deliveries.unacked.live);
    CHECK(!s->transactions.count);
    amqp10_session_add_stats(s, &c->stats);
    counts_keep(&c->counts, &s->counts);
    counts_close(&s->counts);
    publisher_close(&s->publisher);
    map_u64_close(&s->consumers);
    deliveries_close(&s->deliveries);
    map_u64_close(&s->transactions);
    map_u64_remove(&c->sessions, s->number);
    list_remove(&s->turn);
    list_remove(&s->ending);
    buf_close(&s->error);
    buf_close(&s->settling.bytes);
    mem_free(s->unconfirmed);
    mem_free(s);
}
