#include "node/runtime/start/join.h"

#include <openssl/hmac.h>
#include <stdio.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/reader.h"
#include "node/runtime/recovery/aside_catalogue.h"
#include "node/runtime/recovery/correct.h"
#include "node/runtime/recovery/salvage.h"
#include "node/runtime/shard/copied_data.h"
#include "node/runtime/shard/identity.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/refounding.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/runtime/start/join_files.h"
#include "node/runtime/start/join_rounds.h"
#include "node/runtime/start/live_leaders.h"
#include "node/runtime/start/resume.h"
#include "node/runtime/start/small_files.h"
#include "replication/cluster/set_aside.h"
#include "replication/group/forced_term.h"
#include "replication/sys/fs.h"

enum {
    JOIN_REMOVAL_CHECK_MS = 1000, /* No further peer is asked after this time. */
    REJOINS_MAX = 3,              /* because of damage, within the following time */
    REJOINS_WITHIN_S = 24 * 3600,
    MIB = 1 << 20,
};

static const char new_cluster[] = "new-cluster";

static bool can_have_peers(const struct node_settings *s)
{
    return s->cluster_listen && s->secret_size;
}

static bool has_founders(const struct node_settings *s)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (s->peers[node]) return true;
    return false;
}

static struct admission_request request_of(const struct node_settings *s, const struct joining *joining)
{
    struct admission_request request = {
        .node = s->configured_node, .level = LEVEL_NOW, .group_count = s->placement.group_count};
    memcpy(request.data_id, joining->data_id, sizeof request.data_id);
    snprintf(request.name, sizeof request.name, "%s", s->name);
    return request;
}

/* Returns 0 if that is unknown, or if the node was removed and so belongs to no cluster. */
static uint64_t cluster_of_data(const struct node_settings *s)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    member_files_read_roster(s, roster, NULL);
    uint64_t cluster = data_dir_has(s->data_dir, "removed") ? 0 : roster->cluster;
    mem_free(roster);
    return cluster;
}

/* The order of the tags in the file does not matter. */
static uint64_t hash_of_tags(const char *tags)
{
    uint64_t sum = 0;
    while (*tags) {
        size_t size = strcspn(tags, ",");
        sum += hash_bytes(tags, size, 0);
        tags += size + (tags[size] == ',');
    }
    return sum;
}

/* Any server may be elected to create the first user. The digest is keyed, because it must not reveal the password. */
static uint32_t digest_of_seed(const struct node_settings *s)
{
    struct buf text = {0};
    uint8_t mac[EVP_MAX_MD_SIZE];
    if (s->witness || !s->secret_size || !s->user) return 0;
    buf_put_counted(&text, slice_str(s->default_vhost));
    buf_put_counted(&text, slice_str(s->user));
    if (*s->user) {
        buf_put_counted(&text, slice_str(s->password));
        buf_put_le64(&text, hash_of_tags(s->default_tags));
        for (size_t i = 0; i < AUTH_PERMISSION_COUNT; i++) buf_put_counted(&text, slice_str(s->default_permissions[i]));
    }
    CHECK(HMAC(EVP_sha256(), s->secret, (int)s->secret_size, text.data, text.size, mac, NULL));
    buf_close(&text);
    struct reader digest = reader_of(slice_of(mac, sizeof(uint32_t)));
    return reader_le32(&digest) | 1;
}

