/* What listings ask of a connection: who publishes and who reads here, and how far they are. */
#include "node/protocols/stream/listing.h"

#include "node/protocols/stream/session_internal.h"

static const struct stream_session *as_stream(const struct session *s)
{
    return s->protocol == &stream_protocol.session ? (const struct stream_session *)s : NULL; /* its first member */
}

bool stream_next_publisher(const struct session *session, size_t *cursor, struct stream_publisher_info *info)
{
    const struct stream_session *s = as_stream(session);
    while (s && *cursor < STREAM_IDS) {
        const struct stream_publisher *p = s->publishers[(*cursor)++];
        if (!p) continue;
        *info = (struct stream_publisher_info){.id = (uint8_t)(*cursor - 1),
                                               .queue = p->to.queue,
                                               .reference = slice_of(p->reference, p->reference_size),
                                               .published = p->published,
                                               .confirmed = p->confirmed,
                                               .errored = p->errored};
        return true;
    }
    return false;
}

bool stream_next_reader(const struct session *session, size_t *cursor, struct stream_reader_info *info)
{
    const struct stream_session *s = as_stream(session);
    while (s && *cursor < STREAM_IDS) {
        const struct stream_subscription *u = s->subscriptions[(*cursor)++];
        if (!u) continue;
        *info = (struct stream_reader_info){.id = (uint8_t)(*cursor - 1),
                                            .queue = u->from.queue,
                                            .next = u->reader.offset,
                                            .consumed = u->consumed,
                                            .credit = u->credit,
                                            .properties = buf_slice(&u->properties),
                                            .in_team = u->turn != TURN_OWN,
                                            .waits = u->turn != TURN_OWN && u->turn != TURN_ACTIVE};
        return true;
    }
    return false;
}
