#include "node/cluster/control/leader_inquiry.h"

#include "base/reader.h"
#include "node/queue/mail/post.h"

enum { KIND = 0x80 }; /* An admission request and its reply begin with a small version number instead. */
enum { LEADERS_AT = 1 + sizeof(uint64_t) };

void leader_inquiry_encode(uint64_t cluster, struct buf *request)
{
    buf_put_u8(request, KIND);
    buf_put_le64(request, cluster);
}

bool leader_inquiry_answer(const struct broker *b, uint64_t cluster, struct slice request, struct buf *reply)
{
    struct reader r = reader_of(request);
    if (reader_u8(&r) != KIND) return false;
    uint64_t asked = reader_le64(&r);
    if (r.failed || (asked && cluster && asked != cluster)) return true;
    buf_put_u8(reply, KIND);
    buf_put_le64(reply, b->leaders[0].term);
    for (uint32_t group = 0; group < b->params.group_count; group++) buf_put_u8(reply, broker_leader(b, group));
    return true;
}

uint8_t leader_inquiry_leader(struct slice reply, uint32_t group)
{
    return (size_t)group + LEADERS_AT < reply.size && reply.data[0] == KIND ? reply.data[group + LEADERS_AT] : 0;
}

uint64_t leader_inquiry_meta_term(struct slice reply)
{
    struct reader r = reader_of(reply);
    return reader_u8(&r) == KIND ? reader_le64(&r) : 0;
}
