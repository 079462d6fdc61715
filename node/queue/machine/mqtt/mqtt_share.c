/* The persistent sessions that keep the queue of a shared subscription.
 *
 * A session and the queue are usually in different Raft groups, and a session can end without a connection. Its group
 * therefore forwards a departure to the queue, which takes that instead of a message. */
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

/* The first byte of a departure's MQTT details. It would mean QoS 3, so no message has it. */
enum { DEPARTURE_MARK = 3 };

static size_t find_member(const struct mqtt_share *share, uint64_t client)
{
    size_t at = 0;
    while (share && at < share->count && share->members[at].client != client) at++;
    return at;
}

void mqtt_share_append(struct queue *q, struct mqtt_member member)
{
    CHECK(member.expiry_s);
    struct mqtt_share *share = queue_parts_of(q)->mqtt_share;
    if (!share) share = mem_zalloc(sizeof *share);
    if (!(share->count & (share->count - 1))) /* The space doubles at each power of two. */
        share = mem_realloc(share, sizeof *share + (2 * share->count + 1) * sizeof *share->members);
    share->members[share->count++] = member;
    if (member.expiry_s > share->longest_s) share->longest_s = member.expiry_s;
    queue_parts_of(q)->mqtt_share = share;
}

/* An expiry of 0 withdraws the member. */
static void set_member(struct queue *q, struct mqtt_member member, size_t count_max)
{
    struct mqtt_share *share = queue_parts_of(q)->mqtt_share;
    size_t count = share ? share->count : 0, at = find_member(share, member.client);
    CHECK(at <= count);
    if (at == count ? !member.expiry_s : mqtt_generation_precedes(member.generation, share->members[at].generation))
        return;
    if (!share || (at == count && count < count_max)) {
        mqtt_share_append(q, member);
        return;
    }
    if (at == count) { /* No client has the hash 0, so none can withdraw this member. */
        at--;
        member.client = 0;
        if (share->members[at].expiry_s > member.expiry_s) member.expiry_s = share->members[at].expiry_s;
    }
    if (member.expiry_s) share->members[at] = member;
    else memmove(&share->members[at], &share->members[at + 1], (--count - at) * sizeof *share->members);
    share->count = count;
    share->longest_s = 0;
    for (size_t i = 0; i < count; i++)
        if (share->members[i].expiry_s > share->longest_s) share->longest_s = share->members[i].expiry_s;
    if (!count) mem_free(share);
    queue_parts_of(q)->mqtt_share = count ? share : NULL;
}

uint32_t mqtt_share_expiry_s(const struct queue *q)
{
    CHECK(queue_parts_of(q)->mqtt_share->count);
    return queue_parts_of(q)->mqtt_share->longest_s;
}

void mqtt_share_change(struct queue_machine *m, struct queue *q, struct mqtt_member member, bool is_leaving,
                       struct effects *effects)
{
    const struct queue_parts *parts = queue_parts_of(q);
    struct queue_stat stat;
    if (!queue_current_settings(q)->auto_delete) return; /* An operator has declared it to stay. */
    bool had_members = parts->mqtt_share != NULL;
    set_member(q, member, machine_has(m, SINCE_SHARE_DEPARTURES) ? MQTT_SHARE_MEMBERS_MAX : MQTT_SHARE_MEMBERS_OLD_MAX);
    queue_update_timer(m, q);
    if (!is_leaving || !had_members || parts->mqtt_share || parts->mqtt_record) return;
    if (queue_machine_stat(m, queue_id_of(q), &stat) && !stat.consumers) queue_request_deletion(q, effects);
}

/* --- Departures --- */

/* Its generation is not below that of any connection so far, and below that of the client's next one. */
static void send_departure(struct queue_machine *m, const struct mqtt_record *s, struct slice queue,
                           struct effects *effects)
{
    static const uint8_t no_properties[2];
    struct pending_message *d = pending_create(PENDING_MQTT_DEPARTURE);
    struct buf details = {0}, encoded = {0};
    d->owner = s->timer.vhost->id;
    d->details.publisher = mqtt_client_hash(buf_slice(&s->client_id));
    buf_put_u8(&details, DEPARTURE_MARK);
    buf_put_le64(&details, d->details.publisher);
    buf_put_varint(&details, mqtt_generation_next(m));
    content_encode(&encoded, &(struct content){.routing_key = queue,
                                               .properties = slice_of(no_properties, sizeof no_properties),
                                               .mqtt = buf_slice(&details)});
    struct stored content = {.blob = blob_copy(encoded.data, encoded.size), .size = (uint32_t)encoded.size};
    d->kept.content = stored_copy(m, &content);
    pending_set_destination(d, s->timer.vhost->name, slice_str(""));
    pending_submit(m, d, effects);
    blob_unref(content.blob);
    buf_close(&encoded);
    buf_close(&details);
}

void mqtt_shares_leave(struct queue_machine *m, const struct mqtt_record *s, struct effects *effects)
{
    struct mqtt_subscription sub;
    struct mqtt_name space;
    CHECK(!s->port);
    if (!s->expiry_s || !machine_has(m, SINCE_SHARE_DEPARTURES)) return; /* Without an expiry, it is no member. */
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);) {
        if (!mqtt_filter_is_shared(sub.filter)) continue;
        struct slice queue = mqtt_share_queue_name(sub.filter, &space);
        if (queue.data) send_departure(m, s, queue, effects);
    }
}

bool mqtt_take_departure(struct queue_machine *m, struct queue *q, struct slice details, struct effects *effects)
{
    struct reader r = reader_of(details);
    if (reader_u8(&r) != DEPARTURE_MARK) return false;
    uint64_t client = reader_le64(&r), generation = reader_varint(&r);
    if (r.failed) return false;
    mqtt_share_change(m, q, (struct mqtt_member){client, generation, 0}, true, effects);
    return true;
}
