/* The reply to /get. JSON can make a payload six times as large, so payloads are encoded only while they are sent.
 *
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_API_GET_REPLY_H
#define WARREN_NODE_HTTP_API_GET_REPLY_H

#include "node/http/state/message_operations.h"

struct get_reply;

/* Returns an empty list of messages. get_reply_send() or get_reply_destroy() frees it. */
struct get_reply *get_reply_create(struct http *http);
void get_reply_destroy(struct get_reply *reply);

/* Returns the budget to fetch with. The reply releases its share when it has been sent or destroyed. */
struct fetch_budget *get_reply_budget(struct get_reply *reply);

/* Adds a message. Takes over `fields`, a JSON object, and copies `payload`. Invalid UTF-8 is always sent as Base64. */
void get_reply_add(struct get_reply *reply, json_t *fields, struct slice payload, bool as_base64);

/* Makes the reply the body of `a`, which takes it over. */
void get_reply_send(struct get_reply *reply, struct answer *a);

/* Counts a large finished answer with messages towards the same budget until it is sent, or replaces it by a 503. */
void get_reply_charge_answer(struct http *http, struct answer *a);

#endif
