#include "node/sites/standby/standby_internal.h"

enum {
    MESSAGE_VERSION = 1,
    TO_NODE_AT = 2,
    FROM_NODE_AT = 3,
    FLAGS_AT = 4,
    HEAD_SIZE = 17,
    FLAG_TO_FIRST_SHARD = 1,
    FLAG_FROM_FIRST_SHARD = 2,
};

struct head {
    uint8_t version, type, to_node, from_node, flags;
    uint32_t group;
    uint64_t token;
};

static bool head_decode(struct head *head, struct reader *r)
{
    head->version = reader_u8(r);
    head->type = reader_u8(r);
    head->to_node = reader_u8(r);
    head->from_node = reader_u8(r);
    head->flags = reader_u8(r);
    head->group = reader_le32(r);
    head->token = reader_le64(r);
    return !r->failed && head->version == MESSAGE_VERSION && head->to_node < MEMBERS_MAX &&
           head->from_node < MEMBERS_MAX;
}

struct draft message_begin(uint8_t type, uint32_t group, uint64_t token, bool from_first_shard)
{
    struct draft draft = {0};
    uint8_t start[] = {MESSAGE_VERSION, type, 0, 0, from_first_shard ? FLAG_FROM_FIRST_SHARD : 0};
    buf_put(&draft.bytes, start, sizeof start);
    buf_put_le32(&draft.bytes, group);
    buf_put_le64(&draft.bytes, token);
    CHECK(draft.bytes.size == HEAD_SIZE);
    return draft;
}

struct draft message_begin_reply(const struct message *request)
{
    return message_begin(request->type + 1, request->group, request->token, false);
}

/* --- routing ---
 *
 * In the mail, `term` is the node that it goes to. `a` is the connection through which it leaves that node, or 0. `b` is
 * the gateway and the connection through which it has entered this site, or 0. */

/* Bulk replies have a way of their own on peer connections, so that confirms and cuts do not wait behind them. */
static uint64_t way_of(const struct head *head)
{
    bool is_bulk = head->type == MESSAGE_FETCH_REPLY || head->type == MESSAGE_READ_REPLY ||
                   head->type == MESSAGE_ARCHIVE_FETCH_REPLY;
    return (is_bulk ? UINT64_C(3) : UINT64_C(2)) << 32 | head->group;
}

/* Takes over the reference to `bytes`. */
static void post(struct standby *s, struct part bytes, struct address via, uint64_t entrance)
{
    struct broker *b = s->broker;
    struct reader r = reader_of(part_slice(bytes));
    struct mail *m = mail_create(MAIL_STANDBY);
    struct head head;
    m->part = bytes;
    if (!head_decode(&head, &r) || head.group >= b->params.group_count ||
        (entrance && head.type > MESSAGE_READ_REPLY)) {
        mail_destroy(m);
        return;
    }
    uint8_t leader = broker_leader(b, head.flags & FLAG_TO_FIRST_SHARD ? 0 : head.group);
    /* During a change of leader, this node replies FETCH_LATER. A dropped fetch would delay all cuts until its timeout. */
    if (!leader && (head.type == MESSAGE_FETCH || head.type == MESSAGE_ARCHIVE_FETCH)) leader = b->params.node;
    m->group = head.group;
    m->standby.to_node = via.gateway ? via.gateway : head.to_node ? head.to_node : leader;
    m->standby.connection = via.gateway ? via.connection : 0;
    m->standby.entrance = entrance;
    m->standby.way = way_of(&head);
    message_route(s, m);
}

void message_send(struct standby *s, struct address to, struct draft *draft)
{
    struct buf *bytes = &draft->bytes;
    bytes->data[TO_NODE_AT] = to.node;
    bytes->data[FROM_NODE_AT] = s->broker->params.node;
    if (to.first_shard) bytes->data[FLAGS_AT] |= FLAG_TO_FIRST_SHARD;
    post(s, (struct part){blob_copy(bytes->data, bytes->size), 0, (uint32_t)bytes->size}, to, 0);
    buf_close(bytes);
}

void standby_receive(struct standby *s, uint32_t connection, struct part message)
{
    CHECK(s->broker->params.shard == 0);
    if (!connection || connection == CONNECTION_RESTORE || message.size < HEAD_SIZE) return;
    blob_ref(message.blob);
    post(s, message, ADDRESS_OF_LEADER, (uint64_t)connection << 8 | s->broker->params.node);
}

