/* Tools that touch the service's files work as the service's user does: what root checks or moves would else be
 * something that the service cannot read afterwards. */
#ifndef WARREN_NODE_START_OWNER_H
#define WARREN_NODE_START_OWNER_H

#include "base/err.h"

/* Root becomes the owner of the folder for the rest of this process. Nothing happens for others, for a folder of root's,
 * or without a folder. Before threads start. */
int owner_become(const char *folder, struct err *err);

#endif
