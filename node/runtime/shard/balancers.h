/* Load balancers that check /health/ready. HAProxy cuts a node's connections when that check fails, and the confirms on
 * their way are lost. Before a drained node says so, it therefore closes the balancer's connections gracefully. It leaves
 * the new ones unread until the balancer has noticed.
 *
 * A balancer that also checks /health/serving keeps its clients on a drained node. It uses /health/ready only for the
 * management port, so its connections stay open.
 *
 * Thread: the shard's, which embeds a zeroed struct balancers. A host is an IP address without brackets. */
#ifndef WARREN_NODE_SHARD_BALANCERS_H
#define WARREN_NODE_SHARD_BALANCERS_H

#include <stdbool.h>
#include <stdint.h>

struct shard;

enum {
    BALANCERS_MAX = 16,        /* Beyond this number, the one that has not checked for the longest time is forgotten. */
    BALANCER_NOTICE_MS = 2000, /* How long new connections wait after the first failed check. */
    BALANCER_KEEPS_MS = 60000  /* How long a check of /health/serving is remembered. */
};

struct balancers {
    struct balancer {
        uint64_t source; /* See balancers_source_of(); 0: this entry is free. */
        uint64_t checked_ms;
        uint64_t closes_until_ms; /* 0: it has last been told that the node is ready. */
        uint64_t holds_until_ms;  /* 0: its connections are still being closed. */
        uint64_t keeps_until_ms;  /* Until then, it counts as one that checks /health/serving. */
        bool was_ready;           /* It has been told that the node is ready, so it may have connections to cut. */
    } items[BALANCERS_MAX];
};

/* Returns a number other than 0 that stands for the host of a socket's "HOST:PORT". */
uint64_t balancers_source_of(const char *peer);

/* Notes that the balancer has been told that the node is ready. */
void balancers_note_ready(struct shard *s, const char *host);

/* Notes that the balancer checks /health/serving. */
void balancers_note_serving(struct shard *s, const char *host);

/* Closes the balancer's connections if it takes the node for ready. Returns true if it may now be told otherwise. Until
 * then, call it again; that takes at most graceful_close_timeout_ms. */
bool balancers_release(struct shard *s, const char *host);

/* Returns true if a new connection from this source has to wait. */
bool balancers_hold(const struct shard *s, uint64_t source);

#endif
