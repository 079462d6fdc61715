/* The server's side of the four messages of a SCRAM login (RFC 5802, section 7), without channel binding.
 *
 * Pure; any thread. An exchange begins zeroed, copies what it keeps, and ends with scram_exchange_close(). A function
 * that reads a message may be called again with the same message. */
#ifndef WARREN_NODE_AUTH_SCRAM_EXCHANGE_H
#define WARREN_NODE_AUTH_SCRAM_EXCHANGE_H

#include "node/access/auth/scram.h"

enum { SCRAM_MESSAGE_SIZE_MAX = 4096, SCRAM_RANDOM_SIZE = 24 };

struct scram_exchange {
    struct buf user;                /* The name without its escapes. */
    struct buf binding;             /* What the final message must have as its attribute `c`. */
    struct buf nonce;               /* The client's part, and then the server's. */
    size_t client_nonce_size;       /* The size of the former. */
    struct buf transcript, proof;   /* As in struct scram_proof. */
    size_t challenged_size;         /* Of the transcript after the challenge; 0: that has not been sent. */
    struct scram_verifier verifier; /* The one that the challenge was for. */
};

/* Reads the client's first message. Returns false if it is malformed, or asks for something that is not supported. */
bool scram_exchange_read_first(struct scram_exchange *x, struct slice message);

/* Appends the server's first message to `out`. Call it once, after the client's first message. */
void scram_exchange_challenge(struct scram_exchange *x, const struct scram_verifier *verifier,
                              const uint8_t random[SCRAM_RANDOM_SIZE], struct buf *out);

/* Reads the client's final message. Returns false if it is malformed, or belongs to another exchange. `proof` borrows
 * from the exchange, and has yet to be checked. */
bool scram_exchange_read_final(struct scram_exchange *x, struct slice message, struct scram_proof *proof);

/* Appends the server's final message to `out`. Call it only if the proof fits. */
void scram_exchange_confirm(const struct scram_exchange *x, struct buf *out);

/* Frees the exchange's memory, and leaves it zeroed. */
void scram_exchange_close(struct scram_exchange *x);

#endif
