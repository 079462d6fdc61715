/* What the node that resumes a restored cluster asks the others. Any thread. */
#ifndef WARREN_NODE_HTTP_API_RESTORE_H
#define WARREN_NODE_HTTP_API_RESTORE_H

#include <stdbool.h>

struct http;

/* Says whether this node's configuration has a shovel from or to another broker. */
bool restore_has_remote_shovels(const struct http *h);

#endif
