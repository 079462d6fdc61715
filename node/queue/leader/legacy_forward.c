/* Forwards the messages that were pending in the data of the releases caa49d8 and df0d79b. The leader routes
 * each message and publishes it through a port of the group itself, with the message's number as the command's number,
 * so that a new leader repeats nothing. docs/internals/forwarding.md says what this protocol lacks. */
#include "node/queue/leader/forward_message.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/publish.h"

/* A queue that a letter was sent to which may be tried again. */
struct dead_letter_target {
    uint32_t group;
    uint64_t queue;
    bool refused;
};

struct dead_letter {
    struct list link;
    struct host *host; /* NULL: abandoned while its content was being read */
    uint64_t number;
    uint64_t queue;
    uint8_t reason;
    struct buf names; /* from PENDING_DELAYED on: vhost and exchange; then le64 ids of the only queues it goes to */
    uint64_t target;  /* effect.pending.details */
    uint64_t owner;   /* effect.pending.owner */
    struct dead_letter_target *targets; /* if it may be tried again */
    size_t target_count, target_capacity;
    bool again;
    struct part content; /* holds a reference once ready */
    uint32_t size;       /* of it */
    bool ready, reading, sent;
    unsigned pending; /* target groups that have not applied it */
};

enum { LEGACY_WINDOW = 256 }; /* The targets remember only PORT_REFUSED_KEPT_OF_GROUP refusals. */

static uint32_t window(const struct host *h)
{
    return bound_or(queue_machine_bounds(h->queues)->forward_window, LEGACY_WINDOW);
}

static void drop(struct dead_letter *d)
{
    list_remove(&d->link);
    blob_unref(d->content.blob);
    buf_close(&d->names);
    mem_free(d->targets);
    if (d->host) d->host->dead_letter_bytes -= d->size;
    mem_free(d);
}

void dead_letter_start(struct host *h)
{
    h->dead_letter_cursor = h->dead_letter_done = 0;
    h->dead_letter_wake = h->queues != NULL;
}

void dead_letter_stop(struct host *h)
{
    LIST_FOR_SAFE(&h->dead_letters, link) {
        struct dead_letter *d = LIST_ITEM(link, struct dead_letter, link);
        if (!d->reading) {
            drop(d);
            continue;
        }
        list_remove(&d->link);
        d->host = NULL;
    }
    h->dead_letter_bytes = 0;
    for (uint32_t group = 0; group < h->broker->params.group_count; group++) {
        if (h->dead_letter_ports[group]) port_free(h->dead_letter_ports[group]);
        h->dead_letter_ports[group] = NULL;
    }
}

/* An answer goes astray when the target's node or shard does not know yet who leads this group. */
void dead_letter_tick(struct host *h)
{
    for (uint32_t group = 0; group < h->broker->params.group_count; group++)
        if (h->dead_letter_ports[group]) port_look_at_silence(h->dead_letter_ports[group]);
}

static void read_done(void *arg, struct part content, const struct err *err)
{
    struct dead_letter *d = arg;
    d->reading = false;
    if (!d->host) {
        drop(d);
        return;
    }
    d->ready = content.blob != NULL; /* An unreadable message stays for the next leader. */
    if (content.blob) d->content = (struct part){blob_ref(content.blob), content.offset, content.size};
    else host_note_unreadable(d->host, d->queue, err);
}

static void take_up(struct host *h, const struct effect *e)
{
    struct dead_letter *d = mem_zalloc(sizeof *d);
    d->host = h;
    d->number = e->number;
    d->queue = e->queue;
    d->reason = e->code;
    buf_put_slice(&d->names, e->text);
    d->target = e->pending.details;
    d->owner = e->pending.owner;
    list_append(&h->dead_letters, &d->link);
    d->size = e->content.blob ? e->content.size : e->location.size;
    h->dead_letter_bytes += d->size;
    h->dead_letter_cursor = e->number;
    struct part content = e->content.blob ? e->content : store_cached(h->store, e->location);
    if (content.blob) {
        d->content = (struct part){blob_ref(content.blob), content.offset, content.size};
        d->ready = true;
        return;
    }
    d->reading = true;
    store_fetch(h->store, e->location, read_done, d);
}