static struct applicant *create_applicant(const struct join_params *p, const struct joining *joining, bool has_run)
{
    const struct node_settings *s = p->settings;
    struct applicant_params params = {.request = request_of(s, joining),
                                      .founders = s->peers,
                                      .joins_only = s->join[0] || *joining->address,
                                      .is_new_cluster = data_dir_has(s->data_dir, new_cluster),
                                      .adopts_groups = !has_run && !data_dir_has(s->data_dir, REFOUNDING_GROUPS_FILE),
                                      .needs_all_founders = s->forbids_degraded,
                                      .cluster = has_run ? cluster_of_data(s) : 0,
                                      .own_address = s->cluster_address,
                                      .ordered_address = joining->address};
    params.request.has_run = has_run;
    params.request.is_stray = has_run && copied_data_check(s, NULL);
    params.request.replicas = (uint8_t)s->placement.replicas;
    params.request.seed = digest_of_seed(s);
    params.request.is_witness = s->witness;
    if (s->configured_node) params.founders_timeout_ms = (uint64_t)p->config->cluster_founders_timeout_ms;
    struct applicant *a = applicant_create(&params, JOIN_APPLICANT_START_MS);
    applicant_add_contact(a, joining->address, false);
    for (size_t i = 0; i < sizeof s->join / sizeof s->join[0]; i++)
        if (s->join[i]) applicant_add_contact(a, s->join[i], false);
    for (size_t i = 0; i < CONFIG_OTHER_PODS_MAX; i++) applicant_add_contact(a, p->config->other_pods[i], false);
    return a;
}

static enum join_outcome outcome_of(int code, enum join_outcome success)
{
    return code == ERR_CLOSED ? JOIN_STOP : code ? JOIN_FAILED : success;
}

static void choose_data_id(struct joining *joining)
{
    struct joining next;
    joining_init(&next);
    memcpy(joining->data_id, next.data_id, sizeof next.data_id);
}

/* Servers that were made from an image of a waiting node must not share its data ID. */
static void take_ownership(const struct node_settings *s, struct joining *joining)
{
    uint64_t owner = hash_slice(slice_str(s->name)) + hash_slice(slice_str(s->cluster_listen)) + s->configured_node;
    if (joining->owner && joining->owner != owner) choose_data_id(joining);
    joining->owner = owner;
}

/* --- an empty data directory --- */

/* The identity comes last, because with it the node counts as a member. */
static int write_identity(const struct node_settings *settings, const struct joining *joining,
                          const struct applicant *a, struct err *err)
{
    struct node_settings s = *settings;
    const struct admission_reply *grant = applicant_grant(a);
    memcpy(s.data_id, joining->data_id, sizeof s.data_id);
    int code = data_dir_delete(s.data_dir, "members", err);
    if (!code) code = data_dir_delete(s.data_dir, "floors", err);
    s.node = grant->node;
    s.generation = grant->generation;
    s.listed_as = applicant_own_number(a) ? applicant_own_number(a) : s.configured_node;
    if (!code) code = member_files_write_roster(&s, &grant->roster, err);
    if (!code && grant->floor_count) code = member_files_write_floors(&s, grant->floors, err);
    if (!code) code = identity_create(&s, grant->first_epoch, err);
    if (!code && s.generation)
        logger_printf(s.logger, LOG_INFO, -1, "node admitted id=%u generation=%u", s.node, s.generation);
    return code;
}

/* A restore can have given the cluster another number of Raft groups than all configuration files have. */
static int adopt_groups(const struct node_settings *s, uint32_t group_count, struct err *err)
{
    uint32_t groups = group_count - 1 - s->placement.spare_count;
    if (!groups || groups > REFOUNDING_GROUPS_MAX)
        return (int)err_set(err, ERR_REFUSED, "the cluster reports an invalid number of Raft groups: %u", group_count);
    logger_printf(s->logger, LOG_WARN, -1,
                  "node groups_adopted groups=%u action=\"this node takes cluster.groups from the cluster that it joins\"",
                  groups);
    return refounding_write_groups(s->data_dir, REFOUNDING_ADOPTED_FILE, groups, err);
}

