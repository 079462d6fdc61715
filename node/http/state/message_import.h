/* How a request brings exported messages back into the cluster, with many confirms outstanding at once.
 *
 * Thread: the request's. The call blocks. */
#ifndef WARREN_NODE_HTTP_STATE_MESSAGE_IMPORT_H
#define WARREN_NODE_HTTP_STATE_MESSAGE_IMPORT_H

#include "node/http/state/api_session.h"
#include "node/protocols/rules/publish_import.h"

struct import_item {
    struct imported_message message;
    char *failure; /* why it was not stored; NULL if it was. The caller frees it with mem_free(). */
};

/* Publishes the messages in their order, and waits for all confirms. No message is dropped as a duplicate, and none
 * displaces another from a full queue. A queue takes a prefix of its messages: after one has failed, so do the rest.
 *
 * Returns false and fills `refusal` if the request as a whole has failed. With REFUSED_OUTCOME_UNKNOWN, some of the
 * messages may have been stored. */
bool operation_import(struct api_session *s, struct import_item *items, size_t count, struct refusal *refusal);

#endif
