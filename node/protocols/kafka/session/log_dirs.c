/* DescribeLogDirs. A node has one directory, with the partitions that it holds and that the user may describe. */
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/replicas.h"
#include "node/protocols/kafka/session/survey.h"

enum { SURVEY_TIMEOUT_MS = 5000, CHECKS_PER_STEP = 64 };

/* The real path is not for every user of a vhost. */
static const char dir_name[] = "data";

struct partition {
    struct slice topic;
    int32_t index;
};

struct inventory {
    struct buf partitions; /* struct partition */
    uint32_t checked;
    uint32_t kept; /* So many have been moved to the front, in the order of the survey's streams. */
    struct kafka_survey survey;
};

static void destroy(void *state)
{
    struct inventory *inventory = state;
    buf_close(&inventory->partitions);
    kafka_survey_close(&inventory->survey);
}

static void add_topic(struct kafka_session *s, struct inventory *inventory, struct slice name)
{
    const struct topology *t = access_topology(&s->principal);
    struct slice vhost = access_vhost(&s->principal);
    struct kafka_topic topic;
    if (!kafka_topic_find(t, vhost, name, &topic)) return;
    for (int32_t i = 0; i < (int32_t)topic.partitions; i++)
        if (kafka_topic_partition(t, vhost, name, i))
            buf_put(&inventory->partitions, &(struct partition){name, i}, sizeof(struct partition));
}

static struct inventory *begin(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_describe_log_dirs_request *request = &r->body.describe_log_dirs;
    struct inventory *inventory = r->state = kafka_arena_alloc(&r->arena, 1, sizeof *inventory);
    struct slice name;
    r->destroy_state = destroy;
    for (uint64_t cursor = 0; request->topics.is_null && kafka_next_topic(s, &cursor, &name);)
        add_topic(s, inventory, kafka_arena_copy(&r->arena, name));
    for (uint32_t t = 0; t < request->topics.count; t++) {
        const struct kafka_topic_partitions *topic = &request->topics.items[t];
        for (uint32_t p = 0; p < topic->partitions.count; p++)
            buf_put(&inventory->partitions, &(struct partition){topic->name, topic->partitions.items[p]},
                    sizeof(struct partition));
    }
    return inventory;
}

/* A broker with the ID 0 stands for all nodes, so it has every partition. */
static enum kafka_progress check_partitions(struct kafka_session *s, struct inventory *inventory)
{
    struct partition *all = (struct partition *)inventory->partitions.data;
    struct kafka_brokers brokers;
    kafka_brokers_list(s, &brokers);
    uint64_t own = UINT64_C(1) << brokers.items[0].node_id % MEMBERS_MAX;
    while (inventory->checked < inventory->partitions.size / sizeof *all) {
        struct partition p = all[inventory->checked];
        const struct queue_record *stream;
        int16_t error;
        if (kafka_find_partition(s, p.topic, p.index, KAFKA_USE_DESCRIBE, &stream, &error) == RULE_WAIT)
            return kafka_wait_for_rule(s);
        if (!error && (!brokers.items[0].node_id || (kafka_replica_nodes(s, stream->group) & own))) {
            all[inventory->kept++] = p;
            kafka_survey_add(&inventory->survey, stream);
        }
        if (++inventory->checked % CHECKS_PER_STEP == 0) return KAFKA_AGAIN;
    }
    return KAFKA_DONE;
}

/* A partition whose leader has not replied is left out, because a size of 0 would be wrong. */
static void fill_dir(struct kafka_arena *arena, const struct inventory *inventory, struct kafka_log_dir *dir)
{
    const struct partition *all = (const struct partition *)inventory->partitions.data;
    struct kafka_log_dir_partition *next = kafka_arena_alloc(arena, inventory->kept, sizeof *next);
    struct kafka_log_dir_topic *topic = NULL;
    dir->topics.items = kafka_arena_alloc(arena, inventory->kept, sizeof *topic);
    for (uint32_t i = 0; i < inventory->kept; i++) {
        int64_t size_bytes = kafka_survey_size_bytes(&inventory->survey, i);
        if (size_bytes < 0) continue;
        if (!topic || !slice_equal(topic->name, all[i].topic)) {
            topic = &dir->topics.items[dir->topics.count++];
            *topic = (struct kafka_log_dir_topic){.name = all[i].topic, .partitions.items = next};
        }
        *next++ = (struct kafka_log_dir_partition){.index = all[i].index, .size_bytes = size_bytes};
        topic->partitions.count++;
    }
}

enum kafka_progress kafka_describe_log_dirs(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_log_dir dir = {.path = slice_str(dir_name)};
    if (!r->state && access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) return kafka_wait_for_rule(s);
    struct inventory *inventory = r->state ? r->state : begin(s, r);
    enum kafka_progress progress = check_partitions(s, inventory);
    if (progress == KAFKA_DONE) progress = kafka_survey_run(&inventory->survey, s, r, SURVEY_TIMEOUT_MS);
    if (progress != KAFKA_DONE) return progress;
    fill_dir(&r->arena, inventory, &dir);
    return kafka_respond(s, r, &(struct kafka_describe_log_dirs_response){.dirs = {&dir, 1}});
}
