/* Who a data directory belongs to. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/mem.h"
#include "config/config.h"
#include "node/runtime/shard/agent.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/cluster/layout.h"
#include "replication/sys/checked_file.h"
#include "router/members.h"

enum { IDENTITY_TEXT_MAX = 1024, EPOCH_TEXT_MAX = 32, EPOCH_MAX = 0xffffff /* what a port's number has room for */ };

/* Versions that do not keep the epoch's copy may have started the node since it was written. A node with
 * peers adds no margin: they refuse an epoch that was used before, and a margin would hide an older copy of a disk. */
enum { EPOCH_COPY_MARGIN = 256 };

static const char witness_line[] = "node.witness = true\n";

static void path_of(const struct node_settings *s, const char *name, char *path, size_t size)
{
    snprintf(path, size, "%s/%s", s->data_dir, name);
}

/* What must never change while the data is kept. */
static size_t shape_text(const struct node_settings *s, char text[IDENTITY_TEXT_MAX])
{
    /* The role comes first, so that a version without witnesses refuses the data. */
    return (size_t)snprintf(text, IDENTITY_TEXT_MAX, "%snode.id = %u\ncluster.groups = %u\n",
                            s->witness ? witness_line : "", s->node,
                            s->placement.group_count - 1 - s->placement.spare_count);
}

/* A program of level 2 compares the third line with its configuration, and wants the same number on all nodes. "any" makes
 * it refuse: from then on the file `shards` says how many there are (replication/cluster/layout.h). */
static int write_identity(const struct node_settings *s, const char *shards, struct err *err)
{
    char path[512], text[IDENTITY_TEXT_MAX];
    size_t size = shape_text(s, text);
    size += (size_t)snprintf(text + size, sizeof text - size, "shards = %s\ndata.id = ", shards);
    for (size_t i = 0; i < sizeof s->data_id; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "%02x", s->data_id[i]);
    size += (size_t)snprintf(text + size, sizeof text - size, "\n");
    if (s->generation)
        size += (size_t)snprintf(text + size, sizeof text - size, "generation = %u\nconfigured.id = %u\n",
                                 s->generation, s->listed_as);
    path_of(s, "identity", path, sizeof path);
    return (s->identity_has_checksum ? checked_file_write : fs_write_file)(fs_posix(), path, slice_of(text, size), err);
}

static void on_name(void *arg, const char *name)
{
    if (strncmp(name, "shard-", 6) == 0 || strcmp(name, "groups") == 0) *(bool *)arg = true;
}

bool identity_is_absent(const struct node_settings *s)
{
    char path[512];
    bool used = false;
    path_of(s, "identity", path, sizeof path);
    return !fs_posix()->list(fs_posix(), s->data_dir, on_name, &used, NULL) && !used && !fs_exists(fs_posix(), path);
}

/* Epoch 0 is there before the identity: an identity without an epoch has lost it. */
static int begin_epochs(const struct node_settings *s, struct err *err)
{
    char path[512];
    uint8_t *found;
    size_t size;
    bool used = false;
    int code = fs_posix()->list(fs_posix(), s->data_dir, on_name, &used, err);
    if (code) return code;
    if (used)
        return (int)err_set(
            err, ERR_CORRUPT,
            "%s contains data, but its 'identity' file is missing, so Warren cannot tell which node the data belongs "
            "to. Restore the file, or move the data aside and join as a new node; see docs/operate/recovery.md",
            s->data_dir);
    path_of(s, "epoch", path, sizeof path);
    code = fs_read_file(fs_posix(), path, &found, &size, NULL);
    if (!code) mem_free(found);
    return code == ERR_NOT_FOUND ? identity_write_epoch(s, 0, err) : code;
}

static int write_with_checksums(struct node_settings *s, struct err *err)
{
    char shards[8];
    struct layout layout = {s->shard_count, s->side};
    int code = layout_create_reached(fs_posix(), s->data_dir, &layout, err);
    if (code) return code;
    s->identity_has_checksum = true;
    snprintf(shards, sizeof shards, "%u", s->shard_count);
    return s->shards_may_differ ? identity_free_shards(s, err) : write_identity(s, shards, err);
}

