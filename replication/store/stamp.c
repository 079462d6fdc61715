#include "replication/store/stamp.h"

#include "base/hash.h"
#include "replication/store/store_internal.h"

enum { VERSION_PLAIN = 1, VERSION_STAMPED = 2 };
static const char magic[4] = "WSEG";

static uint32_t checksum_of(uint32_t stamp)
{
    return (uint32_t)hash_bytes(&stamp, sizeof stamp, VERSION_STAMPED);
}

void store_stamp_segments(struct store *store)
{
    store_name_identities(store);
    store->stamps_segments = true;
}

void segment_put_header(struct buf *b, uint32_t id, uint64_t identity)
{
    buf_put(b, magic, sizeof magic);
    buf_put_le32(b, identity ? VERSION_STAMPED : VERSION_PLAIN);
    buf_put_le32(b, identity ? (uint32_t)identity : id);
    buf_put_le32(b, identity ? checksum_of((uint32_t)identity) : 0);
}

int segment_check_stamp(struct fs *fs, struct file *file, const char *path, struct manifest_segment wanted,
                        struct err *err)
{
    uint8_t header[SEGMENT_HEADER_SIZE];
    size_t got = 0;
    uint64_t size = 0;
    if (fs->pread(file, header, sizeof header, 0, &got, NULL)) got = 0;
    struct reader r = reader_of(slice_of(header, got));
    reader_bytes(&r, sizeof magic);
    uint32_t version = reader_le32(&r);
    uint32_t stamp = reader_le32(&r);
    bool has_stamp = reader_le32(&r) == checksum_of(stamp) && version == VERSION_STAMPED && !r.failed;
    bool is_other = has_stamp ? wanted.identity && stamp != (uint32_t)wanted.identity
                              : !fs->size(file, &size, NULL) && size > wanted.size;
    if (!is_other) return 0;
    return (int)err_set(err, ERR_CORRUPT,
                        "%s is another segment than the one that the manifest names; put back this replica's own file",
                        path);
}
