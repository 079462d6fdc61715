#include "node/queue/leader/reads.h"

#include "node/queue/leader/large_cache.h"
#include "node/queue/machine/compaction.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/replay.h"
#include "replication/group/lost.h"
#include "replication/group/quorum_proof.h"
#include "replication/store/run.h"
#include "router/policy.h"

enum {
    LINK_GROUP_BYTES_MAX = 4 << 20, /* that wait on the connection to a node */
    LINK_TOTAL_MAX = 64 << 20,
    LINK_TOTAL_FOR_SMALL_MAX = 256 << 20, /* Small replies do not wait for all the large ones. */
    REMOTE_READS_AT_ONCE = 4,             /* of a group */
    READING_BYTES_MAX = 256 << 20,        /* of a shard, for one other node */
    SMALL_READ_BYTES = 256 << 10,
    CURRENT_MS = 250,   /* A replica whose last entry is younger serves every stream. */
    OUTDATED_SHARE = 8, /* Otherwise it may use up this share of the time that a reader has to reach a tombstone. */
};

static const struct read_kind *const kinds[READ_KINDS] = {&range_reads, &query_reads, &browse_reads, &retained_reads};

static struct served_read *read_at(const struct list *link)
{
    return LIST_ITEM(link, struct served_read, link);
}

static bool is_remote(const struct served_read *r)
{
    return port_id_node(r->request->port) != r->host->broker->params.node;
}

static void move_to(struct list *list, struct served_read *r)
{
    list_remove(&r->link);
    list_append(list, &r->link);
}

/* Frees the read and returns its request, or returns NULL while disk jobs refer to it. */
static struct mail *end(struct served_read *r)
{
    struct mail *request = r->request;
    if (r->host) map_u64_remove(&r->host->reads.by_key[r->kind], request->port);
    r->host = NULL;
    list_remove(&r->link);
    if (r->running) return NULL;
    if (kinds[r->kind]->close) kinds[r->kind]->close(r);
    mem_free(r);
    return request;
}

void read_drop(struct served_read *r)
{
    mail_destroy(end(r));
}

/* Takes over both mails. */
static void send_reply(struct host *h, struct mail *request, struct mail *m)
{
    struct broker *b = h->broker;
    uint8_t node = port_id_node(request->port);
    uint16_t shard = port_shard(request->port);
    m->group = h->id;
    m->node = b->params.node;
    m->port = request->port;
    m->serial = request->serial;
    mail_destroy(request);
    if (node != b->params.node) broker_send_mail(b, node, m);
    else if (shard == b->params.shard) readers_mail(b, m);
    else if (shard < b->params.shard_count) b->io->post(b->io->self, shard, m);
    else mail_destroy(m);
}

void read_reply(struct served_read *r, struct mail *reply)
{
    struct host *h = r->host;
    CHECK(!r->running);
    h->reads.sent_bytes += reply->part.size;
    send_reply(h, end(r), reply);
}

/* --- Choosing the replica --- */

void read_wait(struct served_read *r)
{
    CHECK(!r->running);
    move_to(&r->host->reads.waiting, r);
}

static bool pass_to_leader(struct served_read *r)
{
    struct broker *b = r->host->broker;
    uint8_t leader = broker_leader(b, r->host->id);
    if (!leader || leader == b->params.node || is_remote(r)) return false;
    CHECK(!r->running);
    broker_send_mail(b, leader, end(r));
    return true;
}

