#include "node/formats/mqtt/details.h"

#include <openssl/sha.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/reader.h"
#include "node/formats/mqtt/will_owner.h"

enum { DETAILS_QOS = 3, DETAILS_RETAIN = 4, DETAILS_COPY = 8, DETAILS_STAMP = 16, DETAILS_FLAGS = 31 };
enum { DETAILS_OWNER = 128, DETAILS_OWNER_WITH_LOGIN = 129 }; /* in place of the flags */

void mqtt_will_owner_put(struct buf *out, const struct mqtt_will_owner *owner)
{
    buf_put_u8(out, owner->login.size ? DETAILS_OWNER_WITH_LOGIN : DETAILS_OWNER);
    buf_put_counted(out, owner->user);
    buf_put_counted(out, owner->client_id);
    if (owner->login.size) buf_put_counted(out, owner->login);
}

bool mqtt_will_owner_take(struct slice *details, struct mqtt_will_owner *owner)
{
    struct reader r = reader_of(*details);
    uint8_t kind = details->size ? reader_u8(&r) : 0;
    if (kind != DETAILS_OWNER && kind != DETAILS_OWNER_WITH_LOGIN) return false;
    owner->user = reader_counted(&r);
    owner->client_id = reader_counted(&r);
    owner->login = kind == DETAILS_OWNER_WITH_LOGIN ? reader_counted(&r) : (struct slice){0};
    if (!r.failed) *details = reader_bytes(&r, reader_left(&r));
    return !r.failed;
}

void mqtt_details_put(struct buf *out, const struct mqtt_details *d)
{
    buf_put_u8(out, (uint8_t)(d->qos | (d->retain ? DETAILS_RETAIN : 0) | (d->is_copy ? DETAILS_COPY : 0) |
                              (d->stamp.generation ? DETAILS_STAMP : 0)));
    buf_put_le64(out, d->publisher);
    if (d->stamp.generation) {
        buf_put_le64(out, d->stamp.client);
        buf_put_le64(out, d->stamp.generation);
    }
    if (d->is_copy) buf_put_le32(out, d->filter);
    if (d->retain) {
        buf_put_varint(out, d->limits.messages);
        buf_put_varint(out, d->limits.bytes);
    }
    buf_put_short(out, d->topic);
    buf_put_slice(out, d->properties);
}

bool mqtt_details_read(struct slice bytes, struct mqtt_details *d)
{
    mqtt_will_owner_take(&bytes, &(struct mqtt_will_owner){0});
    struct reader r = reader_of(bytes);
    uint8_t flags = reader_u8(&r);
    *d = (struct mqtt_details){
        .qos = flags & DETAILS_QOS, .retain = flags & DETAILS_RETAIN, .is_copy = flags & DETAILS_COPY};
    d->publisher = reader_le64(&r);
    if (flags & DETAILS_STAMP) {
        d->stamp.client = reader_le64(&r);
        d->stamp.generation = reader_le64(&r);
    }
    if (d->is_copy) d->filter = reader_le32(&r);
    if (d->retain) {
        d->limits.messages = reader_varint(&r);
        d->limits.bytes = reader_varint(&r);
    }
    d->topic = reader_bytes(&r, reader_u8(&r));
    d->properties = reader_bytes(&r, reader_left(&r));
    return !r.failed && flags <= DETAILS_FLAGS && d->qos <= 2 && d->publisher && (d->topic.size || !d->retain);
}

struct slice mqtt_details_topic(struct slice bytes)
{
    struct mqtt_details d;
    return bytes.size && mqtt_details_read(bytes, &d) ? d.topic : (struct slice){0};
}

uint64_t mqtt_client_hash(struct slice client_id)
{
    return hash_slice(client_id) | 1;
}

uint64_t mqtt_client_key(uint64_t vhost_id, struct slice client_id)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    struct buf text = {0};
    buf_put_le64(&text, vhost_id);
    buf_put_slice(&text, client_id);
    CHECK(SHA256(text.data, text.size, digest));
    buf_close(&text);
    struct reader r = reader_of(slice_of(digest, sizeof digest));
    return reader_le64(&r);
}

uint32_t mqtt_filter_hash(struct slice filter)
{
    return (uint32_t)hash_slice(filter);
}
