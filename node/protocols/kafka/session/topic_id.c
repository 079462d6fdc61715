/* An ID is a hash of the vhost and the name, followed by the queue ID of partition 0. The hash is needed because a
 * restore can give a queue ID to another topic. Clients keep IDs, so the derivation must never change. */
#include "node/protocols/kafka/session/topic_id.h"

#include "base/hash.h"
#include "router/kafka_topic.h"

static struct kafka_topic_id derive(const struct queue_record *first, struct slice name)
{
    struct kafka_topic_id id;
    struct buf bytes = {.data = id.bytes, .size = sizeof id.bytes};
    /* Without the highest bit, the ID's Base64 form cannot begin with a dash, which tools would take for an option. */
    buf_set_be64(&bytes, 0, hash_bytes(name.data, name.size, hash_slice(first->vhost)) >> 1);
    buf_set_be64(&bytes, sizeof(uint64_t), first->id);
    return id;
}

struct kafka_topic_id kafka_topic_id_of(const struct kafka_session *s, struct slice name)
{
    const struct principal *p = &s->principal;
    const struct queue_record *first = kafka_topic_partition(access_topology(p), access_vhost(p), name, 0);
    return first ? derive(first, name) : (struct kafka_topic_id){0};
}

static bool find_name(const struct principal *p, const struct kafka_topic_id *id, struct slice *name)
{
    struct reader queue_id = reader_of(slice_of(id->bytes + sizeof(uint64_t), sizeof(uint64_t)));
    uint64_t number = reader_be64(&queue_id);
    const struct queue_record *first = number ? topology_queue_by_id(access_topology(p), number) : NULL;
    int32_t partition;
    if (!first || !slice_equal(first->vhost, access_vhost(p))) return false;
    if (!kafka_topic_of_stream(access_topology(p), first, name, &partition) || partition) return false;
    struct kafka_topic_id expected = derive(first, *name);
    return memcmp(id, &expected, sizeof expected) == 0;
}

enum rule_result kafka_topic_id_resolve(struct kafka_session *s, const struct kafka_topic_id *id, struct slice *name)
{
    if (find_name(&s->principal, id, name)) return RULE_DONE;
    *name = (struct slice){0};
    return access_when_current(&s->principal, RULE_REFUSED);
}