/* The topology decides, because compaction may have been turned on since the replica's last entry. */
bool read_may_be_outdated(const struct served_read *r, uint64_t stream)
{
    const struct host *h = r->host;
    const struct broker *b = h->broker;
    struct queue_settings settings;
    uint64_t waited_ms = b->now_ms + kinds[r->kind]->kept_ms - r->until_ms; /* An entry from after the request always suffices. */
    uint64_t wall_ms = b->io->clock_ms(b->io->self) - waited_ms, applied_ms = queue_machine_applied_wall_ms(h->queues);
    if (wall_ms < applied_ms + CURRENT_MS) return false;
    const struct queue_record *record = topology_queue_by_id(b->params.topology, stream);
    if (!record || !record->is_log || !policy_queue_arguments(b->params.topology, record, &settings)) return false;
    int64_t age_ms = settings.compaction.tombstone_ms < 0 ? COMPACTION_TOMBSTONE_MS : settings.compaction.tombstone_ms;
    if (!settings.compaction.mode || wall_ms - applied_ms <= (uint64_t)age_ms / OUTDATED_SHARE) return false;
    if (h->is_elected) group_propose_time(h->group);
    return true;
}

void read_failed(struct served_read *r)
{
    if (!pass_to_leader(r)) read_wait(r);
}

void read_serve(struct served_read *r)
{
    const struct read_kind *kind = kinds[r->kind];
    list_remove(&r->link);
    if (r->host->broker->now_ms > r->until_ms) read_drop(r);
    else if (kind->can_serve && !kind->can_serve(r)) read_failed(r);
    else if (is_remote(r) || !group_avoids_readers(r->host->group) || !pass_to_leader(r)) kind->serve(r);
}

void read_serve_all(struct list *reads)
{
    struct list due;
    list_init(&due);
    while (!list_empty(reads)) move_to(&due, read_at(reads->next));
    while (!list_empty(&due)) read_serve(read_at(due.next));
}

void host_read(struct host *h, struct mail *m)
{
    unsigned kind = 0;
    while (kind + 1 < READ_KINDS && kinds[kind]->request_type != m->type) kind++;
    CHECK(kinds[kind]->request_type == m->type);
    struct served_read *r = map_u64_get(&h->reads.by_key[kind], m->port);
    if (!h->queues || (r && (r->request->serial > m->serial || (r->request->serial == m->serial && r->running)))) {
        mail_destroy(m);
        return;
    }
    if (r) read_drop(r);
    r = mem_zalloc(kinds[kind]->size);
    *r = (struct served_read){
        .host = h, .request = m, .kind = kind, .until_ms = h->broker->now_ms + kinds[kind]->kept_ms};
    list_init(&r->link);
    map_u64_set(&h->reads.by_key[kind], m->port, r);
    if (!kinds[kind]->open || kinds[kind]->open(r)) read_serve(r);
    else read_drop(r);
}

/* --- Room on the way to other nodes --- */

static uint64_t within_budget(const struct broker *b, uint64_t bytes)
{
    return b->peer_bytes_max && b->peer_bytes_max < bytes ? b->peer_bytes_max : bytes;
}

/* Each reader's replies are ordered by themselves, so only the connection's total includes them. */
bool read_has_room(const struct served_read *r, bool is_large)
{
    const struct broker_io *io = r->host->broker->io;
    uint8_t node = port_id_node(r->request->port);
    if (!is_remote(r)) return true;
    uint64_t bytes_max = is_large ? within_budget(r->host->broker, LINK_TOTAL_MAX) : LINK_TOTAL_FOR_SMALL_MAX;
    if (io->queued_total && io->queued_total(io->self, node) >= bytes_max) return false;
    return io->queued(io->self, node, r->host->id) < LINK_GROUP_BYTES_MAX;
}

static bool may_start_remote(const struct host *h)
{
    unsigned count = 0;
    LIST_FOR(&h->reads.remote, link) count++;
    return count < REMOTE_READS_AT_ONCE;
}

static uint64_t reading_bytes_for(const struct broker *b, uint8_t node)
{
    uint64_t bytes = 0;
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        if (!b->hosts[group]) continue;
        LIST_FOR(&b->hosts[group]->reads.remote, link) {
            if (port_id_node(read_at(link)->request->port) == node) bytes += read_at(link)->reading_bytes;
        }
    }
    return bytes;
}

