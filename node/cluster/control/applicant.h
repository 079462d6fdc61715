/* Decides what a node without an ID does: found a cluster, join one, or wait (decision 28).
 *
 * The caller works in rounds. It calls applicant_begin_round(), sends the request to every contact, passes each result to
 * applicant_take_result(), and ends the round with applicant_decide().
 *
 * Pure. Thread: the owner's. Lifetime: applicant_create() .. applicant_destroy(). */
#ifndef WARREN_NODE_CONTROL_APPLICANT_H
#define WARREN_NODE_CONTROL_APPLICANT_H

#include "base/err.h"
#include "node/cluster/control/admission.h"

struct applicant;

enum {
    APPLICANT_CONTACTS_MAX = 48,
    APPLICANT_LISTEN_MS = 2500,    /* Members dial each address of a missing peer at least this often. */
    APPLICANT_FOUNDERS_MS = 1000,  /* for all founders, before a majority will do */
    APPLICANT_IMPOSTOR_MS = 20000, /* A member that has crashed is not taken for running for this long. */
};

struct applicant_params {
    struct admission_request request; /* `commits`, `is_listed` and `waited_ms` are filled in for each round */
    const char *const *founders;      /* addresses by node ID, borrowed; NULL if the node has no such list */
    bool joins_only;                  /* It never founds a cluster. */
    bool is_new_cluster;              /* The operator vouches that no cluster exists yet. */
    uint64_t founders_timeout_ms;     /* Then a majority will do, if the other founders are unreachable. 0: never */
    bool adopts_groups; /* The node can take the number of Raft groups from the cluster that it joins. */
    bool needs_all_founders;          /* A majority never suffices, because it might be unable to elect a leader. */
    uint64_t cluster;                 /* the cluster that its data belongs to, or 0 */
    const char *own_address;          /* borrowed; may be NULL */
    const char *ordered_address;      /* borrowed; the member that it was told to join, or NULL */
};

enum applicant_decision {
    APPLICANT_WAIT,
    APPLICANT_ASK_AGAIN,     /* Start the next round at once. */
    APPLICANT_FOUND,         /* Start as founder `node`, with `roster`. */
    APPLICANT_JOIN,          /* Start with all that the grant says. */
    APPLICANT_NEW_DATA_ID,   /* Start over with another data ID. */
    APPLICANT_OTHER_GROUPS,  /* Start over with applicant_group_count(). Only with `adopts_groups`. */
};

struct applicant *applicant_create(const struct applicant_params *params, uint64_t now_ms);
void applicant_destroy(struct applicant *a);

/* Adds an address to ask from the next round on. With `is_member`, a member has dialled this node from there. */
void applicant_add_contact(struct applicant *a, const char *address, bool is_member);
const char *applicant_contact(const struct applicant *a, unsigned index);
/* Returns this node's number in the list of founders, or 0 if it has none or has not found itself yet. */
uint8_t applicant_own_number(const struct applicant *a);

/* Appends the request to `request`, and returns the number of contacts of this round. */
unsigned applicant_begin_round(struct applicant *a, uint64_t now_ms, struct buf *request);
/* `failure` is as in inquiry_send(), or NULL if there is a reply. */
void applicant_take_result(struct applicant *a, unsigned index, const struct err *failure, struct slice reply);
enum applicant_decision applicant_decide(struct applicant *a, uint64_t now_ms);

/* Why the node waits. Valid until the next decision. */
const char *applicant_reason(const struct applicant *a);
/* The cluster's number of Raft groups, after APPLICANT_OTHER_GROUPS. */
uint32_t applicant_group_count(const struct applicant *a);
/* What to start with, after APPLICANT_FOUND or APPLICANT_JOIN. */
const struct admission_reply *applicant_grant(const struct applicant *a);
/* Takes such a reply that an earlier process has saved, unless it is malformed or for another data ID. */
void applicant_restore_grant(struct applicant *a, struct slice reply);

/* Appends the reply to the request of another node without an ID, or nothing if the request is malformed. */
void applicant_answer(const struct applicant *a, struct slice request, const char *address, struct buf *reply);

#endif
