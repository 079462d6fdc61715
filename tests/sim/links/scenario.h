/* The scenario of one run: sites, the queues and exchanges in them, the links between these, and the faults.
 *
 * A scenario is a pure function of the seed. Queues, streams and exchanges are the places of a graph; bindings and
 * links are its edges. */
#ifndef WARREN_TESTS_SIM_LINKS_SCENARIO_H
#define WARREN_TESTS_SIM_LINKS_SCENARIO_H

#include "tests/sim/swarm/plan.h"

enum { SITES_MAX = 3, PLACES_MAX = 64, EDGES_MAX = 64, SOURCES_MAX = 16, KEYS = 2, PLACE_NAME_SIZE = 8 };

enum place_kind { PLACE_QUEUE, PLACE_STREAM, PLACE_FANOUT, PLACE_DIRECT, PLACE_TOPIC };
enum consumption { CONSUME_NEVER, CONSUME_ALWAYS, CONSUME_AT_END /* what the links have left behind */ };

struct place {
    enum place_kind kind;
    unsigned site;
    char name[PLACE_NAME_SIZE];
    unsigned max_length;     /* with reject-publish; 0: none */
    bool drops_head;         /* in place of reject-publish; only shovels that must wait for room feed it */
    unsigned delivery_limit; /* 0: none */
    bool refuses_large;      /* by a policy with max-length-bytes, which is lifted at the end */
    bool has_timeout;        /* a short consumer timeout, which must not apply to links */
    bool has_single_consumer;
    bool deduplicates; /* by key, with a window that is longer than the run */
    enum consumption consumption;
    unsigned prefetch, ack_gap_ms; /* of its consumer */
    bool consumer_leaves;          /* It subscribes late, and cancels for seconds at a time. */
    bool consumer_stalls;          /* for seconds at a time */
};

enum edge_kind { EDGE_BINDING, EDGE_SHOVEL, EDGE_FEDERATION };
enum ack_mode { ACK_ON_CONFIRM, ACK_ON_PUBLISH, ACK_NEVER };

struct edge {
    enum edge_kind kind;
    unsigned from, to; /* places */
    int key;           /* only messages with this routing key take it; NONE: all */
    int new_key;       /* NONE: they keep theirs */
    /* The rest is for links. A number that is 0 is left to the product's default. */
    unsigned site; /* the cluster that runs it */
    enum ack_mode ack_mode;
    unsigned prefetch, reconnect_s, heartbeat_s, rate, delete_after;
    bool adds_headers, adds_keys;
    bool preserves, awaits_consumer;
    bool from_amqp10, to_amqp10; /* the ends of a shovel that speak AMQP 1.0 */
    bool is_in_set;              /* a federation link that an upstream set names */
};

/* A publisher. */
struct source {
    unsigned place, key;
    unsigned gap_ms, burst;
    unsigned flood; /* one burst that is larger than the first window of a link */
    bool has_sequence;
    unsigned padded_percent; /* of its messages have headers that fill a frame, so that a link cannot add any */
    unsigned large_percent;  /* of its messages have `large_bytes` */
};

enum link_fault {
    WAN_SLOW,
    WAN_CUT,       /* connections are reset, and new ones are refused for a while */
    WAN_SILENT,    /* packets are dropped for a while, in one direction or both */
    WAN_HALF_OPEN, /* connections are reset at one end, or at neither, and carry nothing more */
    LINK_PAUSE,
    LINK_REMOVAL, /* it is deleted and created again */
    LINK_EDIT,
    LINK_RESTART,
    LINK_BINDING_CHANGE,
    LINK_SOURCE_RECREATED, /* its queue, stream or exchange is deleted and declared again */
    LINK_FAULT_COUNT
};

struct scenario {
    unsigned site_count;
    struct plan clusters[SITES_MAX]; /* only the cluster, its bounds and its faults are used */
    int64_t clock_skews_ms[SITES_MAX];
    bool same_names;                 /* no cluster was given a name */
    struct place places[PLACES_MAX];
    struct edge edges[EDGES_MAX];
    struct source sources[SOURCES_MAX];
    unsigned place_count, edge_count, source_count;
    unsigned body_bytes, large_bytes, large_max; /* `large_max` messages of a publisher may be large */
    bool has_undeliverable;                      /* some queue refuses the large messages */
    bool wan_crawls;                             /* one large message takes longer than any timeout of a link */
    bool has_files;                              /* the large messages need blocks, and those need temporary files */
    unsigned watermark_bytes, bad_read_percent;  /* of the nodes, or 0; of the reads of these files */
    unsigned wan_delay_ms, wan_bytes_per_ms, socket_buffer_bytes;
    bool faults[LINK_FAULT_COUNT];
    unsigned fault_gap_ms;
};

void scenario_draw(struct scenario *s, uint64_t seed);
void scenario_print(const struct scenario *s, FILE *out);
const char *scenario_fault_name(enum link_fault fault);

static inline bool place_is_exchange(const struct place *p)
{
    return p->kind >= PLACE_FANOUT;
}

/* Sites are called A, B and C. */
static inline char site_letter(unsigned site)
{
    return (char)('A' + site);
}

static inline const char *key_name(int key)
{
    return key ? "k1" : "k0";
}

#endif
