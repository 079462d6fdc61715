/* The room's front door: the links of a shard. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/random.h>

#include "base/moments.h"
#include "replication/link/link_internal.h"

static void on_tick(void *self);
static void on_resume(void *self);

/* At full seconds, when an idle shard wakes up for everything else, too. */
static void tick_later(struct links *l)
{
    uint64_t now_ms = loop_now_ms(l->params.loop);
    loop_timer_start(l->tick, moment_after(now_ms + LINK_TICK_MS / 2, LINK_TICK_MS) - now_ms, 0);
}

int link_open(struct links **out, const struct link_params *params, struct err *err)
{
    CHECK(!params->tls_listener == !params->tls_dialler);
    CHECK(!params->tls_listener || !params->encryption);
    CHECK(params->loop && params->up && params->down && params->frame && params->address && params->note);
    if (params->node == 0 || params->node >= LINK_NODES_MAX)
        return (int)err_set(err, ERR_INVALID, "node ID %u is not in the range 1 to %u", params->node,
                            LINK_NODES_MAX - 1);
    if (strlen(params->node_name) > LINK_NAME_MAX || strlen(params->listen_address) > LINK_NAME_MAX)
        return (int)err_set(err, ERR_INVALID, "the node's name or address is longer than %u bytes", LINK_NAME_MAX);
    struct links *l = mem_zalloc(sizeof *l);
    l->params = *params;
    l->node_name = mem_strdup(params->node_name);
    l->listen_address = mem_strdup(params->listen_address);
    if (params->secret_size) buf_put(&l->secret, params->secret, params->secret_size);
    if (params->old_secret.size) buf_put_slice(&l->old_secret, params->old_secret);
    l->params.node_name = l->params.listen_address = NULL; /* the caller's may go away */
    l->params.secret = NULL;
    l->params.old_secret = (struct slice){0};
    if (params->data_id) memcpy(l->data_id, params->data_id, sizeof l->data_id);
    l->params.data_id = NULL;
    CHECK(getrandom(l->life, sizeof l->life, 0) == (ssize_t)sizeof l->life);
    list_init(&l->conns);
    list_init(&l->gone);
    list_init(&l->dirty);
    l->resume = loop_timer_open(params->loop, on_resume, l);
    l->tick = loop_timer_open(params->loop, on_tick, l);
    tick_later(l);
    *out = l;
    return 0;
}

static void free_gone(struct links *l)
{
    LIST_FOR_SAFE(&l->gone, link) link_conn_free(LIST_ITEM(link, struct link_conn, link));
}

static void on_closed(void *self)
{
    struct links *l = self;
    void (*closed)(void *) = l->params.closed;
    void *owner = l->params.self;
    free_gone(l);
    for (unsigned node = 0; node < LINK_NODES_MAX; node++) mem_free(l->peers[node]);
    for (unsigned i = 0; i < l->seed_count; i++) mem_free(l->seeds[i]);
    if (l->secret.size) explicit_bzero(l->secret.data, l->secret.size);
    buf_close(&l->secret);
    if (l->old_secret.size) explicit_bzero(l->old_secret.data, l->old_secret.size);
    buf_close(&l->old_secret);
    mem_free(l->node_name);
    mem_free(l->listen_address);
    mem_free(l);
    if (closed) closed(owner);
}

void link_close(struct links *l)
{
    if (l->closing) return;
    l->closing = true;
    link_flush(l);
    LIST_FOR_SAFE(&l->conns, link) link_conn_cut(LIST_ITEM(link, struct link_conn, link), NULL);
    for (unsigned node = 0; node < LINK_NODES_MAX; node++)
        if (l->peers[node]) link_peer_close(l->peers[node]);
    for (unsigned i = 0; i < l->seed_count; i++) link_peer_close(l->seeds[i]);
    loop_timer_close(l->resume, NULL, NULL);
    loop_timer_close(l->tick, on_closed, l);
}

void link_set_open(struct links *l, bool open)
{
    l->open = open;
}

void link_know_data_ids(struct links *l, const struct link_data_ids *ids)
{
    l->known = *ids;
    for (unsigned node = 1; node < LINK_NODES_MAX; node++)
        if (l->peers[node] && ids->generation[node] > l->peers[node]->generation)
            link_peer_renew(l->peers[node], ids->generation[node]);
}

void link_set_seeking(struct links *l, bool seeking)
{
    l->seeking = seeking;
}

uint32_t link_peer_generation(const struct links *l, uint8_t node)
{
    if (node >= LINK_NODES_MAX) return 0;
    return l->peers[node] ? l->peers[node]->generation : l->known.generation[node];
}

void link_demand_level(struct links *l, uint16_t level)
{
    l->level = level;
}

