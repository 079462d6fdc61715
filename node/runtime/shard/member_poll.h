/* Exchanges the statements of node/runtime/engine/resumption.h. It uses inquiries, so it also reaches nodes that have no
 * peer connections because they are refused or wait to join. The bytes are in docs/internals/formats/tokens.md.
 *
 * Thread: any for a board; the loop's for a poll. */
#ifndef WARREN_NODE_SHARD_MEMBER_POLL_H
#define WARREN_NODE_SHARD_MEMBER_POLL_H

#include "node/runtime/engine/resumption.h"
#include "node/runtime/shard/shard.h"
#include "replication/link/inquiry.h"

/* --- replying --- */

/* A board holds the statement that a process has published. */
struct statement_board;

/* The first statement has only `state`, and the random ID of the process. */
struct statement_board *statement_board_create(enum statement_state state);
void statement_board_destroy(struct statement_board *board);
/* Returns the board of a running node. */
struct statement_board *node_statement_board(struct node *n);

/* Returns a copy of the published statement, which the caller frees. */
struct statement *statement_board_read(struct statement_board *board);
/* Publishes a copy of `statement`. */
void statement_board_publish(struct statement_board *board, const struct statement *statement);
/* Returns true if a node that needs the members' choices has asked within the last seconds. */
bool statement_board_is_needed(struct statement_board *board);
/* Appends the reply, or returns false if `request` is another kind of inquiry. A node that is not running passes NULL for
 * `tokens`, and 0 for `cluster`. */
bool statement_board_answer(struct statement_board *board, struct tokens *tokens, uint64_t cluster,
                            struct slice request, struct buf *reply);

/* --- asking --- */

/* Returns what a node needs to send inquiries. It borrows from `s`. */
struct inquiries_params node_inquiry_params(const struct node_settings *s, struct uv_loop_s *loop);

enum { MEMBER_POLL_CALLS_MAX = 3 * MEMBERS_MAX };

/* One request to each of several addresses. Zero it, and set the first two fields. */
struct member_poll {
    uint8_t node; /* of the asking node */
    bool needs_choices;
    unsigned count, open_calls;
    struct member_call {
        struct member_poll *poll;
        char *address;
        struct statement *statement; /* NULL without a valid reply */
        struct buf offer;            /* of a running node, for tokens_check() */
    } calls[MEMBER_POLL_CALLS_MAX];
};

/* Adds an address unless the poll has it, and returns its call. Returns NULL if `address` is NULL or empty. */
const struct member_call *member_poll_add(struct member_poll *poll, const char *address);
/* Sends the requests. The poll is complete when `open_calls` is 0. */
void member_poll_start(struct member_poll *poll, struct inquiries *inquiries);
/* Sends the requests on an event loop of its own, and waits for them. Not for a shard's thread. */
void member_poll_run(struct member_poll *poll, const struct node_settings *settings);
/* Frees the calls of a complete poll, which can then be used again. */
void member_poll_clear(struct member_poll *poll);

#endif