/* A connection looks empty until the reads for it have finished, so a burst of them could overflow it. */
bool read_may_start(struct served_read *r, uint64_t bytes)
{
    struct reads *all = &r->host->reads;
    struct list *list = &all->remote;
    list_remove(&r->link);
    if (!is_remote(r)) list = &all->local;
    else if (!may_start_remote(r->host)) list = &all->queued_remote;
    else if (!read_has_room(r, !bytes || bytes > SMALL_READ_BYTES) ||
             (bytes > SMALL_READ_BYTES && reading_bytes_for(r->host->broker, port_id_node(r->request->port)) >=
                                              within_budget(r->host->broker, READING_BYTES_MAX)))
        list = &all->waiting;
    r->reading_bytes = bytes;
    list_append(list, &r->link);
    return list == &all->local || list == &all->remote;
}

bool read_may_try(struct served_read *r)
{
    r->is_passing = false;
    if (read_may_start(r, 0)) return true;
    if (r->is_too_large_to_pass || !read_has_room(r, false)) return false;
    r->is_passing = true;
    move_to(&r->host->reads.local, r); /* That list has no turns. */
    return true;
}

void read_stop_passing(struct served_read *r)
{
    CHECK(r->is_passing);
    CHECK(!r->running);
    r->is_too_large_to_pass = true;
    read_serve(r);
}

void reads_start_queued(struct host *h)
{
    while (!list_empty(&h->reads.queued_remote) && may_start_remote(h))
        read_serve(read_at(h->reads.queued_remote.next));
}

/* --- Where a reader begins --- */

bool host_find_place(struct host *h, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset, uint64_t *ms)
{
    uint64_t now_ms = h->broker->io->clock_ms(h->broker->io->self); /* the machine's clock stands while nothing comes */
    if (from == LOG_AGE) value = value < now_ms ? now_ms - value : 0;
    return queue_machine_seek(h->queues, queue, from == LOG_AGE ? LOG_TIME : from, value, offset, ms);
}

/* All that was confirmed is applied here. A leader that does not know yet that it is none any more may tell a place from
 * before: then its reader gets some messages of that time as well, and loses none. */
void host_seek(struct host *h, struct mail *question)
{
    struct reader what = reader_of(part_slice(question->part));
    struct mail *m = mail_create(MAIL_PLACE);
    uint64_t queue = reader_le64(&what);
    uint8_t from = reader_u8(&what);
    uint64_t value = reader_le64(&what);
    if (what.failed || !h->queues || !host_find_place(h, queue, from, value, &m->place.offset, &m->place.not_before_ms))
        m->place.offset = READER_GONE;
    send_reply(h, question, m);
}

/* --- The host --- */

uint64_t host_take_read_bytes(struct host *h)
{
    uint64_t bytes = h->reads.sent_bytes;
    h->reads.sent_bytes = 0;
    return bytes;
}

static void retry(void *arg)
{
    struct host *h = arg;
    reads_start_queued(h);
    read_serve_all(&h->reads.waiting);
}

void reads_open(struct host *h)
{
    list_init(&h->reads.waiting);
    list_init(&h->reads.local);
    list_init(&h->reads.remote);
    list_init(&h->reads.queued_remote);
    list_init(&h->reads.fetches);
    list_init(&h->reads.queued);
    if (h->queues) runs_watch(h->store, retry, h);
}

void reads_tick(struct host *h)
{
    retry(h);
    range_reads_tick(h);
    large_cache_tick(h);
}

void reads_close(struct host *h)
{
    struct served_read *r;
    if (h->queues) runs_watch(h->store, NULL, NULL);
    for (struct map_u64 *map = h->reads.by_key; map < h->reads.by_key + READ_KINDS; map++) {
        for (size_t at = 0; (r = map_u64_next(map, &at, NULL)); read_drop(r)) r->host = NULL;
        map_u64_close(map);
    }
    range_reads_close(h);
    large_cache_clear(h);
}
