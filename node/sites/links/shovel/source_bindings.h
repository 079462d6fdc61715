/* The bindings through which a shovel reads exchanges. Pure; any thread. */
#ifndef WARREN_NODE_LINKS_SHOVEL_SOURCE_BINDINGS_H
#define WARREN_NODE_LINKS_SHOVEL_SOURCE_BINDINGS_H

#include "node/sites/links/shovel/definition.h"

/* Sets `src_bindings` of a valid definition.
 *
 * Declarations that create and bind a server-named queue would leave a growing queue behind at each connection. They are
 * removed from the definition, which becomes that of a shovel from an exchange with the same bindings. */
void shovel_find_source_bindings(struct shovel_definition *d);

#endif
