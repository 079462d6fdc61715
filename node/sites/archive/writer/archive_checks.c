/* Any node may become the writer, so each checks its access to the store, and tells its coordinator the result. The
 * writer itself looks for objects that have disappeared. */
#include <stdio.h>

#include "base/u64.h"
#include "node/sites/archive/writer/archive_writer.h"

enum {
    ACCESS_EVERY_MS = 600000,
    ACCESS_VALID_MS = 5000, /* after a node's last report */
    INSPECT_EVERY_MIN_MS = 1000,
    INSPECT_EVERY_MAX_MS = 3600000,
};

struct node_access {
    uint64_t until_ms; /* Until then, the node counts as failing. */
    char error[ERR_TEXT_SIZE];
};

/* --- the other nodes --- */

void access_check_close(struct standby *s)
{
    if (s->archive.access_check) lane_abandon(s->archive.access_check);
    s->archive.access_check = NULL;
    s->archive.check_at_ms = 0;
}

void access_check_turn(struct standby *s)
{
    struct archive_state *a = &s->archive;
    const struct broker *b = s->broker;
    bool may_take_over = a->is_waiting || (a->is_active && !s->coordinator);
    if (!may_take_over || !a->io.submit || topology_member(b->params.topology, b->params.node)->witness) {
        access_check_close(s);
    } else if (a->access_check && lane_turn(a->access_check) == LANE_CHECKS) {
        access_check_close(s);
        a->check_at_ms = now_of(s) + ACCESS_EVERY_MS;
    } else if (!a->access_check && now_of(s) >= a->check_at_ms) {
        a->access_check = lane_create(s, ARCHIVE_LANE_CHECK);
        a->access_check->random = standby_random(s);
        lane_start(a->access_check, LANE_CHECKS);
    }
}

void access_check_report(const struct standby *s, struct buf *out)
{
    const struct lane *lane = s->archive.access_check;
    if (lane && lane->failures) buf_put_slice(out, slice_str(lane->failure.text));
}

/* --- the coordinator --- */

void access_receive(struct standby *s, const struct message *m)
{
    struct slice error = part_slice(m->body);
    if (m->from.node >= MEMBERS_MAX || (!error.size && !s->archive.access)) return;
    if (!s->archive.access) s->archive.access = mem_zalloc(MEMBERS_MAX * sizeof *s->archive.access);
    struct node_access *access = &s->archive.access[m->from.node];
    access->until_ms = error.size ? now_of(s) + ACCESS_VALID_MS : 0;
    if (error.size) snprintf(access->error, sizeof access->error, "%.*s", (int)error.size, error.data);
}

json_t *access_failures(const struct standby *s)
{
    const struct node_access *access = s->archive.access;
    json_t *failures = json_array();
    for (unsigned node = 1; access && node < MEMBERS_MAX; node++) {
        if (now_of(s) >= access[node].until_ms) continue;
        const char *name = topology_member(s->broker->params.topology, (uint8_t)node)->name;
        json_array_append_new(failures, json_pack("{so so}", "node", archive_string(slice_str(name)), "error",
                                                  archive_string(slice_str(access[node].error))));
    }
    return failures;
}

void access_describe(json_t *failures, struct buf *warnings, json_t *status)
{
    for (size_t i = 0; i < json_array_size(failures); i++) {
        const json_t *node = json_array_get(failures, i);
        buf_printf(warnings, "; node %s could not write the archive if it had to take over: %s",
                   json_string_value(json_object_get(node, "node")), json_string_value(json_object_get(node, "error")));
    }
    json_object_set_new(status, "warning",
                        warnings->size ? archive_string(slice_of(warnings->data + 2, warnings->size - 2))
                                       : json_null());
    json_object_set_new(status, "nodes_without_access", failures);
    buf_close(warnings);
}

/* --- the writer --- */

void inspection_close(struct archive_writer *w)
{
    if (w->lanes[ARCHIVE_LANE_CHECK]) lane_abandon(w->lanes[ARCHIVE_LANE_CHECK]);
    w->lanes[ARCHIVE_LANE_CHECK] = NULL;
}

void inspection_turn(struct archive_writer *w)
{
    struct standby *s = w->standby;
    struct lane *lane = w->lanes[ARCHIVE_LANE_CHECK];
    if (lane) {
        if (lane_turn(lane) != LANE_INSPECTS) return;
        w->missing = lane->name;
        if (*w->missing.text) broker_note(s->broker, LOG_WARN, "archive object_missing name=%s", w->missing.text);
        inspection_close(w);
    }
    if (now_of(s) < w->inspect_at_ms || *w->missing.text || w->upload.stage != UPLOAD_NONE || !w->series->origin)
        return;
    uint64_t retention_ms = json_get_u64(s->archive.config, "retention_ms");
    w->inspect_at_ms = now_of(s) + u64_min(INSPECT_EVERY_MIN_MS + (retention_ms / 4), INSPECT_EVERY_MAX_MS);
    lane = w->lanes[ARCHIVE_LANE_CHECK] = lane_create(s, ARCHIVE_LANE_CHECK);
    lane->needs = series_needs(w->series);
    lane_start(lane, LANE_INSPECTS);
}
