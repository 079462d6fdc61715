/* Runs a shipped node (node/runtime/shard) in the calling thread. The clock, the random numbers, the disk and the helper
 * threads are simulated, and the node reads the size of the heap where it would read its resident memory. Its clients
 * have pairs of local sockets.
 *
 * These stand-ins belong to the process, so a process has one node, and never closes it. */
#ifndef WARREN_TESTS_SIM_MEMORY_SANDBOX_H
#define WARREN_TESTS_SIM_MEMORY_SANDBOX_H

#include "node/runtime/shard/shard.h"

struct sandbox_params {
    uint64_t seed;
    unsigned shards;
    uint64_t watermark_bytes;
    bool prints_log;
};

/* Returns when the node serves clients. */
void sandbox_open(const struct sandbox_params *params);
/* Advances the clock, and gives each shard and each helper thread a turn. Returns true if a helper thread has work.
 * The caller has allocated `foreign_bytes`, which do not count as the node's memory. */
bool sandbox_step(unsigned ms, uint64_t foreign_bytes);
uint64_t sandbox_now_ms(void);
/* Returns the client's end of a new connection. It does not block, and the caller closes it. */
int sandbox_connect(enum shard_speaks speaks);

/* Returns the memory that the node believes it has. */
uint64_t sandbox_total_bytes(void);
/* Returns the bytes that the node had allocated after the last step. */
uint64_t sandbox_heap_bytes(void);
bool sandbox_has_alarm(enum alarm alarm);

/* Returns the size of all temporary files. */
uint64_t sandbox_temporary_bytes(void);
/* Flips a bit in each temporary file. */
void sandbox_damage_temporary_files(void);
/* Makes the disk so small that only the temporary files keep it below its limit of free space. */
void sandbox_shrink_disk(void);
void sandbox_restore_disk(void);

#endif
