/* What comes to a log, and what leaves it. All of it follows from the state and the entry's clock. */
#include "node/queue/machine/log.h"

#include "node/queue/machine/machine_internal.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/team.h"

struct queue_log *log_create(struct queue_machine *m)
{
    m->log_count++;
    struct queue_log *l = mem_zalloc(sizeof *l);
    recall_init(&l->offsets);
    list_init(&l->teams);
    return l;
}

void log_destroy(struct queue_machine *m, struct queue_log *l)
{
    if (!l) return;
    m->log_count--;
    for (size_t i = 0; i < l->count; i++) run_drop(l->runs[i].run);
    recall_close(&l->offsets);
    teams_drop(&l->teams);
    mem_free(l->runs);
    mem_free(l);
}

uint64_t log_first(const struct queue_log *l)
{
    return l->count ? l->runs[0].first : l->next;
}

/* --- runs --- */

/* How much is kept; below 0: no matter. */
static int64_t bytes_kept(const struct queue_settings *s)
{
    return s->is_log ? s->max_length_bytes : s->log_bytes;
}

static uint64_t run_bytes_max(const struct queue_settings *s)
{
    uint64_t max = s->is_log && s->log_run_bytes >= 0 ? (uint64_t)s->log_run_bytes : LOG_RUN_BYTES;
    if (bytes_kept(s) >= 0 && (uint64_t)bytes_kept(s) / LOG_RUN_SHARE < max)
        max = (uint64_t)bytes_kept(s) / LOG_RUN_SHARE;
    if (max > RUN_SIZE_MAX) max = RUN_SIZE_MAX;
    return max > LOG_RUN_BYTES_MIN ? max : LOG_RUN_BYTES_MIN;
}

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t wall_ms(const struct queue_machine *m)
{
    return machine_clock_wall_ms(&m->clock, m->now_ms);
}

/* Readers search a run by timestamp, so a wall clock that has stepped back ends the run. */
static bool is_full(const struct queue_machine *m, const struct queue *q, const struct log_run *r, uint64_t more,
                    uint64_t at_ms)
{
    int64_t age = q->settings.log_age_ms;
    return run_size(r->run) + more > run_bytes_max(&q->settings) || run_lines(r->run) >= RUN_LINES_MAX ||
           (age >= 0 && at_ms - r->first_ms > (uint64_t)age / LOG_RUN_SHARE) ||
           wall_ms(m) + ENTRY_CLOCK_STEP_MS < r->last_stamp_ms;
}

/* Returns the run that takes the next batch, with the batch's times as its last ones. */
static struct log_run *run_for(struct queue_machine *m, struct queue *q, uint64_t size)
{
    struct queue_log *l = q->log;
    struct log_run *r = l->count ? &l->runs[l->count - 1] : NULL;
    uint64_t at_ms = later(timer_start_ms(m, UINT64_MAX), r ? r->last_ms : 0);
    if (!r || is_full(m, q, r, size, at_ms)) {
        l->runs = mem_grow(l->runs, &l->capacity, l->count + 1, sizeof *l->runs);
        r = &l->runs[l->count++];
        *r = (struct log_run){
            .number = ++m->run_number, .first = l->next, .first_ms = at_ms, .first_stamp_ms = wall_ms(m)};
        r->run = run_begin(m->store, r->number, q->id, l->next);
    }
    r->last_ms = at_ms;
    r->last_stamp_ms = later(wall_ms(m), r->last_stamp_ms);
    CHECK(r->first_ms <= r->last_ms);
    CHECK(r->first_stamp_ms <= r->last_stamp_ms);
    return r;
}

void log_drop_oldest(struct queue_log *l)
{
    l->bytes -= run_size(l->runs[0].run);
    run_drop(l->runs[0].run);
    memmove(l->runs, l->runs + 1, --l->count * sizeof *l->runs);
}

static bool is_too_old(const struct queue_machine *m, const struct queue *q)
{
    int64_t age = q->settings.log_age_ms;
    return q->log->count && age >= 0 && m->now_ms >= q->log->runs[0].last_ms + (uint64_t)age;
}

/* By size the newest run stays, as with others' brokers; by age everything goes. */
void log_retain(struct queue_machine *m, struct queue *q)
{
    struct queue_log *l = q->log;
    int64_t bytes = bytes_kept(&q->settings);
    if (!l || q->suspended) return;
    uint64_t stored = queue_stream_messages(q);
    while (l->count && !log_is_kept(q)) log_drop_oldest(l);
    while (l->count > 1 && bytes >= 0 && l->bytes > (uint64_t)bytes) log_drop_oldest(l);
    while (is_too_old(m, q)) log_drop_oldest(l);
    ledger_remove(m, q, REMOVED_RETENTION, stored - queue_stream_messages(q));
    if (q->settings.log_age_ms >= 0) timer_set(m, q);
}

