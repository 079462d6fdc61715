#include "node/runtime/shard/copied_data.h"

#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/hash.h"
#include "node/runtime/engine/token_file.h"
#include "node/runtime/shard/former_address.h"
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

static struct token_location configured_location(const struct node_settings *s)
{
    const char *contacts[CONTACTS_MAX];
    unsigned count = list_contacts(s, contacts);
    struct token_location location = {.own = hash_slice(slice_str(s->cluster_address))};
    for (unsigned i = 0; i < count; i++) location.peers += hash_slice(slice_str(contacts[i]));
    return location;
}

static bool is_configured(const struct node_settings *s, const char *address)
{
    const char *contacts[CONTACTS_MAX];
    for (unsigned i = list_contacts(s, contacts); i--;)
        if (!strcmp(contacts[i], address)) return true;
    return false;
}

static bool has_run(const struct node_settings *s)
{
    char path[LAYOUT_PATH_MAX];
    snprintf(path, sizeof path, "%s/groups", s->data_dir);
    return fs_exists(fs_posix(), path);
}

/* If the data has moved since it was at `before`, marks all members as moved and returns true. An unchanged configuration
 * proves nothing, because it may name only servers that were replaced long ago. */
static bool forget_addresses(const struct node_settings *s, struct token_location before, struct roster *roster)
{
    struct token_location now = configured_location(s);
    bool has_marked = false;
    if (!now.peers || now.peers == before.peers || (!before.own && !has_run(s))) return false;
    if (now.own == before.own && !socket_address_is_wildcard(s->cluster_address)) return false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (is_configured(s, roster->of[node].address)) return false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        struct roster_entry *member = &roster->of[node];
        /* The topology can have an address that the roster still lacks. */
        if (!member->known || member->removed || (!before.own && !*member->address)) continue;
        has_marked = true;
        roster_mark_moved(member);
    }
    return has_marked;
}

/* If the roster cannot record a move, the old location stays, so that copied_data_read_roster() notices the move again. */
void copied_data_record_location(const struct node_settings *s, const struct engine *engine)
{
    struct token_location before = tokens_location(s->tokens);
    struct roster *roster = mem_alloc(sizeof *roster);
    bool is_recorded = !member_files_read_roster(s, roster, NULL);
    if (forget_addresses(s, before, roster) &&
        (before.own || !former_address_is_local(engine, s->node, s->cluster_listen))) {
        logger_printf(s->logger, LOG_INFO, -1,
                      "node stored_addresses_ignored action=\"the configuration has none of the members' stored "
                      "addresses, so this node looks for them only at the configured ones. If it finds none, put "
                      "their current addresses in cluster.peers or cluster.join, and restart it\"");
        is_recorded = roster->cluster && !member_files_write_roster(s, roster, NULL);
    }
    if (is_recorded) tokens_set_location(s->tokens, configured_location(s));
    mem_free(roster);
}

static struct tokens *create_tokens(const struct node_settings *s)
{
    uint64_t seed = 0;
    CHECK(getrandom(&seed, sizeof seed, 0) == sizeof seed);
    return tokens_create(slice_of(s->data_id, sizeof s->data_id), seed);
}

int copied_data_open(struct node_settings *s, struct err *err)
{
    s->tokens = create_tokens(s);
    int code = token_file_load(s->tokens, fs_posix(), s->data_dir, err);
    /* A new member has just received its roster. Once its engine has opened, it would look like older data. */
    if (!code && s->cluster_listen && !tokens_location(s->tokens).own && !has_run(s))
        tokens_set_location(s->tokens, configured_location(s));
    return code;
}

static struct token_location stored_location(const struct node_settings *s)
{
    if (s->tokens) return tokens_location(s->tokens);
    struct tokens *t = create_tokens(s);
    token_file_load(t, fs_posix(), s->data_dir, NULL); /* After a failure, the location is unknown. */
    struct token_location location = tokens_location(t);
    tokens_destroy(t);
    return location;
}

