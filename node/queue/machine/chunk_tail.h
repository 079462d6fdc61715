/* Finishes a chunk whose last bytes are too many to pass through its writer. Pure. */
#ifndef WARREN_NODE_QUEUE_MACHINE_CHUNK_TAIL_H
#define WARREN_NODE_QUEUE_MACHINE_CHUNK_TAIL_H

#include "node/queue/machine/command.h"

/* Like chunk_writer_finish(), but appends `tail`, which is the rest of the last command. */
struct blob *chunk_writer_finish_with(struct chunk_writer *w, uint64_t received, struct slice tail);

#endif
