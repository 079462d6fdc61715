/* The part of a Kafka session that the families of handlers do not see. */
#ifndef WARREN_NODE_KAFKA_SESSION_CORE_H
#define WARREN_NODE_KAFKA_SESSION_CORE_H

#include "base/map.h"
#include "node/protocols/kafka/session/session_internal.h"

enum kafka_sasl_state {
    KAFKA_SASL_IDLE,
    KAFKA_SASL_AWAITS_REQUEST, /* SaslAuthenticate has to come next. */
    KAFKA_SASL_AWAITS_TOKEN,   /* After SaslHandshake 0, the next frame is a token without a header. */
};

struct kafka_core {
    struct list requests; /* Those whose responses are not in the output yet, oldest first. */
    struct list finished; /* These are freed at the end of the step or the turn. */
    size_t request_count, request_bytes;
    struct kafka_request *in_hand;
    kafka_handler *handler; /* Of the request in hand. */
    bool is_woken;          /* An event has come since that handler was last called. */
    uint64_t busy_since_ms; /* By the work clock, while the handler returns KAFKA_AGAIN; otherwise 0. */
    bool yields;            /* It has done so for too long. */
    bool closes_at_send, redirects; /* See kafka_session_prepare_close(). */
    struct map_u64 channels;
    struct kafka_arrival arrival;

    uint8_t sasl;          /* enum kafka_sasl_state */
    const char *mechanism; /* NULL: the client has not chosen one. */
    bool logs_in_without_sasl, is_authenticated;
    struct kafka_scram *scram; /* NULL unless a SCRAM login is under way. */
    struct buf vhost; /* The one that the login has chosen. */
    struct buf software_name, software_version, client_properties;
};

/* --- input.c --- */

/* These implement struct conn_protocol. */
enum conn_step kafka_step(struct conn *conn, struct fifo *input);
bool kafka_owes_replies(const struct conn *conn);

/* --- request.c --- */

/* Appends a zeroed request for a frame of `size` bytes to the session's list. */
struct kafka_request *kafka_request_create(struct kafka_session *s, size_t size);
/* Frees the requests of a list. */
void kafka_requests_destroy(struct list *requests);

/* --- login.c --- */

kafka_handler kafka_sasl_handshake, kafka_sasl_authenticate;
/* Logs the client in by its certificate or anonymously, or closes the connection. Returns as a handler does. */
enum kafka_progress kafka_log_in_without_sasl(struct kafka_session *s);
/* Frees what an unfinished login holds. */
void kafka_login_close(struct kafka_session *s);

/* --- session.c --- */

/* Replaces one of the names by which the client describes itself, and updates the listings. */
void kafka_note_name(struct kafka_session *s, struct buf *name, struct slice value);

#endif
