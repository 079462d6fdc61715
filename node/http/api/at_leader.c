/* Work on a queue that only the node that leads it can do. */
#include <stdlib.h>
#include <time.h>

#include "node/http/api/families.h"
#include "node/http/request/interruption.h"
#include "node/http/request/request.h"
#include "node/http/state/peers.h"
#include "replication/sys/clock.h"

enum {
    SLICE_MS = 500,   /* one answer works for so long ... */
    LAST_MS = 2000,   /* ... and waits so long for what it has begun */
    MOMENT_MS = 1,    /* between two looks at what has to wait */
};

struct slice_of_work {
    work_step *step;
    void *arg;
    bool stops;
    enum work_state state;
};

static void take_step(struct shard *s, void *arg)
{
    struct slice_of_work *w = arg;
    w->state = w->step(s, w->arg, w->stops);
}

struct shard *work_on_group(struct http *h, uint32_t group, work_step *step, void *arg)
{
    struct shard *shard = node_shard(h->params.node, (uint16_t)(group % node_settings(h->params.node)->shard_count));
    struct slice_of_work w = {.step = step, .arg = arg};
    uint64_t began = clock_read_ms(CLOCK_MONOTONIC), passed = 0;
    for (; w.state != WORK_OVER && passed < SLICE_MS + LAST_MS; passed = clock_read_ms(CLOCK_MONOTONIC) - began) {
        w.stops = passed >= SLICE_MS || http_is_interrupted(h);
        shard_call_any(shard, take_step, &w);
        if (w.state == WORK_WAITS && !http_pause(h, MOMENT_MS)) break;
    }
    return shard;
}

void question_encode(struct buf *line, const char *what, const json_t *question)
{
    char *text = json_dumps(question, JSON_COMPACT);
    buf_printf(line, "%s\n%s", what, text);
    buf_put_u8(line, 0);
    free(text);
}

json_t *ask_other_nodes(struct http *h, const char *what, const json_t *question)
{
    struct buf line = {0};
    question_encode(&line, what, question);
    json_t *answer = peers_ask_for_object(h->peers, (const char *)line.data);
    buf_close(&line);
    return answer;
}

void answer_by_leader(struct request *r, struct answer *a, const char *what, work_here *here, json_t *question)
{
    json_t *answer = here(r->http, question);
    if (!answer) answer = ask_other_nodes(r->http, what, question);
    json_decref(question);
    const char *refusal = json_string_value(json_object_get(answer, "refused"));
    if (refusal) answer_bad(a, "%s", refusal);
    else if (answer) answer_json(a, json_incref(answer));
    else answer_error(a, 503, "service_unavailable", "the queue currently has no leader; try again");
    json_decref(answer);
}