/* A target remembers only its newest refusals, and the next leader asks for all that this group has not committed. So
 * the window begins at the oldest message in the machine, not at the oldest that this leader is still sending. */
static uint64_t window_end(const struct host *h)
{
    uint64_t first = queue_machine_first_unrouted(h->queues), last = queue_machine_legacy_number(h->queues);
    if (first > last || first == UINT64_MAX) return 0;
    return last - first < window(h) ? last : first + window(h) - 1;
}

static bool may_take_up(const struct host *h)
{
    return h->dead_letter_wake && h->dead_letter_cursor < window_end(h) && h->dead_letter_bytes < forward_bytes_max(h);
}

static void take_up_more(struct host *h)
{
    if (!window_end(h)) h->dead_letter_wake = false;
    if (!may_take_up(h)) return;
    effects_clear(&h->answers);
    queue_machine_dead_letters(h->queues, h->dead_letter_cursor, window(h), &h->answers);
    if (!h->answers.count) h->dead_letter_wake = false;
    for (size_t i = 0; i < h->answers.count && may_take_up(h); i++) {
        if (h->answers.items[i].number <= window_end(h)) take_up(h, &h->answers.items[i]);
        else h->dead_letter_cursor = window_end(h);
    }
    effects_clear(&h->answers);
}

/* --- sending --- */

static void refused_by(struct dead_letter *d, uint32_t group)
{
    for (size_t i = 0; i < d->target_count; i++)
        if (d->targets[i].group == group) d->targets[i].refused = d->again = true;
}

/* One target group has it, or (not ok) refuses it. */
static void confirmed(void *arg, uint32_t group, uint64_t number, bool ok)
{
    struct host *h = arg;
    LIST_FOR(&h->dead_letters, link) {
        struct dead_letter *d = LIST_ITEM(link, struct dead_letter, link);
        if (d->number > number) return;
        if (d->number == number && d->pending) d->pending--;
        if (d->number == number && !ok) refused_by(d, group);
    }
}

static struct port *target_port(struct host *h, uint32_t group)
{
    struct port *p = h->dead_letter_ports[group];
    if (p) return p;
    return h->dead_letter_ports[group] = port_open_for_group(h->broker, h->id, group, confirmed, h);
}

/* True when every target group has said what it already has of ours. */
static bool targets_known(struct host *h, const struct route *route)
{
    bool known = true;
    for (size_t i = 0; i < route->count; i++) known &= port_is_synced(target_port(h, route->targets[i].group));
    for (size_t i = 0; i < route->store_count; i++) known &= port_is_synced(target_port(h, route->stores[i].group));
    return known;
}

static void note_targets(struct dead_letter *d, const struct publish_share *share)
{
    d->targets = mem_grow(d->targets, &d->target_capacity, d->target_count + share->queue_count, sizeof *d->targets);
    for (uint32_t i = 0; i < share->queue_count; i++)
        d->targets[d->target_count++] = (struct dead_letter_target){.group = share->group, .queue = share->queues[i]};
}

static void send_share(void *arg, const struct publish *m, const struct publish_share *share)
{
    struct dead_letter *d = arg;
    struct port *p = target_port(d->host, share->group);
    if (m->flags & ENQUEUE_WHOLE) note_targets(d, share);
    if (d->number <= port_applied(p)) { /* an earlier leader saw to it */
        if (port_was_refused(p, d->number)) refused_by(d, share->group);
        return;
    }
    uint8_t flags = publish_flags(m, share);
    command_enqueue_marked_encode(port_write_numbered(p, d->number), d->number, flags, m->priority, m->ttl_ms,
                                  share->queues, share->queue_count, share->marks, &m->content);
    port_tag(p, d->number);
    port_written(p);
    d->pending++;
}

