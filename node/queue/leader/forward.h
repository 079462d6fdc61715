/* The leader's part of the forwarding protocol (docs/internals/forwarding.md). forward_route.c decides where each message goes
 * and has the decision committed; forward_send.c sends the lanes that result. Nothing here has to survive a change of
 * leader.
 *
 * Thread: the group's shard. Lifetime: forward_start() .. forward_stop(), while the host leads. */
#ifndef WARREN_NODE_LEADER_FORWARD_H
#define WARREN_NODE_LEADER_FORWARD_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/leader/content_reader.h"
#include "node/queue/leader/parking_watch.h"
#include "node/queue/leader/schedules.h"
#include "router/route_limit.h"

enum {
    FORWARD_WINDOW = 4096,       /* messages that are routed with one entry, and messages in one batch */
    FORWARD_BYTES_MAX = 4 << 20, /* contents on their way to one group; one message may always go */
    FORWARD_REPEAT_MS = 1000,    /* a proposal or a batch without a result is repeated after this long */
};

/* The last declaration of a parking queue (parking.h). */
struct forward_declared {
    uint64_t name; /* its hash */
    uint64_t at_ms;
};
enum { FORWARD_DECLARED_SLOTS = 61 };

struct forward_routing {
    uint64_t unreadable; /* the number of the last message that could not be read */
    bool wanted;         /* there may be unrouted messages */
    uint64_t proposed;   /* the number of the last message whose route is proposed */
    uint64_t proposed_ms;
    /* A message is discarded or parked only by a topology that the meta group has confirmed after the message appeared. The
     * refresh with this ticket covers the messages up to `ticket_covers`. */
    uint64_t ticket, ticket_covers;
    bool awaits_ticket;
    struct content_reader reader;
    uint64_t costly;                /* the number of the message that is being routed over several turns, or 0 */
    struct route_progress progress; /* of that message */
    struct will_batch *wills;       /* See will_backends.h. NULL until a will needs it. */
    struct forward_declared declared[FORWARD_DECLARED_SLOTS];
};

struct forward_sending {
    struct map_u64 lanes;          /* struct sending_lane, by target */
    struct list lane_order;        /* the same */
    struct forward_peer *peers;    /* by target group; NULL until the first lane */
    struct sending_lane **waiting; /* heap: lanes whose target has refused, by the time of the next attempt */
    size_t waiting_count, waiting_capacity;
};

struct forwarding {
    bool urgent; /* a turn would get further */
    struct forward_routing routing;
    struct forward_sending sending;
    struct parking_watch parking;
    struct schedules schedules;
};

/* forward.c */
void forward_start(struct host *h);
void forward_stop(struct host *h);
void forward_wake(struct host *h);
/* Takes an EFFECT_DEAD_LETTER, EFFECT_UNROUTED or EFFECT_LANE of this group, or an EFFECT_FORWARDED of a target. */
void forward_effect(struct host *h, const struct effect *e);
void forward_turn(struct host *h);
void forward_tick(struct host *h); /* a few times a second */
bool forward_rests(const struct host *h);
uint32_t forward_window(const struct host *h);
uint32_t forward_bytes_max(const struct host *h);

/* forward_route.c */
void forward_route_turn(struct host *h);
/* Builds the route to one lane from the details that forward_route_turn() gave it. `route` borrows from `details`. Its
 * queue must be in the topology. Returns the message's enum forward_detail. */
uint8_t forward_route_of_lane(const struct host *h, uint64_t target, uint32_t group, struct slice details,
                              struct route *route);

/* forward_send.c */
void forward_send_lane_grew(struct host *h, uint64_t target, uint32_t group);
void forward_send_replied(struct host *h, const struct effect *e);
void forward_send_turn(struct host *h);
void forward_send_tick(struct host *h);
void forward_send_stop(struct host *h);
uint64_t forward_send_deadline_ms(const struct host *h); /* UINT64_MAX if no lane waits */
/* The lowest number that a reachable target which is not refusing has yet to take; UINT64_MAX if there is none. */
uint64_t forward_send_first_open(const struct host *h);

#endif
