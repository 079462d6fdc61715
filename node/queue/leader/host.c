/* A group of this shard, seen from its leader's side: chunks and hellos in, effects out. */
#include "node/queue/leader/leader_internal.h"

#include "base/u64.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/site.h"

struct host *host_open(struct broker *b, struct group *group, struct store *store, struct queue_machine *queues,
                       struct meta_machine *meta, struct effects *effects)
{
    struct host *h = mem_zalloc(sizeof *h);
    h->broker = b;
    h->id = group_id(group);
    h->group = group;
    h->store = store;
    h->queues = queues;
    h->meta = meta;
    h->effects = effects;
    list_init(&h->awake_link);
    list_init(&h->waiting);
    list_init(&h->held);
    list_init(&h->early);
    list_init(&h->gated_hellos);
    list_init(&h->doomed);
    list_init(&h->committed);
    list_init(&h->held_backlogs);
    list_init(&h->dead_letters);
    effects_init(&h->answers);
    h->outbox_nodes = mem_zalloc(BROKER_NODES_MAX * sizeof *h->outbox_nodes);
    h->outbox_shards = mem_zalloc(b->params.shard_count * sizeof *h->outbox_shards);
    h->dead_letter_ports = mem_zalloc(b->params.group_count * sizeof *h->dead_letter_ports);
    reads_open(h);
    return h;
}

static void drop_mail(struct list *mail)
{
    LIST_FOR_SAFE(mail, link) {
        list_remove(link);
        mail_destroy(LIST_ITEM(link, struct mail, link));
    }
}

static void stop_leading(struct host *h)
{
    h->leads = false;
    h->backpressure = (struct backpressure){0};
    drop_mail(&h->waiting);
    load_abandon(h);
    meta_wait_abandon(h);
    settings_stop(h);
    forward_stop(h);
    handovers_stop(h);
    selector_reads_stop(h);
    dead_letter_stop(h);
    cleaner_stop(h);
    doomed_abandon(h);
    committed_abandon(h);
    map_u64_close(&h->missed_refusals);
    chunk_writer_close(&h->system);
}

void host_close(struct host *h)
{
    stop_leading(h);
    drop_mail(&h->gated_hellos);
    list_remove(&h->awake_link);
    reads_close(h);
    births_close(h);
    bulk_close(h);
    effects_close(&h->answers);
    map_u64_close(&h->backlogs);
    mem_free(h->outbox_nodes);
    mem_free(h->outbox_shards);
    mem_free(h->dead_letter_ports);
    mem_free(h);
}

static bool gate_is_open(const struct host *h)
{
    const struct site *site = topology_site(h->broker->params.topology);
    if (!h->gate) return true;
    if (h->gate->frozen || !site_runs_queues(site)) return false;
    return h->gate->is_untouched || h->gate->promoted_step == site->promoted_step;
}

void host_set_gate(struct host *h, const struct host_gate *gate)
{
    h->gate = gate;
}

void hosts_review_gates(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct host *h = b->hosts[group];
        if (!h || h->leads == (h->is_elected && gate_is_open(h))) continue;
        h->has_led = false;
        host_leading(h, h->term, h->is_elected);
        while (h->leads && !list_empty(&h->gated_hellos)) {
            struct mail *m = LIST_ITEM(h->gated_hellos.next, struct mail, link);
            list_remove(&m->link);
            host_mail(h, m);
        }
    }
}

void host_leading(struct host *h, uint64_t term, bool is_elected)
{
    bool leads = is_elected && gate_is_open(h);
    if (h->leads) stop_leading(h);
    if (term != h->term || !is_elected) drop_mail(&h->gated_hellos);
    h->term = term;
    h->is_elected = is_elected;
    h->leads = leads;
    if (!leads) return;
    host_wake(h);
    h->configure_wanted = h->reconcile_wanted = true;
    h->registry_seen = 0;
    lease_begin_term(h);
    settings_start(h);
    h->reconcile_at_ms = h->broker->now_ms + BROKER_RECONCILE_MS;
    dead_letter_start(h);
    if (!h->queues) return;
    forward_start(h);
    handovers_wake(h);
    reap_unused(h);
    births_again(h);
    if (h->has_led || topology_awaits_upgrade(h->broker->params.topology)) return;
    h->has_led = true;
    reap_configure_missing(h); /* what this process has not seen being declared */
    host_system_flush(h);
}

void host_note_unreadable(struct host *h, uint64_t queue, const struct err *err)
{
    enum { NOTE_AGAIN_MS = 60000, NOTE_OTHER_QUEUE_MS = 1000 };
    struct broker *b = h->broker;
    uint64_t pause_ms = queue == h->unreadable_queue ? NOTE_AGAIN_MS : NOTE_OTHER_QUEUE_MS;
    if (h->unreadable_noted_ms && b->now_ms < h->unreadable_noted_ms + pause_ms) return;
    h->unreadable_queue = queue;
    h->unreadable_noted_ms = b->now_ms;
    const struct queue_record *record = topology_queue_by_id(b->params.topology, queue);
    struct slice vhost = record ? record->vhost : slice_of("", 0), name = record ? record->name : slice_of("", 0);
    broker_note(b, 0, "store content_unreadable group=%u queue=%llu vhost=\"%.*s\" name=\"%.*s\" error=\"%s\"", h->id,
                (unsigned long long)queue, (int)vhost.size, (const char *)vhost.data, (int)name.size,
                (const char *)name.data, err->text);
}

