/* The bytes of marks and of the file `tokens` (docs/internals/formats/tokens.md). */
#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "replication/link/tokens_internal.h"

enum { VERSION = 1, CHECKSUM_SIZE = 8 };
enum { HAS_RESUMED = 1, IS_ROLLED_BACK = 2 };

void token_mark_put(struct buf *bytes, const struct token_mark *mark)
{
    CHECK(mark->shard_count <= LINK_SHARDS_MAX);
    buf_put_le32(bytes, mark->number);
    if (!mark->number) return;
    buf_put_le64(bytes, mark->holder);
    buf_put_le64(bytes, mark->value);
    buf_put_u8(bytes, mark->shard_count);
    for (unsigned shard = 0; shard < mark->shard_count; shard++) buf_put_le64(bytes, mark->positions[shard]);
}

void token_mark_read(struct reader *r, struct token_mark *mark)
{
    *mark = (struct token_mark){.number = reader_le32(r)};
    if (!mark->number) return;
    mark->holder = reader_le64(r);
    mark->value = reader_le64(r);
    uint8_t shard_count = reader_u8(r);
    if (shard_count > LINK_SHARDS_MAX) reader_fail(r);
    else mark->shard_count = shard_count;
    for (unsigned shard = 0; shard < mark->shard_count; shard++) mark->positions[shard] = reader_le64(r);
}

void tokens_encode(const struct tokens *t, struct buf *bytes)
{
    size_t start = bytes->size;
    CHECK(t->count <= TOKENS_KEPT);
    buf_put_u8(bytes, VERSION);
    buf_put_u8(bytes, t->is_open);
    buf_put_u8(bytes, t->shard_count);
    buf_put_u8(bytes, t->side);
    buf_put_le64(bytes, t->location.own);
    buf_put_le64(bytes, t->location.peers);
    buf_put_le64(bytes, t->recovery);
    buf_put_le64(bytes, t->overruled);
    buf_put_varint(bytes, t->count);
    for (size_t i = 0; i < t->count; i++) token_mark_put(bytes, &t->list[i]);
    for (unsigned node = 1; node < LINK_NODES_MAX; node++) {
        token_mark_put(bytes, &t->peers[node].seen);
        token_mark_put(bytes, &t->peers[node].heard);
    }
    uint8_t flags = (t->has_resumed ? HAS_RESUMED : 0) | (t->phase == CLUSTER_ROLLED_BACK ? IS_ROLLED_BACK : 0);
    size_t redundant_size = sizeof t->redundant;
    while (redundant_size && !t->redundant[redundant_size - 1]) redundant_size--;
    if (flags || redundant_size) {
        buf_put_u8(bytes, flags);
        buf_put_counted(bytes, slice_of(t->redundant, redundant_size));
    }
    buf_put_le64(bytes, hash_slice(slice_of(bytes->data + start, bytes->size - start)));
}

static bool read_list(struct tokens *t, struct reader *r)
{
    uint64_t count = reader_varint(r);
    if (count > TOKENS_KEPT) return false;
    t->list = mem_grow(t->list, &t->capacity, count + 1, sizeof *t->list);
    for (t->count = 0; t->count < count; t->count++) {
        struct token_mark *token = &t->list[t->count];
        token_mark_read(r, token);
        if (!token->number || token->number != t->list[0].number + t->count) return false;
    }
    return count ? t->list[0].number <= INT32_MAX : !t->is_open; /* The next numbers must not overflow. */
}

static void read_resumption(struct tokens *t, struct reader *r)
{
    CHECK(r->at);
    uint8_t flags = reader_u8(r);
    t->has_resumed = flags & HAS_RESUMED;
    if (flags & IS_ROLLED_BACK) t->phase = CLUSTER_ROLLED_BACK;
    struct slice redundant = reader_left(r) ? reader_counted(r) : (struct slice){0};
    if (redundant.size > sizeof t->redundant) reader_fail(r);
    else if (redundant.size) memcpy(t->redundant, redundant.data, redundant.size);
}

bool tokens_load(struct tokens *t, struct slice bytes)
{
    CHECK(t->stage == TOKEN_NONE);
    if (bytes.size < CHECKSUM_SIZE) return false;
    struct slice content = slice_of(bytes.data, bytes.size - CHECKSUM_SIZE);
    struct reader checksum = reader_of(slice_of(bytes.data + content.size, CHECKSUM_SIZE));
    struct reader r = reader_of(content);
    if (reader_le64(&checksum) != hash_slice(content) || reader_u8(&r) != VERSION) return false;
    t->is_open = reader_u8(&r);
    t->shard_count = reader_u8(&r);
    t->side = reader_u8(&r);
    t->location.own = reader_le64(&r);
    t->location.peers = reader_le64(&r);
    t->recovery = reader_le64(&r);
    t->overruled = reader_le64(&r);
    if (!read_list(t, &r)) return false;
    for (unsigned node = 1; node < LINK_NODES_MAX; node++) {
        token_mark_read(&r, &t->peers[node].seen);
        token_mark_read(&r, &t->peers[node].heard);
    }
    if (!r.failed && reader_left(&r)) read_resumption(t, &r);
    return !r.failed;
}

bool tokens_are_intact(struct slice bytes)
{
    struct tokens *t = tokens_create(slice_str(""), 0);
    bool is_intact = tokens_load(t, bytes);
    tokens_destroy(t);
    return is_intact;
}
