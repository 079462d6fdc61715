/* What is written next: who is in the middle of a frame ends it, then come urgent frames, small ones, and as much of the
 * large ones. */
#include <sys/uio.h>

#include "replication/link/link_internal.h"

uint64_t link_lanes_bytes(const struct link_conn *c)
{
    return c->urgent.bytes + c->out.bytes + c->large.out.bytes + c->large.bytes;
}

/* A line that is faster than its reader fills the kernel's buffers, and small frames wait behind megabytes there. */
void link_lanes_begin(struct link_conn *c)
{
    const struct link_params *params = &c->links->params;
    struct link_large *l = &c->large;
    l->paused = false;
    if (!l->bytes || l->bulk_ms == loop_now_ms(params->loop)) return;
    l->bulk_ms = loop_now_ms(params->loop);
    l->bulk_left = foreground_is_active(params->foreground) ? LINK_BULK_STEP : UINT64_MAX;
}

bool link_lanes_ready(const struct link_conn *c)
{
    return link_lanes_bytes(c) > (c->large.paused ? c->large.bytes : 0);
}

/* False: nothing may follow, because the lane's last frame is not whole. */
static bool add(struct link_write *w, struct iovec *iovecs, struct link_out *o, size_t limit)
{
    size_t bytes;
    bool whole;
    for (unsigned i = 0; i < w->lanes; i++)
        if (w->of[i].out == o) return true; /* what follows it goes with the next write */
    if (!o->bytes) return true;
    w->count += link_out_iovecs(o, iovecs + w->count, LINK_IOVECS_MAX - w->count, limit, &bytes, &whole);
    w->of[w->lanes].out = o;
    w->of[w->lanes++].bytes = bytes;
    w->bytes += bytes;
    return whole;
}

void link_lanes_choose(struct link_conn *c, struct iovec *iovecs, struct link_write *w)
{
    struct link_out *lanes[] = {&c->urgent, &c->out, &c->large.out};
    *w = (struct link_write){0};
    /* First, since what is staged may move the bytes that iovecs point to. */
    if (!list_empty(&c->large.ways)) link_large_stage(&c->large, link_out_done(&c->out), LINK_STAGE_BYTES);
    for (unsigned i = 0; i < 3; i++)
        if (!link_out_is_between(lanes[i]) && !add(w, iovecs, lanes[i], 1)) return;
    for (unsigned i = 0; i < 3; i++)
        if (!add(w, iovecs, lanes[i], LINK_STAGE_BYTES)) return;
}

void link_lanes_written(struct link_write *w, size_t bytes)
{
    for (unsigned i = 0; i < w->lanes && bytes; i++) {
        size_t part = bytes < w->of[i].bytes ? bytes : w->of[i].bytes;
        link_out_written(w->of[i].out, part);
        bytes -= part;
    }
}

void link_lanes_close(struct link_conn *c)
{
    link_out_close(&c->urgent);
    link_out_close(&c->out);
    link_large_close(&c->large);
}
