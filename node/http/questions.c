/* What this node tells others of itself. */
#include <stdio.h>
#include <stdlib.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/archive.h"
#include "node/http/api/catching_up.h"
#include "node/http/api/families.h"
#include "node/http/api/group_recreation.h"
#include "node/http/api/partial_export.h"
#include "node/http/api/holders.h"
#include "node/http/api/placement.h"
#include "node/http/api/queue_group.h"
#include "node/http/api/recovery.h"
#include "node/http/api/restore.h"
#include "node/http/api/restore_groups.h"
#include "node/http/api/set_aside.h"
#include "node/http/api/set_aside_watch.h"
#include "node/http/api/streams.h"
#include "node/http/definitions/boot.h"
#include "node/http/findings/findings.h"
#include "node/http/inspect/inspect.h"
#include "node/http/request/view.h"
#include "node/http/routes.h"
#include "node/http/state/log_lags.h"
#include "node/http/state/quorum.h"
#include "node/http/state/site.h"
#include "node/http/state/zone_survey.h"
#include "node/http/stats/exchange_stats.h"
#include "node/http/stats/flows.h"
#include "node/http/stats/history.h"
#include "node/http/stats/memory_survey.h"
#include "node/http/stats/peer_history.h"
#include "node/http/stats/stream_reads.h"
#include "node/http/stats/vhost_publishes.h"
#include "node/runtime/recovery/survey.h"

/* The next line of the question. */
static struct slice next_line(struct slice *rest)
{
    const uint8_t *end = rest->size ? memchr(rest->data, '\n', rest->size) : NULL;
    struct slice line = end ? slice_of(rest->data, (size_t)(end - rest->data)) : *rest;
    *rest = end ? slice_of(end + 1, rest->size - line.size - 1) : slice_of(rest->data + rest->size, 0);
    return line;
}

/* The lists that take a scope. */
static const struct {
    const char *word;
    stat_source *here;
} sources[] = {
    {"connections", connections_here},
    {"channels", channels_here},
    {"consumers", consumers_here},
    {"stream readers", stream_readers_here},
    {"stream publishers", stream_publishers_here},
    {"links", links_here},
    {EXCHANGE_STATS_QUESTION, exchange_stats_here},
    {STREAM_READS_QUESTION, stream_reads_here},
    {VHOST_PUBLISHES_QUESTION, vhost_publishes_here},
    {FLOWS_QUESTION, flows_here},
};

bool question_list(struct http *h, struct slice question, struct sink sink)
{
    struct slice rest = question, word = next_line(&rest);
    struct view view = view_of_line(next_line(&rest));
    for (size_t i = 0; i < sizeof sources / sizeof *sources; i++) {
        if (!slice_is(word, sources[i].word)) continue;
        stat_rows_reply(h, sources[i].here, &view, rest, sink);
        return true;
    }
    if (slice_is(word, "queues")) queues_here(h, &view, rest, sink);
    else if (slice_is(word, "half messages")) halves_here(h, sink);
    else if (slice_is(word, "link cleanups")) link_cleanups_here(h, sink);
    else if (slice_is(word, "downstreams")) downstreams_here(h, sink);
    else return false;
    return true;
}

