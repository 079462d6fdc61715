#include "node/http/api/erlang_fields.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/stats/stats.h"

/* `names` ends with NULL. The members share one value, because a listing can have many thousands of such objects. */
static json_t *zeros(const char *const *names)
{
    json_t *object = json_object(), *zero = json_integer(0);
    for (; *names; names++) json_object_set_nocheck(object, *names, zero);
    json_decref(zero);
    return object;
}

void erlang_fields_put_process(json_t *object, const struct view *view)
{
    static const char *const collector[] = {"fullsweep_after", "max_heap_size", "min_bin_vheap_size",
                                            "min_heap_size",   "minor_gcs",     NULL};
    json_put(object, "reductions", json_integer(0));
    if (view->rates) json_put(object, "reductions_details", rate_json(0));
    json_put(object, "garbage_collection", zeros(collector));
}

void erlang_fields_put_node(json_t *node)
{
    static const char *const events[] = {"connection_closed",
                                         "channel_closed",
                                         "consumer_deleted",
                                         "exchange_deleted",
                                         "queue_deleted",
                                         "vhost_deleted",
                                         "node_node_deleted",
                                         "channel_consumer_deleted",
                                         NULL};
    static const char *const writers[] = {"ra_log_wal", "ra_log_segment_writer", NULL};
    json_put(node, "metrics_gc_queue_length", zeros(events));
    json_put(node, "ra_open_file_metrics", zeros(writers));
}
