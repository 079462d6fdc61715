/* Wraps the fuzzers of client protocols: an input may cost only CPU time in proportion to its size, whatever counts it
 * claims. Some inputs also run with a part repeated many times, which shows work that grows faster than the input. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/buf.h"
#include "base/random.h"

enum { FIXED_US = 10000, TRIES = 3, STRETCH_ONE_IN = 256, STRETCHED_BYTES = 64 << 10, PART_MAX = 32 };

/* The build gives the fuzzer's entry point this name, and defines US_PER_BYTE and SLOWDOWN. */
int fuzz_one_input(const uint8_t *data, size_t size);

/* The fastest run counts, because page faults and other processes can only add time. */
static void check_cost(const uint8_t *data, size_t size)
{
    size_t allowed_us = SLOWDOWN * (FIXED_US + US_PER_BYTE * size), used_us = 0;
    for (int i = 0; i < TRIES; i++) {
        clock_t began = clock(); /* POSIX defines its unit as a microsecond. */
        fuzz_one_input(data, size);
        used_us = (size_t)(clock() - began);
        if (used_us <= allowed_us) return;
    }
    fprintf(stderr, "%zu bytes took %zu us of CPU time, and %zu us are allowed\n", size, used_us, allowed_us);
    abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct random r = {0};
    struct buf stretched = {0};
    check_cost(data, size);
    for (size_t i = 0; i < size; i++) r.state = random_u64(&r) + data[i];
    if (!size || random_below(&r, STRETCH_ONE_IN)) return 0;
    size_t at = random_below(&r, size), part = 1 + random_below(&r, size - at < PART_MAX ? size - at : PART_MAX);
    buf_put(&stretched, data, at);
    while (stretched.size + part + size - at <= STRETCHED_BYTES) buf_put(&stretched, data + at, part);
    buf_put(&stretched, data + at, size - at);
    check_cost(stretched.data, stretched.size);
    buf_close(&stretched);
    return 0;
}
