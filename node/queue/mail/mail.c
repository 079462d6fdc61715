#include "node/queue/mail/mail.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/reader.h"

enum { MAIL_VERSION = 1, EFFECT_HAS_CONTENT = 1, EFFECT_HAS_TEXT = 2, EFFECT_REDELIVERED = 4, MAIL_LARGE_MIN = 64 << 10 };

/* The head of a frame has four numbers. This table says which field each of them carries. */
enum { HEAD_NUMBERS = 4, BOOL_SIZE = 0xff };
struct field {
    uint8_t offset, size; /* A size of 0 means that the number is 0. */
};
// clang-format off
#define F(name) {offsetof(struct mail, name), _Generic(((struct mail *)0)->name, bool: BOOL_SIZE, default: sizeof((struct mail *)0)->name)}
#define NONE {0}
enum mail_order { BY_GROUP, BY_PORT, BY_GROUP_OR_BULK }; /* BY_PORT goes by the second number. */
static const struct encoding {
    enum mail_order order;
    struct field numbers[HEAD_NUMBERS];
} encodings[MAIL_TYPES] = {
    [MAIL_CHUNK]            = {BY_PORT,  {F(term), F(port), F(chunk.configures_queues), F(chunk.policy_index)}},
    [MAIL_HELLO]            = {BY_PORT,  {F(term), F(port), F(hello.last_delivery), F(hello.is_known)}},
    [MAIL_EFFECTS]          = {BY_GROUP_OR_BULK, {F(term), F(port), F(batch.bytes), F(batch.is_bulk)}},
    [MAIL_WELCOME]          = {BY_GROUP_OR_BULK, {F(term), F(port), F(batch.bytes), F(batch.is_bulk)}},
    [MAIL_LEADER]           = {BY_GROUP, {F(term), NONE, F(leader.node)}},
    [MAIL_TOPOLOGY_APPLIED] = {BY_GROUP, {F(term), NONE, F(topology.index)}},
    [MAIL_GROUP_REPORT]     = {BY_GROUP, {F(term), F(report.connected_nodes), F(report.configuration_index), F(report.is_changing)}},
    [MAIL_GROUP_ORDER]      = {BY_GROUP, {F(term), F(order.configuration_index), F(order.action), F(order.node)}},
    [MAIL_OWNER]            = {BY_GROUP, {NONE, F(port), F(owner.token)}},
    [MAIL_OWNER_IS]         = {BY_GROUP, {NONE, F(port), F(owner_reply.is_present)}},
    [MAIL_READ]             = {BY_PORT,  {NONE, F(port), F(read.offset), F(serial)}},
    [MAIL_PIECE]            = {BY_PORT,  {F(piece.stream_end), F(port), F(piece.next), F(serial)}},
    [MAIL_SEEK]             = {BY_PORT,  {F(term), F(port), NONE, F(serial)}},
    [MAIL_PLACE]            = {BY_PORT,  {F(place.not_before_ms), F(port), F(place.offset), F(serial)}},
    [MAIL_LEADER_QUERY]     = {BY_GROUP, {F(term)}},
    [MAIL_LEADER_REPLY]     = {BY_GROUP, {F(term), NONE, F(leader.node)}},
    [MAIL_DISK_STALLED]     = {BY_GROUP, {F(term)}},
    [MAIL_STANDBY]          = {BY_PORT,  {F(standby.to_node), F(standby.way), F(standby.connection), F(standby.entrance)}},
    [MAIL_LEASE_REQUEST]    = {BY_GROUP, {NONE, F(lease.time_ms)}},
    [MAIL_LEASE_REPLY]      = {BY_GROUP, {F(term), F(lease.time_ms), F(lease.index), F(lease.nodes)}},
    [MAIL_QUORUM_REQUEST]   = {BY_GROUP, {F(quorum.term), F(quorum.check), F(quorum.index)}},
    [MAIL_QUORUM_REPLY]     = {BY_GROUP, {F(quorum.term), F(quorum.check), F(quorum.index)}},
    [MAIL_GROUP_USAGE]      = {BY_GROUP, {F(term), F(group_usage.written_bytes), F(group_usage.bytes), F(group_usage.file_bytes)}},
    [MAIL_NODE_USAGE]       = {BY_GROUP, {NONE, F(node_usage.cores), F(node_usage.capacity_bytes)}},
    [MAIL_READ_USAGE]       = {BY_GROUP, {NONE, NONE, F(read_usage.bytes)}},
    [MAIL_COPY_PROGRESS]    = {BY_GROUP, {NONE, NONE, F(copy.received_bytes), F(copy.index)}},
    [MAIL_RETAINED_READ]    = {BY_GROUP, {F(browse.bytes_max), F(port)}},
    [MAIL_PAGE]             = {BY_PORT,  {NONE, F(port), F(page.needed_bytes)}},
    [MAIL_BROWSE]           = {BY_GROUP, {F(browse.bytes_max), F(port), F(browse.queue), F(browse.position)}},
    [MAIL_STREAM_QUERY]     = {BY_PORT,  {NONE, F(port), F(query.min_term), F(serial)}},
    [MAIL_STREAM_RESULTS]   = {BY_PORT,  {NONE, F(port), NONE, F(serial)}},
    [MAIL_DISK_REQUEST]     = {BY_GROUP, {NONE, F(disk.to_shard)}},
    [MAIL_DISK_GRANT]       = {BY_GROUP, {NONE, F(disk.to_shard)}},
    [MAIL_KAFKA_CONSUMERS]  = {BY_GROUP, {NONE, NONE, F(census.shard), F(census.node)}},
    [MAIL_VOTERS]           = {BY_GROUP, {F(term), NONE, F(voters.nodes)}},
};
// clang-format on

