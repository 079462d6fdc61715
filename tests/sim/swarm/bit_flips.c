/* Flips bits in the stored messages of one node. The other nodes keep intact copies, so nothing may be lost. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "replication/store/store_internal.h"
#include "tests/sim/swarm/swarm.h"

enum {
    FLIP_PERCENT = 60,     /* of the files */
    PAGE_INDEX_STEP = 8192 /* The size of a page index is a multiple of this. Damage there stops the node. */
};

static bool has_suffix(const char *path, const char *suffix)
{
    size_t size = strlen(path), suffix_size = strlen(suffix);
    return size >= suffix_size && !strcmp(path + size - suffix_size, suffix);
}

/* Returns whether `offset` lies in a record of the segment that holds a message. */
static bool is_in_message(struct disk *disk, const char *path, uint64_t offset)
{
    uint8_t *bytes;
    size_t size;
    bool found = false;
    if (fs_read_file(disk_fs(disk), path, &bytes, &size, NULL)) return false;
    for (uint64_t at = SEGMENT_HEADER_SIZE; at <= offset && at + RECORD_HEADER_SIZE <= size;) {
        struct reader header = reader_of(slice_of(bytes + at, RECORD_HEADER_SIZE));
        uint32_t record_size = reader_le32(&header);
        if (record_size > size - at - RECORD_HEADER_SIZE) break;
        struct slice content = slice_of(bytes + at + RECORD_HEADER_SIZE, record_size);
        uint32_t id = (uint32_t)strtoul(strrchr(path, '-') + 1, NULL, 16);
        if (reader_le64(&header) != record_checksum(id, (uint32_t)at + RECORD_HEADER_SIZE, content)) break;
        at += RECORD_HEADER_SIZE + record_size;
        found = at > offset && record_size % PAGE_INDEX_STEP != 0;
    }
    mem_free(bytes);
    return found;
}

static bool may_flip(struct disk *disk, const char *path, uint64_t offset)
{
    if (has_suffix(path, ".seg")) return is_in_message(disk, path, offset);
    return has_suffix(path, ".data") || (has_suffix(path, ".index") && offset >= RUN_HEAD_SIZE);
}

static bool has_three_voters(struct world *w, uint32_t group)
{
    struct group_status status;
    unsigned voters = 0;
    if (!world_leader_of(w, group, &status)) return false;
    for (uint32_t i = 0; i < status.member_count; i++) voters += status.members[i].role == GROUP_VOTER;
    return voters >= 3;
}

void bit_flips_inject(struct swarm *s, struct sim_node *n)
{
    for (uint32_t group = 1; group < s->w->placement.group_count; group++) {
        char folder[64];
        const char *path;
        if (!has_three_voters(s->w, group)) continue;
        snprintf(folder, sizeof folder, "/groups/%u/", group);
        for (size_t i = 0; (path = disk_name(n->disk, folder, i)); i++) {
            uint64_t size = disk_file_size(n->disk, path), offset = random_below(s->random, size + 1);
            if (random_percent(s->random, FLIP_PERCENT) && may_flip(n->disk, path, offset) &&
                disk_flip(n->disk, path, offset))
                world_say(s->w, "node %u: a bit of %s flips at offset %" PRIu64, n->id, path, offset);
        }
    }
}
