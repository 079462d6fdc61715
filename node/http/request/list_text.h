/* Reads a long list from its JSON text, which takes a tenth of the memory of the parsed items. Thread: the request's. */
#ifndef WARREN_NODE_HTTP_REQUEST_LIST_TEXT_H
#define WARREN_NODE_HTTP_REQUEST_LIST_TEXT_H

#include "base/slice.h"
#include "node/http/request/sink.h"

/* Parses a compact array of objects, and passes a few at a time to `sink`. It stops before an item that is
 * incomplete or invalid, and returns how many bytes it has used. A later call can continue there, with more of the text. */
size_t sink_add_text(struct slice text, struct sink sink);

/* Passes the objects of a complete list to `sink`, but does not parse those whose text shows that they have no string `word`. */
void sink_add_text_with(struct slice text, struct slice word, struct sink sink);

#endif