static void ask_machine(struct host *h, const struct mail *m)
{
    effects_clear(&h->answers);
    load_forget(h, m->port);
    if (h->queues) queue_machine_hello(h->queues, m->port, m->hello.is_known, m->hello.last_delivery, &h->answers);
    else meta_machine_hello(h->meta, m->port, m->hello.is_known, &h->answers);
}

void host_answer_hello(struct host *h, const struct mail *m)
{
    ask_machine(h, m);
    carry_welcome(h, m->port, &h->answers);
    effects_clear(&h->answers);
}

/* A port that is gone may be one that closed and has not heard of it: so it hears what its end promises. */
static void hello(struct host *h, struct mail *m)
{
    ask_machine(h, m);
    bool gone = h->answers.count == 1 && h->answers.items[0].type == EFFECT_GONE;
    if (gone && doomed_keep_hello(h, m)) return;
    host_answer_hello(h, m);
    mail_destroy(m);
}

/* No later chunk may pass one that creates queues or changes their settings: a publish would meet a lifted limit. */
static bool configures_queues(const struct mail *m)
{
    return !m->port && m->chunk.configures_queues;
}

bool host_settings_are_queued(const struct host *h)
{
    if (h->large_makes_queues && group_sends_pieces(h->group)) return true;
    LIST_FOR(&h->waiting, link)
        if (configures_queues(LIST_ITEM(link, struct mail, link))) return true;
    return false;
}

/* True: the mail is done with (proposed or refused for good). A port's chunks stay in order: what follows a large one waits
 * until all of that is on its way. What makes queues goes before all that comes after it. */
static bool offer(struct host *h, struct mail *m)
{
    if (backpressure_holds(h, m)) {
        h->backpressure.holding = true;
        return false;
    }
    bool busy = group_sends_pieces(h->group);
    if (busy && (m->port == h->large_port || h->large_makes_queues)) return false;
    int code = group_propose(h->group, m->part);
    if (code == ERR_BUSY) return false;
    if (!busy && group_sends_pieces(h->group)) {
        h->large_port = m->port;
        h->large_makes_queues = configures_queues(m);
    }
    if (code == 0) m->part.blob = NULL; /* the reference moved */
    mail_destroy(m);
    return true;
}

/* Chunks of other ports pass a large one, those that wait for its end, and those that backpressure holds. */
static void offer_again(struct host *h)
{
    struct map_u64 stayed = {0}; /* ports */
    if (h->backpressure.holding) backpressure_look(h);
    h->backpressure.holding = h->backpressure.passable = false;
    LIST_FOR_SAFE(&h->waiting, link) {
        struct mail *m = LIST_ITEM(link, struct mail, link);
        bool port_waits = stayed.count && map_u64_get(&stayed, m->port);
        if (port_waits && configures_queues(m)) break;
        if (port_waits) continue;
        list_remove(&m->link);
        if (offer(h, m)) continue;
        list_insert_before(link_next, link);
        if (configures_queues(m) || (!group_sends_pieces(h->group) && !backpressure_holds(h, m))) break;
        map_u64_set(&stayed, m->port, m);
    }
    map_u64_close(&stayed);
}

void host_take_chunk(struct host *h, struct mail *m)
{
    if (births_wait(h)) births_propose(h);
    if (list_empty(&h->waiting) && offer(h, m)) return;
    list_append(&h->waiting, &m->link);
    host_wake(h);
    h->backpressure.passable = h->backpressure.holding;
}

void host_mail(struct host *h, struct mail *m)
{
    if (m->type == MAIL_HELLO && h->is_elected && !h->leads && m->term == h->term) {
        list_append(&h->gated_hellos, &m->link);
    } else if (!h->leads || m->term != h->term) {
        mail_destroy(m); /* the port learns who leads now, and says hello there */
    } else if (m->type == MAIL_HELLO) {
        hello(h, m);
    } else if (m->type == MAIL_SEEK) {
        host_seek(h, m);
    } else if (!settings_hold(h, m)) {
        host_take_chunk(h, m);
    }
}

/* Takes over the reference. */
static void propose_as(struct host *h, uint64_t port, struct blob *chunk, bool configures)
{
    struct mail *m = mail_create(MAIL_CHUNK);
    m->group = h->id;
    m->term = h->term;
    m->port = port;
    m->chunk.configures_queues = configures;
    m->part = (struct part){chunk, 0, chunk->size};
    host_mail(h, m);
}

void host_propose(struct host *h, struct blob *chunk, bool configures)
{
    propose_as(h, 0, chunk, configures);
}

