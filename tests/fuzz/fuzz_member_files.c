// room: node_runtime_start
/* The files `members`, `floors` and `joining`. What `members` is understood as must survive being written again. */
#include "base/check.h"
#include "base/mem.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/start/join_files.h"

enum { GROUPS = 20 };

static void check_roster(struct slice text)
{
    static struct roster found;
    static struct roster again;
    struct buf written = {0};
    if (!roster_parse(text, &found)) return;
    roster_format(&found, &written);
    CHECK(!memchr(written.data, '#', written.size)); /* checked_file_write() would abort. */
    CHECK(roster_parse(buf_slice(&written), &again));
    CHECK(found.cluster == again.cluster);
    for (unsigned node = 0; node < MEMBERS_MAX; node++) {
        const struct roster_entry *a = &found.of[node];
        const struct roster_entry *b = &again.of[node];
        CHECK(a->known == b->known && a->removed == b->removed && a->generation == b->generation);
        CHECK(!memcmp(a->data_id, b->data_id, sizeof a->data_id) && !strcmp(a->address, b->address));
    }
    buf_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct group_floor floors[GROUPS];
    struct joining joining;
    char *text = mem_zalloc(size + 1);
    if (size) memcpy(text, data, size);
    check_roster(slice_of(data, size));
    member_files_parse_floors(text, floors, GROUPS);
    if (joining_parse(text, &joining)) CHECK(strlen(joining.address) <= TOPOLOGY_NAME_MAX);
    mem_free(text);
    return 0;
}
