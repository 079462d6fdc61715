#include "node/runtime/recovery/correct.h"

#include <stdio.h>

#include "base/mem.h"
#include "node/runtime/shard/member_files.h"
#include "replication/cluster/layout.h"
#include "replication/log/scan.h"
#include "replication/store/sole.h"

bool node_data_is_alone(const struct node_settings *s)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    bool has_roster = !member_files_read_roster(s, roster, NULL) && roster->cluster;
    mem_free(roster);
    return !member_files_name_peers(s) && (has_roster || (!s->join[0] && s->placement.node_count <= 1));
}

void correct_manifests(const struct node_settings *s)
{
    bool is_alone = node_data_is_alone(s);
    for (uint32_t group = 0; group < s->placement.group_count; group++) {
        char directory[LAYOUT_PATH_MAX];
        snprintf(directory, sizeof directory, "%s/groups/%u", s->data_dir, group);
        if (manifest_correct(fs_posix(), directory, is_alone) && s->logger)
            logger_printf(s->logger, LOG_WARN, -1,
                          "node file_corrected file=\"%s/manifest\" action=\"nothing was lost; check the disk\"",
                          directory);
    }
}

struct correction {
    const struct node_settings *settings;
    bool newest_file_only, has_corrected;
};

static void note_bit(void *arg, const char *path)
{
    struct correction *c = arg;
    c->has_corrected = true;
    if (c->settings->logger)
        logger_printf(c->settings->logger, LOG_WARN, -1,
                      "node file_corrected file=\"%s\" action=\"one bit had flipped; check the disk\"", path);
}

static void correct_shard(void *arg, const char *name)
{
    struct correction *c = arg;
    char directory[LAYOUT_PATH_MAX];
    if (strncmp(name, "shard-", strlen("shard-")) != 0) return;
    snprintf(directory, sizeof directory, "%s/%s/log", c->settings->data_dir, name);
    log_correct_bits(fs_posix(), directory, c->newest_file_only, note_bit, c);
}

bool correct_logs(const struct node_settings *s, bool newest_file_only)
{
    struct correction c = {.settings = s, .newest_file_only = newest_file_only};
    if (node_data_is_alone(s)) fs_posix()->list(fs_posix(), s->data_dir, correct_shard, &c, NULL);
    return c.has_corrected;
}
