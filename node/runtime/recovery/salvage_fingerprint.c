/* Hashes the parts of a message that stay the same when it is committed or dead-lettered (node/queue/leader/death.h). */
#include "base/hash.h"
#include "base/split.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/queue/leader/deaths.h"
#include "node/runtime/recovery/salvage_evidence.h"

struct parsed_message {
    struct content content;
    struct amqp_properties properties;
};

static bool parse(struct slice bytes, struct parsed_message *m)
{
    return bytes.size && content_decode(bytes, &m->content) &&
           !amqp_properties_decode(m->content.properties, &m->properties);
}

/* An abandoned message keeps the one header that tells it from a committed one. */
static bool is_changed_by_commit(struct slice key)
{
    return split_begins(key, "x-half-") && !slice_is(key, "x-half-given-up");
}

static bool is_changed_by_death(struct slice key)
{
    return slice_is(key, "x-death") || slice_is(key, "CC") || split_begins(key, "x-first-death-") ||
           split_begins(key, "x-last-death-");
}

static uint64_t hash_message(const struct parsed_message *m, bool (*is_changed)(struct slice key), uint64_t seed)
{
    struct buf bytes = {0};
    struct slice key;
    struct amqp_value value;
    struct amqp_properties properties = m->properties;
    properties.flags &= (uint16_t) ~(AMQP_HAS_HEADERS | AMQP_HAS_EXPIRATION);
    amqp_properties_encode(&bytes, &properties);
    buf_put_counted(&bytes, properties.expiration);
    buf_put_counted(&bytes, m->content.exchange);
    buf_put_counted(&bytes, m->content.routing_key);
    buf_put_counted(&bytes, m->content.envelope);
    for (struct reader r = reader_of(properties.headers); amqp_table_next(&r, &key, &value);)
        if (!is_changed(key)) amqp_table_put_value(&bytes, key, &value);
    uint64_t hash = hash_bytes(m->content.body.data, m->content.body.size, hash_bytes(bytes.data, bytes.size, seed));
    buf_close(&bytes);
    return hash | 1;
}

/* The count tells the rounds of a retry loop apart. Sets `latest` to the first entry of x-death. */
static uint64_t count_deaths(struct slice headers, struct slice *latest)
{
    struct amqp_value value;
    uint64_t total = 0;
    *latest = (struct slice){0};
    if (!amqp_table_find(headers, "x-death", &value) || value.type != 'A') return 0;
    for (struct reader r = reader_of(value.bytes); amqp_array_next(&r, &value);) {
        int64_t count = 0;
        if (value.type != 'F') continue;
        if (!latest->data) *latest = value.bytes;
        if (amqp_table_find_integer(value.bytes, "count", &count)) total += (uint64_t)count;
    }
    return total;
}

uint64_t fingerprint_committed(struct slice content)
{
    struct parsed_message m;
    return parse(content, &m) ? hash_message(&m, is_changed_by_commit, 0) : 0;
}

uint64_t fingerprint_queued(struct slice content)
{
    struct parsed_message m;
    struct slice latest;
    return parse(content, &m) ? hash_message(&m, is_changed_by_death, count_deaths(m.properties.headers, &latest)) : 0;
}

/* An earlier dead letter is forwarded again when it is moved, which resets its recent deaths, or when its delay ends. */
uint64_t fingerprint_dead_letter(struct slice content, struct slice *queue)
{
    struct parsed_message m;
    struct slice latest;
    struct amqp_value value;
    if (!parse(content, &m) || !deaths_recent(m.content.bcc)) return 0;
    struct slice headers = m.properties.headers;
    uint64_t deaths = count_deaths(headers, &latest);
    if (amqp_table_find(headers, "x-delay", &value) || !amqp_table_find_string(latest, "queue", queue)) return 0;
    if (!amqp_table_find_string(headers, "x-last-death-exchange", &m.content.exchange)) return 0;
    if (!amqp_table_find(latest, "routing-keys", &value) || value.type != 'A') return 0;
    struct reader keys = reader_of(value.bytes);
    if (!amqp_array_next(&keys, &value) || value.type != 'S') return 0;
    m.content.routing_key = value.bytes;
    if (!amqp_table_find_string(latest, "original-expiration", &m.properties.expiration))
        m.properties.expiration = (struct slice){0};
    return hash_message(&m, is_changed_by_death, deaths - 1);
}

uint64_t fingerprint_key(uint64_t fingerprint, struct slice name)
{
    return fingerprint ? hash_bytes(name.data, name.size, fingerprint) | 1 : 0;
}
