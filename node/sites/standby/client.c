/* The calls of standby.h. Each becomes a request that is repeated until it is answered or its time is up. */
#include "node/sites/standby/standby_internal.h"

enum {
    CALL_TIMEOUT_MS = 20000,
    BASE_TIMEOUT_MS = 120000,
    READ_REPEAT_MS = 3000,
};

struct call {
    struct list link;
    uint8_t type; /* of the request */
    uint32_t group;
    uint64_t token;
    struct address to;
    struct buf body;
    uint64_t send_at_ms, until_ms; /* 0: it has not been sent yet */
    standby_done_cb done;
    standby_base_cb based;
    standby_read_cb read;
    void *arg;
};

static struct call *call_begin(struct standby *s, uint8_t type, struct address to, void *arg)
{
    struct call *c = mem_alloc(sizeof *c);
    CHECK(s->broker->params.shard == 0);
    *c = (struct call){.type = type, .token = standby_token(s), .to = to, .arg = arg};
    list_append(&s->calls, &c->link);
    s->has_news = true;
    return c;
}

/* The callback may begin other calls, so the call has left the list before. */
static void call_free(struct call *c)
{
    buf_close(&c->body);
    mem_free(c);
}

static void fail(struct call *c, const struct err *err)
{
    list_remove(&c->link);
    if (c->done) c->done(c->arg, err);
    if (c->based) c->based(c->arg, NULL, false, err);
    if (c->read) c->read(c->arg, (struct part){0}, 0, err);
    call_free(c);
}

static struct call *first_expired(struct standby *s)
{
    LIST_FOR(&s->calls, link) {
        struct call *c = LIST_ITEM(link, struct call, link);
        if (c->until_ms && now_of(s) >= c->until_ms) return c;
    }
    return NULL;
}

bool client_turn(struct standby *s)
{
    struct err err;
    for (struct call *c; (c = first_expired(s));) {
        err_set(&err, ERR_BUSY,
                "the cluster did not answer in time; check that every Raft group has a leader, and retry");
        fail(c, &err);
    }
    LIST_FOR(&s->calls, link) {
        struct call *c = LIST_ITEM(link, struct call, link);
        if (now_of(s) < c->send_at_ms) continue;
        if (!c->until_ms) c->until_ms = now_of(s) + (c->based ? BASE_TIMEOUT_MS : CALL_TIMEOUT_MS);
        c->send_at_ms = now_of(s) + (c->read ? READ_REPEAT_MS : REPEAT_MS);
        struct draft draft = message_begin(c->type, c->group, c->token, true);
        buf_put_slice(&draft.bytes, buf_slice(&c->body));
        message_send(s, c->to, &draft);
    }
    return !list_empty(&s->calls);
}

void client_cancel(struct standby *s, const void *arg)
{
    LIST_FOR_SAFE(&s->calls, link) {
        struct call *c = LIST_ITEM(link, struct call, link);
        if (c->arg != arg) continue;
        list_remove(&c->link);
        call_free(c);
    }
}

void client_fail_all(struct standby *s)
{
    struct err err;
    err_set(&err, ERR_CLOSED, "the node is stopping");
    while (!list_empty(&s->calls)) fail(LIST_ITEM(s->calls.next, struct call, link), &err);
}

/* --- replies --- */

/* The later reads from the same node have waited behind this reply, so their time begins again. */
static void note_progress(struct standby *s, const struct call *answered)
{
    for (struct list *link = answered->link.next; link != &s->calls; link = link->next) {
        struct call *c = LIST_ITEM(link, struct call, link);
        if (!c->read || !c->until_ms || c->to.node != answered->to.node) continue;
        c->send_at_ms = now_of(s) + READ_REPEAT_MS;
        c->until_ms = now_of(s) + CALL_TIMEOUT_MS;
    }
}

static void take_read_reply(struct call *c, struct part body)
{
    struct read_reply reply;
    struct err err;
    if (!read_reply_decode(&reply, body)) return;
    if (reply.status == READ_DONE) {
        list_remove(&c->link);
        c->read(c->arg, reply.bytes, reply.file_size, NULL);
        call_free(c);
        return;
    }
    if (reply.status == READ_FAILED)
        err_set(&err, ERR_IO, "node %u cannot read a file of Raft group %u; see its log", c->to.node, c->group);
    else err_set(&err, ERR_NOT_FOUND, "node %u no longer keeps the checkpoint of Raft group %u", c->to.node, c->group);
    fail(c, &err);
}

/* Both other replies begin with a text, which is empty after a success. */
static void take_result(struct call *c, struct part body)
{
    struct reader r = reader_of(part_slice(body));
    struct slice refusal = reader_counted(&r);
    struct site_base base;
    struct err err;
    bool has_base = c->based && !refusal.size;
    if (has_base) site_base_decode(&base, &r);
    bool lacks_previous = has_base && reader_u8(&r);
    if (r.failed) return;
    if (refusal.size) {
        err_set(&err, ERR_REFUSED, "%.*s", (int)refusal.size, (const char *)refusal.data);
        fail(c, &err);
        return;
    }
    list_remove(&c->link);
    if (c->based) c->based(c->arg, &base, lacks_previous, NULL);
    else c->done(c->arg, NULL);
    call_free(c);
}