/* Sets `must_restart` instead if the node has to start over with another number of Raft groups. */
static int obtain_identity(const struct join_params *p, struct joining *joining, bool *must_restart, struct err *err)
{
    const struct node_settings *s = p->settings;
    enum applicant_decision decision = APPLICANT_NEW_DATA_ID;
    int code = 0;
    struct waiting_node *waiting = waiting_node_create(s, STATEMENT_EMPTY);
    struct buf grant = {0};
    grant_read(s->data_dir, &grant);
    take_ownership(s, joining);
    while (!code && decision == APPLICANT_NEW_DATA_ID) {
        struct applicant *a = create_applicant(p, joining, false);
        if (grant.size) applicant_restore_grant(a, buf_slice(&grant));
        code = joining_write(s->data_dir, joining, err); /* Others may record the data ID as soon as they see it. */
        if (!code) code = join_rounds_run(p, a, waiting, "this node has no data", &decision, err);
        if (!code && decision == APPLICANT_NEW_DATA_ID) {
            choose_data_id(joining);
        } else if (!code && decision == APPLICANT_OTHER_GROUPS) {
            code = adopt_groups(s, applicant_group_count(a), err);
            *must_restart = true;
        } else if (!code) {
            code = write_identity(s, joining, a, err);
        }
        applicant_destroy(a);
    }
    buf_close(&grant);
    waiting_node_destroy(waiting);
    return code;
}

/* --- data that cannot be used --- */

/* Returns false if the node has nobody to ask. */
static bool add_former_peers(const struct node_settings *s, struct applicant *a)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    bool has_peers = false;
    copied_data_read_roster(s, roster, NULL);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        applicant_add_contact(a, roster->of[node].address, false);
        has_peers |= *roster->of[node].address || (roster->of[node].has_moved && !roster->of[node].removed);
    }
    if (!roster->cluster) has_peers = s->join[0] || s->placement.node_count > 1;
    mem_free(roster);
    return has_peers;
}

static bool is_damage(const struct err *problem)
{
    return problem->code == ERR_CORRUPT || problem->code == ERR_FORMAT || problem->code == ERR_NOT_FOUND;
}

/* The old data stays on the disk, and the new copy is about as large. A disk alarm would block the whole cluster. */
static int check_can_rejoin(const struct node_settings *s, const struct err *problem, struct err *err)
{
    uint64_t free_bytes = 0, needed = folder_bytes(s->data_dir, node_data_includes) + s->disk_free_limit;
    bool keeps_failing = is_damage(problem) && damaged_count_recent(s->data_dir, REJOINS_WITHIN_S) >= REJOINS_MAX;
    if (keeps_failing)
        err_set(err, ERR_REFUSED,
                "this node has rejoined its cluster %d times within a day, and its data is damaged again. Replace the "
                "disk, or move the damaged-N directories out of %s to try once more",
                REJOINS_MAX, s->data_dir);
    else if (!fs_posix()->free_bytes(fs_posix(), s->data_dir, &free_bytes, NULL) && free_bytes < needed)
        err_set(
            err, ERR_NO_SPACE,
            "this node needs %llu MiB of free disk space to rejoin beside its old data, and has %llu MiB. Free some "
            "space, or run warrend --reset-only and move the old data to another disk",
            (unsigned long long)needed / MIB + 1, (unsigned long long)(free_bytes / MIB));
    else return 0;
    logger_printf(s->logger, LOG_ERROR, -1, "node data_unusable error=\"%s\" action=\"%s\"", problem->text, err->text);
    return (int)err->code;
}

/* The members that know of the admission may be gone when this node has restarted. It would then be neither its former self
 * nor the new member, and the others would wait for it. */
static int save_grant(const struct node_settings *s, const struct admission_reply *grant, struct err *err)
{
    struct buf bytes = {0};
    admission_reply_encode(grant, &bytes);
    int code = grant_write(s->data_dir, buf_slice(&bytes), err);
    buf_close(&bytes);
    return code;
}

