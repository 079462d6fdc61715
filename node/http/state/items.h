/* Items of the registry, read and changed for requests. Names that a kind has no use for are empty slices. */
#ifndef WARREN_NODE_HTTP_STATE_ITEMS_H
#define WARREN_NODE_HTTP_STATE_ITEMS_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"
#include "router/registry.h"

struct item_name {
    enum registry_kind kind;
    struct slice vhost, name, detail;
};

/* The value as JSON; new, NULL when there is no such item. */
json_t *item_get(struct http *h, struct item_name name);
bool user_answer(struct request *r, struct slice user, struct answer *a); /* false: there is none; answered 404 */
/* All items of a kind, of a vhost (data not NULL) if asked: {"vhost","name","detail","value"}; new. */
json_t *items_list(struct http *h, enum registry_kind kind, struct slice vhost);

/* Changes wait until every reachable node has them, and are audited. Refused: answered, and false. `value` moves. */
bool item_set(struct request *r, struct item_name name, json_t *value, struct answer *a);
bool item_clear(struct request *r, struct item_name name, struct answer *a);
/* Any other change of the topology, in the same way. */
bool item_change(struct request *r, const struct topology_command *c, struct answer *a);
/* The same without an answer: the reason is put into `why`. For many changes at once. */
bool item_set_quietly(struct request *r, struct item_name name, json_t *value, struct refusal *why);
bool item_clear_quietly(struct request *r, struct item_name name, struct refusal *why);

struct item_update {
    struct item_name name;
    json_t *value;      /* NULL: the item is to be cleared. */
    struct refusal why; /* The result. Its code is 0 on success. */
};

/* Sets one or more policies or operator policies in one step; see node_change_together(). Takes over the values. */
void items_set_together(struct request *r, struct item_update *updates, size_t count);

/* What item_set() would propose, with its value in `canonical`; false: it is refused whatever is there. */
bool item_command(struct http *h, struct item_name name, json_t *value, struct buf *canonical,
                  struct topology_command *command, struct refusal *why);
/* The same for the value of a struct item_update. */
bool item_update_command(struct http *h, struct item_name name, json_t *value, struct buf *canonical,
                         struct topology_command *command, struct refusal *why);
/* Sets, and answers 201 or 204. */
void item_put(struct request *r, struct item_name name, json_t *value, struct answer *a);
void item_delete(struct request *r, struct item_name name, struct answer *a); /* 204, or 404 */

/* How the API shows items of each kind (users, permissions, policies ...); new. */
json_t *item_json(enum registry_kind kind, const json_t *item);
json_t *items_shown(struct http *h, enum registry_kind kind, struct slice vhost);

/* The next three select the items with the kind, vhost and name of `wanted`. A slice without data matches all. */
/* Returns a new array of them, as the API shows them. */
json_t *items_matching(struct http *h, struct item_name wanted);
/* Passes them to `sink` a few at a time. */
void items_each(struct http *h, struct item_name wanted, struct sink sink);
/* Answers with a listing of them. `prepare`, which may be NULL, takes over each batch and returns what is shown of it. */
void items_answer(struct request *r, struct item_name wanted, json_t *(*prepare)(struct request *r, json_t *batch),
                  const char *order, struct answer *a);

/* "a,b" or ["a","b"] as a list; new. */
json_t *words_of(const json_t *value);
/* Passes what items_list() would return to `sink`. */
void items_each_stored(struct http *h, enum registry_kind kind, struct slice vhost, struct sink sink);

#endif
