#include "node/protocols/kafka/session/survey.h"

#include "node/queue/client/stream_query.h"

enum { SURVEY_LANE = 1 };

struct surveyed_group {
    struct buf items; /* struct stream_query_item */
    uint64_t in_sync_nodes;
};

static uint32_t count_streams(const struct kafka_survey *survey)
{
    return (uint32_t)(survey->sizes.size / sizeof(int64_t));
}

void kafka_survey_add(struct kafka_survey *survey, const struct queue_record *stream)
{
    struct stream_query_item item = {.id = count_streams(survey), .stream = stream->id};
    struct surveyed_group *group = map_u64_get(&survey->groups, stream->group);
    int64_t unknown = -1;
    if (!group) {
        group = mem_zalloc(sizeof *group);
        map_u64_set(&survey->groups, stream->group, group);
    }
    buf_put(&group->items, &item, sizeof item);
    buf_put(&survey->sizes, &unknown, sizeof unknown);
}

bool kafka_survey_has_group(const struct kafka_survey *survey, uint32_t group)
{
    return map_u64_get(&survey->groups, group);
}

static void on_results(void *arg, uint32_t number, const struct stream_result *results, size_t count)
{
    struct kafka_survey *survey = arg;
    struct surveyed_group *group = map_u64_get(&survey->groups, number);
    for (const struct stream_result *result = results; result < results + count; result++) {
        group->in_sync_nodes = result->in_sync_nodes;
        if (result->id < count_streams(survey) && result->status == STREAM_FOUND)
            ((int64_t *)survey->sizes.data)[result->id] = (int64_t)result->size_bytes;
    }
    survey->open_queries--;
    kafka_wake(survey->session);
}

static void ask_leaders(struct kafka_survey *survey, struct kafka_session *s)
{
    const struct backend *backend = s->backend;
    const struct surveyed_group *group;
    uint64_t number;
    for (size_t at = 0; (group = map_u64_next(&survey->groups, &at, &number));) {
        struct stream_query query = {.group = (uint32_t)number,
                                     .kind = STREAM_QUERY_STATUS,
                                     .items = (const struct stream_query_item *)group->items.data,
                                     .count = group->items.size / sizeof *query.items,
                                     .done = on_results,
                                     .arg = survey};
        if (!kafka_is_open(s) || (backend->led && !backend->led(backend->self, query.group))) continue;
        survey->open_queries++;
        backend->query_streams(backend->self, kafka_channel(s, KAFKA_FAMILY_ADMIN, SURVEY_LANE), &query);
    }
}

enum kafka_progress kafka_survey_run(struct kafka_survey *survey, struct kafka_session *s, struct kafka_request *r,
                                     uint32_t timeout_ms)
{
    if (!survey->session) {
        survey->session = s;
        survey->until_ms = s->conn.now_ms + timeout_ms;
        if (s->backend->query_streams) ask_leaders(survey, s);
    }
    if (!kafka_is_open(s)) return KAFKA_WAITS;
    r->wake_at_ms = survey->open_queries && s->conn.now_ms < survey->until_ms ? survey->until_ms : 0;
    if (r->wake_at_ms) return KAFKA_WAITS;
    kafka_channel_close(s, KAFKA_FAMILY_ADMIN, SURVEY_LANE);
    survey->open_queries = 0;
    return KAFKA_DONE;
}

int64_t kafka_survey_size_bytes(const struct kafka_survey *survey, uint32_t number)
{
    CHECK(number < count_streams(survey));
    return ((const int64_t *)survey->sizes.data)[number];
}

uint64_t kafka_survey_in_sync_nodes(const struct kafka_survey *survey, uint32_t group)
{
    const struct surveyed_group *surveyed = map_u64_get(&survey->groups, group);
    return surveyed ? surveyed->in_sync_nodes : 0;
}

void kafka_survey_close(struct kafka_survey *survey)
{
    struct surveyed_group *group;
    for (size_t at = 0; (group = map_u64_next(&survey->groups, &at, NULL));) {
        buf_close(&group->items);
        mem_free(group);
    }
    map_u64_close(&survey->groups);
    buf_close(&survey->sizes);
}