json_t *question_answer(struct http *h, struct slice question)
{
    struct slice rest = question, word = next_line(&rest);
    struct view view = view_of_line(rest); /* of those that have one */
    if (slice_is(word, "sessions")) return sessions_here(h, rest);
    if (slice_is(word, "node")) return node_here(h, &view);
    if (slice_is(word, FINDINGS_QUESTION)) return findings_here(h->findings);
    if (slice_is(word, "memory")) return memory_survey_of_question(h, rest);
    if (slice_is(word, "reset attempts")) {
        if (slice_is(rest, node_settings(h->params.node)->name)) node_attempts_reset(h);
        return json_true();
    }
    if (slice_is(word, "queue traffic")) return queue_traffic_here(h);
    if (slice_is(word, "holders")) return holders_of_question(h, rest);
    if (slice_is(word, "owners")) return owners_here(h, rest);
    if (slice_is(word, "definitions")) return boot_state(h);
    if (slice_is(word, "audit")) return audit_here(h);
    if (slice_is(word, "events")) return history_json(h->history);
    if (slice_is(word, "history")) return peer_history_reply(h);
    if (slice_is(word, "log")) {
        struct slice name = next_line(&rest);
        return log_of_question(h, name, rest);
    }
    if (slice_is(word, "replica")) {
        char number[16];
        snprintf(number, sizeof number, "%.*s", (int)(rest.size < 15 ? rest.size : 15), (const char *)rest.data);
        return replica_here(h, (uint32_t)strtoul(number, NULL, 10));
    }
    if (slice_is(word, "replicas")) return quorum_replicas_here(h);
    if (slice_is(word, "survey")) return survey_node(h->params.node);
    if (slice_is(word, SET_ASIDE_QUESTION)) return set_aside_watch_entries(h->set_aside_watch);
    if (slice_is(word, SET_ASIDE_HISTORY_QUESTION)) return set_aside_history_here(h, rest);
    if (slice_is(word, "force groups")) return recovery_force_here(h, rest);
    if (slice_is(word, "voters")) return zone_voters_here(h);
    if (slice_is(word, "integrity")) return integrity_of_question(h, rest, false);
    if (slice_is(word, "start scrub")) return integrity_of_question(h, rest, true);
    if (slice_is(word, "configuration")) return configuration_of_question(h, rest);
    if (slice_is(word, "archive files")) return archive_files_here(h, rest);
    if (slice_is(word, "archive access")) return archive_access_here(h, rest);
    if (slice_is(word, "standby")) return standby_here(h);
    if (slice_is(word, "partial export")) return partial_export_here(h, rest);
    if (slice_is(word, "held messages")) return json_number(site_held_messages(h));
    if (slice_is(word, "refuses clients")) return json_boolean(site_refusal(h));
    if (slice_is(word, "can refound")) return restore_groups_describe_here(h);
    if (slice_is(word, "refound")) return restore_groups_refound_here(h, rest);
    if (slice_is(word, "moves")) return moves_here(h);
    if (slice_is(word, "placement")) return placement_report_here(h);
    if (slice_is(word, "catching up")) return catching_up_here(h);
    if (slice_is(word, "group testimony")) return group_testimony_of_question(h, rest);
    if (slice_is(word, "remote shovels")) return json_boolean(restore_has_remote_shovels(h));
    if (slice_is(word, "move messages")) {
        json_t *asked = json_loadb((const char *)rest.data, rest.size, JSON_ALLOW_NUL, NULL);
        json_t *answer = queue_move_here(h, asked);
        json_decref(asked);
        return answer;
    }
    if (slice_is(word, "replay messages")) {
        json_t *asked = json_loadb((const char *)rest.data, rest.size, JSON_ALLOW_NUL, NULL);
        json_t *answer = queue_replay_here(h, asked);
        json_decref(asked);
        return answer;
    }
    if (slice_is(word, "inspect")) return inspect_of_question(h, rest);
    if (slice_is(word, "damaged messages")) return damaged_messages_here(h);
    if (slice_is(word, "discard damaged messages")) {
        json_t *asked = json_loadb((const char *)rest.data, rest.size, 0, NULL);
        json_t *answer = damaged_messages_discard_here(h, asked);
        json_decref(asked);
        return answer;
    }
    if (slice_is(word, "log ends")) return log_ends_here(h, rest);
    if (slice_is(word, "log lags")) return log_lags_of_question(h, rest);
    if (slice_is(word, "log names")) return log_names_here(h, rest);
    if (slice_is(word, "log offset")) return log_offset_set_here(h, rest);
    if (slice_is(word, "log delete name")) return log_name_delete_here(h, rest);
    if (slice_is(word, "fork marks")) return fork_marks_here(h);
    if (slice_is(word, "restart")) {
        struct slice kind = next_line(&rest), vhost = next_line(&rest), name = next_line(&rest);
        link_restart_here(h, kind, vhost, name, rest);
        return json_true();
    }
    if (slice_is(word, "close")) {
        struct slice name = next_line(&rest);
        return json_boolean(connection_close_here(h, name, rest));
    }
    return NULL;
}
