#include "router/federation.h"

#include "base/split.h"
#include "base/field_table.h"
#include "router/topology_internal.h"

bool federation_check_exchange(struct slice arguments, struct topology_result *r)
{
    struct table_value hops;
    if (!table_find(arguments, slice_str("x-max-hops"), &hops)) {
        refuse(r, 406, "PRECONDITION_FAILED - Argument x-max-hops missing");
        return false;
    }
    if (table_value_is_integer(&hops)) return true;
    refuse(r, 406, "PRECONDITION_FAILED - Argument x-max-hops must be of type long");
    return false;
}

static struct slice text_of(struct slice table, const char *key)
{
    struct table_value value;
    bool found = table_find(table, slice_str(key), &value) && value.type == 'S';
    return found ? value.bytes : (struct slice){NULL, 0};
}

bool federation_mark_is_of(struct slice mark, const struct federation_site *site)
{
    struct slice id = text_of(mark, "cluster-id");
    if (!slice_equal(text_of(mark, "vhost"), site->vhost)) return false;
    if (id.size && site->cluster_id.size) return slice_equal(id, site->cluster_id);
    return site->cluster_name.size && slice_equal(text_of(mark, "cluster-name"), site->cluster_name);
}

size_t federation_hops(struct slice headers)
{
    struct table_value been, stop;
    size_t hops = 0;
    if (!table_find(headers, slice_str("x-received-from"), &been) || been.type != 'A') return 0;
    for (struct reader r = reader_of(been.bytes); table_item(&r, &stop);) hops++;
    return hops;
}

bool federation_may_travel(struct slice headers, int64_t hops_max, const struct federation_site *downstream)
{
    struct table_value been, stop;
    int64_t hops = 0;
    if (!table_find(headers, slice_str("x-received-from"), &been) || been.type != 'A') return true;
    for (struct reader r = reader_of(been.bytes); table_item(&r, &stop); hops++)
        if (stop.type == 'F' && federation_mark_is_of(stop.bytes, downstream)) return false;
    return hops < hops_max;
}

bool federation_forwards(struct slice arguments, struct slice headers)
{
    struct table_value hops;
    if (!table_find(arguments, slice_str("x-max-hops"), &hops)) return true;
    struct federation_site downstream = {text_of(arguments, "x-downstream-name"), text_of(arguments, "x-downstream-id"),
                                         text_of(arguments, "x-downstream-vhost")};
    return federation_may_travel(headers, hops.integer, &downstream);
}

bool federation_restores_origin(struct slice queue)
{
    return split_prefix(&queue, TOPOLOGY_MQTT_QUEUE_PREFIX) || split_prefix(&queue, TOPOLOGY_MQTT_SHARE_PREFIX);
}
