#include "node/queue/port/readers.h"

#include "base/u64.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/read_counts.h"
#include "replication/sys/throttle.h"

enum {
    PAGES_AT_ONCE = 32, /* A crowd of new subscribers neither fills a peer connection nor makes a turn long. */
    PAGE_SLOW_MS = 250, /* A slow request stops counting, so a group that does not reply holds up no other. */
    PAGE_RETRY_MAX_MS = 8000,
    THROTTLED_BYTES_MIN = 32 << 10, /* of a reply */
    THROTTLED_BYTES_PER_MS = 64 << 10,
    THROTTLE_BURST_MS = 16, /* A reader that keeps up need not wait after a large batch. */
    THROTTLE_REPLY_MAX_MS = 100, /* that one reply costs */
    THROTTLE_WAIT_MAX_MS = 500,  /* The readers of a connection wait for each other's replies too. */
    READER_PAUSE_MS = 1000,      /* What was published during a longer pause is a backlog. */
};
_Static_assert(THROTTLE_WAIT_MAX_MS < READER_PAUSE_MS, "a throttled reader must still gain on the publishers");

struct readers {
    struct map_u64 by_key;
    struct list all;
    struct list committing, queued, queued_pages, posted, throttled; /* by request_link */
    uint64_t resume_ms;                                              /* No throttled reader is due before. */
    unsigned counted_pages;
    uint64_t channels; /* that have readers */
    uint32_t counter;
    uint64_t followers_version;
};

static struct readers *registry_of(const struct client_reader *r)
{
    return r->channel->connection->broker->ports->readers;
}

static struct client_reader *reader_at(const struct list *request_link)
{
    return LIST_ITEM(request_link, struct client_reader, request_link);
}

static void uncount(struct client_reader *r)
{
    registry_of(r)->counted_pages -= r->is_counted;
    r->is_counted = false;
}

static void move_to(struct list *list, struct client_reader *r)
{
    uncount(r);
    list_remove(&r->request_link);
    if (list) list_append(list, &r->request_link);
}

static void enqueue(void *arg)
{
    struct client_reader *r = arg;
    struct readers *all = registry_of(r);
    if (r->resume_ms <= r->channel->connection->broker->now_ms) {
        move_to(r->takes_turns ? &all->queued_pages : &all->queued, r);
        return;
    }
    all->resume_ms = u64_min(readers_deadline_ms(r->channel->connection->broker), r->resume_ms);
    move_to(&all->throttled, r);
}

void *reader_open(struct backend_channel *c, const struct reader_kind *kind, uint64_t id, uint32_t group)
{
    struct broker *b = c->connection->broker;
    struct readers *all = b->ports->readers;
    struct client_reader *r = mem_zalloc(kind->size), *former = map_u64_get(&c->readers, id);
    if (former) reader_close(former);
    *r = (struct client_reader){.kind = kind, .channel = c, .id = id, .group = group, .takes_turns = kind->reads_pages};
    r->claim = (struct read_claim){
        .ask_again = enqueue, .drop = kind->drop, .arg = r, .is_part_of_request = kind->is_part_of_request};
    do r->key = port_id(b->params.node, b->epoch, ++all->counter * BROKER_SHARDS_MAX + b->params.shard);
    while (map_u64_get(&all->by_key, r->key));
    list_init(&r->request_link);
    list_append(&all->all, &r->link);
    map_u64_set(&all->by_key, r->key, r);
    if (!c->readers.count) read_budget_set_readers(b, ++all->channels);
    map_u64_set(&c->readers, id, r);
    return r;
}

void reader_follow(struct client_reader *r, uint64_t queue)
{
    r->followed_queue = queue;
    registry_of(r)->followers_version++;
}

uint64_t readers_followers_version(const struct broker *b)
{
    return b->ports->readers->followers_version;
}

void readers_visit_followed(const struct broker *b, void (*visit)(void *arg, uint64_t queue), void *arg)
{
    LIST_FOR(&b->ports->readers->all, link) {
        const struct client_reader *r = LIST_ITEM(link, struct client_reader, link);
        if (r->followed_queue) visit(arg, r->followed_queue);
    }
}

static void destroy(struct client_reader *r)
{
    registry_of(r)->followers_version += r->followed_queue != 0;
    move_to(NULL, r);
    list_remove(&r->link);
    map_u64_remove(&registry_of(r)->by_key, r->key);
    read_claim_release(&r->claim);
    if (r->kind->close) r->kind->close(r);
    mem_free(r);
}

void reader_close(struct client_reader *r)
{
    map_u64_remove(&r->channel->readers, r->id);
    registry_of(r)->channels -= !r->channel->readers.count;
    if (!r->channel->readers.count) map_u64_close(&r->channel->readers);
    destroy(r);
}

void *reader_find(const struct backend_channel *c, const struct reader_kind *kind, uint64_t id)
{
    struct client_reader *r = map_u64_get(&c->readers, id);
    return r && r->kind == kind ? r : NULL;
}

