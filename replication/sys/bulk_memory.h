/* Memory for a large message that is gathered beside small ones. A large block usually has pages of 2 MiB, and in a virtual
 * machine the first write to one of them can stop the thread for milliseconds. Pages of 4 KiB spread that time evenly, but take as
 * long to give back. So such a blob has one more reference here, and when that is the last, its pages go a step each millisecond.
 *
 * Thread:   its shard; others may hold references to the blobs.
 * Lifetime: all zero but the foreground .. bulk_memory_close(). */
#ifndef WARREN_REPLICATION_SYS_BULK_MEMORY_H
#define WARREN_REPLICATION_SYS_BULK_MEMORY_H

#include "base/blob.h"
#include "replication/sys/throttle.h"

enum { BULK_MEMORY_STEP = 2 << 20 /* bytes: 2 GB a second, more than throttled messages bring */ };

struct bulk_memory {
    const struct foreground *foreground; /* may be NULL */
    struct blob **kept;
    size_t count, capacity;
    struct blob *going; /* its size is what is left of it; NULL: none */
    uint64_t step_ms;   /* of the last step */
};

/* As blob_create(). Nothing else happens to a blob that is small, while no small messages come, or when `m` is NULL. */
struct blob *bulk_memory_take(struct bulk_memory *m, size_t size);
void bulk_memory_turn(struct bulk_memory *m, uint64_t now_ms);
uint64_t bulk_memory_deadline_ms(const struct bulk_memory *m); /* UINT64_MAX: any later turn will do */
void bulk_memory_close(struct bulk_memory *m);                 /* who holds a blob keeps it */

#endif