static int create(struct node_settings *s, struct err *err)
{
    int code = begin_epochs(s, err);
    if (code) return code;
    CHECK(getrandom(s->data_id, sizeof s->data_id, 0) == (ssize_t)sizeof s->data_id);
    return write_with_checksums(s, err);
}

static int look_for_agent(struct node_settings *s, bool is_new, struct err *err);

/* See config/data_markers.c. If this fails, the next start tries again or asks for `enabled`. */
static void write_markers(const struct node_settings *s)
{
    static const char *const files[] = {CONFIG_STOMP_FILE, CONFIG_MQTT_FILE, CONFIG_LDAP_FILE, CONFIG_OAUTH2_FILE};
    char path[512];
    for (size_t i = 0; i < sizeof files / sizeof *files && !s->skips_markers; i++) {
        path_of(s, files[i], path, sizeof path);
        if (!fs_exists(fs_posix(), path)) fs_write_file(fs_posix(), path, slice_str("these settings take effect\n"), NULL);
    }
}

int identity_create(struct node_settings *s, uint32_t first_epoch, struct err *err)
{
    int code = first_epoch ? identity_write_epoch(s, first_epoch, err) : begin_epochs(s, err);
    if (!code) code = look_for_agent(s, true, err);
    if (!code) write_markers(s);
    return code ? code : write_with_checksums(s, err);
}

void identity_add_checksums(struct node_settings *s)
{
    static const char *const others[] = {"shards", "formation"};
    if (!s->identity_has_checksum) write_with_checksums(s, NULL);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        char path[512];
        path_of(s, others[i], path, sizeof path);
        checked_file_upgrade(fs_posix(), path);
    }
}

int identity_free_shards(const struct node_settings *s, struct err *err)
{
    struct layout layout = {s->shard_count, s->side};
    int code = layout_write(fs_posix(), s->data_dir, &layout, err);
    return code ? code : write_identity(s, "any", err);
}

/* How many shards the data is for. */
static int take_shards(struct node_settings *s, const char *text, struct err *err)
{
    struct layout layout = {0};
    unsigned shards = 0;
    const char *at = strstr(text, "\nshards = ");
    s->shards_may_differ = at && at == strstr(at, "\nshards = any\n");
    if (s->shards_may_differ) {
        int code = layout_read(fs_posix(), s->data_dir, &layout, err);
        if (code) return code;
    } else if (at && sscanf(at, "\nshards = %u", &shards) == 1 && shards && shards <= LAYOUT_SHARDS_MAX) {
        layout.shards = (uint16_t)shards;
    } else {
        return (int)err_set(err, ERR_CORRUPT,
                            "%s/identity: the 'shards' line is missing or damaged; see docs/operate/recovery.md",
                            s->data_dir);
    }
    s->shard_count = layout.shards;
    s->side = layout.side;
    return 0;
}

static bool take_data_id(struct node_settings *s, const char *text)
{
    const char *at = strstr(text, "data.id = ");
    return at && hex_decode(slice_str(at + strlen("data.id = ")), s->data_id, sizeof s->data_id);
}