static const struct encoding *encoding_of(uint8_t type)
{
    return &encodings[type < MAIL_TYPES ? type : 0];
}

static uint64_t get_field(const struct mail *m, struct field f)
{
    const void *at = (const uint8_t *)m + f.offset;
    if (f.size == sizeof(uint64_t)) return *(const uint64_t *)at;
    if (f.size == sizeof(uint32_t)) return *(const uint32_t *)at;
    if (f.size == sizeof(uint16_t)) return *(const uint16_t *)at;
    return f.size ? *(const uint8_t *)at : 0;
}

static void set_field(struct mail *m, struct field f, uint64_t value)
{
    void *at = (uint8_t *)m + f.offset;
    if (f.size == sizeof(uint64_t)) *(uint64_t *)at = value;
    else if (f.size == sizeof(uint32_t)) *(uint32_t *)at = (uint32_t)value;
    else if (f.size == sizeof(uint16_t)) *(uint16_t *)at = (uint16_t)value;
    else if (f.size) *(uint8_t *)at = f.size == BOOL_SIZE ? value != 0 : (uint8_t)value;
}

struct mail *mail_create(uint8_t type)
{
    struct mail *m = mem_zalloc(sizeof *m);
    m->type = type;
    list_init(&m->link);
    effects_init(&m->effects);
    return m;
}

void mail_destroy(struct mail *m)
{
    if (!m) return;
    blob_unref(m->part.blob);
    effects_close(&m->effects);
    mem_free(m);
}

void mail_add_effect(struct mail *m, const struct effect *e)
{
    struct effect *copy = effects_add(&m->effects, e->type, e->port);
    *copy = *e;
    if (e->content.blob) effects_hold(&m->effects, e->content.blob);
    if (e->text.size) {
        struct slice text = effects_text(&m->effects, e->text);
        m->effects.items[m->effects.count - 1].text = text;
    }
}

/* `content_follows`: nothing but its size is put. */
static void encode_effect(const struct effect *e, bool content_follows, struct buf *b)
{
    uint8_t flags = (e->content.blob ? EFFECT_HAS_CONTENT : 0) | (e->text.size ? EFFECT_HAS_TEXT : 0) |
                    (e->redelivered ? EFFECT_REDELIVERED : 0);
    buf_put_u8(b, e->type);
    buf_put_u8(b, e->code);
    buf_put_u8(b, flags);
    buf_put_le64(b, e->port);
    buf_put_varint(b, e->consumer);
    buf_put_varint(b, e->number);
    buf_put_varint(b, e->dseq);
    buf_put_varint(b, e->queue);
    buf_put_varint(b, e->encoded[0]);
    buf_put_varint(b, e->encoded[1]);
    if (e->content.blob) buf_put_varint(b, e->content.size);
    if (e->content.blob && !content_follows) buf_put_slice(b, part_slice(e->content));
    if (e->text.size) buf_put_counted(b, e->text);
}

