#include "node/sites/links/bridge/retry_key.h"

#include "base/hash.h"
#include "node/formats/message/properties.h"

void retry_key_put(struct buf *out, const struct amqp_value *key)
{
    static const char suffix[] = "/retry-";
    enum { SUFFIX_SIZE = sizeof suffix - 1 + 16 };
    amqp_array_put_value(out, key);
    uint64_t hash = hash_slice(buf_slice(out));
    struct slice stem = key->type == 'S' ? key->bytes : slice_str("");
    if (stem.size >= SUFFIX_SIZE && !memcmp(stem.data + stem.size - SUFFIX_SIZE, suffix, sizeof suffix - 1))
        stem.size -= SUFFIX_SIZE;
    buf_set(out, stem);
    buf_printf(out, "%s%016llx", suffix, (unsigned long long)hash);
}

bool retry_key_renew(struct buf *out, struct slice properties)
{
    struct amqp_properties_brief brief;
    struct amqp_value value;
    if (amqp_properties_brief(properties, &brief) || !amqp_table_find(brief.headers, "x-death", &value)) return false;
    if (!amqp_table_find(brief.headers, DEDUPLICATION_KEY, &value) || value.type == 'V') return false;
    struct buf key = {0}, headers = {0};
    retry_key_put(&key, &value);
    amqp_table_put_without(&headers, brief.headers, DEDUPLICATION_KEY);
    amqp_table_put_string(&headers, DEDUPLICATION_KEY, buf_slice(&key));
    amqp_properties_replace_headers(out, properties, buf_slice(&headers), 0);
    buf_close(&headers);
    buf_close(&key);
    return true;
}
