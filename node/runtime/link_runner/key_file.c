#include "node/runtime/link_runner/key_file.h"

#include <limits.h>
#include <openssl/rand.h>
#include <stdio.h>

#include "base/mem.h"
#include "node/system/logger/logger.h"
#include "replication/sys/checked_file.h"

static void warn(const struct node_settings *settings, const struct err *err)
{
    logger_printf(settings->logger, LOG_WARN, -1,
                  "link key_unusable error=\"%s\" action=\"check the disk; if you remove or change a static shovel, "
                  "check that its source has no old queue\"",
                  err->text);
}

static void create(struct uri_seal *seal, const struct node_settings *settings, const char *path)
{
    uint8_t bytes[SEAL_KEY_SIZE];
    struct buf text = {0};
    struct err err;
    int has_bytes = RAND_bytes(bytes, sizeof bytes);
    CHECK(has_bytes == 1);
    for (size_t i = 0; i < sizeof bytes; i++) buf_printf(&text, "%02x", bytes[i]);
    buf_put_u8(&text, '\n');
    if (checked_file_write(fs_posix(), path, buf_slice(&text), &err)) warn(settings, &err);
    uri_seal_add_key(seal, buf_slice(&text));
    buf_close(&text);
}

void key_file_load(struct uri_seal *seal, const struct node_settings *settings, bool has_static_shovels)
{
    char path[PATH_MAX];
    struct checked_text found;
    struct err err;
    if (!settings->data_dir) return;
    snprintf(path, sizeof path, "%s/link-key", settings->data_dir);
    int code = checked_file_read(fs_posix(), path, &found, &err);
    if (!code) {
        uri_seal_add_key(seal, slice_str(found.text));
        mem_free(found.text);
    } else if (code != ERR_NOT_FOUND) {
        warn(settings, &err);
    }
    if (has_static_shovels && !seal->keys.count) create(seal, settings, path);
}
