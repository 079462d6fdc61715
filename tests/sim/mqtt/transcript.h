/* What the MQTT clients of a run asked for and what they saw, with times. With the health of the cluster in the swarm's
 * history, it is the only input of their model. The transcript owns all its items, and lists them oldest first. */
#ifndef WARREN_TESTS_SIM_MQTT_TRANSCRIPT_H
#define WARREN_TESTS_SIM_MQTT_TRANSCRIPT_H

#include "tests/sim/pair/model.h"

enum topic { TOPIC_A_X, TOPIC_A_Y, TOPIC_B, TOPIC_B_X, TOPIC_EMPTY_LEVEL, TOPIC_WORK, TOPIC_WILL, TOPICS };
enum filter {
    FILTER_A,
    FILTER_X,
    FILTER_A_Y,
    FILTER_B,
    FILTER_EMPTY_LEVEL,
    FILTER_WILL,
    FILTER_SHARED, /* Only this one matches TOPIC_WORK. */
    FILTERS
};

#define EXPIRY_NEVER UINT32_MAX

/* One CONNECT, whether it was accepted or not. */
struct transcript_connection {
    unsigned number;    /* rises with the time of the CONNECT */
    unsigned client_id; /* a number that stands for it */
    uint8_t version;
    bool clean_start;
    uint32_t expiry_s, will_delay_s;
    struct transcript_message *will; /* or NULL */
    uint64_t sent_ms;
    uint64_t accepted_ms;   /* NEVER without a successful CONNACK */
    uint64_t disconnect_ms; /* when the node had read its DISCONNECT, or NEVER */
    uint64_t ended_ms;      /* NEVER while it is open */
    bool session_present;
    bool says_disconnect; /* It has written DISCONNECT, and the node may have read it. */
    bool is_closed_by_broker;
    bool in_doubt; /* A fork may have undone its beginning or its end. */
    struct transcript_connection *next;
};

/* One SUBSCRIBE for one filter. */
struct transcript_subscription {
    const struct transcript_connection *connection;
    enum filter filter;
    uint8_t qos;
    uint64_t sent_ms, acked_ms;
    uint64_t leaving_ms, left_ms; /* the first UNSUBSCRIBE after it, and the first UNSUBACK; or NEVER */
    struct transcript_subscription *next;
};

struct transcript_message {
    uint32_t id;
    const struct transcript_connection *connection;      /* of the first attempt */
    const struct transcript_connection *last_connection; /* of the last attempt */
    enum topic topic;
    uint8_t qos;
    unsigned body_bytes; /* 0: it removes the retained message, and subscribers cannot recognize it */
    bool retain, is_will;
    bool is_fenced; /* It was published after another connection had taken the session over. */
    bool refused;
    bool in_doubt; /* It was under way, or already delivered, at a fork. */
    uint64_t sent_ms;
    uint64_t acked_ms; /* PUBACK or PUBREC; or NEVER */
    uint64_t ended_ms; /* when its publisher forgot it, or NEVER */
    struct transcript_delivery *deliveries, *last_delivery;
};

/* A message that a client has passed to its application. A repeated PUBLISH with a held packet ID is none. */
struct transcript_delivery {
    const struct transcript_message *message;
    const struct transcript_connection *connection;
    uint64_t sequence, at_ms;
    unsigned forks; /* before it */
    uint8_t qos;
    bool dup;
    bool is_copy;   /* It has the retain flag. */
    bool is_undone; /* It came after the cut of a later fork. */
    struct transcript_delivery *next, *next_of_message;
};

struct transcript {
    const struct history *history;
    struct transcript_message **messages; /* by ID - 1 */
    size_t message_count, message_capacity;
    struct transcript_connection *connections, *last_connection;
    struct transcript_subscription *subscriptions, *last_subscription;
    struct transcript_delivery *deliveries, *last_delivery;
    unsigned forks;
    uint64_t fork_ms; /* when the clients last moved to a fork; 0: never */
};

#define FOR_CONNECTIONS(c, t) for (struct transcript_connection * (c) = (t)->connections; (c); (c) = (c)->next)
#define FOR_SUBSCRIPTIONS(s, t) for (struct transcript_subscription * (s) = (t)->subscriptions; (s); (s) = (s)->next)
#define FOR_DELIVERIES_OF(d, m) \
    for (struct transcript_delivery * (d) = (m)->deliveries; (d); (d) = (d)->next_of_message)

/* Frees all items. */
void transcript_close(struct transcript *t);

/* Each of these adds an item that begins now, and whose other times are NEVER. */
struct transcript_connection *transcript_add_connection(struct transcript *t, unsigned client_id);
struct transcript_subscription *
transcript_add_subscription(struct transcript *t, const struct transcript_connection *connection, enum filter filter);
struct transcript_message *transcript_add_message(struct transcript *t, const struct transcript_connection *connection);
struct transcript_delivery *transcript_add_delivery(struct transcript *t,
                                                    const struct transcript_connection *connection,
                                                    struct transcript_message *message);

/* The clients continue with a cluster that has the state at the cut. Takes back the promises that came later. */
void transcript_note_fork(struct transcript *t, struct cut_time cut);

/* Returns the time by which a request that was on its way at `at_ms` has taken effect, if it ever does; or NEVER. */
uint64_t transcript_settled_ms(const struct transcript *t, uint64_t at_ms);

/* Prints the connections and subscriptions of one client ID, or a message with its deliveries. */
void transcript_print_client(const struct transcript *t, unsigned client_id, FILE *out);
void transcript_print_message(const struct transcript_message *m, FILE *out);

/* The texts in packets. */
const char *topic_text(enum topic topic);
const char *filter_text(enum filter filter);

/* Looks the answer up in a table, so it does not depend on the broker's matching. */
bool filter_takes(enum filter filter, enum topic topic);

#endif
