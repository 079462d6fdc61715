#include "node/runtime/start/small_files.h"

#include <fnmatch.h>
#include <stdio.h>

#include "base/mem.h"
#include "node/runtime/shard/identity.h"
#include "replication/link/tokens.h"
#include "replication/sys/checked_file.h"
#include "replication/sys/flipped_bit.h"

enum { PATH_SIZE = 1024 };

/* A number that an operator has written has no checksum, so it proves nothing about a candidate. */
static bool epoch_has_valid_checksum(struct slice content)
{
    return memchr(content.data, ' ', content.size) && identity_epoch_is_intact(content);
}

static const struct small_file {
    const char *pattern; /* of a name in the data directory */
    const char *suffix;  /* that leads from that name to the file */
    bool (*is_intact)(struct slice content);
    bool (*has_valid_checksum)(struct slice content);
} small_files[] = {
    {"epoch", "", identity_epoch_is_intact, epoch_has_valid_checksum},
    {"tokens", "", tokens_are_intact, tokens_are_intact},
    {"identity", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"members", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"floors", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"joining", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"link-key", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"shards", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"reached-*", "", checked_file_is_intact, checked_file_has_valid_checksum},
    {"shard-*", "/replicas", checked_file_is_intact, checked_file_has_valid_checksum},
};

static bool is_corrected(void *kind, struct slice content)
{
    return ((const struct small_file *)kind)->has_valid_checksum(content);
}

static void correct_file(const struct node_settings *s, const char *name, const struct small_file *kind)
{
    char path[PATH_SIZE];
    uint8_t *data;
    size_t size;
    snprintf(path, sizeof path, "%s/%s%s", s->data_dir, name, kind->suffix);
    if (fs_read_file(fs_posix(), path, &data, &size, NULL)) return;
    struct slice content = slice_of(data, size);
    if (!kind->is_intact(content) && flipped_bit_correct(data, size, is_corrected, (void *)kind) &&
        !fs_write_file(fs_posix(), path, content, NULL) && s->logger)
        logger_printf(s->logger, LOG_WARN, -1,
                      "node file_corrected file=\"%s\" action=\"one bit had flipped; check the disk\"", path);
    mem_free(data);
}

void small_files_correct(const struct node_settings *s)
{
    struct buf names = {0};
    fs_posix()->list(fs_posix(), s->data_dir, fs_collect_name, &names, NULL);
    for (size_t at = 0; at < names.size; at += strlen((const char *)names.data + at) + 1) {
        const char *name = (const char *)names.data + at;
        for (size_t i = 0; i < sizeof small_files / sizeof small_files[0]; i++)
            if (!fnmatch(small_files[i].pattern, name, 0)) correct_file(s, name, &small_files[i]);
    }
    buf_close(&names);
}
