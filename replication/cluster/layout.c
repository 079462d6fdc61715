#include "replication/cluster/layout.h"

#include <stdio.h>

#include "base/mem.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"
#include "replication/sys/checked_file.h"

static const char *end_of(uint8_t side)
{
    return side == LAYOUT_B ? ".b" : "";
}

void layout_path(char path[static LAYOUT_PATH_MAX], const char *data_dir, uint8_t side, uint16_t shard, const char *name)
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/shard-%u%s%s%s", data_dir, shard, end_of(side), *name ? "/" : "", name);
}

void layout_reached_path(char path[static LAYOUT_PATH_MAX], const char *data_dir, uint8_t side, uint16_t shard)
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/reached-%u%s", data_dir, shard, end_of(side));
}

static void file_path(char path[static LAYOUT_PATH_MAX], const char *data_dir)
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/shards", data_dir);
}

int layout_read(struct fs *fs, const char *data_dir, struct layout *layout, struct err *err)
{
    char path[LAYOUT_PATH_MAX], side = 0;
    struct checked_text found;
    unsigned shards = 0;
    file_path(path, data_dir);
    int code = checked_file_read(fs, path, &found, err);
    if (code && code != ERR_CORRUPT) return code;
    bool parsed = !code && sscanf(found.text, "warren shards %u side %c", &shards, &side) == 2;
    if (!code) mem_free(found.text);
    if (!parsed || !shards || shards > LAYOUT_SHARDS_MAX || (side != 'a' && side != 'b'))
        return (int)err_set(err, ERR_CORRUPT,
                            "%s is damaged. It records which write-ahead logs are in use. Replace its contents with "
                            "\"warren shards N side a\" if N directories shard-S contain files, or with \"... side b\" "
                            "if N directories shard-S.b do. The next start verifies this against the logs",
                            path);
    *layout = (struct layout){(uint16_t)shards, side == 'b' ? LAYOUT_B : LAYOUT_A};
    return 0;
}

int layout_write(struct fs *fs, const char *data_dir, const struct layout *layout, struct err *err)
{
    char path[LAYOUT_PATH_MAX], text[64];
    file_path(path, data_dir);
    int size = snprintf(text, sizeof text, "warren shards %u side %c\n", layout->shards, layout->side == LAYOUT_B ? 'b' : 'a');
    return checked_file_write(fs, path, slice_of(text, (size_t)size), err);
}

int layout_create_reached(struct fs *fs, const char *data_dir, const struct layout *layout, struct err *err)
{
    int code = 0;
    for (uint16_t shard = 0; shard < layout->shards && !code; shard++) {
        char path[LAYOUT_PATH_MAX];
        layout_reached_path(path, data_dir, layout->side, shard);
        code = reached_create(fs, path, err);
    }
    return code;
}

/* Empty folders stay: they say nothing. What cannot be removed is left for the next start. */
static void clean_shard(struct fs *fs, const char *data_dir, uint8_t side, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, data_dir, side, shard, "log");
    replica_remove_files(fs, path, NULL);
    layout_path(path, data_dir, side, shard, "replicas");
    fs->unlink(fs, path, NULL);
    /* If a power cut brought the list back after this side is in use again, with fewer shards, the node would not start. */
    layout_path(path, data_dir, side, shard, "");
    fs->sync_dir(fs, path, NULL);
    layout_reached_path(path, data_dir, side, shard);
    fs->unlink(fs, path, NULL);
}

void layout_clean(struct fs *fs, const char *data_dir, const struct layout *layout)
{
    for (unsigned shard = 0; shard < LAYOUT_SHARDS_MAX; shard++)
        clean_shard(fs, data_dir, layout_other_side(layout), (uint16_t)shard);
}
