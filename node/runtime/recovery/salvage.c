#include "node/runtime/recovery/salvage.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "base/check.h"
#include "node/runtime/recovery/correct.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "node/sites/standby/offline.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/set_aside.h"
#include "replication/group/raft_core.h"

/* --- finding the damage --- */

/* The list of members may be damaged too, so the newest configuration of each group must agree with it. */
static bool has_other_replicas(struct salvage *s, uint32_t id)
{
    struct group_member members[GROUP_MEMBERS_MAX];
    const struct log_remains *r = &s->remains[id];
    struct slice configuration = s->groups[id].manifest.configuration;
    if (!replica_is_here(&s->groups[id].replica)) return false;
    for (size_t i = 0; i < r->count; i++)
        if (r->entries[i]->type == ENTRY_CHANGE) configuration = part_slice(r->entries[i]->parts[0]);
    uint32_t count = configuration.size ? core_configuration_decode(configuration, members) : 0;
    if (count && !id && s->has_lost_identity) s->settings->node = members[0].node;
    return count > 1 || (count && members[0].node != s->settings->node);
}

static int examine(struct salvage *s, bool is_replaced)
{
    bool is_alone = is_replaced || node_data_is_alone(s->settings);
    int code = salvage_read_identity(s);
    if (!code && is_alone && *s->aside) {
        correct_manifests(s->settings);
        correct_logs(s->settings, false);
    }
    if (!code && is_alone) code = salvage_examine_groups(s);
    for (uint32_t id = 0; !code && is_alone && id < s->group_count; id++)
        is_alone = is_replaced || !has_other_replicas(s, id);
    if (code || is_alone) return code;
    return (int)err_set(s->err, ERR_REFUSED,
                        "%s belongs to a cluster with other nodes, and only a single node can be salvaged. Start this "
                        "node, which then gets its data from the others",
                        s->settings->data_dir);
}

/* --- repairing it --- */

static int repair(struct salvage *s)
{
    int code = salvage_read_progress(s);
    if (!code) code = salvage_optional_files(s); /* A repeated salvage would not know that a log has been replaced. */
    if (!code) code = salvage_repair_groups(s);
    return code ? code : salvage_metadata(s);
}

static uint64_t missing_entries(const struct log_remains *r)
{
    return r->count ? r->entries[r->count - 1]->index - r->after_index - r->count : 0;
}

static void report_group(struct salvage *s, uint32_t id)
{
    const struct salvaged_group *g = &s->groups[id];
    if (g->unnamed.count || (id && g->manifest.index && s->has_lost_definitions))
        json_array_append_new(json_object_get(s->report, "unnamed_in"), json_integer(id));
    if (!replica_is_here(&g->replica) || !(s->damaged_logs >> (id % s->settings->shard_count) & 1)) return;
    json_t *queues = json_array();
    const struct queue_record *queue;
    for (uint64_t cursor = 0; s->topology && (queue = topology_next_queue(s->topology, &cursor));)
        if (queue->group == id)
            json_array_append_new(
                queues, json_pack("{s:o, s:o}", "vhost", json_slice(queue->vhost), "name", json_slice(queue->name)));
    json_array_append_new(json_object_get(s->report, "groups"),
                          json_pack("{s:i, s:o, s:b, s:o}", "group", (int)id, "lost_entries",
                                    json_number(missing_entries(&s->remains[id])), "lost_checkpoint",
                                    g->has_lost_checkpoint, "queues", queues));
}

static int run(struct node_settings *settings, unsigned aside_number, bool is_replaced, struct err *err)
{
    struct fs read_only = offline_read_only_fs();
    struct salvage s = {.settings = settings,
                        .read_only = &read_only,
                        .executor = inline_executor(),
                        .group_count = settings->placement.group_count,
                        .err = err};
    s.fs = aside_number ? fs_posix() : &read_only;
    if (aside_number) snprintf(s.aside, sizeof s.aside, "%s/" SET_ASIDE_NODE_PREFIX "%u", settings->data_dir, aside_number);
    CHECK(getrandom(&s.recovery_id, sizeof s.recovery_id, 0) == sizeof s.recovery_id);
    s.recovery_id |= 1;
    salvage_init(&s);
    int code = examine(&s, is_replaced);
    if (!code) code = repair(&s);
    if (aside_number && fs_exists(s.fs, s.aside))
        set_aside_write_reason(s.fs, s.aside, SET_ASIDE_SALVAGED, &(struct err){0});
    for (uint32_t id = 0; !code && id < s.group_count; id++) report_group(&s, id);
    if (!code) {
        json_dumpf(s.report, stdout, JSON_COMPACT);
        putchar('\n');
    }
    salvage_close(&s);
    return code;
}

int salvage_data(struct node_settings *settings, unsigned aside_number, struct err *err)
{
    return run(settings, aside_number, false, err);
}

int salvage_replaced_data(struct node_settings *settings, unsigned aside_number, struct err *err)
{
    char meta_group[LAYOUT_PATH_MAX];
    snprintf(meta_group, sizeof meta_group, "%s/groups/0", settings->data_dir);
    if (!fs_exists(fs_posix(), meta_group))
        return (int)err_set(err, ERR_REFUSED, "%s does not have the data of a former member", settings->data_dir);
    int code = run(settings, aside_number, true, err);
    utimensat(AT_FDCWD, settings->data_dir, NULL, 0); /* The running node then examines the folder again. */
    return code;
}