/* The range must end with a run. If the last run has grown, the operator has not agreed to lose its new messages. */
uint64_t log_discard(struct queue_machine *m, const struct content_range *range)
{
    struct queue *q = queue_find(m, range->owner);
    struct content_range prefix;
    uint64_t end = range->first + range->count;
    if (!queue_machine_stream_prefix(m, range->owner, end - 1, &prefix)) return 0;
    if (prefix.first < range->first || prefix.first + prefix.count != end) return 0;
    if (range->owner & TRACE_OWNER) return trace_discard(m, &prefix);
    uint64_t stored = queue_stream_messages(q);
    while (log_first(q->log) < end) log_drop_oldest(q->log);
    CHECK(log_first(q->log) == end);
    ledger_remove(m, q, REMOVED_DAMAGED, stored - queue_stream_messages(q));
    return prefix.count;
}

void logs_correct_ages(struct queue_machine *m)
{
    for (size_t i = 0; m->log_count && i < m->queue_count; i++) {
        struct queue_log *l = m->order[i]->log;
        for (size_t n = l ? l->count : 0; n && l->runs[n - 1].last_ms > m->now_ms; n--) {
            struct log_run *r = &l->runs[n - 1];
            r->last_ms = m->now_ms;
            if (r->first_ms > m->now_ms) r->first_ms = m->now_ms;
        }
        if (l) timer_set(m, m->order[i]);
    }
}

uint64_t log_time(const struct queue *q)
{
    if (!q->log || !q->log->count || q->settings.log_age_ms < 0) return UINT64_MAX;
    return q->log->runs[0].last_ms + (uint64_t)q->settings.log_age_ms;
}

const struct log_run *log_run_at(const struct queue_log *l, uint64_t offset)
{
    size_t low = 0, high = l->count; /* the last that begins at or before it */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (l->runs[middle].first <= offset) low = middle + 1;
        else high = middle;
    }
    if (offset >= l->next || !l->count) return NULL;
    return &l->runs[low ? low - 1 : 0];
}

/* --- appending --- */

/* Neighbouring entries of a command that go in together. */
struct stretch {
    struct slice bytes;
    uint32_t messages;
    uint32_t entries;
    bool packed;
};

static void count(struct queue_log *l, uint32_t messages, uint64_t size)
{
    l->newest = l->next;
    l->next += messages;
    l->bytes += size;
}

static void put(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk,
                struct stretch *s, size_t originals)
{
    if (!s->entries) return;
    struct queue_log *l = q->log;
    uint64_t size = s->bytes.size + originals;
    struct log_run *r = run_for(m, q, size);
    uint16_t flags = (uint16_t)((c->flags & (APPEND_VALUED | APPEND_UNVALUED) ? RUN_FILTERED : 0) |
                                (c->flags & APPEND_UNVALUED ? RUN_UNVALUED : 0) | (s->packed ? RUN_PACKED : 0));
    struct run_line line = {.first = l->next,
                            .ms = r->last_stamp_ms,
                            .size = (uint32_t)s->bytes.size,
                            .extra = (uint32_t)originals,
                            .messages = s->messages,
                            .entries = (uint16_t)s->entries,
                            .flags = flags,
                            .filter = {c->filter[0], c->filter[1]}};
    uint32_t offset = (uint32_t)(s->bytes.data - chunk.blob->data);
    run_append(r->run, &line, (struct part){chunk.blob, offset, (uint32_t)size});
    count(l, s->messages, size);
    q->counts.enqueued += s->messages;
    ledger_accept(m, q, s->messages);
    *s = (struct stretch){0};
}

static void extend(struct stretch *s, const uint8_t *from, const uint8_t *to, const struct run_entry *e)
{
    if (!s->entries) s->bytes.data = from;
    s->bytes.size = (size_t)(to - s->bytes.data);
    s->entries++;
    s->messages += e->messages;
    s->packed = e->packed;
}

/* Remembers it, too. Most batches have no producer: nothing is made for them. */
static bool is_repeated(struct queue_machine *m, struct queue *q, struct slice producer, uint64_t sequence)
{
    struct enqueue_marks marks = {.producer = producer, .sequence = sequence};
    if (dedup_knows(q->dedup, &q->settings, &marks, false, m->now_ms, 0)) return true;
    dedup_note(q->dedup, &q->settings, &marks, false, 0, (struct dedup_time){m->now_ms, &m->clock, false});
    return false;
}

/* Where a packed entry comes, and where one was dropped, a new stretch begins. */
static void put_entries(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk)
{
    struct reader r = reader_of(c->entries), ids = reader_of(c->ids);
    struct stretch s = {0};
    struct run_entry e;
    bool known = c->flags & APPEND_PRODUCER;
    if (known && !q->dedup) q->dedup = dedup_create();
    for (const uint8_t *from = r.at; run_entry_next(&r, &e); from = r.at) {
        bool repeated = known && is_repeated(m, q, c->producer, reader_le64(&ids));
        if (repeated || e.packed || s.packed || s.entries == RUN_ENTRIES_MAX) put(m, q, c, chunk, &s, 0);
        if (repeated) ledger_discard_arrival(m, q, REMOVED_DUPLICATE, e.messages);
        else extend(&s, from, r.at, &e);
    }
    put(m, q, c, chunk, &s, c->originals.size);
}