void backend_read_end(void *self, struct backend_channel *c, uint32_t id)
{
    struct client_reader *r = map_u64_get(&c->readers, id);
    (void)self;
    if (r) reader_close(r);
}

void readers_close_channel(struct backend_channel *c)
{
    struct client_reader *r;
    if (c->readers.count) c->connection->broker->ports->readers->channels--;
    for (size_t at = 0; (r = map_u64_next(&c->readers, &at, NULL));) destroy(r);
    map_u64_close(&c->readers);
}

void readers_open(struct broker *b)
{
    struct readers *all = b->ports->readers = mem_zalloc(sizeof *all);
    struct list *lists[] = {&all->all,    &all->committing, &all->queued, &all->queued_pages,
                            &all->posted, &all->throttled,  NULL};
    for (struct list **list = lists; *list; list++) list_init(*list);
}

void readers_close(struct broker *b)
{
    LIST_FOR_SAFE(&b->ports->readers->all, link) reader_close(LIST_ITEM(link, struct client_reader, link));
    map_u64_close(&b->ports->readers->by_key);
    mem_free(b->ports->readers);
}

void readers_list(struct broker *b, reader_visit visit, void *arg)
{
    LIST_FOR(&b->ports->readers->all, link) {
        struct client_reader *r = LIST_ITEM(link, struct client_reader, link);
        if (r->kind->list && !r->channel->connection->hidden) r->kind->list(r, visit, arg);
    }
}

/* --- Requests and replies --- */

/* A page has no serial number. Its reader makes only one request. */
void reader_withdraw(struct client_reader *r)
{
    move_to(NULL, r);
    r->serial += !r->kind->reads_pages;
    r->was_posted = false;
}

void reader_ask(struct client_reader *r, uint32_t retry_ms)
{
    reader_withdraw(r);
    r->retry_ms = retry_ms;
    enqueue(r);
}

/* Any command is such a proof, and repeating the channel's limit changes nothing. */
void reader_await_commit(struct client_reader *r)
{
    struct port *p = channel_port(r->channel, r->group);
    move_to(&registry_of(r)->committing, r);
    command_limit_encode(port_write(p), r->channel->limit);
    r->barrier_port = p->id;
    r->barrier = p->last_number;
    port_written(p);
}

static bool has_passed_barrier(const struct client_reader *r)
{
    const struct port *p = channel_port_or_null(r->channel, r->group);
    return p && p->id == r->barrier_port && p->applied >= r->barrier;
}

static void post(struct broker *b, struct client_reader *r)
{
    move_to(NULL, r);
    struct mail *m = r->kind->request(r);
    if (!m) return;
    m->group = r->group;
    m->port = r->key;
    m->serial = r->serial;
    r->posted_ms = b->now_ms;
    r->was_posted = true;
    move_to(&b->ports->readers->posted, r);
    r->is_counted = r->takes_turns;
    b->ports->readers->counted_pages += r->is_counted;
    if (m->type == MAIL_SEEK) broker_post_to_group(b, m);
    else broker_post_read(b, m);
}

/* The time counts from the request, so a reader that is slow anyway never waits. */
static void throttle(struct client_reader *r, uint64_t bytes)
{
    struct broker_connection *c = r->channel->connection;
    if (bytes < THROTTLED_BYTES_MIN || !foreground_is_active(c->broker->params.foreground)) return;
    uint64_t from_ms = r->posted_ms - u64_min(r->posted_ms, THROTTLE_BURST_MS);
    uint64_t cost = u64_min(bytes, (uint64_t)THROTTLE_REPLY_MAX_MS * THROTTLED_BYTES_PER_MS);
    uint64_t clock = u64_max(c->read_clock, from_ms * THROTTLED_BYTES_PER_MS) + cost;
    c->read_clock = u64_min(clock, (c->broker->now_ms + THROTTLE_WAIT_MAX_MS) * THROTTLED_BYTES_PER_MS);
    r->resume_ms = c->read_clock / THROTTLED_BYTES_PER_MS;
}

void reader_note_growth(struct client_reader *r, uint64_t offsets)
{
    uint64_t now_ms = r->channel->connection->broker->now_ms;
    r->grown_offsets = now_ms > r->grown_ms + READER_PAUSE_MS ? 0 : r->grown_offsets + offsets;
    r->grown_ms = now_ms;
}

/* The node's own traffic does not say how fast a connection has to read. That may have many consumers of one stream,
 * and its streams may be stored on other nodes. So only the share of a reply that gains on the publishers is throttled. */
void reader_note_sent(struct client_reader *r, uint64_t bytes, uint64_t offsets)
{
    uint64_t exempt = u64_min(offsets, r->grown_offsets);
    r->grown_offsets -= exempt;
    throttle(r, exempt ? bytes / offsets * (offsets - exempt) : bytes);
}

bool reader_admit(struct client_reader *r, uint64_t bytes, uint64_t offsets)
{
    if (!read_claim_admit(&r->claim, r->channel->connection, bytes)) return false;
    reader_note_sent(r, bytes, offsets);
    return true;
}

