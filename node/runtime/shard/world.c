/* What an engine needs of the world: clocks, links, siblings, sockets (struct engine_io). */
#include "node/runtime/shard/copied_data.h"
#include "node/runtime/shard/outside.h"
#include "node/runtime/shard/shard_internal.h"
#include "node/runtime/shard/site.h"
#include "node/runtime/shard/spill_files.h"

#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "node/runtime/shard/client_memory.h"
#include "node/sites/links/bridge/restored_links.h"

/* --- the world --- */

static uint64_t io_now_ms(void *self)
{
    (void)self;
    return uv_hrtime() / 1000000;
}

static uint64_t io_clock_ms(void *self)
{
    (void)self;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t shard_clock_ms(void)
{
    return io_clock_ms(NULL);
}

static void io_no_room(void *self)
{
    struct shard *s = self;
    alarm_hurry_any(node_shard(s->node, 0));
}

static void io_step_ended(void *self)
{
    step_ended(self);
}

static void io_random_bytes(void *self, void *bytes, size_t size)
{
    (void)self;
    ssize_t got = getrandom(bytes, size, 0);
    CHECK(got == (ssize_t)size);
}

void shard_note(void *self, int level, const char *line)
{
    struct shard *s = self;
    logger_line(s->settings->logger, level, s->id, line);
}

static void io_fail(void *self, int code)
{
    logger_exit(((struct shard *)self)->settings->logger, code);
}

/* --- links --- */

static void io_send(void *self, uint8_t node, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                    uint32_t part_count)
{
    struct shard *s = self;
    if (s->links) lines_send(s, node, way, type, head, parts, part_count);
}

static bool io_connected(void *self, uint8_t node)
{
    struct shard *s = self;
    return s->links && lines_up(s, node);
}

static bool io_reaches(void *self, uint8_t node, uint32_t group)
{
    struct shard *s = self;
    return s->links && lines_reach(s, node, group);
}

static uint32_t io_peer_epoch(void *self, uint8_t node)
{
    struct shard *s = self;
    return s->links ? link_peer_epoch(s->links, node) : 0;
}

static uint64_t io_queued_bytes(void *self, uint8_t node)
{
    struct shard *s = self;
    return s->links ? lines_queued_bytes(s, node) : 0;
}

static uint64_t io_queued_before(void *self, uint8_t node, uint64_t way, uint64_t position)
{
    struct shard *s = self;
    return s->links ? lines_queued_before(s, node, way, position) : 0;
}

static uint64_t io_position(void *self, uint8_t node, uint32_t group)
{
    struct shard *s = self;
    return s->links ? lines_position(s, node, group) : 0;
}

/* --- the node --- */

static struct engine *io_sibling(void *self, uint16_t shard)
{
    struct shard *sibling = node_shard(((struct shard *)self)->node, shard);
    return sibling ? sibling->engine : NULL;
}

static void io_wake(void *self, uint16_t shard)
{
    wake_any(&node_shard(((struct shard *)self)->node, shard)->wake);
}

static void io_turn_soon(void *self)
{
    turn_soon(self);
}

static void io_epoch_gone(void *self, uint32_t epoch)
{
    node_epoch_gone(self, epoch);
}

static void io_epoch_taken(void *self, uint32_t epoch)
{
    lines_set_epoch(self, epoch);
}

static void io_seed(void *self, struct buf *items)
{
    const struct node_settings *settings = ((struct shard *)self)->settings;
    struct auth_seed seed = {.vhost = settings->default_vhost,
                             .user = settings->user,
                             .password = settings->password,
                             .configure = settings->default_permissions[AUTH_CONFIGURE],
                             .write = settings->default_permissions[AUTH_WRITE],
                             .read = settings->default_permissions[AUTH_READ],
                             .tags = settings->default_tags,
                             .hashing = settings->password_rules.hashing,
                             .defaults = settings->vhost_defaults};
    io_random_bytes(self, seed.salt, sizeof seed.salt);
    io_random_bytes(self, seed.cluster_id, sizeof seed.cluster_id);
    struct topology_command hold = internal_state_command(RESTORED_LINKS_NEW_ITEM, "true");
    struct buf encoded = {0};
    topology_command_encode(&encoded, &hold);
    buf_put_counted(items, buf_slice(&encoded));
    buf_close(&encoded);
    auth_seed_put(&seed, items);
}

static void io_ask(void *self, uint64_t id, struct slice question)
{
    outside_ask(self, id, question);
}

/* --- what a turn does besides --- */

static void io_take(void *self, struct mail *m)
{
    struct shard *s = self;
    if (m->type == MAIL_SHARD_CLIENT) connection_open(s, m->socket.fd, m->socket.listener);
    else if (m->type == MAIL_SHARD_ALARM) alarm_set(s, m->alarm.node, m->alarm.bits);
    else lines_accept(s, m->socket.fd, part_slice(m->part));
    mail_destroy(m);
}

static void io_begin(void *self)
{
    struct shard *s = self;
    outside_take(s);
    shard_site_receive(s);
    alarm_look(s);
    if (s->id == 0) copied_data_turn(s);
    if (shard_now_ms(s) >= s->connections_at_ms) connections_look(s);
    if (shard_now_ms(s) >= s->timed_at_ms) connections_tick(s);
}

static void io_second(void *self)
{
    busy_second(self);
    standing_second(self);
    membership_second(self);
    spread_second(self);
    thrift_second(self);
    client_memory_second(self);
    spill_files_second(self);
}

static void io_sessions(void *self)
{
    connections_turn(self);
}

static void io_write(void *self)
{
    struct shard *s = self;
    shard_site_close_clients(s);
    if (s->links && !s->links_closed) lines_flush(s);
    connections_write(s);
    shard_site_follow(s);
}

void shard_world(struct shard *s, struct engine_io *io)
{
    *io = (struct engine_io){
        .self = s,
        .now_ms = io_now_ms,
        .clock_ms = io_clock_ms,
        .random_bytes = io_random_bytes,
        .note = shard_note,
        .fail = io_fail,
        .send = io_send,
        .connected = io_connected,
        .reaches = io_reaches,
        .peer_epoch = io_peer_epoch,
        .queued_bytes = io_queued_bytes,
        .queued_before = io_queued_before,
        .position = io_position,
        .send_to_site = shard_site_send,
        .sibling = io_sibling,
        .wake = io_wake,
        .turn_soon = io_turn_soon,
        .epoch_gone = io_epoch_gone,
        .epoch_taken = io_epoch_taken,
        .seed = io_seed,
        .ask = io_ask,
        .take = io_take,
        .begin = io_begin,
        .second = io_second,
        .no_room = io_no_room,
        .disk_offer = alarm_disk_offer,
        .catch_up_space = alarm_catch_up_space,
        .step_ended = io_step_ended,
        .sessions = io_sessions,
        .write = io_write,
    };
}

/* --- to other shards of the node --- */

void shard_give_client(struct shard *from, uint16_t to, int fd, unsigned listener)
{
    if (to == from->id) {
        connection_open(from, fd, listener);
        return;
    }
    struct mail *m = mail_create(MAIL_SHARD_CLIENT);
    m->socket.fd = fd;
    m->socket.listener = listener;
    engine_post(from->engine, to, m);
}

void shard_give_link(struct shard *from, uint16_t to, int fd, struct slice hello)
{
    if (to == from->id) {
        lines_accept(from, fd, hello);
        return;
    }
    struct mail *m = mail_create(MAIL_SHARD_LINK);
    m->socket.fd = fd;
    m->part = (struct part){blob_copy(hello.data, hello.size), 0, (uint32_t)hello.size};
    engine_post(from->engine, to, m);
}