/* Nothing is written before the cluster has agreed, so the data is still there if the node is stopped and repaired. */
static enum join_outcome replace_data(const struct join_params *p, const struct err *problem, struct err *err)
{
    const struct node_settings *s = p->settings;
    struct joining joining;
    enum applicant_decision decision = APPLICANT_WAIT;
    int code = 0;
    joining_init(&joining);
    struct applicant *a = create_applicant(p, &joining, true);
    /* A copy may have been meant for other servers, so it asks only configured nodes, and those that dial it. */
    bool is_copy = copied_data_check(s, NULL) != 0;
    bool has_peers = can_have_peers(s) && (is_copy || add_former_peers(s, a));
    struct waiting_node *waiting = waiting_node_create(s, is_copy ? STATEMENT_OUTDATED : STATEMENT_UNUSABLE);
    if (has_peers) code = check_can_rejoin(s, problem, err);
    if (has_peers && !code) {
        logger_printf(
            s->logger, LOG_ERROR, -1,
            "node data_unusable error=\"%s\" action=\"this node asks the cluster to replace it, and keeps its "
            "data until then\"",
            problem->text);
        const char *cause = is_copy ? "this node's data is an older copy or a clone" : "this node cannot use its data";
        code = join_rounds_run(p, a, waiting, cause, &decision, err);
    }
    if (!code && waiting->is_chosen) {
        code = waiting_node_resume(waiting, err);
    } else if (!code && decision == APPLICANT_JOIN) {
        const struct admission_reply *grant = applicant_grant(a);
        memcpy(joining.address, grant->roster.of[grant->sender].address, sizeof joining.address);
        take_ownership(s, &joining);
        joining.aside = set_aside_next_number(fs_posix(), s->data_dir);
        code = save_grant(s, grant, err);
        if (!code) code = joining_write(s->data_dir, &joining, err);
    } else if (!code && decision != APPLICANT_NEW_DATA_ID) {
        *err = *problem;
        code = (int)problem->code;
    }
    waiting_node_destroy(waiting);
    applicant_destroy(a);
    return outcome_of(code, JOIN_RESTART);
}

static int move_old_data(const struct node_settings *s, struct joining *joining, struct err *err)
{
    char folder[LAYOUT_PATH_MAX];
    struct set_aside_params params = {
        .fs = fs_posix(), .data_dir = s->data_dir, .reason = SET_ASIDE_DAMAGED, .number = joining->aside};
    if (copied_data_check(s, NULL)) params.reason = SET_ASIDE_OUTDATED;
    if (data_dir_has(s->data_dir, "removed")) params.reason = SET_ASIDE_REMOVED;
    int code = set_aside(&params, folder, err);
    if (code) return code;
    logger_printf(s->logger, LOG_WARN, -1,
                  "node data_moved_aside directory=\"%s\" action=\"the cluster has replaced this member, whose data may "
                  "have the last copy of some messages; run warrenctl recover\"",
                  folder);
    joining->aside = 0;
    return joining_write(s->data_dir, joining, err);
}

enum join_outcome join_after_failure(const struct join_params *params, struct err *err)
{
    struct err problem = *err;
    if (is_damage(&problem) && correct_logs(params->settings, false)) return JOIN_RESTART;
    return is_damage(&problem) ? replace_data(params, &problem, err) : JOIN_FAILED;
}

/* --- every start --- */

/* A node that nobody can have known as a peer founds its cluster at once, in node_open(). */
static bool must_ask(const struct join_params *p, const struct joining *joining)
{
    const struct node_settings *s = p->settings;
    if (*joining->address || s->join[0] || has_founders(s)) return true;
    return can_have_peers(s) && p->config->expects_peers && !data_dir_has(s->data_dir, new_cluster);
}

enum join_outcome join_before_open(const struct join_params *params, struct err *err)
{
    const struct node_settings *s = params->settings;
    struct joining joining;
    if (data_dir_has(s->data_dir, SALVAGE_PROGRESS_NAME)) {
        err_set(err, ERR_CORRUPT, "the salvage of %s was interrupted; run warrenctl recover salvage again",
                s->data_dir);
        return JOIN_FAILED;
    }
    small_files_correct(s);
    correct_manifests(s);
    correct_logs(s, true);
    int code = joining_read(s->data_dir, &joining, err);
    if (code == ERR_NOT_FOUND) {
        joining_init(&joining);
        code = 0;
    }
    if (!code && joining.aside) code = move_old_data(s, &joining, err);
    if (code) return JOIN_FAILED;