void readers_mail(struct broker *b, struct mail *m)
{
    struct client_reader *r = map_u64_get(&b->ports->readers->by_key, m->port);
    if (r && r->was_posted && r->serial == m->serial) {
        struct broker_connection *connection = r->channel->connection;
        reader_withdraw(r);
        r->kind->reply(r, m);
        connection_touched(connection);
    }
    mail_destroy(m);
}

/* --- Deleted queues --- */

void reader_cancel(struct client_reader *r)
{
    struct broker_connection *connection = r->channel->connection;
    uint16_t number = r->channel->number;
    uint32_t id = (uint32_t)r->id, group = r->group;
    reader_close(r);
    session_consumer_cancelled(connection->session, number, group, id, 0);
    connection_touched(connection);
}

/* A client that is told may close other readers, so that happens in the next flush. */
static void cancel_soon(struct client_reader *r)
{
    r->is_cancelled = true;
    reader_ask(r, 0);
}

void readers_cancel_group(struct broker *b, uint32_t group)
{
    LIST_FOR(&b->ports->readers->all, link) {
        struct client_reader *r = LIST_ITEM(link, struct client_reader, link);
        if (r->group == group && r->followed_queue) cancel_soon(r);
    }
}

static bool has_lost_its_queue(const struct broker *b, const struct client_reader *r)
{
    return r->followed_queue && !topology_queue_by_id(b->params.topology, r->followed_queue);
}

/* A replica would tell a waiting reader only later, and one without credit does not ask at all. */
static void look_for_deleted(struct broker *b)
{
    b->ports->readers_look = false;
    read_counts_prune(b);
    LIST_FOR(&b->ports->deletion_watchers, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, watcher_link);
        size_t before = session_output_bytes(c->session);
        session_queues_deleted(c->session);
        if (session_output_bytes(c->session) != before) connection_touched(c);
    }
    LIST_FOR(&b->ports->readers->all, link) {
        struct client_reader *r = LIST_ITEM(link, struct client_reader, link);
        if (has_lost_its_queue(b, r)) cancel_soon(r);
    }
}

/* --- The turn --- */

static bool may_post_page(const struct readers *all)
{
    return !list_empty(&all->queued_pages) && all->counted_pages < PAGES_AT_ONCE;
}

bool readers_have_work(const struct broker *b)
{
    const struct readers *all = b->ports->readers;
    LIST_FOR(&all->committing, link) {
        if (has_passed_barrier(reader_at(link))) return true;
    }
    return !list_empty(&all->queued) || may_post_page(all) || b->ports->readers_look;
}

uint64_t readers_deadline_ms(const struct broker *b)
{
    return list_empty(&b->ports->readers->throttled) ? UINT64_MAX : b->ports->readers->resume_ms;
}

static void resume_throttled(struct broker *b)
{
    struct readers *all = b->ports->readers;
    all->resume_ms = UINT64_MAX;
    LIST_FOR_SAFE(&all->throttled, link) {
        struct client_reader *r = reader_at(link);
        if (r->resume_ms <= b->now_ms) enqueue(r);
        else all->resume_ms = u64_min(all->resume_ms, r->resume_ms);
    }
}

void readers_flush(struct broker *b)
{
    struct readers *all = b->ports->readers;
    struct list due; /* Replies can arrive at once, and the requests that follow them wait for the next flush. */
    list_init(&due);
    if (b->ports->readers_look) look_for_deleted(b);
    if (b->now_ms >= readers_deadline_ms(b)) resume_throttled(b);
    LIST_FOR_SAFE(&all->committing, link) {
        if (has_passed_barrier(reader_at(link))) move_to(&due, reader_at(link));
    }
    while (!list_empty(&all->queued)) move_to(&due, reader_at(all->queued.next));
    while (!list_empty(&due)) {
        if (reader_at(due.next)->is_cancelled) reader_cancel(reader_at(due.next));
        else post(b, reader_at(due.next));
    }
    for (unsigned n = 0; n < PAGES_AT_ONCE && may_post_page(all); n++) post(b, reader_at(all->queued_pages.next));
}

void readers_leader_changed(struct broker *b, uint32_t group)
{
    LIST_FOR_SAFE(&b->ports->readers->posted, link) {
        if (reader_at(link)->group == group) enqueue(reader_at(link));
    }
}

void readers_tick(struct broker *b)
{
    read_budget_set_readers(b, b->ports->readers->channels);
    LIST_FOR(&b->ports->readers->all, link) { /* The queue may have been deleted before the reader had its position. */
        const struct client_reader *r = LIST_ITEM(link, struct client_reader, link);
        b->ports->readers_look |= !r->was_posted && has_lost_its_queue(b, r);
    }
    LIST_FOR_SAFE(&b->ports->readers->posted, link) {
        struct client_reader *r = reader_at(link);
        if (b->now_ms >= r->posted_ms + PAGE_SLOW_MS) uncount(r);
        if (b->now_ms < r->posted_ms + r->retry_ms) continue;
        if (r->kind->reads_pages && r->retry_ms < PAGE_RETRY_MAX_MS) r->retry_ms *= 2;
        enqueue(r);
    }
}
