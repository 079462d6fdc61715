/* Finds the retained messages of a filter. A topic that does not match shows which range of topics can be skipped, so
 * `site/+/door` costs a few searches for each site, however many other topics the sites have. */
#include "node/queue/machine/retained_scan.h"

#include "base/split.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/mqtt/private.h"

/* Sets `bound` to the lowest string above all topics that begin with `parent` and a slash. */
static void skip_children(struct buf *bound, struct slice parent)
{
    buf_clear(bound);
    buf_put_slice(bound, parent);
    buf_put_u8(bound, '/' + 1);
}

/* The levels of `topic` match up to the offset `at`, where the filter has `wanted` instead. */
static bool skip_to_level(struct buf *bound, struct slice topic, size_t at, struct slice wanted)
{
    buf_put_slice(bound, slice_of(topic.data, at));
    buf_put_slice(bound, wanted);
    if (slice_compare(topic, buf_slice(bound)) < 0) return true;
    buf_put_u8(bound, '/'); /* `a-b` is sorted between `a` and `a/b`. */
    if (slice_compare(topic, buf_slice(bound)) < 0) return true;
    if (at) skip_children(bound, slice_of(topic.data, at - 1));
    return at > 0;
}

/* For a topic that does not match, sets `bound` to a higher string that the next match is not below, or empties it if
 * nothing can be skipped. Returns false if no higher topic can match. */
static bool find_bound(struct slice filter, struct slice topic, struct buf *bound)
{
    buf_clear(bound);
    if (topic.data[0] == '$' && (filter.data[0] == '+' || filter.data[0] == '#')) {
        buf_put_u8(bound, '$' + 1);
        return true;
    }
    for (struct slice rest = topic; rest.data;) {
        size_t at = topic.size - rest.size;
        if (!filter.data) {
            skip_children(bound, slice_of(topic.data, at - 1));
            break;
        }
        struct slice wanted = split_next(&filter, '/'), level = split_next(&rest, '/');
        if (!slice_is(wanted, "+") && !slice_equal(wanted, level)) return skip_to_level(bound, topic, at, wanted);
    }
    return true;
}

static bool visit_unless_expired(const struct queue_machine *m, const struct mqtt_retained *kept,
                                 retained_visitor *visit, void *arg)
{
    const struct stored *content = &kept->message->content;
    uint64_t due_ms = kept->timer.due_ms;
    if (due_ms && due_ms <= m->now_ms) return true;
    return visit(arg,
                 &(struct retained_message){kept->topic, kept->timer.serial, due_ms, due_ms ? due_ms - m->now_ms : 0,
                                            stored_part(content), content->where});
}

bool queue_machine_scan_retained(struct queue_machine *m, struct retained_scan *scan, retained_visitor *visit,
                                 void *arg)
{
    const struct mqtt_vhost *v = mqtt_vhost_find(m, scan->vhost, scan->vhost_id, false);
    if (!v) return true;
    struct sorted_cursor cursor = mqtt_retained_after(v, scan->after);
    struct buf bound = {0};
    bool has_more = true;
    while (has_more && scan->budget) {
        const struct mqtt_retained *kept = mqtt_retained_next(v, &cursor);
        has_more = kept != NULL;
        if (!kept) break;
        scan->budget--;
        scan->after = kept->topic;
        if (!scan->filter.size || mqtt_filter_matches(scan->filter, kept->topic)) {
            if (visit_unless_expired(m, kept, visit, arg)) continue;
            break;
        }
        has_more = find_bound(scan->filter, kept->topic, &bound);
        if (!has_more || !bound.size) continue;
        CHECK(slice_compare(kept->topic, buf_slice(&bound)) < 0);
        cursor = sorted_set_seek(&v->retained, buf_slice(&bound));
    }
    buf_close(&bound);
    return !has_more;
}

uint64_t queue_machine_mqtt_serial(const struct queue_machine *m)
{
    return m->mqtt->serial;
}
