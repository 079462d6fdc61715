/* How requests look at the shards of their node, and at the members of the cluster. */
#ifndef WARREN_NODE_HTTP_STATE_SHARDS_H
#define WARREN_NODE_HTTP_STATE_SHARDS_H

#include <stdint.h>

#include "node/http/request/service.h"

enum { HTTP_SLICE = 256 /* records that one call on a shard walks over: it must not hold up the shard's clients */ };

/* Who is who, as shard 0 knows it. */
enum { NODE_IDS = 64 };
struct members {
    char *names[NODE_IDS]; /* by node id; NULL when it is no member */
    bool up[NODE_IDS];     /* linked, or this node */
};
void members_open(struct http *h, struct members *m);
void members_close(struct members *m);
uint32_t members_count(struct http *h);
uint16_t cluster_level(struct http *h); /* the feature level */
/* --- on the shard's thread --- */
/* A member's name, also when it was never met since this node started; "unknown" if nobody told it. */
const char *member_name(struct shard *s, uint8_t node);
/* Runs `call` on each shard in turn, with `arg`. */
void each_shard(struct http *h, void (*call)(struct shard *s, void *arg), void *arg);
/* Runs `visit` for each connection, on its shard, which serves its clients again after every `at_once` of them.
 * `after` follows a shard's last connection, and may be NULL. */
typedef void connection_visit(struct shard *s, const struct shard_connection_info *c, void *arg);
void each_connection(struct http *h, unsigned at_once, connection_visit *visit,
                     void (*after)(struct shard *s, void *arg), void *arg);
bool vhost_exists(struct http *h, struct slice vhost);

#endif
