#include "node/queue/machine/team.h"
#include "node/queue/machine/streams/private.h"

enum { TEAMS_VERSION = 1, COST_TEAM = 60, COST_MEMBER = 20 };

struct member {
    struct team *team;
    struct machine_port *port;
    uint32_t reader;
    struct list team_link; /* team.members */
    struct list port_link; /* machine_port.members */
};

struct team {
    struct list link;  /* queue_stream.teams */
    struct slice name; /* owned */
    uint32_t place;
    uint32_t count;
    struct list members; /* in the order in which they came */
    struct member *active;
    bool stopping; /* the active one was told to stop */
};

/* --- commands --- */

void command_join_encode(struct chunk_writer *w, const struct command_join *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_TEAM_JOIN, 8 + 4 + 4 + 1 + c->name.size);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le32(&w->bytes, c->reader);
    buf_put_le32(&w->bytes, c->place);
    buf_put_short(&w->bytes, c->name);
}

bool command_join_decode(struct slice payload, struct command_join *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->reader = reader_le32(&r);
    c->place = reader_le32(&r);
    c->name = reader_bytes(&r, reader_u8(&r));
    return !r.failed && !reader_left(&r) && c->reader;
}

void command_leave_encode(struct chunk_writer *w, const struct command_leave *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_TEAM_LEAVE, 4 + 1);
    buf_put_le32(&w->bytes, c->reader);
    buf_put_u8(&w->bytes, c->stays);
}

bool command_leave_decode(struct slice payload, struct command_leave *c)
{
    struct reader r = reader_of(payload);
    c->reader = reader_le32(&r);
    uint8_t stays = reader_u8(&r);
    c->stays = stays;
    return !r.failed && !reader_left(&r) && stays <= 1;
}

/* --- whose turn it is --- */

static void tell(const struct member *who, bool active, struct effects *effects)
{
    CHECK(who->team->active == who);
    CHECK(active == !who->team->stopping);
    if (!effects) return;
    struct effect *e = effects_add(effects, EFFECT_ACTIVATE, port_base_of(who->port)->id);
    e->consumer = who->reader;
    e->code = active;
}

/* On a plain log the active one stays; of a super stream's n-th partition it is the n-th member, counted in circles. */
static struct member *choose(const struct team *t)
{
    CHECK(t->count);
    if (!t->place && t->active) return t->active;
    struct list *link = t->members.next;
    for (uint32_t n = t->place ? (t->place - 1) % t->count : 0; n; n--) link = link->next;
    return LIST_ITEM(link, struct member, team_link);
}

static void look(struct team *t, struct effects *effects)
{
    CHECK(!list_empty(&t->members));
    struct member *next = choose(t);
    if (!t->active) {
        t->active = next;
        tell(next, true, effects);
    } else if (t->active != next && !t->stopping) {
        t->stopping = true;
        tell(t->active, false, effects);
    }
    CHECK(t->active);
}

static void team_free(struct team *t)
{
    CHECK(list_empty(&t->members));
    list_remove(&t->link);
    mem_free((void *)t->name.data);
    mem_free(t);
}

static void member_free(struct member *who)
{
    list_remove(&who->team_link);
    list_remove(&who->port_link);
    mem_free(who);
}

/* The turn is free: somebody else's, or again its own if nobody else is there. */
static void stop(struct team *t)
{
    CHECK(t->active);
    t->active = NULL;
    t->stopping = false;
}

static void remove_member(struct member *who, struct effects *effects)
{
    CHECK(who->team->count);
    struct team *t = who->team;
    if (t->active == who) stop(t);
    t->count--;
    member_free(who);
    if (t->count) look(t, effects);
    else team_free(t);
}

static struct member *find_member(const struct machine_port *port, uint32_t reader)
{
    LIST_FOR(&port_parts_of(port)->members, link) {
        struct member *who = LIST_ITEM(link, struct member, port_link);
        if (who->reader == reader) return who;
    }
    return NULL;
}

/* --- members come and go --- */

static struct team *team_of(struct list *teams, struct slice name)
{
    LIST_FOR(teams, link) {
        struct team *t = LIST_ITEM(link, struct team, link);
        if (slice_equal(t->name, name)) return t;
    }
    struct team *t = mem_zalloc(sizeof *t);
    t->name = slice_of(mem_strndup(name.size ? (const char *)name.data : "", name.size), name.size);
    list_init(&t->members);
    list_append(teams, &t->link);
    return t;
}

static struct member *add_member(struct team *t, struct machine_port *port, uint32_t reader)
{
    CHECK(reader);
    struct member *who = mem_zalloc(sizeof *who);
    *who = (struct member){.team = t, .port = port, .reader = reader};
    list_append(&t->members, &who->team_link);
    list_append(&port_parts_of(port)->members, &who->port_link);
    t->count++;
    return who;
}

void team_join(struct queue_machine *m, struct machine_port *port, const struct command *command,
               struct effects *effects)
{
    struct command_join c;
    bool sound = command_join_decode(command->payload, &c) && !find_member(port, c.reader);
    struct queue *q = sound ? queue_find(m, c.queue) : NULL;
    uint8_t code = !sound ? REPLY_INVALID : q && stream_of(q) ? REPLY_OK : REPLY_NOT_FOUND;
    port_table_reply(port_base_of(port), command->number, code, NO_RESULT, (struct slice){0}, effects);
    if (code) return;
    struct team *t = team_of(&stream_of(q)->teams, c.name);
    t->place = c.place; /* as the super stream is now */
    add_member(t, port, c.reader);
    look(t, effects);
}

