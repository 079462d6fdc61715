// room: node_runtime_engine
/* The scrubber's saved position and the messages of a state comparison: what decodes is encoded to the same. */
#include "base/mem.h"
#include "node/runtime/engine/scrub_record.h"
#include "replication/group/compare.h"

static void try_record(const uint8_t *data, size_t size)
{
    struct scrub_record record, again;
    struct buf b = {0};
    char *text = mem_zalloc(size + 1);
    if (size) memcpy(text, data, size);
    if (scrub_record_decode(text, &record)) {
        scrub_record_encode(&record, &b);
        buf_put_u8(&b, 0);
        CHECK(scrub_record_decode((const char *)b.data, &again));
        CHECK(memcmp(&record, &again, sizeof record) == 0);
    }
    buf_close(&b);
    mem_free(text);
}

static void try_message(struct slice bytes)
{
    struct compare_message m;
    struct buf b = {0};
    if (!compare_message_decode(bytes, &m)) return;
    compare_message_encode(&m, &b);
    CHECK(slice_equal(buf_slice(&b), bytes));
    buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    try_record(data, size);
    try_message(slice_of(data, size));
    return 0;
}
