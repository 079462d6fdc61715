/* Runs the shipped temporary files (node/queue/port/unread_files.h) on a simulated disk of their own. */
#include "node/queue/client/protocol.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/unread_files.h"
#include "tests/sim/swarm/pressure.h"

#define FILES "/" UNREAD_FILE_PREFIX

enum {
    BUDGET_BYTES = 16 << 10, /* No body fits for long. */
    WORDS_MIN = 13000,
    WORDS_MAX = 40000,
    JOB_PERCENT = 20, /* of the milliseconds */
    SECOND_MS = 1000,
};

struct pressure_files {
    struct unread_totals totals;
    struct unread_files *unread;
    struct disk *disk;
    struct executor *executor;
};

void pressure_files_tick(struct pressure *p)
{
    if (!p->files) return;
    if (jobs_pending(p->files->executor) && random_percent(&p->random, JOB_PERCENT)) jobs_step(p->files->executor);
    if (swarm_now_ms(p->s) % SECOND_MS == 0) unread_files_tick(p->files->unread);
}

void pressure_files_close(struct pressure *p)
{
    struct pressure_files *f = p->files;
    if (!f) return;
    unread_files_close(f->unread);
    while (jobs_pending(f->executor)) jobs_step(f->executor);
    read_budget_pool(engine_broker(p->shard->engine))->spill = NULL;
    if (disk_name(f->disk, FILES, 0) || atomic_load(&f->totals.bytes) || atomic_load(&f->totals.reserved_bytes))
        world_fail(p->s->w, "temporary files remain after their connections have closed");
    jobs_destroy(f->executor);
    disk_destroy(f->disk);
    p->files = NULL;
}

static void publish_body(struct pressure *p, struct greedy_client *c)
{
    struct buf body = {0};
    c->first_word = random_u64(&p->random);
    c->words = WORDS_MIN + random_below(&p->random, WORDS_MAX - WORDS_MIN);
    for (uint64_t i = 0; i < c->words; i++) buf_put_be64(&body, c->first_word + i);
    pressure_publish(p, c, buf_slice(&body), 1);
    buf_close(&body);
}

static bool has_file(const struct greedy_client *c)
{
    return c->socket.node && c->socket.session->account.file_holds;
}

static bool has_body(const struct greedy_client *c)
{
    return c->received_words + 1 >= c->words;
}

static bool is_closing(const struct greedy_client *c)
{
    return !c->socket.node || session_state(c->socket.session) != SESSION_OPEN;
}

/* One body exceeds the budget, so each client gets its own only when those of the others have left the memory. */
static void get_stuck(struct pressure *p)
{
    pressure_disconnect(p);
    for (struct greedy_client *c = p->clients; c < p->clients + PRESSURE_CLIENTS; c++) {
        c->is_stuck = true;
        c->closures = 0;
    }
    while (pressure_waits(p, pressure_all(p, has_file), "the message of a stuck client does not move to a file"))
        continue;
    for (unsigned i = 0; i < PRESSURE_CLIENTS; i++) p->counts->filed += has_file(&p->clients[i]);
}

/* Returns the number of connections that the broker has closed. */
static unsigned read_on(struct pressure *p, unsigned expected_closures)
{
    unsigned closures = 0;
    for (struct greedy_client *c = p->clients; c < p->clients + PRESSURE_CLIENTS; c++) c->is_stuck = false;
    while (pressure_waits(p, pressure_all(p, has_body), "a client does not get the message that was in a file"))
        continue;
    for (const struct greedy_client *c = p->clients; c < p->clients + PRESSURE_CLIENTS && pressure_is_running(p); c++) {
        if (c->closures != expected_closures)
            world_fail(p->s->w, "a %s client with a temporary file was closed %u times instead of %u",
                       c->protocol->name, c->closures, expected_closures);
        closures += c->closures;
    }
    return closures;
}

static void damage_files(struct pressure *p)
{
    const char *name;
    for (size_t i = 0; p->files && (name = disk_name(p->files->disk, FILES, i)); i++)
        disk_flip(p->files->disk, name, random_below(&p->random, OUTPUT_COPIED_MAX));
}

/* The worker does not acknowledge, and must still get its message on its next connection. */
static void raise_alarm(struct pressure *p, struct unread_totals *totals)
{
    struct greedy_client *worker = &p->worker;
    worker->is_stuck = true;
    while (pressure_waits(p, has_file(worker), "a message without acks does not move to a file"))
        pressure_tick(p, worker);
    uint64_t since_ms = swarm_now_ms(p->s);
    atomic_store(&totals->keeps_alarm, true);
    while (pressure_waits(p, pressure_all(p, is_closing), "temporary files keep a disk alarm on")) continue;
    if (pressure_is_running(p) && swarm_now_ms(p->s) + SECOND_MS < since_ms + UNREAD_ALARM_MS)
        world_fail(p->s->w, "a connection was closed too early for a disk alarm");
    for (unsigned i = 0; i < PRESSURE_CLIENTS && pressure_is_running(p); i++, p->counts->closed_for_disk++)
        greedy_client_disconnect(&p->clients[i]);
    while (pressure_waits(p, is_closing(worker), "a consumer without acks keeps a disk alarm on")) pressure_tick(p, worker);
    p->counts->closed_for_disk += pressure_is_running(p);
    greedy_client_disconnect(worker);
    atomic_store(&totals->keeps_alarm, false);
    worker->is_stuck = false;
    while (pressure_waits(p, has_body(worker), "a consumer without acks has lost its message in a disk alarm"))
        pressure_tick(p, worker);
}

void pressure_run_files(struct pressure *p)
{
    pressure_create_clients(p, "file", GREEDY_PROTOCOLS);
    for (unsigned i = 0; i < PRESSURE_CLIENTS; i++) publish_body(p, &p->clients[i]);
    publish_body(p, &p->worker);
    if (!pressure_is_running(p)) return;

    struct broker *b = engine_broker(p->shard->engine);
    struct pressure_files f = {.totals.spare_bytes = UINT64_MAX, .disk = disk_create(), .executor = jobs_create()};
    f.unread = unread_files_open(&(struct unread_files_params){b, f.executor, {disk_fs(f.disk), "", &f.totals}});
    p->files = &f;
    delivery_budget_set_bytes(b, BUDGET_BYTES);
    read_budget_set_bounds(b, 0, BUDGET_BYTES);
    if (random_percent(&p->random, 50)) disk_fail_next_sync(f.disk);

    get_stuck(p);
    read_on(p, 0);
    get_stuck(p);
    if (random_percent(&p->random, 50)) {
        damage_files(p);
        p->counts->closed_for_damage = read_on(p, 1);
    } else {
        raise_alarm(p, &f.totals);
        read_on(p, 0);
    }
    pressure_disconnect(p);
    pressure_files_close(p);
}
