#include "node/runtime/shard/copied_data.h"

#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/hash.h"
#include "node/runtime/engine/token_file.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/sys/socket.h"

enum { CONTACTS_MAX = MEMBERS_MAX + 2, MARK_AGAIN_MS = 1000 };

/* Collects the addresses in cluster.peers and cluster.join that can belong to other nodes, and returns their number. */
static unsigned list_contacts(const struct node_settings *s, const char *contacts[static CONTACTS_MAX])
{
    unsigned count = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (s->peers[node]) contacts[count++] = s->peers[node];
    if (count == 1) count = 0; /* The only founder is this node. */
    for (unsigned i = 0; i < 2; i++)
        if (s->join[i] && strcmp(s->join[i], s->cluster_address) != 0) contacts[count++] = s->join[i];
    return count;
}

/* --- data that has moved to other servers --- */

/* Returns the members that have a stored address, or none if the configuration has one of these addresses too. */
static uint64_t members_elsewhere(const struct node_settings *s, const char *const *contacts, unsigned count)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    uint64_t members = 0;
    bool is_configured = false;
    member_files_read_roster(s, roster, NULL);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (*roster->of[node].address) members |= UINT64_C(1) << node;
        for (unsigned i = 0; i < count; i++) is_configured |= !strcmp(contacts[i], roster->of[node].address);
    }
    mem_free(roster);
    return is_configured ? 0 : members;
}

/* An unchanged configuration proves nothing, because it may name only servers that were replaced long ago. */
static void notice_move(const struct node_settings *s)
{
    const char *contacts[CONTACTS_MAX];
    unsigned count = list_contacts(s, contacts);
    struct token_location now = {.own = hash_slice(slice_str(s->cluster_address))};
    for (unsigned i = 0; i < count; i++) now.peers += hash_slice(slice_str(contacts[i]));
    struct token_location before = tokens_swap_location(s->tokens, now);
    if (now.peers == before.peers || (!before.own && s->join[0])) return;
    bool may_have_moved = now.own != before.own || socket_address_is_wildcard(s->cluster_address);
    uint64_t members = count && may_have_moved ? members_elsewhere(s, contacts, count) : 0;
    tokens_leave_behind(s->tokens, members);
    if (members)
        logger_printf(s->logger, LOG_INFO, -1,
                      "node stored_addresses_ignored action=\"the configuration has none of the members' stored "
                      "addresses, so this node looks for them only at the configured ones\"");
}

int copied_data_open(struct node_settings *s, struct err *err)
{
    uint64_t seed = 0;
    CHECK(getrandom(&seed, sizeof seed, 0) == sizeof seed);
    s->tokens = tokens_create(slice_of(s->data_id, sizeof s->data_id), seed);
    int code = token_file_load(s->tokens, fs_posix(), s->data_dir, err);
    if (!code && s->cluster_listen) notice_move(s);
    return code;
}

/* --- older copies --- */

static void marker_path(const struct node_settings *s, char path[static LAYOUT_PATH_MAX])
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/outdated", s->data_dir);
}

int copied_data_check(const struct node_settings *s, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    marker_path(s, path);
    if (access(path, F_OK) != 0) return 0;
    return (int)err_set(err, ERR_REFUSED,
                        "%s is an older copy or a clone of a member's data, and may lack confirmed messages; see "
                        "docs/operate/copied-disks.md",
                        s->data_dir);
}

void copied_data_seal(const struct node_settings *s)
{
    struct err ignored;
    struct layout_change data = {fs_posix(), s->data_dir, s->placement.group_count, s->log_file_size};
    struct tokens *t = tokens_create(slice_of(s->data_id, sizeof s->data_id), 0);
    if (!token_file_load(t, fs_posix(), s->data_dir, &ignored))
        token_file_seal(t, &data, &(struct layout){s->shard_count, s->side}, &ignored);
    tokens_destroy(t);
}

int copied_data_force(const struct node_settings *s, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct tokens *t = tokens_create(slice_of(s->data_id, sizeof s->data_id), 0);
    marker_path(s, path);
    int code = token_file_load(t, fs_posix(), s->data_dir, err);
    if (code == ERR_CORRUPT) {
        tokens_destroy(t);
        t = tokens_create(slice_of(s->data_id, sizeof s->data_id), 0);
        code = 0;
    }
    if (!code && fs_exists(fs_posix(), path)) code = fs_posix()->unlink(fs_posix(), path, err);
    tokens_overrule_peers(t);
    if (!code) code = token_file_save(t, fs_posix(), s->data_dir, err);
    tokens_destroy(t);
    return code;
}

/* The engines ignore their peers already. The marker keeps the next start from trying a peer that knows less. */
void copied_data_turn(struct shard *s)
{
    char path[LAYOUT_PATH_MAX];
    if (!tokens_are_outdated(s->settings->tokens) || shard_now_ms(s) < s->mark_outdated_at_ms) return;
    s->mark_outdated_at_ms = shard_now_ms(s) + MARK_AGAIN_MS;
    marker_path(s->settings, path);
    if (fs_write_file(fs_posix(), path, slice_str(""), NULL)) return;
    s->mark_outdated_at_ms = UINT64_MAX;
    node_request_restart(s->node, &(struct node_restart){.mode = NODE_START_NORMAL});
}

/* --- data of a single node --- */

void copied_data_find_single_node(struct shard *s)
{
    const char *contacts[CONTACTS_MAX];
    struct group *meta = engine_group(node_shard(s->node, 0)->engine, 0);
    struct group_status status;
    if (!meta || !list_contacts(s->settings, contacts)) return;
    group_status(meta, &status);
    s->started_alone = status.leader == s->settings->node; /* Only a sole voter leads before any election. */
    if (s->id == 0 && copied_data_is_single_node(s))
        logger_printf(s->settings->logger, LOG_ERROR, -1, "node single_node_data action=\"%s\"", SINGLE_NODE_REFUSAL);
}

/* A cluster that has shrunk to one node remembers its former members, and may keep its configuration. */
bool copied_data_is_single_node(const struct shard *s)
{
    for (unsigned node = 1; s->started_alone && node < MEMBERS_MAX; node++) {
        const struct roster_entry *other = &s->roster.of[node];
        if (node != s->settings->node && (other->removed || roster_has_data_id(other))) return false;
    }
    return s->started_alone;
}