bool client_receive(struct standby *s, const struct message *m)
{
    if (m->from.gateway) return false;
    LIST_FOR(&s->calls, link) {
        struct call *c = LIST_ITEM(link, struct call, link);
        if (c->token != m->token || c->type + 1 != m->type) continue;
        if (c->read) note_progress(s, c);
        if (c->read) take_read_reply(c, m->body);
        else take_result(c, m->body);
        return true;
    }
    return false;
}

/* --- the operator's commands --- */

void request_encode(const struct standby_request *request, struct buf *out)
{
    buf_put_u8(out, request->action);
    buf_put_u8(out, request->discards);
    buf_put_u8(out, request->counts_downtime);
    buf_put_le16(out, request->level);
    buf_put(out, request->secret, sizeof request->secret);
    buf_put_counted(out, slice_of(request->peers, strnlen(request->peers, SITE_PEERS_MAX)));
    peer_encode(&request->peer, out);
    site_base_encode(&request->base, out);
}

bool request_decode(struct standby_request *request, struct part body)
{
    struct reader r = reader_of(part_slice(body));
    *request = (struct standby_request){.action = reader_u8(&r)};
    request->discards = reader_u8(&r);
    request->counts_downtime = reader_u8(&r);
    request->level = reader_le16(&r);
    struct slice secret = reader_bytes(&r, sizeof request->secret), peers = reader_counted(&r);
    peer_decode(&request->peer, &r);
    site_base_decode(&request->base, &r);
    if (r.failed || peers.size > SITE_PEERS_MAX || request->action >= STANDBY_ACTIONS) return false;
    if (secret.data) memcpy(request->secret, secret.data, secret.size);
    if (peers.size) memcpy(request->peers, peers.data, peers.size);
    return true;
}

void standby_request(struct standby *s, const struct standby_request *request, standby_done_cb done, void *arg)
{
    struct call *c = call_begin(s, MESSAGE_REQUEST, ADDRESS_OF_COORDINATOR, arg);
    c->done = done;
    request_encode(request, &c->body);
}

/* --- backups --- */

void standby_backup_begin(struct standby *s, struct backup_options options, standby_base_cb done, void *arg)
{
    struct call *c = call_begin(s, MESSAGE_BASE, ADDRESS_OF_COORDINATOR, arg);
    c->based = done;
    buf_put_le64(&c->body, 0); /* no standby */
    buf_put_u8(&c->body, options.skips_lost_groups);
    base_id_encode((struct base_id){options.previous_timeline, options.previous_cut}, &c->body);
    uint32_t count = s->group_count;
    while (count && !options.sources[count - 1]) count--;
    buf_put(&c->body, options.sources, count);
}

void standby_backup_keep(struct standby *s, const struct site_base *base)
{
    read_tell_holders(s, ADDRESS_OF_LEADER, base, READ_KEEP);
}

void standby_backup_end(struct standby *s, const struct site_base *base)
{
    read_tell_holders(s, ADDRESS_OF_LEADER, base, READ_END);
}

void standby_backup_read(struct standby *s, const struct site_base *base, struct standby_range range,
                         standby_read_cb done, void *arg)
{
    CHECK(range.group < base->group_count);
    CHECK(range.size <= STANDBY_READ_MAX);
    struct call *c = call_begin(s, MESSAGE_READ, (struct address){.node = base->nodes[range.group]}, arg);
    c->group = range.group;
    c->read = done;
    read_request_encode(&(struct read_request){READ_BYTES, id_of_base(base), range.file, range.offset, range.size},
                        &c->body);
}

/* --- restores --- */

void standby_restore_watch(struct standby *s, void (*wanted)(void *arg, const struct standby_wanted *w), void *arg)
{
    s->wanted = wanted;
    s->wanted_arg = arg;
}

void client_want(struct standby *s, const struct message *m)
{
    struct read_request request;
    if (!s->wanted || !read_request_decode(&request, m->body) || request.operation != READ_BYTES) return;
    struct standby_wanted wanted = {
        {m->group, request.file, request.offset, request.size}, request.id.cut, m->from.node, m->token};
    s->wanted(s->wanted_arg, &wanted);
}

void standby_restore_supply(struct standby *s, const struct standby_wanted *w, struct slice bytes, uint64_t file_size)
{
    struct message request = {.group = w->range.group, .token = w->token, .from = {.node = w->node}};
    struct read_reply reply = {.file = w->range.file, .offset = w->range.offset, .file_size = file_size};
    if (w->node) read_reply_send(s, &request, reply, bytes);
}