/* All entries are whole, and there is an id for each; what has originals goes into one line. */
static bool is_sound(const struct command_append *c)
{
    struct reader r = reader_of(c->entries);
    struct run_entry e;
    uint64_t entries = 0;
    bool packed = false;
    while (run_entry_next(&r, &e)) {
        entries++;
        packed |= e.packed;
    }
    if (r.failed || (c->flags & APPEND_PRODUCER && c->ids.size / 8 != entries)) return false;
    return !c->originals.size || (!packed && entries <= RUN_ENTRIES_MAX);
}

void log_append(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                struct effects *effects)
{
    struct command_append c;
    bool sound = command_append_decode(command->payload, &c) && is_sound(&c);
    struct queue *q = sound ? queue_find(m, c.queue) : NULL;
    bool from_client = port_id_node(port->base.id) != PORT_NODE_GROUP;
    if (!q || !q->settings.is_log || (q->settings.publishes_paused && from_client) || port->link.refusing) {
        port_table_refuse(&port->base, command->number, effects); /* a confirm would be a lie */
        port->link.refusing = port->link.ordered;
        return;
    }
    put_entries(m, q, &c, chunk);
    log_retain(m, q);
}

bool log_take(struct queue_machine *m, struct queue *q, const struct enqueue_marks *marks, struct blob *chunk)
{
    size_t size = marks->entry.size - marks->originals;
    struct command_append c = {.flags = marks->values.flags,
                               .filter = {marks->values.filter[0], marks->values.filter[1]},
                               .entries = slice_of(marks->entry.data, size)};
    if (!marks->entry.data) return false;
    c.originals = slice_of(marks->entry.data + size, marks->originals);
    if (!is_sound(&c)) return false;
    put_entries(m, q, &c, (struct part){chunk, 0, chunk->size});
    log_retain(m, q);
    return true;
}

void log_keep(struct queue_machine *m, struct queue *q, const struct stored *content)
{
    struct queue_log *l = q->log;
    if (!log_is_kept(q)) return;
    uint32_t size = content->size + RUN_ENTRY_HEAD;
    struct log_run *r = run_for(m, q, size);
    struct run_line line = {
        .first = l->next, .ms = r->last_stamp_ms, .size = size, .messages = 1, .entries = 1, .flags = RUN_CONTENTS};
    run_append_message(r->run, &line, stored_part(content));
    count(l, 1, size);
    log_retain(m, q);
}

/* --- readers --- */

static uint64_t place_at(const struct queue_log *l, uint64_t *ms)
{
    size_t i = 0;
    while (i < l->count && l->runs[i].last_stamp_ms < *ms) i++;
    if (i < l->count) return l->runs[i].first;
    *ms = 0; /* all that comes is wanted */
    return l->next;
}

static uint64_t within(const struct queue_log *l, uint64_t offset)
{
    uint64_t first = log_first(l);
    return offset < first ? first : offset < l->next ? offset : l->next;
}

static uint64_t place_of(const struct queue_machine *m, const struct queue_log *l, const struct command_seek *c,
                         uint64_t *ms)
{
    uint64_t first = log_first(l);
    const struct recall_entry *stored = c->name.size ? recall_find(&l->offsets, c->name) : NULL;
    if (stored && stored->value == LOG_BEFORE_FIRST && m->links) return first;
    if (stored) return within(l, stored->value + (stored->value < UINT64_MAX));
    switch (c->from) {
    case LOG_FIRST:
        return first;
    case LOG_LAST:
        return l->newest > first ? l->newest : first;
    case LOG_OFFSET:
        return within(l, c->value);
    case LOG_TIME:
        *ms = c->value;
        return place_at(l, ms);
    case LOG_AGE:
        *ms = c->value < wall_ms(m) ? wall_ms(m) - c->value : 0;
        return place_at(l, ms);
    default:
        return l->next;
    }
}

bool queue_machine_seek(const struct queue_machine *m, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset,
                        uint64_t *ms)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    *ms = 0;
    if (!q || !log_is_kept(q)) return false;
    *offset = place_of(m, q->log, &(struct command_seek){.from = from, .value = value}, ms);
    return true;
}

void log_seek(struct queue_machine *m, struct machine_port *port, const struct command *command,
              struct effects *effects)
{
    struct command_seek c;
    struct queue *q = command_seek_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    bool found = q && log_is_kept(q);
    uint64_t ms = 0, offset = found ? place_of(m, q->log, &c, &ms) : 0;
    struct buf fork = {0};
    if (found && m->fork.id) {
        fork_encode_ids(m, &fork);
        buf_put_le64(&fork, q->fork_offset);
    }
    port_table_reply(&port->base, command->number, found ? REPLY_OK : REPLY_NOT_FOUND, offset, ms, buf_slice(&fork),
                     effects);
    buf_close(&fork);
}