static void send_to_targets(struct dead_letter *d, const struct route *route, struct forward_message *message)
{
    struct publish m;
    forward_message_publish(message, &m);
    if (m.flags & ENQUEUE_JUDGED) message->death.marks.key.size = 0; /* Older programs do not know the flag. */
    m.flags &= ENQUEUE_PERSISTENT | ENQUEUE_WHOLE;
    publish_shares(route, &m, false, send_share, d);
}

/* False: the targets are not known yet; come back. */
static bool send_one(struct host *h, struct dead_letter *d)
{
    struct effect record = {.code = d->reason,
                            .number = d->number,
                            .queue = d->queue,
                            .pending.details = d->target,
                            .pending.owner = d->owner,
                            .text = buf_slice(&d->names)};
    struct forward_message message;
    struct route route = {0};
    enum removal_reason reason;
    forward_message_open(&message, h, &record, part_slice(d->content));
    enum forward_way way = forward_message_route(&message, h, &route, &reason);
    d->sent = way == FORWARD_WAY_FOUND ? targets_known(h, &route) : way != FORWARD_WAY_UNFINISHED;
    if (d->sent && way == FORWARD_WAY_FOUND) send_to_targets(d, &route, &message);
    d->again |= way == FORWARD_WAY_LATER;
    forward_message_close(&message);
    route_close(&route);
    return d->sent;
}

/* It waits in the machine, and is taken up anew with another number. */
static void try_again(struct host *h, const struct dead_letter *d)
{
    struct buf targets = {0};
    for (size_t i = 0; i < d->target_count; i++)
        if (d->targets[i].refused) buf_put_le64(&targets, d->targets[i].queue);
    struct command_dead_letter_again again = {
        .number = d->number, .after_ms = forward_retry_ms(h), .targets = buf_slice(&targets)};
    command_dead_letter_again_encode(&h->system, &again);
    buf_close(&targets);
}

static void remove_done(struct host *h)
{
    while (!list_empty(&h->dead_letters)) {
        struct dead_letter *d = LIST_ITEM(h->dead_letters.next, struct dead_letter, link);
        if (!d->ready && !d->reading && d->number < queue_machine_first_unrouted(h->queues)) {
            drop(d); /* It was unreadable, and an operator has discarded it. */
            h->dead_letter_wake = true;
            continue;
        }
        if (!d->sent || d->pending) break;
        if (chunk_writer_empty(&h->system)) chunk_writer_begin(&h->system, 0, 0, 0);
        if (d->again) try_again(h, d);
        else command_dead_lettered_encode(&h->system, d->number, d->number);
        h->dead_letter_done = d->number;
        drop(d);
        h->dead_letter_wake = true;
    }
}

/* What cannot be routed is dropped: a judgement for a topology that is up to date only. After a restart the meta
 * group may come up last. */
static bool may_judge(struct broker *b)
{
    if (broker_topology_is_fresh(b)) return true;
    broker_topology_refresh(b);
    return false;
}

void dead_letter_turn(struct host *h)
{
    take_up_more(h);
    remove_done(h); /* which takes no judgement */
    if (list_empty(&h->dead_letters) || !may_judge(h->broker)) return;
    LIST_FOR(&h->dead_letters, link) {
        struct dead_letter *d = LIST_ITEM(link, struct dead_letter, link);
        if (d->sent) continue;
        if (!d->ready || !send_one(h, d)) break; /* in order, so that numbers rise */
    }
    remove_done(h);
}

bool dead_letter_has_work(const struct host *h)
{
    if (may_take_up(h)) return true;
    if (list_empty(&h->dead_letters)) return false;
    const struct dead_letter *first = LIST_ITEM(h->dead_letters.next, struct dead_letter, link);
    return first->sent && !first->pending;
}