int copied_data_read_roster(const struct node_settings *s, struct roster *roster, struct err *err)
{
    int code = member_files_read_roster(s, roster, err);
    if (s->cluster_listen) forget_addresses(s, stored_location(s), roster);
    return code;
}

static bool lacks_address(const struct shard *s, uint8_t node)
{
    return link_has_peer(s->links, node) && !*link_peer_address(s->links, node);
}

bool copied_data_finds_no_member(const struct shard *s)
{
    bool has_ignored = false;
    for (unsigned node = 1; s->links && node < MEMBERS_MAX; node++) {
        const struct roster_entry *member = &s->roster.of[node];
        if (link_up(s->links, node)) return false;
        has_ignored |= node != s->settings->node && member->has_moved && !member->removed && !*member->address;
    }
    return has_ignored;
}

void copied_data_ask_for_address(struct shard *s, uint8_t node)
{
    for (unsigned peer = 1; lacks_address(s, node) && peer < MEMBERS_MAX; peer++)
        if (link_up(s->links, peer)) link_send(s->links, peer, LINK_FRAME_ADDRESS, slice_of(&node, 1), NULL, 0);
}

void copied_data_address_frame(struct shard *s, uint8_t peer, struct slice frame)
{
    char text[1 + LINK_NAME_MAX + 1] = "";
    if (!frame.size || frame.size >= sizeof text) return;
    uint8_t node = frame.data[0];
    memcpy(text, frame.data, frame.size);
    if (frame.size > 1 && lacks_address(s, node)) {
        link_add_peer(s->links, node, text + 1);
    } else if (frame.size == 1 && link_up(s->links, node) && !lacks_address(s, node)) {
        snprintf(text + 1, sizeof text - 1, "%s", link_peer_address(s->links, node));
        link_send(s->links, peer, LINK_FRAME_ADDRESS, slice_str(text), NULL, 0);
    }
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
                        "docs/reference/nodes.md",
                        s->data_dir);
}

void copied_data_seal(const struct node_settings *s)
{
    struct err ignored;
    struct layout_change data = {fs_posix(), s->data_dir, s->placement.group_count, s->log_file_size};
    struct tokens *t = create_tokens(s);
    if (!token_file_load(t, fs_posix(), s->data_dir, &ignored))
        token_file_seal(t, &data, &(struct layout){s->shard_count, s->side}, &ignored);
    tokens_destroy(t);
}

int copied_data_force(const struct node_settings *s, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct tokens *t = create_tokens(s);
    marker_path(s, path);
    int code = token_file_load(t, fs_posix(), s->data_dir, err);
    if (code == ERR_CORRUPT) {
        tokens_destroy(t);
        t = create_tokens(s);
        code = 0;
    }
    if (!code && fs_exists(fs_posix(), path)) code = fs_posix()->unlink(fs_posix(), path, err);
    tokens_overrule_peers(t);
    if (!code) code = token_file_save(t, fs_posix(), s->data_dir, err);
    tokens_destroy(t);
    return code;
}

void copied_data_note_members(struct shard *s)
{
    uint64_t members = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (node != s->settings->node && s->roster.of[node].known && !s->roster.of[node].removed)
            members |= UINT64_C(1) << node;
    tokens_set_members(s->settings->tokens, members);
}

bool copied_data_restart_outdated(struct node *node)
{
    char path[LAYOUT_PATH_MAX];
    marker_path(node_settings(node), path);
    if (fs_write_file(fs_posix(), path, slice_str(""), NULL)) return false;
    node_request_restart(node, &(struct node_restart){.mode = NODE_START_NORMAL});
    return true;
}

/* The engines ignore their peers already. The marker keeps the next start from trying a peer that knows less. */
void copied_data_turn(struct shard *s)
{
    if (!tokens_are_outdated(s->settings->tokens) || shard_now_ms(s) < s->mark_outdated_at_ms) return;
    s->mark_outdated_at_ms = copied_data_restart_outdated(s->node) ? UINT64_MAX : shard_now_ms(s) + MARK_AGAIN_MS;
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
