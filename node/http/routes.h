/* From a request to its answer, by the table of paths; and from a question of another node to what this one knows. */
#ifndef WARREN_NODE_HTTP_ROUTES_H
#define WARREN_NODE_HTTP_ROUTES_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"

/* struct http_routes has these three. The request's thread. */
void routes_look(struct request *r, const char *method, const char *path);
bool routes_know_caller(struct request *r);
void routes_answer(struct request *r, const char *method, struct answer *a);

/* questions.c, for peers_open(). The answering thread. */
json_t *question_answer(struct http *h, struct slice question);
/* Passes the answer to `sink` if the question asks for a long list. Returns false otherwise. */
bool question_list(struct http *h, struct slice question, struct sink sink);

#endif
