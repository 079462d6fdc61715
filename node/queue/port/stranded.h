/* Moves the chunks that wait for an unavailable Raft group to the shard's pool (node/queue/client/output_pool.h), and so to
 * temporary files, when others need their memory. Nothing is dropped, and flow control still counts them.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_STRANDED_H
#define WARREN_NODE_QUEUE_PORT_STRANDED_H

#include <stdbool.h>

struct broker;
struct port;
struct sent_chunk;

/* Counts a new chunk as input in the memory account if it could move to a file. A crowd of publishers then waits for
 * memory, even if each of them sends one message and leaves. */
void stranded_charge(struct port *p, struct sent_chunk *chunk);
/* It may be repeated. */
void stranded_end_charge(struct port *p, struct sent_chunk *chunk);

/* Call it at each tick. If a file was unreadable, it closes that chunk's connection, and drops the commands that its
 * channel has sent to the same Raft group since. None of them has been confirmed. */
void stranded_tick(struct broker *b);

/* These need a chunk that is stranded. This one gives it its blob back, which may wait for the disk. It returns false if
 * the file is unreadable, and the chunk is lost from then on. */
bool stranded_load(struct sent_chunk *chunk);
bool stranded_is_lost(const struct sent_chunk *chunk);
/* Frees its bytes. */
void stranded_release(struct sent_chunk *chunk);

#endif
