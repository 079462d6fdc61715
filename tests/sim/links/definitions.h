/* Translates the scenario to AMQP declarations, parameters and policies. */
#ifndef WARREN_TESTS_SIM_LINKS_DEFINITIONS_H
#define WARREN_TESTS_SIM_LINKS_DEFINITIONS_H

#include "router/registry.h"
#include "tests/sim/links/application.h"

enum { DEFINITION_NAME_SIZE = 32, DEFINITIONS_PER_LINK = 5 };

/* Declares the queues, streams, exchanges and bindings of the application's site. */
void definitions_declare(struct application *a);
void definitions_declare_queue(struct application *a, const struct place *p);
/* Returns a new list with the URI of each node of the site. */
json_t *definitions_uris(const struct scenario *s, unsigned site, unsigned heartbeat_s);

enum policy_mistake { POLICY_OUTRANKED, POLICY_WRONG_PATTERN, POLICY_WRONG_UPSTREAM, POLICY_MISTAKES };

/* What an operator has changed in a link. */
struct link_changes {
    bool is_paused, is_removed;
    /* A passing mistake: a shovel reads the wrong queue, or reaches its exchange by other addresses, or the policy
     * of a federated exchange is outranked, or has a typo in its pattern or its upstream. */
    bool is_diverted, was_diverted;
    enum policy_mistake mistake;
    bool is_misrouted; /* A shovel has a typo in dest-exchange-key, so that its messages have no route. */
    bool starts_next; /* A shovel from a stream relies on its saved offset. */
    /* The upstream of a federated exchange is replaced by one with another name and other addresses of the same site.
     * While it `is_replacing`, both are defined, and with `overlaps` both have a link. */
    unsigned replacements;
    bool is_replacing, overlaps;
    unsigned edits; /* each changes its prefetch count */
};

/* A parameter or a policy. */
struct definition {
    const char *component; /* NULL: a policy */
    char name[DEFINITION_NAME_SIZE];
    struct buf value; /* canonical JSON, which the caller closes; empty: the parameter is to be cleared */
};

/* Fills `out` with what defines a link, in the order in which to set it. Returns how many definitions these are: none
 * for the second entry of an upstream set. */
unsigned definitions_of_link(const struct scenario *s, unsigned edge, struct link_changes changes,
                             struct definition out[static DEFINITIONS_PER_LINK]);
/* The policy for the site's queues that refuse large messages. */
void definitions_of_size_limit(const struct scenario *s, unsigned site, struct definition *out);
/* The name of an upstream after so many replacements. */
void definitions_upstream_name(const struct scenario *s, unsigned edge, unsigned replacements,
                               char name[static DEFINITION_NAME_SIZE]);
/* The name of the shovel, or of the federation link's first upstream. */
void definitions_link_name(const struct scenario *s, unsigned edge, char name[static DEFINITION_NAME_SIZE]);

#endif