void team_leave(struct machine_port *port, const struct command *command, struct effects *effects)
{
    struct command_leave c;
    struct member *who = command_leave_decode(command->payload, &c) ? find_member(port, c.reader) : NULL;
    if (!who) return;
    if (!c.stays) {
        remove_member(who, effects);
    } else if (who->team->active == who && who->team->stopping) {
        stop(who->team);
        look(who->team, effects);
    }
}

void consumer_groups_leave(struct machine_port *port, struct effects *effects)
{
    while (!list_empty(&port_parts_of(port)->members))
        remove_member(LIST_ITEM(port_parts_of(port)->members.next, struct member, port_link), effects);
}

void teams_drop(struct list *teams)
{
    while (!list_empty(teams)) {
        struct team *t = LIST_ITEM(teams->next, struct team, link);
        while (!list_empty(&t->members)) member_free(LIST_ITEM(t->members.next, struct member, team_link));
        team_free(t);
    }
}

void consumer_groups_tell(const struct machine_port *port, struct effects *effects)
{
    LIST_FOR(&port_parts_of(port)->members, link) {
        const struct member *who = LIST_ITEM(link, struct member, port_link);
        if (who->team->active == who) tell(who, !who->team->stopping, effects);
    }
}

/* --- manifest, digest, check --- */

bool teams_exist(const struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++)
        if (stream_of(m->order[i]) && !list_empty(&stream_of(m->order[i])->teams)) return true;
    return false;
}

/* The active one's place among the members, from 1 on; 0: there is none. */
static uint32_t place_of_active(const struct team *t)
{
    uint32_t place = 0;
    LIST_FOR(&t->members, link) {
        place++;
        if (LIST_ITEM(link, struct member, team_link) == t->active) return place;
    }
    return 0;
}

static void team_encode(const struct team *t, struct buf *b)
{
    CHECK(t->count);
    CHECK(t->active);
    buf_put_short(b, t->name);
    buf_put_le32(b, t->place);
    buf_put_le32(b, place_of_active(t));
    buf_put_u8(b, t->stopping);
    buf_put_varint(b, t->count);
    LIST_FOR(&t->members, link) {
        const struct member *who = LIST_ITEM(link, struct member, team_link);
        buf_put_le64(b, port_base_of(who->port)->id);
        buf_put_le32(b, who->reader);
    }
}

void teams_digest(const struct list *teams, struct buf *b)
{
    LIST_FOR(teams, link) team_encode(LIST_ITEM(link, struct team, link), b);
}

void teams_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->queue_count; i++)
        if (stream_of(m->order[i]))
            LIST_FOR(&stream_of(m->order[i])->teams, link) count++;
    buf_put_u8(b, TEAMS_VERSION);
    buf_put_varint(b, count);
    for (size_t i = 0; i < m->queue_count; i++) {
        if (!stream_of(m->order[i])) continue;
        LIST_FOR(&stream_of(m->order[i])->teams, link) {
            const struct team *t = LIST_ITEM(link, struct team, link);
            buf_put_le64(b, queue_id_of(m->order[i]));
            team_encode(t, b);
            fiber_worked(f, COST_TEAM + t->count * COST_MEMBER);
        }
    }
}

static void restore_member(struct queue_machine *m, struct reader *r, struct team *t, bool active)
{
    struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, reader_le64(r));
    uint32_t reader = reader_le32(r);
    if (r->failed || !port || !reader || find_member(port, reader)) {
        reader_fail(r);
        return;
    }
    struct member *who = add_member(t, port, reader);
    if (active) t->active = who;
}

static void restore_team(struct queue_machine *m, struct reader *r)
{
    struct queue *q = queue_find(m, reader_le64(r));
    struct slice name = reader_bytes(r, reader_u8(r));
    if (r->failed || !q || !stream_of(q)) {
        reader_fail(r);
        return;
    }
    struct team *t = team_of(&stream_of(q)->teams, name);
    if (t->count) reader_fail(r);
    t->place = reader_le32(r);
    uint32_t active = reader_le32(r);
    t->stopping = reader_u8(r);
    uint64_t count = reader_varint(r);
    for (uint64_t n = 1; n <= count && !r->failed; n++) restore_member(m, r, t, n == active);
}

void teams_restore(struct queue_machine *m, struct reader *r)
{
    if (reader_u8(r) != TEAMS_VERSION) reader_fail(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_team(m, r);
}

bool teams_check(const struct list *teams, struct err *err)
{
    LIST_FOR(teams, link) {
        const struct team *t = LIST_ITEM(link, struct team, link);
        bool right = t->stopping || (t->count && t->active == choose(t));
        if (t->count && t->active && place_of_active(t) && right) continue;
        err_set(err, ERR_INVALID, "a single-active-consumer group has no active consumer, or the wrong one");
        return false;
    }
    return true;
}
