/* The dry run of definitions. Changes are planned by node/protocols/rules and applied to a copy of this node's topology, so
 * refusals are those that the cluster would give. The caller's permissions are not checked.
 *
 * Thread: the request's. Lifetime: rehearsal_open() .. rehearsal_close(), within the request, and one at a time. */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_REHEARSAL_H
#define WARREN_NODE_HTTP_DEFINITIONS_REHEARSAL_H

#include "node/http/definitions/inventory.h"
#include "node/http/state/items.h"
#include "node/http/state/operations.h"

struct rehearsal;

/* The rehearsals of callers who are no administrators wait for each other, which bounds their memory. */
struct rehearsal *rehearsal_open(struct request *request);
void rehearsal_close(struct rehearsal *r);

/* Return the topology as it was at the start, and as the changes have left it. The rehearsal owns both. */
struct topology *rehearsal_before(struct rehearsal *r);
struct topology *rehearsal_after(struct rehearsal *r);

/* These return false and fill `why` if the change is refused. The first takes over `value`; NULL clears the item. */
bool rehearsal_set(struct rehearsal *r, struct item_name name, json_t *value, struct refusal *why);
bool rehearsal_change(struct rehearsal *r, struct slice vhost, struct change *change, struct refusal *why);
bool rehearsal_apply(struct rehearsal *r, const struct topology_command *command, struct refusal *why);

/* Returns true if the change would be refused or have an effect. It changes nothing. */
bool rehearsal_differs(struct rehearsal *r, struct slice vhost, struct change *change);

/* What a file says of a definition. rehearsal_change() notes what it declares or binds. */
enum mention { MENTION_NONE, MENTION_NEEDED /* by another definition */, MENTION_LISTED };
void rehearsal_mention(struct rehearsal *r, const struct definition *d, enum mention mention);
enum mention rehearsal_mention_of(const struct rehearsal *r, const struct definition *d);

#endif