static bool decode_effect(struct reader *r, struct blob *blob, struct effects *effects)
{
    uint8_t type = reader_u8(r), code = reader_u8(r), flags = reader_u8(r);
    struct effect *e = effects_add(effects, type, reader_le64(r));
    e->code = code;
    e->redelivered = flags & EFFECT_REDELIVERED;
    e->consumer = (uint32_t)reader_varint(r);
    e->number = reader_varint(r);
    e->dseq = reader_varint(r);
    e->queue = reader_varint(r);
    e->encoded[0] = reader_varint(r);
    e->encoded[1] = reader_varint(r);
    if (flags & EFFECT_HAS_CONTENT) {
        struct slice content = reader_counted(r);
        if (r->failed) return false;
        e->content = (struct part){blob, (uint32_t)(content.data - blob->data), (uint32_t)content.size};
    }
    if (flags & EFFECT_HAS_TEXT) e->text = reader_counted(r);
    return !r->failed;
}

/* The last bytes of a mail may be a large content, which is not copied among the others. */
static bool ends_with_large_content(const struct mail *m)
{
    if (m->part.blob || !m->effects.count) return false;
    const struct effect *last = &m->effects.items[m->effects.count - 1];
    return last->content.blob && last->content.size >= MAIL_LARGE_MIN && !last->text.size;
}

struct part mail_encode(const struct mail *m, struct buf *head)
{
    bool large = ends_with_large_content(m);
    buf_put_u8(head, MAIL_VERSION);
    buf_put_u8(head, m->type);
    buf_put_le16(head, m->shard);
    buf_put_le32(head, m->group);
    for (unsigned i = 0; i < HEAD_NUMBERS; i++) buf_put_le64(head, get_field(m, encoding_of(m->type)->numbers[i]));
    buf_put_le32(head, (uint32_t)m->effects.count);
    for (size_t i = 0; i < m->effects.count; i++)
        encode_effect(&m->effects.items[i], large && i + 1 == m->effects.count, head);
    return large ? m->effects.items[m->effects.count - 1].content : m->part;
}

uint64_t mail_bulk_way(uint32_t group)
{
    return UINT64_C(1) << 32 | group;
}

uint64_t mail_way(struct slice head)
{
    struct reader r = reader_of(head);
    reader_u8(&r);
    enum mail_order order = encoding_of(reader_u8(&r))->order;
    reader_le16(&r);
    uint32_t group = reader_le32(&r);
    reader_le64(&r);
    uint64_t port = reader_le64(&r);
    reader_le64(&r);
    if (order == BY_GROUP_OR_BULK && reader_le64(&r)) return mail_bulk_way(group);
    return order == BY_PORT ? port : group;
}

void mail_take_part(struct mail *m, struct buf *bytes)
{
    m->part = (struct part){blob_copy(bytes->data, bytes->size), 0, (uint32_t)bytes->size};
    buf_close(bytes);
}

struct mail *mail_decode(struct blob *blob, uint32_t offset, uint32_t size)
{
    struct reader r = reader_of(slice_of(blob->data + offset, size));
    if (reader_u8(&r) != MAIL_VERSION) return NULL;
    struct mail *m = mail_create(reader_u8(&r));
    m->shard = reader_le16(&r);
    m->group = reader_le32(&r);
    for (unsigned i = 0; i < HEAD_NUMBERS; i++) set_field(m, encoding_of(m->type)->numbers[i], reader_le64(&r));
    uint32_t count = reader_le32(&r);
    if (count) effects_hold(&m->effects, blob);
    for (uint32_t i = 0; i < count && !r.failed; i++)
        if (!decode_effect(&r, blob, &m->effects)) break;
    if (r.failed) {
        mail_destroy(m);
        return NULL;
    }
    if (reader_left(&r)) {
        m->part = (struct part){blob_ref(blob), (uint32_t)(r.at - blob->data), (uint32_t)reader_left(&r)};
    }
    return m;
}