static int check_removed(const struct node_settings *s, struct err *err)
{
    char path[512];
    uint8_t *found;
    size_t size;
    path_of(s, "removed", path, sizeof path);
    int code = fs_read_settled(fs_posix(), path, &found, &size, err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    mem_free(found);
    return (int)err_set(
        err, ERR_REFUSED,
        "%s belongs to a node that was removed from its cluster. To reuse the server, start it once with "
        "--reset, which moves the old data aside; see docs/operate/recovery.md",
        s->data_dir);
}

/* Data of the release whose agent said "drain" has no such file: see agent.c. */
static int look_for_agent(struct node_settings *s, bool is_new, struct err *err)
{
    char path[512];
    uint8_t *found;
    size_t size;
    struct timespec now;
    path_of(s, "agent", path, sizeof path);
    if (!fs_read_file(fs_posix(), path, &found, &size, NULL)) {
        mem_free(found);
        return 0;
    }
    clock_gettime(CLOCK_MONOTONIC, &now);
    if (!is_new) s->agent_takes_back_until_s = now.tv_sec + AGENT_TAKES_BACK_S;
    int code = fs_write_file(fs_posix(), path, slice_str("tells drains by weight\n"), err);
    return code == ERR_NO_SPACE ? 0 : code; /* the next start writes it */
}

static unsigned long number_after(const char *text, const char *key)
{
    const char *at = strstr(text, key);
    return at ? strtoul(at + strlen(key), NULL, 10) : 0;
}

/* The stored ID counts, unless the configuration names another one than it did when the ID was stored. */
static void take_node_id(struct node_settings *s, const char *text)
{
    unsigned long node = number_after(text, "node.id = ");
    unsigned long configured = number_after(text, "\nconfigured.id = ");
    if (!node || node >= MEMBERS_MAX || configured >= MEMBERS_MAX) return;
    if (s->configured_node && s->configured_node != node && s->configured_node != configured) return;
    bool is_alone = s->placement.node_count == 1 && !s->peers[s->placement.nodes[0]];
    s->node = (uint8_t)node;
    s->generation = (uint32_t)number_after(text, "\ngeneration = ");
    s->listed_as = (uint8_t)(s->generation ? configured : node);
    if (s->generation) s->placement.node_count = 0; /* It has founded nothing. */
    else if (is_alone) s->placement.nodes[0] = s->node;
}

int identity_check(struct node_settings *s, struct err *err)
{
    char path[512], wanted[IDENTITY_TEXT_MAX], text[IDENTITY_TEXT_MAX] = {0};
    struct checked_text found;
    int code = check_removed(s, err);
    if (code) return code;
    path_of(s, "identity", path, sizeof path);
    code = checked_file_read(fs_posix(), path, &found, err);
    if (code == ERR_NOT_FOUND) {
        code = create(s, err);
        if (!code) write_markers(s);
        return code ? code : look_for_agent(s, true, err);
    }
    if (code) return code;
    snprintf(text, sizeof text, "%s", found.text);
    s->identity_has_checksum = found.has_checksum;
    mem_free(found.text);
    if (strstr(text, "node.id = ") && s->witness != (strstr(text, witness_line) != NULL))
        return (int)err_set(err, ERR_REFUSED,
                            "%s belongs to a %s, but node.witness is %s. A node cannot change its role: correct the "
                            "configuration, or see docs/operate/witness.md",
                            s->data_dir, s->witness ? "server" : "witness", s->witness ? "true" : "false");
    take_node_id(s, text);
    size_t wanted_size = shape_text(s, wanted);
    if (strncmp(text, wanted, wanted_size) != 0)
        return (int)err_set(err, ERR_REFUSED,
                            "%s belongs to another node or to a cluster with different settings. It contains\n%sbut "
                            "the configuration has\n%sUse this node's data_dir, or correct the configuration",
                            s->data_dir, text, wanted);
    if (!take_data_id(s, text))
        return (int)err_set(err, ERR_CORRUPT,
                            "%s: the 'data.id' line is missing or damaged; see docs/operate/recovery.md", path);
    code = take_shards(s, text, err);
    if (!code) write_markers(s);
    return code ? code : look_for_agent(s, false, err);
}

int identity_read_shape(struct node_settings *s, struct err *err)
{
    char path[512];
    struct checked_text found;
    path_of(s, "identity", path, sizeof path);
    int code = checked_file_read(fs_posix(), path, &found, err);
    if (code) return code;
    unsigned long groups = number_after(found.text, "\ncluster.groups = ");
    s->witness = strstr(found.text, witness_line) != NULL;
    s->placement.spare_count = PLACEMENT_SPARE_GROUPS;
    s->placement.group_count = (uint32_t)groups + 1 + PLACEMENT_SPARE_GROUPS;
    code = groups && groups < NODE_GROUPS_MAX
               ? take_shards(s, found.text, err)
               : (int)err_set(err, ERR_CORRUPT, "%s: the 'cluster.groups' line is missing or damaged", path);
    mem_free(found.text);
    return code;
}

int identity_retire(const struct node_settings *s, struct err *err)
{
    char path[512];
    path_of(s, "removed", path, sizeof path);
    return fs_write_file(fs_posix(), path, slice_str("removed from its cluster\n"), err);
}

/* The number and its checksum: docs/internals/formats/epoch.md. */
static size_t epoch_text(uint32_t epoch, char text[EPOCH_TEXT_MAX])
{
    int digits = snprintf(text, EPOCH_TEXT_MAX, "%u", epoch);
    uint32_t checksum = (uint32_t)hash_slice(slice_of(text, (size_t)digits));
    return (size_t)(digits + snprintf(text + digits, EPOCH_TEXT_MAX - (size_t)digits, " %08x\n", checksum));
}

int identity_write_epoch(const struct node_settings *s, uint32_t epoch, struct err *err)
{
    char path[512], text[EPOCH_TEXT_MAX];
    path_of(s, "epoch", path, sizeof path);
    struct slice line = slice_of(text, epoch_text(epoch, text));
    int code = fs_write_file(fs_posix(), path, line, err);
    /* A node must start on a full disk. The line lies within one sector, and never gets shorter. */
    if (code == ERR_NO_SPACE && epoch) code = fs_overwrite_file(fs_posix(), path, line, err);
    path_of(s, "epoch.copy", path, sizeof path);
    /* No copy is better than one that falls further and further behind. */
    if (!code && epoch && fs_write_file(fs_posix(), path, line, NULL)) fs_posix()->unlink(fs_posix(), path, NULL);
    return code;
}

/* As we write it; or digits and a line's end, as a person does who replaces a lost one. */
static bool read_epoch(struct slice found, uint32_t *epoch)
{
    char text[EPOCH_TEXT_MAX];
    *epoch = 0;
    size_t digits = 0;
    for (; digits < found.size && digits < 8 && found.data[digits] >= '0' && found.data[digits] <= '9'; digits++)
        *epoch = *epoch * 10 + (found.data[digits] - '0');
    if (!digits || *epoch >= EPOCH_MAX) return false;
    bool by_hand = found.size == digits + 1 && found.data[digits] == '\n';
    return by_hand || slice_equal(found, slice_of(text, epoch_text(*epoch, text)));
}

static int read_epoch_file(const char *path, uint32_t *epoch, struct err *err)
{
    uint8_t *found = NULL;
    size_t size = 0;
    int code = fs_read_file(fs_posix(), path, &found, &size, err);
    if (code) return code;
    bool sound = read_epoch(slice_of(found, size), epoch);
    mem_free(found);
    return sound ? 0 : ERR_CORRUPT;
}

int identity_take_epoch(const struct node_settings *s, uint32_t *epoch, struct err *err)
{
    char path[512], copy[512];
    path_of(s, "epoch", path, sizeof path);
    path_of(s, "epoch.copy", copy, sizeof copy);
    int code = read_epoch_file(path, epoch, err);
    if (code && !read_epoch_file(copy, epoch, NULL) && *epoch + EPOCH_COPY_MARGIN < EPOCH_MAX) {
        if (s->logger)
            logger_printf(s->logger, LOG_WARN, -1,
                          "node file_corrected file=\"%s\" action=\"it was restored from its copy; check the disk\"", path);
        if (!member_files_name_peers(s)) *epoch += EPOCH_COPY_MARGIN;
        code = 0;
    }
    if (!code) return identity_write_epoch(s, ++*epoch, err);
    if (code != ERR_NOT_FOUND && code != ERR_CORRUPT) return code;
    return (int)err_set(
        err, ERR_CORRUPT,
        "%s is %s, so this node's last epoch is unknown. Other nodes log it as `link up node=%u ... epoch=`. Write a "
        "higher number into the file, or replace the node; see docs/operate/recovery.md",
        path, code == ERR_NOT_FOUND ? "missing" : "damaged", s->node);
}

int identity_rewrite(const struct node_settings *s, bool shards_may_differ, struct err *err)
{
    char shards[8];
    snprintf(shards, sizeof shards, "%u", s->shard_count);
    return write_identity(s, shards_may_differ ? "any" : shards, err);
}

bool identity_epoch_is_intact(struct slice content)
{
    uint32_t epoch;
    return read_epoch(content, &epoch);
}