static void leave(struct standby *s, struct mail *m)
{
    struct message message;
    if (m->standby.connection != CONNECTION_RESTORE) s->io.send_to_site(s->io.self, m->standby.connection, m->part);
    else if (site_message_decode(s, m, &message) && message.type == MESSAGE_READ) client_want(s, &message);
    mail_destroy(m);
}

/* Mail between nodes passes the shard of its group on both of them. */
void message_route(void *standby, struct mail *m)
{
    struct standby *s = standby;
    struct broker *b = s->broker;
    struct slice bytes = part_slice(m->part);
    if (!m->standby.to_node || m->standby.to_node >= MEMBERS_MAX || m->group >= b->params.group_count ||
        bytes.size < HEAD_SIZE) {
        mail_destroy(m);
        return;
    }
    bool is_here = m->standby.to_node == b->params.node;
    bool for_first_shard = is_here && (m->standby.connection || bytes.data[FLAGS_AT] & FLAG_TO_FIRST_SHARD);
    uint16_t shard = for_first_shard ? 0 : shard_of_group(b, m->group);
    if (shard != b->params.shard) b->io->post(b->io->self, shard, m);
    else if (!is_here) broker_send_mail(b, m->standby.to_node, m);
    else if (m->standby.connection) leave(s, m);
    else list_append(&s->inbox, &m->link);
}

bool site_message_decode(const struct standby *s, const struct mail *m, struct message *message)
{
    struct reader r = reader_of(part_slice(m->part));
    struct head head;
    if (!head_decode(&head, &r) || head.group >= s->group_count) return false;
    *message = (struct message){.type = head.type, .group = head.group, .token = head.token};
    message->from = (struct address){(uint8_t)m->standby.entrance, (uint32_t)(m->standby.entrance >> 8), head.from_node,
                                     head.flags & FLAG_FROM_FIRST_SHARD};
    message->body = part_rest(m->part, &r);
    return true;
}

/* --- the description of a site --- */

void peer_encode(const struct standby_peer *peer, struct buf *out)
{
    buf_put_u8(out, peer->role);
    buf_put_u8(out, peer->side);
    buf_put_le64(out, peer->pair);
    buf_put_le64(out, peer->id);
    buf_put_le64(out, peer->partner);
    buf_put_le32(out, peer->timeline);
    buf_put_le32(out, peer->continues_timeline);
    buf_put_le16(out, peer->level);
    buf_put_le16(out, peer->members_level);
    buf_put_le32(out, peer->group_count);
    buf_put_le64(out, peer->spares);
    buf_put_le64(out, peer->cut);
    buf_put_le64(out, peer->cut_age_ms);
    buf_put_le64(out, peer->rpo_ms);
    buf_put_u8(out, peer->problem);
}

void peer_decode(struct standby_peer *peer, struct reader *r)
{
    peer->role = reader_u8(r);
    peer->side = reader_u8(r);
    peer->pair = reader_le64(r);
    peer->id = reader_le64(r);
    peer->partner = reader_le64(r);
    peer->timeline = reader_le32(r);
    peer->continues_timeline = reader_le32(r);
    peer->level = reader_le16(r);
    peer->members_level = reader_le16(r);
    peer->group_count = reader_le32(r);
    peer->spares = reader_le64(r);
    peer->cut = reader_le64(r);
    peer->cut_age_ms = reader_le64(r);
    peer->rpo_ms = reader_le64(r);
    peer->problem = reader_u8(r);
    if (peer->role >= SITE_ROLES || peer->side > 1 || peer->problem >= STANDBY_PROBLEMS) reader_fail(r);
}

/* A probe names no node, so the reply goes to the connection and no further. */
void standby_probe_encode(struct buf *message)
{
    struct draft draft = message_begin(MESSAGE_STATUS, 0, 0, true);
    draft.bytes.data[FLAGS_AT] |= FLAG_TO_FIRST_SHARD;
    buf_put_slice(message, buf_slice(&draft.bytes));
    buf_close(&draft.bytes);
}