    struct err problem;
    if (params->config->cluster_rejoin_after_removal && data_dir_has(s->data_dir, "removed")) {
        err_set(&problem, ERR_REFUSED, "%s belongs to a node that was removed from its cluster", s->data_dir);
        return replace_data(params, &problem, err);
    }
    if (copied_data_check(s, &problem)) return replace_data(params, &problem, err);
    bool must_restart = false;
    if (identity_is_absent(s) && must_ask(params, &joining))
        code = can_have_peers(s) ? obtain_identity(params, &joining, &must_restart, err)
                                 : (int)err_set(err, ERR_INVALID,
                                                "this node cannot join a cluster without cluster.listen and "
                                                "cluster.secret_file");
    if (must_restart) return outcome_of(code, JOIN_RESTART);
    /* Once the node has run, asking with the same data ID again would give an empty node its old place. */
    if (!code) code = data_dir_delete(s->data_dir, "joining", err);
    if (!code) code = data_dir_delete(s->data_dir, "grant", err);
    if (!code) code = data_dir_delete(s->data_dir, new_cluster, err);
    return outcome_of(code, JOIN_OPEN);
}

/* --- for a running node --- */

static int ask(const struct node_settings *s, const char *address, struct admission_reply *reply, struct err *err)
{
    struct joining joining;
    joining_init(&joining);
    struct admission_request request = request_of(s, &joining);
    request.waited_ms = UINT32_MAX; /* Nobody has started this node by mistake. */
    int code = join_ask(s, address, &request, reply, err);
    if (code || !reply->group_count) return code;
    request.group_count = reply->group_count; /* The node adopts that number when it joins. */
    return join_ask(s, address, &request, reply, err);
}

static bool peer_confirms_removal(const struct node_settings *s)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    struct admission_reply *reply = mem_alloc(sizeof *reply);
    const struct roster_entry *own = &reply->roster.of[s->node];
    uint64_t until_ms = join_now_ms() + JOIN_REMOVAL_CHECK_MS;
    unsigned first = (unsigned)(until_ms % MEMBERS_MAX); /* A silent peer must not hide the others every time. */
    bool is_removed = false;
    copied_data_read_roster(s, roster, NULL);
    for (unsigned i = 0; i < MEMBERS_MAX && !is_removed && join_now_ms() < until_ms; i++) {
        const char *address = roster->of[(first + i) % MEMBERS_MAX].address;
        if (!*address || ask(s, address, reply, NULL) || reply->roster.cluster != roster->cluster) continue;
        is_removed = own->generation > s->generation || (own->generation == s->generation && own->removed);
    }
    mem_free(reply);
    mem_free(roster);
    return is_removed;
}

static void look_for_refusal(struct shard *s, void *arg)
{
    const char *why = NULL;
    *(bool *)arg = !broker_leader(shard_broker(s), 0) && shard_refused_by(s, &why);
}

bool join_is_removed(struct node *node)
{
    bool is_refused = false;
    shard_call_any(node_shard(node, 0), look_for_refusal, &is_refused);
    return is_refused && peer_confirms_removal(node_settings(node));
}

static void read_term_if_refused(struct shard *s, void *term)
{
    const char *why = NULL;
    struct log_group_state meta;
    log_group_state(engine_log(s->engine), 0, &meta);
    *(uint64_t *)term = shard_refused_by(s, &why) ? meta.term : 0;
}

/* Lost nodes can have a majority among themselves, and may have removed the survivor too. The terms tell which side
 * the operator has chosen. */
static bool is_given_up(struct node *node)
{
    const struct node_settings *s = node_settings(node);
    uint64_t term = 0;
    if (!can_have_peers(s) || node_removed_any(node)) return false;
    shard_call_any(node_shard(node, 0), read_term_if_refused, &term);
    return term && forced_term_replaces(live_leaders_meta_term(s), term) && peer_confirms_removal(s);
}

