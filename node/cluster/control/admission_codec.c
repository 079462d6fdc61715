/* The bytes of admission requests and replies (docs/internals/formats/link.md). */
#include "base/check.h"
#include "base/reader.h"
#include "node/cluster/control/admission.h"

enum { VERSION = 1, VERSION_OF_WITNESS = 2 /* of a request */ };
enum { FLAG_COMMITS = 1, FLAG_LISTED = 2, FLAG_HAS_RUN = 4, FLAG_STRAY = 64, FLAG_FOUNDERS = 0x80 };

static void read_data_id(struct reader *r, uint8_t data_id[static MEMBER_DATA_ID_SIZE])
{
    struct slice bytes = reader_bytes(r, MEMBER_DATA_ID_SIZE);
    if (bytes.data) memcpy(data_id, bytes.data, bytes.size);
}

static void read_text(struct reader *r, char *text, size_t size)
{
    struct slice bytes = reader_counted(r);
    if (!bytes.size) return;
    if (bytes.size >= size || memchr(bytes.data, 0, bytes.size)) reader_fail(r);
    else memcpy(text, bytes.data, bytes.size);
}

void admission_request_encode(const struct admission_request *request, struct buf *bytes)
{
    buf_put_u8(bytes, request->is_witness ? VERSION_OF_WITNESS : VERSION);
    buf_put_u8(bytes, (request->commits ? FLAG_COMMITS : 0) | (request->is_listed ? FLAG_LISTED : 0) |
                          (request->has_run ? FLAG_HAS_RUN : 0) | (request->is_stray ? FLAG_STRAY : 0) |
                          (request->founders ? FLAG_FOUNDERS : 0));
    buf_put_u8(bytes, request->node);
    buf_put_le16(bytes, request->level);
    buf_put_le32(bytes, request->group_count);
    buf_put_le32(bytes, request->waited_ms);
    buf_put(bytes, request->data_id, sizeof request->data_id);
    buf_put_counted(bytes, slice_str(request->name));
    if (request->founders) {
        buf_put_u8(bytes, request->replicas);
        buf_put_le64(bytes, request->founders);
        buf_put_le32(bytes, request->seed);
    }
}

bool admission_request_decode(struct slice bytes, const char *address, struct admission_request *request)
{
    struct reader r = reader_of(bytes);
    struct roster_entry checked = {0};
    *request = (struct admission_request){0};
    uint8_t version = reader_u8(&r);
    uint8_t flags = reader_u8(&r);
    request->commits = flags & FLAG_COMMITS;
    request->is_listed = flags & FLAG_LISTED;
    request->has_run = flags & FLAG_HAS_RUN;
    request->is_stray = flags & FLAG_STRAY;
    request->is_witness = version == VERSION_OF_WITNESS;
    request->node = reader_u8(&r);
    request->level = reader_le16(&r);
    request->group_count = reader_le32(&r);
    request->waited_ms = reader_le32(&r);
    read_data_id(&r, request->data_id);
    read_text(&r, request->name, sizeof request->name);
    if (flags & FLAG_FOUNDERS) {
        request->replicas = reader_u8(&r);
        request->founders = reader_le64(&r);
        request->seed = reader_le32(&r);
        if (!request->founders) reader_fail(&r);
    }
    memcpy(checked.data_id, request->data_id, sizeof checked.data_id);
    roster_set_address(&checked, address);
    memcpy(request->address, checked.address, sizeof request->address);
    /* A later version may append fields. */
    return !r.failed && (version == VERSION || request->is_witness) && request->node < MEMBERS_MAX &&
           roster_has_data_id(&checked) && *request->name && *request->address;
}

void admission_reply_encode(const struct admission_reply *reply, struct buf *bytes)
{
    struct buf roster = {0};
    CHECK(reply->floor_count <= ADMISSION_GROUPS_MAX);
    roster_format(&reply->roster, &roster);
    buf_put_u8(bytes, VERSION);
    buf_put_u8(bytes, reply->verdict);
    buf_put_u8(bytes, reply->sender);
    buf_put(bytes, reply->sender_data_id, sizeof reply->sender_data_id);
    buf_put_le64(bytes, reply->founders);
    buf_put_counted(bytes, slice_str(reply->reason));
    buf_put_counted(bytes, buf_slice(&roster));
    buf_put_u8(bytes, reply->node);
    buf_put_le32(bytes, reply->generation);
    buf_put_le32(bytes, reply->first_epoch);
    buf_put_varint(bytes, reply->floor_count);
    for (uint32_t group = 0; group < reply->floor_count; group++) {
        buf_put_varint(bytes, reply->floors[group].term);
        buf_put_varint(bytes, reply->floors[group].index);
    }
    if (reply->needs_all_founders || reply->group_count) buf_put_u8(bytes, reply->needs_all_founders);
    if (reply->group_count) buf_put_le32(bytes, reply->group_count);
    buf_close(&roster);
}

bool admission_reply_decode(struct slice bytes, struct admission_reply *reply)
{
    struct reader r = reader_of(bytes);
    memset(reply, 0, sizeof *reply);
    uint8_t version = reader_u8(&r);
    reply->verdict = reader_u8(&r);
    reply->sender = reader_u8(&r);
    read_data_id(&r, reply->sender_data_id);
    reply->founders = reader_le64(&r);
    read_text(&r, reply->reason, sizeof reply->reason);
    if (!roster_parse(reader_counted(&r), &reply->roster)) return false;
    reply->node = reader_u8(&r);
    reply->generation = reader_le32(&r);
    reply->first_epoch = reader_le32(&r);
    uint64_t floor_count = reader_varint(&r);
    if (floor_count > ADMISSION_GROUPS_MAX) return false;
    reply->floor_count = (uint32_t)floor_count;
    for (uint32_t group = 0; group < reply->floor_count; group++) {
        reply->floors[group].term = reader_varint(&r);
        reply->floors[group].index = reader_varint(&r);
    }
    reply->needs_all_founders = reader_left(&r) && reader_u8(&r);
    reply->group_count = reader_left(&r) ? reader_le32(&r) : 0;
    if (reply->group_count > ADMISSION_GROUPS_MAX) return false;
    if (reply->verdict < ADMISSION_EMPTY || reply->verdict > ADMISSION_GRANTED) return false;
    if (reply->verdict >= ADMISSION_FOUNDER && !reply->node) return false;
    if ((reply->verdict == ADMISSION_GRANTED) != (reply->generation != 0)) return false;
    return !r.failed && version == VERSION && reply->sender < MEMBERS_MAX && reply->node < MEMBERS_MAX;
}
