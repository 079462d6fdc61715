/* --bug: faults of the product that are played by its disk and its links, so that the shipped code has no branch for them. */
#include "base/hash.h"
#include "replication/log/log_internal.h"
#include "tests/sim/sim.h"

static bool has_record(struct slice bytes, uint8_t kind)
{
    struct record r;
    struct slice payload;
    for (size_t at = 0; at < bytes.size && record_read(slice_of(bytes.data + at, bytes.size - at), &r, &payload);
         at += record_span(r.size))
        if (r.kind == kind) return true;
    return false;
}

static bool has_entry(struct slice bytes)
{
    return has_record(bytes, RECORD_ENTRY);
}

static bool has_vote(struct slice bytes)
{
    return has_record(bytes, RECORD_VOTE);
}

/* To others it is the same whether a node speaks before its sync, or its sync ends before the bytes are there. */
void planted_in_disk(struct sim_node *n)
{
    const struct sim_bugs *bugs = &n->w->options.bugs;
    if (bugs->trust_cache) disk_ignore_repeats(n->disk);
    disk_skip_syncs(n->disk, bugs->skip_sync);
    disk_sync_late(n->disk, bugs->confirm_before_sync ? has_entry : bugs->send_before_vote ? has_vote : NULL);
}

/* A chunk is known by its port and the number before its first command. */
bool planted_skips(struct sim_shard *s, uint8_t type, struct slice head, const struct part *parts, uint32_t part_count)
{
    struct chunk chunk;
    if (!s->node->w->options.bugs.skip_resend || type != MAIL_FRAME || head.data[1] != MAIL_CHUNK) return false;
    CHECK(part_count == 1 && chunk_decode(part_slice(parts[0]), &chunk));
    uint64_t name = hash_bytes(&chunk.previous, sizeof chunk.previous, chunk.port), *sent = &s->sent_chunks[name % SIM_SENT_CHUNKS];
    bool again = *sent == name;
    *sent = name;
    return again;
}
