// room: replication_link
/* The input as the file `tokens`, as an offer and as a report. Whatever a node has taken from them, it can save and load. */
#include "base/check.h"
#include "base/hash.h"
#include "replication/link/tokens.h"

static struct tokens *start(struct slice content)
{
    struct buf file = {0};
    struct tokens *t = tokens_create(slice_str("data"), 1);
    buf_put_slice(&file, content);
    buf_put_le64(&file, hash_slice(content));
    if (tokens_are_intact(buf_slice(&file))) CHECK(tokens_load(t, buf_slice(&file)));
    tokens_seal(t, 2, 0, (uint64_t[]){100, 200});
    buf_close(&file);
    return t;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice input = slice_of(data, size);
    struct tokens *t = start(input);
    struct buf bytes = {0};
    uint64_t process = 0;
    tokens_offer(t, 2, input, &bytes);
    tokens_judge(t, 2, input, true, &process);
    tokens_take_report(t, 2, input);
    tokens_report(t, 3, 1, 200, true, &bytes);
    tokens_disconnect(t, 2, process);
    bytes.size = 0;
    if (tokens_begin_save(t, &bytes)) CHECK(tokens_are_intact(buf_slice(&bytes)));
    buf_close(&bytes);
    tokens_destroy(t);
    return 0;
}
