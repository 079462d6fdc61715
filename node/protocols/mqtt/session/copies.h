/* Copies of retained messages for new subscriptions (docs/internals/decisions/0038-mqtt.md).
 *
 * The connection reads them from a replica, one page at a time, and sends them between two deliveries from the
 * session's queue. Positions among those deliveries are counted as in `sending.arrived`.
 *
 * Thread: the session's. A connection has this state only while a subscription is owed copies. */
#ifndef WARREN_NODE_MQTT_SESSION_COPIES_H
#define WARREN_NODE_MQTT_SESSION_COPIES_H

#include "node/protocols/mqtt/session/session_internal.h"

/* The copies for one subscription. */
struct copy_job {
    struct list link;              /* mqtt_copies.reading or .finishing */
    struct mqtt_subscription sub;  /* Its filter is in one block with this struct. */
    uint64_t serial;               /* Of its barrier; 0: it has not started. */
    uint64_t older;                /* The deliveries up to this position were queued before it was added. */
    uint64_t position;             /* Its copies follow this delivery; UINT64_MAX: that is not known yet. */
    struct buf sent, acknowledged; /* The last topics. */
    struct list unacknowledged;    /* struct sent_copy, from the oldest one without an acknowledgement on */
    uint32_t unacknowledged_count;
    uint32_t unrecorded; /* Acknowledgements that the session's record does not know of. */
    bool is_resumed, is_read, is_cancelled;
};

struct mqtt_copies {
    struct list reading, finishing; /* Jobs in their order, and those that only wait for acknowledgements. */
    struct map_str by_filter;       /* Jobs that are not cancelled. */
    struct buf progress;            /* Subscriptions for the next MQTT_OP_PROGRESS. */

    uint64_t barrier_serial;
    uint64_t clock_offset_ms; /* From the connection's time to that of the retained messages' group, modulo 2^64. */
    struct map_u64 delivered; /* By the hash of a topic: its last delivery from the queue. */
    uint64_t awaited;         /* The barrier's number while earlier messages are on their way to the queue, or 0. */
    uint64_t gap_at;          /* The first delivery before which queued messages may have vanished, or 0. */
    uint64_t idle_at;         /* The position at which the wait until `due_ms` began. */

    struct part page; /* Its unread part. Without a blob, there is none. */
    uint8_t next_qos; /* of the message at which sending has stopped */
    bool has_given_page_back;
    bool awaits_page, check_is_due, awaits_check;
    uint64_t due_ms; /* When the wait for the queue or for a page ends; 0: never. */
};

/* --- copy_jobs.c --- */

/* Adds a job, which replaces that of the same filter. It waits for mqtt_copies_start(). */
void mqtt_copies_add(struct mqtt_session *s, const struct mqtt_subscription *sub, uint64_t older);
/* Call it just before `sub` is written to the record, where MQTT_OPTION_COPYING asks for new copies. It cancels or
 * updates the filter's job, and sets that option and `copied` as the record needs them. */
void mqtt_copies_revise(struct mqtt_session *s, struct mqtt_subscription *sub);
/* Returns the job whose copies come next, or NULL. */
struct copy_job *mqtt_copies_first(const struct mqtt_session *s);
/* Returns false if a copy with this QoS has to wait for acknowledgements. */
bool mqtt_copy_may_follow(const struct mqtt_session *s, const struct copy_job *job, uint8_t qos);
/* Notes that a copy has been sent. `f` is NULL at QoS 0. */
void mqtt_copy_sent(struct mqtt_session *s, struct copy_job *job, const struct mqtt_message *m, struct mqtt_flight *f);
/* Takes the PUBACK or PUBREC of a flight that has a `copy`. */
void mqtt_copy_acknowledged(struct mqtt_session *s, struct mqtt_flight *f);
/* Notes that the job has no more copies. This may free it. */
void mqtt_copies_end_job(struct mqtt_session *s, struct copy_job *job);
/* Tells the record of the jobs that have ended, and with `all` also how far the others have come. */
void mqtt_copies_record(struct mqtt_session *s, bool all);
/* Frees everything. */
void mqtt_copies_close(struct mqtt_session *s);

/* --- copy_order.c --- */

/* A step that starts the added jobs. Call it when their bindings are in effect. */
enum mqtt_progress mqtt_copies_start(struct mqtt_session *s);
/* Returns true while deliveries from the session's queue have to wait for copies. */
bool mqtt_copies_are_due(const struct mqtt_session *s);
/* Sets the time for the next mqtt_copies_check_queue(). Call it while the first job has started but is not due. */
void mqtt_copies_watch_queue(struct mqtt_session *s);
/* If it is time, asks which messages the copies still have to wait for, and returns true. Until the reply,
 * only pings and acknowledgements are handled. */
bool mqtt_copies_check_queue(struct mqtt_session *s);
/* Returns true until that reply. */
static inline bool mqtt_copies_await_check(const struct mqtt_session *s)
{
    return s->copies && s->copies->awaits_check;
}
/* Takes that reply. */
void mqtt_copies_take_check(struct mqtt_session *s, const struct backend_reply *reply);
/* Counts a delivery from the session's queue, also while no copies are owed. */
void mqtt_copies_note_arrival(struct mqtt_session *s, const struct session_delivery *d);
/* Notes the next delivery from the session's queue, which is being sent as `m`. */
void mqtt_copies_note_delivery(struct mqtt_session *s, const struct session_delivery *d, const struct mqtt_message *m);
/* Returns true if the client may have been sent a newer value for the copy's topic. */
bool mqtt_copy_is_outdated(const struct mqtt_session *s, const struct copy_job *job, const struct mqtt_message *m);

/* --- copy_pages.c --- */

/* Sends the copies that are due, as far as the window and the output allow. Returns true if that has ended the wait of
 * the deliveries from the queue. */
bool mqtt_copies_send(struct mqtt_session *s);
/* Forgets the page that is being read or awaited. */
void mqtt_copies_drop_page(struct mqtt_session *s);
/* Implements session_protocol.piece. */
void mqtt_take_page(struct session *session, uint16_t channel, uint32_t reader, struct part page, uint64_t next);
/* Frees the page for the read budget. Its rest is read again when the client can take it. */
bool mqtt_give_page_back(struct session *session);
/* Call it at `due_ms`. */
void mqtt_copies_time_out(struct mqtt_session *s);

#endif
