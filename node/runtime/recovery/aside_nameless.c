#include "node/runtime/recovery/aside_nameless.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/check.h"
#include "node/formats/json/json_amqp.h"
#include "node/queue/leader/leader.h"
#include "node/runtime/shard/shard_internal.h"
#include "router/json.h"

#define REASON "nameless"

static void count_messages(struct shard *s, void *replicas)
{
    const struct broker *b = shard_broker(s);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct host *h = host_of_led_group(b, group);
        uint64_t messages = h ? host_nameless_messages(h) : 0;
        if (messages)
            json_array_append_new(replicas, json_pack("{s:i, s:o, s:b}", "group", (int)group, "messages",
                                                      json_number(messages), "is_in_history", false));
    }
}

static json_t *entry_of(const char *data_dir, json_t *replica)
{
    char name[sizeof "groups/4294967295"];
    char path[PATH_MAX + sizeof name];
    struct stat folder;
    snprintf(name, sizeof name, "groups/%u", (unsigned)json_get_u64(replica, "group"));
    snprintf(path, sizeof path, "%s/%s", data_dir, name);
    if (stat(path, &folder)) folder = (struct stat){0};
    json_put(replica, "folder", json_slice(slice_str(path)));
    return json_pack("{s:s, s:o, s:s, s:I, s:o, s:[O]}", "name", name, "path", json_slice(slice_str(path)), "reason", REASON,
                     "time", (json_int_t)folder.st_mtime, "inode",
                     json_sprintf("%llu", (unsigned long long)folder.st_ino), "replicas", replica);
}

void aside_nameless_append(struct node *n, json_t *entries)
{
    const struct node_settings *settings = node_settings(n);
    char resolved[PATH_MAX];
    const char *data_dir = realpath(settings->data_dir, resolved) ? resolved : settings->data_dir;
    json_t *replicas = json_array();
    for (uint16_t id = 0; id < settings->shard_count; id++) shard_call_any(node_shard(n, id), count_messages, replicas);
    for (size_t i = 0; i < json_array_size(replicas); i++)
        json_array_append_new(entries, entry_of(data_dir, json_array_get(replicas, i)));
    json_decref(replicas);
}

bool aside_is_nameless(const json_t *entry)
{
    return slice_is(json_text(entry, "reason"), REASON);
}

struct deletion {
    uint32_t group;
    bool is_proposed;
};

static void delete_queues(struct shard *s, void *arg)
{
    struct deletion *d = arg;
    struct host *h = host_of_led_group(shard_broker(s), d->group);
    d->is_proposed = h && host_delete_nameless_queues(h);
}

bool aside_nameless_delete(struct node *n, const json_t *entry)
{
    CHECK(aside_is_nameless(entry));
    struct deletion d = {.group = (uint32_t)json_get_u64(json_array_get(json_object_get(entry, "replicas"), 0), "group")};
    shard_call_any(node_shard(n, (uint16_t)(d.group % node_settings(n)->shard_count)), delete_queues, &d);
    return d.is_proposed;
}
