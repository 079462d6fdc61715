/* What a client says about being a shovel or a federation link (node/formats/amqp/link_extension.h).
 *
 * Anybody can say it, so it gives no rights: it can only take some away, and it reaches no other user's connections.
 *
 * Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_RULES_LINK_CLAIM_H
#define WARREN_NODE_RULES_LINK_CLAIM_H

#include "node/protocols/rules/access.h"

/* Returns the ID by which queues know the link, or 0 if the client properties name none. A link's new consumer replaces
 * its old one, so the ID of a client that has logged in depends on its user, and no other user can choose it. */
uint64_t link_claim_id(const struct principal *p, struct slice client_properties);

/* Call it after the login. A link whose owner is no administrator must not profit from the address that its node connects
 * from. Returns RULE_REFUSED, and fills `refusal`, if such a link has logged in anonymously or as a user who is confined
 * to loopback addresses. Otherwise returns RULE_DONE. */
enum rule_result link_claim_check_login(const struct principal *p, struct slice client_properties, bool is_anonymous,
                                        struct refusal *refusal);

/* Returns true if the cluster can park a delivery that a link gives up on. Its consumer could as well delete it. */
bool link_claim_may_park(const struct principal *p);

/* Parks the delivery `dseq` of `channel` in `group`. link_claim_may_park() must allow it, and the caller forgets the
 * delivery. `destination` is a text of at most 255 bytes. */
void link_claim_park(const struct principal *p, struct backend_channel *channel, uint32_t group, uint64_t dseq,
                     bool is_unroutable, struct slice destination);

#endif