bool link_peer_is_witness(const struct links *l, uint8_t node)
{
    return link_has_peer(l, node) && l->peers[node]->witness;
}

uint16_t link_peer_shards(const struct links *l, uint8_t node)
{
    return link_has_peer(l, node) ? l->peers[node]->shards : 0;
}

bool link_has_peer(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return node && p && (p->added || p->ever_up) && !p->removed;
}

const char *link_peer_address(const struct links *l, uint8_t node)
{
    return link_has_peer(l, node) ? l->peers[node]->address[0] : "";
}

const uint8_t *link_peer_data_id(const struct links *l, uint8_t node)
{
    return link_has_peer(l, node) && l->peers[node]->ever_up ? l->peers[node]->data_id : NULL;
}

bool link_up(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return p && p->up && !p->up->overrun;
}

uint64_t link_silence_ms(const struct links *l, uint8_t node)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    if (!link_up(l, node) || getsockopt(l->peers[node]->up->fd, IPPROTO_TCP, TCP_INFO, &info, &size)) return 0;
    return info.tcpi_last_data_recv;
}

bool link_is_encrypted(const struct links *l, uint8_t node)
{
    return link_up(l, node) && l->peers[node]->up->tls;
}

bool link_shares_secret(const struct links *l, uint8_t node)
{
    return link_up(l, node) && l->peers[node]->up->secret == LINK_SECRET_SHARED;
}

const char *link_peer_refusal(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return p ? p->refusal : NULL;
}

uint32_t link_peer_epoch(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return p ? p->past.epoch : 0;
}

uint64_t link_queued_bytes(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return p && p->up ? link_lanes_bytes(p->up) : 0;
}

uint64_t link_queued_before(const struct links *l, uint8_t node, uint64_t way, uint64_t position)
{
    struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    if (!p || !p->up) return 0;
    uint64_t done = link_out_done(&p->up->out), put = p->up->out.put;
    if (position > put) position = put;
    return (position > done ? position - done : 0) + link_large_bytes(&p->up->large, way);
}

uint64_t link_position(const struct links *l, uint8_t node)
{
    const struct link_peer *p = node < LINK_NODES_MAX ? l->peers[node] : NULL;
    return p && p->up ? p->up->out.put : 0;
}

void link_send(struct links *l, uint8_t node, uint8_t type, struct slice head, const struct part *parts,
               uint32_t part_count)
{
    link_send_on(l, node, 0, type, head, parts, part_count);
}

void link_send_on(struct links *l, uint8_t node, uint64_t way, uint8_t type, struct slice head,
                  const struct part *parts, uint32_t part_count)
{
    CHECK(type < LINK_OWN_TYPES);
    struct link_peer *p = link_peer_get(l, node);
    if (!p || !p->up || l->closing) return;
    uint64_t size = link_frame_size(head, parts, part_count), size_max = LINK_HUGE_MAX;
    if (size > size_max)
        link_peer_note(p, LINK_WARN, "link too_large node=%u type=%u size=%llu size_max=%llu", node, type,
                       (unsigned long long)size, (unsigned long long)size_max);
    else link_conn_put(p->up, way, type, head, parts, part_count);
}

void link_flush(struct links *l)
{
    while (!list_empty(&l->dirty)) link_conn_flush(LIST_ITEM(l->dirty.next, struct link_conn, dirty_link));
}

void link_resume_soon(struct links *l)
{
    if (!l->resuming) loop_timer_start(l->resume, 1, 0);
    l->resuming = true;
}

/* By the poll, as after a full socket: so a turn follows, and who waits for room on the link sees it. */
static void on_resume(void *self)
{
    struct links *l = self;
    l->resuming = false;
    LIST_FOR(&l->conns, link) {
        struct link_conn *c = LIST_ITEM(link, struct link_conn, link);
        if (!c->large.paused) continue;
        c->large.paused = false;
        link_conn_want(c);
    }
}

void link_set_epoch(struct links *l, uint32_t epoch)
{
    l->params.epoch = epoch;
    for (unsigned node = 0; node < LINK_NODES_MAX; node++)
        if (l->peers[node] && l->peers[node]->up)
            link_conn_put(l->peers[node]->up, LINK_URGENT, LINK_EPOCH, slice_of(&epoch, sizeof epoch), NULL, 0);
}

static void on_tick(void *self)
{
    struct links *l = self;
    tick_later(l);
    free_gone(l);
    LIST_FOR_SAFE(&l->conns, link) link_conn_tick(LIST_ITEM(link, struct link_conn, link));
    for (unsigned node = 0; node < LINK_NODES_MAX; node++) {
        struct link_peer *p = l->peers[node];
        if (p && ++p->noted_ticks >= LINK_NOTE_AGAIN_TICKS) p->noted[0] = 0;
    }
}
