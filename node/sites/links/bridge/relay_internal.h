/* Shared by relay.c, which faces the source, and relay_send.c, which faces the destination. */
#ifndef WARREN_NODE_LINKS_BRIDGE_RELAY_INTERNAL_H
#define WARREN_NODE_LINKS_BRIDGE_RELAY_INTERNAL_H

#include "node/sites/links/bridge/relay.h"

enum { RELAY_CAPACITY_MIN = 64 };

enum entry_state { ENTRY_WAITING, ENTRY_SENT, ENTRY_FORWARDED, ENTRY_DROPPED, ENTRY_SET_ASIDE };

struct relay_entry {
    struct delivery delivery;     /* With tag 0 it is a probe, whose delivery belongs to an earlier connection. */
    struct held_message *message; /* NULL from ENTRY_FORWARDED on */
    uint8_t state;                /* enum entry_state */
    uint8_t internal_errors;      /* with which the destination has answered it */
    bool was_sent;
    bool is_returned; /* Its publish has come back without a route, and the confirm is still to follow. */
};

static inline struct relay_entry *relay_entry(const struct relay *r, uint64_t place)
{
    return &r->entries[place & (r->capacity - 1)];
}

/* Takes the message out of an entry. The caller owns it then. */
struct held_message *relay_release(struct relay *r, struct relay_entry *e);

/* Says whether the other relays leave some of the node's budget, so that this one may exceed its share. */
static inline bool relay_may_borrow(const struct relay *r)
{
    return !r->budget || !r->budget->bytes_max || r->budget->bytes - r->charged < r->budget->bytes_max;
}

#endif