int standby_probe_decode(struct slice message, struct standby_peer *peer, struct err *err)
{
    struct reader r = reader_of(message);
    struct head head;
    bool is_reply = head_decode(&head, &r) && head.type == MESSAGE_STATUS_REPLY;
    if (message.size && head.version != MESSAGE_VERSION)
        return (int)err_set(err, ERR_VERSION,
                            "the other site speaks version %u of the standby protocol, but this one speaks version %d; "
                            "install the same version of Warren on both sites",
                            head.version, MESSAGE_VERSION);
    if (is_reply) peer_decode(peer, &r);
    return is_reply && !r.failed ? 0 : (int)err_set(err, ERR_FORMAT, "the other site's reply is malformed");
}

/* --- reads --- */

void read_request_encode(const struct read_request *request, struct buf *out)
{
    buf_put_u8(out, request->operation);
    buf_put_le32(out, request->id.timeline);
    buf_put_le64(out, request->id.cut);
    buf_put_le32(out, request->file);
    buf_put_le64(out, request->offset);
    buf_put_le32(out, request->size);
}

bool read_request_decode(struct read_request *request, struct part body)
{
    struct reader r = reader_of(part_slice(body));
    request->operation = reader_u8(&r);
    request->id.timeline = reader_le32(&r);
    request->id.cut = reader_le64(&r);
    request->file = reader_le32(&r);
    request->offset = reader_le64(&r);
    request->size = reader_le32(&r);
    return !r.failed && request->id.cut && request->size <= STANDBY_READ_MAX;
}

void read_reply_send(struct standby *s, const struct message *request, struct read_reply reply, struct slice bytes)
{
    struct draft draft = message_begin(MESSAGE_READ_REPLY, request->group, request->token, false);
    buf_put_u8(&draft.bytes, reply.status);
    buf_put_le32(&draft.bytes, reply.file);
    buf_put_le64(&draft.bytes, reply.offset);
    buf_put_le64(&draft.bytes, reply.file_size);
    buf_put_slice(&draft.bytes, bytes);
    message_send(s, request->from, &draft);
}

bool read_reply_decode(struct read_reply *reply, struct part body)
{
    struct reader r = reader_of(part_slice(body));
    reply->status = reader_u8(&r);
    reply->file = reader_le32(&r);
    reply->offset = reader_le64(&r);
    reply->file_size = reader_le64(&r);
    reply->bytes = part_rest(body, &r);
    return !r.failed && reply->bytes.size <= STANDBY_READ_MAX && reply->offset <= reply->file_size &&
           reply->bytes.size <= reply->file_size - reply->offset;
}

void read_tell_holders(struct standby *s, struct address via, const struct site_base *base, uint8_t operation)
{
    struct read_request request = {.operation = operation, .id = {base->timeline, base->cut}};
    for (uint32_t group = 0; group < base->group_count; group++) {
        if (!base->nodes[group]) continue;
        struct draft draft = message_begin(MESSAGE_READ, group, 0, true);
        read_request_encode(&request, &draft.bytes);
        message_send(s, (struct address){via.gateway, via.connection, base->nodes[group]}, &draft);
    }
}

/* --- fetches --- */

void fetch_request_send(struct standby *s, uint32_t group, uint64_t token, const struct fetch_request *request)
{
    struct draft draft = message_begin(MESSAGE_FETCH, group, token, false);
    buf_put_le64(&draft.bytes, request->site_id);
    buf_put_le32(&draft.bytes, request->timeline);
    buf_put_le64(&draft.bytes, request->index);
    buf_put_le64(&draft.bytes, request->term);
    buf_put_u8(&draft.bytes, request->from_own_state);
    buf_put_u8(&draft.bytes, request->is_probe);
    buf_put_le64(&draft.bytes, request->fingerprint);
    message_send(s, address_in_other_site(s, 0, false), &draft);
}

bool fetch_request_decode(struct fetch_request *request, struct part body)
{
    struct reader r = reader_of(part_slice(body));
    request->site_id = reader_le64(&r);
    request->timeline = reader_le32(&r);
    request->index = reader_le64(&r);
    request->term = reader_le64(&r);
    request->from_own_state = reader_u8(&r);
    request->is_probe = reader_u8(&r);
    request->fingerprint = reader_le64(&r);
    return !r.failed;
}