static void exit_as_removed(struct shard *s, void *arg)
{
    (void)arg;
    node_removed(s, false);
}

bool join_notice_removal(struct node *node, bool rejoins)
{
    const struct node_settings *s = node_settings(node);
    if (!is_given_up(node)) return rejoins && join_is_removed(node) && !identity_retire(s, NULL);
    logger_printf(s->logger, LOG_ERROR, -1,
                  "node history_replaced action=\"the cluster was forced to continue without this node, which stops "
                  "serving and keeps its data; see docs/operate/recovery.md#lost-nodes-that-return\"");
    if (rejoins && !identity_retire(s, NULL)) return true;
    shard_call_any(node_shard(node, 0), exit_as_removed, NULL);
    return false;
}

bool join_may_be_member(const struct node_settings *s, const char *address, uint64_t cluster)
{
    struct admission_reply *reply = mem_zalloc(sizeof *reply);
    bool has_replied = !ask(s, address, reply, NULL);
    bool is_foreign = cluster && reply->roster.cluster && reply->roster.cluster != cluster;
    bool may_be = !has_replied || (reply->verdict >= ADMISSION_NOT_LEADER && !is_foreign);
    mem_free(reply);
    return may_be;
}

static int judge_check(const struct admission_reply *reply, const char *address, struct err *err)
{
    switch (reply->verdict) {
    case ADMISSION_ELIGIBLE:
        return 0;
    case ADMISSION_RUNNING:
        return (int)err_set(err, ERR_EXISTS, "%s", reply->reason);
    case ADMISSION_REFUSED:
        return (int)err_set(err, ERR_REFUSED, "%s", reply->reason);
    case ADMISSION_EMPTY:
    case ADMISSION_NO_MEMBER:
        return (int)err_set(err, ERR_BUSY, "the node at %s is not a member of a cluster yet", address);
    default:
        return (int)err_set(err, ERR_BUSY, "%s", reply->reason);
    }
}

int join_check(const struct node_settings *s, const char *address, struct err *err)
{
    if (!s->cluster_address || !s->secret_size)
        return (int)err_set(err, ERR_REFUSED, "this node cannot join a cluster without cluster.listen and a secret");
    struct admission_reply *first = mem_alloc(sizeof *first);
    struct admission_reply *reply = mem_alloc(sizeof *reply);
    int code = ask(s, address, first, err);
    if (code == ERR_VERSION) code = ERR_REFUSED;
    const struct admission_reply *best = first;
    for (unsigned node = 1; !code && best->verdict == ADMISSION_NOT_LEADER && node < MEMBERS_MAX; node++) {
        const char *other = first->roster.of[node].address;
        if (node == first->sender || !*other || ask(s, other, reply, NULL)) continue;
        /* If this node has lost its disk, it answers at its former self's address, for a cluster of its own. */
        if (reply->roster.cluster == first->roster.cluster && reply->verdict > ADMISSION_NOT_LEADER) best = reply;
    }
    if (!code) code = judge_check(best, address, err);
    mem_free(reply);
    mem_free(first);
    return code;
}

int join_request(const char *data_dir, const char *address, struct err *err)
{
    struct joining joining;
    struct roster_entry checked = {0};
    roster_set_address(&checked, address);
    if (!*checked.address) return (int)err_set(err, ERR_INVALID, "the address of the node to join is invalid");
    joining_init(&joining);
    memcpy(joining.address, checked.address, sizeof joining.address);
    return joining_write(data_dir, &joining, err);
}

int join_mark_new_cluster(const char *data_dir, struct err *err)
{
    char path[CONFIG_TEXT_MAX + sizeof new_cluster + 1];
    snprintf(path, sizeof path, "%s/%s", data_dir, new_cluster);
    int code = fs_make_folders(fs_posix(), data_dir, err);
    return code ? code : fs_write_file(fs_posix(), path, slice_str("\n"), err);
}
