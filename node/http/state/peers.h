/* What other nodes know: a listing shows the whole cluster, whichever node is asked.
 *
 * Each node answers questions about itself on a thread of its own (docs/internals/formats/mail.md); the asker waits for all nodes
 * that are linked, for PEERS_PATIENCE_MS at most, and shows what has come. It does not wait for a node that is known to be
 * silent, but still sends it the question.
 * Thread: requests' (peers_ask), shard 0's (events), and the answering thread. */
#ifndef WARREN_NODE_HTTP_STATE_PEERS_H
#define WARREN_NODE_HTTP_STATE_PEERS_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

struct peers;

enum {
    PEERS_PATIENCE_MS = 3000,
    PEERS_ANSWER_MAX = 64 << 20, /* bytes of one answer that is no list; beyond, it is not taken */
    PEERS_PART = 128 << 10,      /* bytes of one frame of an answer */
    PEERS_WAITING_MAX = 64,      /* questions of other nodes that wait here; beyond, they get no answer */
};

/* What this node says of itself; new, NULL when the question is not known. The answering thread. */
typedef json_t *peers_answer(struct http *h, struct slice question);
/* Like peers_answer, for long lists. Returns false if the question asks for something else. */
typedef bool peers_lister(struct http *h, struct slice question, struct sink sink);

struct peers *peers_open(struct http *h, peers_answer *answer, peers_lister *list);
void peers_close(struct peers *p);

/* From now on, a node that does not answer a question of this thread is added to the `silent_nodes` of `r`, until the call is
 * repeated with NULL. */
void peers_ask_for(struct peers *p, struct request *r);

/* The answers of all other nodes that are linked, each one item of the array; new. */
json_t *peers_ask(struct peers *p, const char *question);
/* Like peers_ask(), but waits for at most `timeout_ms` instead of PEERS_PATIENCE_MS. */
json_t *peers_ask_within(struct peers *p, const char *question, unsigned timeout_ms);
/* The same for questions whose answer is a list: this node's own list and all others', as one. Moves `own`. */
json_t *peers_list(struct peers *p, json_t *own, const char *question);
/* Returns the first answer that is an object, as a new reference, or NULL. */
json_t *peers_ask_for_object(struct peers *p, const char *question);

/* Like peers_ask(), and the request's view goes along. */
json_t *peers_ask_view(struct request *r, const char *question);

/* Passes the lists of all other nodes to `sink`. The request's view goes along, and then `detail` unless it is empty.
 * Large answers wait for the memory budget. A list may be of any length and take any time, but a node that sends nothing
 * for PEERS_PATIENCE_MS, or disconnects meanwhile, is added to the request's `silent_nodes`. */
void peers_each(struct request *r, const char *question, struct slice detail, struct sink sink);

#endif
