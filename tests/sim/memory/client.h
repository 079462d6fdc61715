/* A client that sends a script (protocols.h) through a socket, and parses nothing. It only notes when its bytes have moved,
 * and looks in what it reads for the numbers that the bodies consist of. */
#ifndef WARREN_TESTS_SIM_MEMORY_CLIENT_H
#define WARREN_TESTS_SIM_MEMORY_CLIENT_H

#include "tests/sim/memory/protocols.h"

/* A kind of greed. */
struct behaviour {
    const char *name;
    enum script script;
    bool reads;
};

/* Bodies are consecutive 64-bit numbers, called words, so that a reader can follow them through any framing. */
struct words {
    uint64_t first, count;
};

/* The owner sets the members up to `awaited`. */
struct client {
    const struct protocol *protocol;
    const struct behaviour *behaviour; /* NULL: The owner appends to `unsent`. */
    char name[sizeof "client-4294967295"];
    unsigned variant;
    size_t piece_bytes;
    unsigned piece_count;
    bool reads;
    struct words expected;
    struct slice awaited;

    bool is_connected;
    int fd;
    struct buf unsent;
    size_t sent_bytes; /* of `unsent` */
    unsigned pieces;   /* that it has put into `unsent` */
    uint64_t received_words, last_bytes, bytes_since_word;
    uint64_t connected_ms, progress_ms; /* It last sent or received something then. */
    bool has_awaited;                   /* One read contained these bytes. */
    bool was_refused;                   /* It has read an error about memory. */
    bool was_closed;                    /* by the node */
};

void words_put(struct buf *out, struct words words);

/* Starts again on a new connection. */
void client_connect(struct client *c);
/* Does nothing without a connection. */
void client_disconnect(struct client *c);
/* Sends and receives once. Returns the number of bytes that have moved. */
size_t client_exchange(struct client *c);
/* Returns true until the socket has taken the whole script. */
bool client_has_unsent(const struct client *c);
bool client_has_all_words(const struct client *c);

#endif
