#include "node/runtime/start/join_files.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>

#include "base/check.h"
#include "base/hex.h"
#include "base/mem.h"
#include "replication/cluster/set_aside.h"
#include "replication/sys/checked_file.h"

enum { PATH_SIZE = 1024 };

static const char owner_key[] = "owner = ";

void joining_init(struct joining *joining)
{
    *joining = (struct joining){0};
    CHECK(getrandom(joining->data_id, sizeof joining->data_id, 0) == sizeof joining->data_id);
}

bool joining_parse(const char *text, struct joining *joining)
{
    char hex[2 * MEMBER_DATA_ID_SIZE + 1] = "";
    char aside[10] = "";
    *joining = (struct joining){0};
    int fields = sscanf(text, "data.id = %32[0-9a-f] aside = %9[0-9] join = %255s", hex, aside, joining->address);
    if (fields < 2 || !hex_decode(slice_str(hex), joining->data_id, MEMBER_DATA_ID_SIZE)) return false;
    joining->aside = (unsigned)strtoul(aside, NULL, 10);
    const char *owner = strstr(text, owner_key);
    if (owner) joining->owner = strtoull(owner + strlen(owner_key), NULL, 16);
    return true;
}

int joining_read(const char *data_dir, struct joining *joining, struct err *err)
{
    char path[PATH_SIZE];
    struct checked_text found;
    snprintf(path, sizeof path, "%s/joining", data_dir);
    int code = checked_file_read(fs_posix(), path, &found, err);
    if (code) return code;
    if (!found.has_checksum || !joining_parse(found.text, joining))
        code = (int)err_set(err, ERR_CORRUPT, "%s is damaged; delete it", path);
    mem_free(found.text);
    return code;
}

int joining_write(const char *data_dir, const struct joining *joining, struct err *err)
{
    char path[PATH_SIZE];
    struct buf text = {0};
    snprintf(path, sizeof path, "%s/joining", data_dir);
    buf_printf(&text, "data.id = ");
    for (size_t i = 0; i < MEMBER_DATA_ID_SIZE; i++) buf_printf(&text, "%02x", joining->data_id[i]);
    buf_printf(&text, "\naside = %u\n", joining->aside);
    if (*joining->address) buf_printf(&text, "join = %s\n", joining->address);
    if (joining->owner) buf_printf(&text, "%s%llx\n", owner_key, (unsigned long long)joining->owner);
    int code = fs_make_folders(fs_posix(), data_dir, err);
    if (!code) code = checked_file_write(fs_posix(), path, buf_slice(&text), err);
    buf_close(&text);
    return code;
}

int grant_write(const char *data_dir, struct slice reply, struct err *err)
{
    char path[PATH_SIZE];
    struct buf text = {0};
    snprintf(path, sizeof path, "%s/grant", data_dir);
    for (size_t i = 0; i < reply.size; i++) buf_printf(&text, "%02x", reply.data[i]);
    buf_put_u8(&text, '\n');
    int code = checked_file_write(fs_posix(), path, buf_slice(&text), err);
    buf_close(&text);
    return code;
}

void grant_read(const char *data_dir, struct buf *reply)
{
    char path[PATH_SIZE];
    struct checked_text found;
    snprintf(path, sizeof path, "%s/grant", data_dir);
    if (checked_file_read(fs_posix(), path, &found, NULL)) return;
    struct slice text = slice_str(found.text);
    int byte;
    for (size_t at = 0; found.has_checksum && (byte = hex_byte(text, at)) >= 0; at += 2) buf_put_u8(reply, (uint8_t)byte);
    mem_free(found.text);
}

bool data_dir_has(const char *data_dir, const char *name)
{
    char path[PATH_SIZE];
    snprintf(path, sizeof path, "%s/%s", data_dir, name);
    return fs_exists(fs_posix(), path);
}

int data_dir_delete(const char *data_dir, const char *name, struct err *err)
{
    char path[PATH_SIZE];
    if (!data_dir_has(data_dir, name)) return 0;
    snprintf(path, sizeof path, "%s/%s", data_dir, name);
    int code = fs_posix()->unlink(fs_posix(), path, err);
    return code ? code : fs_posix()->sync_dir(fs_posix(), data_dir, err);
}

/* --- damaged-N --- */

unsigned damaged_count_recent(const char *data_dir, unsigned within_s)
{
    unsigned count = 0;
    for (unsigned number = set_aside_next_number(fs_posix(), data_dir) - 1; number; number--, count++) {
        char path[PATH_SIZE];
        struct stat status;
        snprintf(path, sizeof path, "%s/" SET_ASIDE_NODE_PREFIX "%u", data_dir, number);
        if (lstat(path, &status) || status.st_mtime + (time_t)within_s < time(NULL)) break;
    }
    return count;
}
