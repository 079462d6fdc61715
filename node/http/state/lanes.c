#include "node/http/state/lanes.h"

#include "base/mem.h"

struct lane {
    struct api_session *session; /* NULL: the lane is free. */
    struct change change;
    struct buf arguments;
    const char *what;
    struct slice name;
};

struct lanes {
    struct request *request;
    lanes_result *result;
    void *arg;
    struct lane lanes[LANES_MAX];
    unsigned next; /* The lane that was used longest ago. */
};

struct lanes *lanes_open(struct request *r, lanes_result *result, void *arg)
{
    struct lanes *l = mem_zalloc(sizeof *l);
    l->request = r;
    l->result = result;
    l->arg = arg;
    return l;
}

static void settle(struct lanes *l, struct lane *lane)
{
    struct refusal refusal;
    if (!lane->session) return;
    bool done = api_session_wait(lane->session, &refusal);
    api_session_close(lane->session);
    lane->session = NULL;
    buf_close(&lane->arguments);
    l->result(l->arg, lane->what, lane->name, done ? NULL : &refusal);
}

void lanes_submit(struct lanes *l, const char *what, struct slice name, struct slice vhost, const struct change *change,
                  struct buf arguments)
{
    struct lane *lane = &l->lanes[l->next];
    settle(l, lane);
    *lane = (struct lane){api_session_open(l->request, vhost), *change, arguments, what, name};
    operation_start_change(lane->session, &lane->change);
    l->next = (l->next + 1) % LANES_MAX;
}

void lanes_settle(struct lanes *l)
{
    for (unsigned i = 0; i < LANES_MAX; i++) settle(l, &l->lanes[(l->next + i) % LANES_MAX]);
}

void lanes_close(struct lanes *l)
{
    lanes_settle(l);
    mem_free(l);
}