/* The meta group forwards nothing, so its port is free to stand for replays among the waiting chunks. */
void host_propose_copies(struct host *h, struct blob *chunk)
{
    propose_as(h, port_id_of_group(0), chunk, false);
}

void host_system_flush(struct host *h)
{
    if (!h->leads) return;
    if (births_wait(h)) births_propose(h);
    if (chunk_writer_empty(&h->system)) return;
    bool has_settings = h->settings_unsent;
    h->settings_unsent = false;
    host_propose(h, chunk_writer_finish(&h->system, 0), has_settings);
}

/* Most groups of a shard are idle in most of its turns, so those that are not have a list. */
void host_wake(struct host *h)
{
    if (list_empty(&h->awake_link)) list_append(&h->broker->awake, &h->awake_link);
}

static bool rests(const struct host *h)
{
    if (!h->leads) return true;
    if (h->cleaner.has_work || h->cleaner.chunk || h->handovers.is_due || h->lease_restart_due || h->unused_ignored)
        return false;
    bool empty = list_empty(&h->waiting) && list_empty(&h->doomed) && list_empty(&h->held_backlogs) &&
                 list_empty(&h->dead_letters) && chunk_writer_empty(&h->system) && !births_wait(h);
    return empty && !h->dead_letter_wake && list_empty(&h->committed) && forward_rests(h) &&
           (!h->queues || settings_rest(h)) && selector_reads_deadline_ms(h) == UINT64_MAX;
}

static void host_turn(struct host *h)
{
    if (!h->leads) return;
    lease_restart_after_upgrade(h);
    if (h->queues) settings_turn(h);
    if (h->queues) forward_turn(h);
    handovers_turn(h);
    if (h->queues) selector_reads_turn(h);
    cleaner_turn(h);
    if (!chunk_writer_empty(&h->system) || births_are_due(h)) host_system_flush(h);
    if (h->queues) settings_release(h);
    offer_again(h);
    doomed_turn(h);
    if (h->queues) dead_letter_turn(h);
    committed_turn(h);
    load_turn(h);
}

/* What comes to a group in another one's turn is seen by hosts_have_work(), or in the next turn. */
void hosts_turn(struct broker *b)
{
    uint64_t version = policy_version(b->params.topology);
    for (uint32_t g = 0; g < b->params.group_count && b->settings_version != version; g++)
        if (b->hosts[g]) host_wake(b->hosts[g]);
    b->settings_version = version;
    b->refreshed = false;
    LIST_FOR_SAFE(&b->awake, link) {
        struct host *h = LIST_ITEM(link, struct host, awake_link);
        host_turn(h);
        if (rests(h)) list_remove(&h->awake_link);
    }
}

static bool has_work(const struct host *h)
{
    if (!h->leads) return false;
    if (selector_reads_deadline_ms(h) <= h->broker->now_ms || h->cleaner.has_work || h->handovers.is_due) return true;
    return !chunk_writer_empty(&h->system) || doomed_has_work(h) || backpressure_has_work(h) ||
           h->forwarding.urgent || (h->queues && (dead_letter_has_work(h) || settings_has_work(h)));
}

bool hosts_have_work(const struct broker *b)
{
    if (b->refreshed || b->settings_version != policy_version(b->params.topology)) return true;
    LIST_FOR(&b->awake, link)
    if (has_work(LIST_ITEM(link, struct host, awake_link))) return true;
    return false;
}

uint64_t hosts_deadline_ms(const struct broker *b)
{
    uint64_t at = b->births_at_ms ? b->births_at_ms : UINT64_MAX;
    LIST_FOR(&b->awake, link) {
        const struct host *h = LIST_ITEM(link, struct host, awake_link);
        if (h->backpressure.holding) return b->now_ms + 1;
        if (forward_send_deadline_ms(h) < at) at = forward_send_deadline_ms(h);
        at = u64_min(at, schedules_deadline_ms(h));
        if (h->selector_reads && selector_reads_deadline_ms(h) < at) at = selector_reads_deadline_ms(h);
    }
    return at;
}

void host_applied(struct host *h)
{
    if (h->leads) {
        if (selector_reads_deadline_ms(h) != UINT64_MAX) host_wake(h);
        cleaner_applied(h);
        backpressure_look(h);
        carry_effects(h, h->effects);
    }
    effects_clear(h->effects);
}

/* --- small answers --- */

bool host_leads(const struct host *h)
{
    return h->is_elected;
}

uint64_t host_term(const struct host *h)
{
    return h->term;
}

struct group *host_group(const struct host *h)
{
    return h->group;
}

struct store *host_store(const struct host *h)
{
    return h->store;
}

struct host *host_of_led_group(const struct broker *b, uint32_t group)
{
    struct host *h = group < b->params.group_count ? b->hosts[group] : NULL;
    return h && h->leads && h->queues ? h : NULL;
}

uint64_t host_machine_ms(const struct host *h)
{
    return group_machine_ms_at(h->group, h->broker->now_ms);
}

struct queue_machine *host_queues(const struct host *h)
{
    return h->queues;
}
