#include "tests/sim/mqtt/transcript.h"

#include <inttypes.h>

#include "base/mem.h"

static const struct {
    const char *text;
    unsigned topics;
} filters[FILTERS] = {
    [FILTER_A] = {"a/#", 1 << TOPIC_A_X | 1 << TOPIC_A_Y | 1 << TOPIC_EMPTY_LEVEL},
    [FILTER_X] = {"+/x", 1 << TOPIC_A_X | 1 << TOPIC_B_X},
    [FILTER_A_Y] = {"a/y", 1 << TOPIC_A_Y},
    [FILTER_B] = {"b/#", 1 << TOPIC_B | 1 << TOPIC_B_X},
    [FILTER_EMPTY_LEVEL] = {"a/+/z", 1 << TOPIC_EMPTY_LEVEL},
    [FILTER_WILL] = {"will/+", 1 << TOPIC_WILL},
    [FILTER_SHARED] = {"$share/team/work/+", 1 << TOPIC_WORK},
};

const char *topic_text(enum topic topic)
{
    static const char *const texts[TOPICS] = {"a/x", "a/y", "b", "b/x", "a//z", "work/1", "will/1"};
    return texts[topic];
}

const char *filter_text(enum filter filter)
{
    return filters[filter].text;
}

bool filter_takes(enum filter filter, enum topic topic)
{
    return filters[filter].topics >> topic & 1;
}

/* --- Recording --- */

#define FREE_LIST(first) \
    for (void *item; (item = (first)); mem_free(item)) (first) = (first)->next

void transcript_close(struct transcript *t)
{
    for (size_t i = 0; i < t->message_count; i++) mem_free(t->messages[i]);
    mem_free((void *)t->messages);
    FREE_LIST(t->connections);
    FREE_LIST(t->subscriptions);
    FREE_LIST(t->deliveries);
}

struct transcript_connection *transcript_add_connection(struct transcript *t, unsigned client_id)
{
    struct transcript_connection *c = mem_zalloc(sizeof *c);
    c->number = t->connections ? t->last_connection->number + 1 : 1;
    c->client_id = client_id;
    c->sent_ms = t->history->now_ms;
    c->accepted_ms = c->disconnect_ms = c->ended_ms = NEVER;
    *(t->connections ? &t->last_connection->next : &t->connections) = c;
    return t->last_connection = c;
}

struct transcript_subscription *
transcript_add_subscription(struct transcript *t, const struct transcript_connection *connection, enum filter filter)
{
    struct transcript_subscription *s = mem_zalloc(sizeof *s);
    s->connection = connection;
    s->filter = filter;
    s->sent_ms = t->history->now_ms;
    s->acked_ms = s->leaving_ms = s->left_ms = NEVER;
    *(t->subscriptions ? &t->last_subscription->next : &t->subscriptions) = s;
    return t->last_subscription = s;
}

struct transcript_message *transcript_add_message(struct transcript *t, const struct transcript_connection *connection)
{
    struct transcript_message *m = mem_zalloc(sizeof *m);
    t->messages = (struct transcript_message **)mem_grow((void *)t->messages, &t->message_capacity,
                                                         t->message_count + 1, sizeof(struct transcript_message *));
    t->messages[t->message_count++] = m;
    m->id = (uint32_t)t->message_count;
    m->connection = m->last_connection = connection;
    m->sent_ms = t->history->now_ms;
    m->acked_ms = m->ended_ms = NEVER;
    return m;
}

struct transcript_delivery *transcript_add_delivery(struct transcript *t,
                                                    const struct transcript_connection *connection,
                                                    struct transcript_message *message)
{
    struct transcript_delivery *d = mem_zalloc(sizeof *d);
    d->message = message;
    d->connection = connection;
    d->sequence = t->deliveries ? t->last_delivery->sequence + 1 : 1;
    d->at_ms = t->history->now_ms;
    d->forks = t->forks;
    *(message->deliveries ? &message->last_delivery->next_of_message : &message->deliveries) = d;
    *(t->deliveries ? &t->last_delivery->next : &t->deliveries) = d;
    return t->last_delivery = message->last_delivery = d;
}

void transcript_note_fork(struct transcript *t, struct cut_time cut)
{
    t->forks++;
    t->fork_ms = t->history->now_ms;
    FOR_CONNECTIONS(c, t)
    {
        c->in_doubt |= transcript_settled_ms(t, c->ended_ms) >= cut.from_ms;
        if (c->accepted_ms >= cut.from_ms) c->accepted_ms = NEVER;
    }
    FOR_SUBSCRIPTIONS(s, t)
    {
        if (s->acked_ms >= cut.from_ms) s->acked_ms = NEVER;
        if (s->left_ms >= cut.from_ms) s->left_ms = NEVER;
    }
    for (size_t i = 0; i < t->message_count; i++) {
        struct transcript_message *m = t->messages[i];
        m->in_doubt = true;
        if (m->acked_ms >= cut.from_ms) m->acked_ms = NEVER;
        FOR_DELIVERIES_OF(d, m) d->is_undone |= d->qos && d->at_ms > cut.until_ms;
    }
}

uint64_t transcript_settled_ms(const struct transcript *t, uint64_t at_ms)
{
    uint64_t settled_ms = history_settled_ms(t->history, at_ms);
    FOR_EVENTS(e, t->history, EVENT_BACKPRESSURE, 0, at_ms, settled_ms) settled_ms = later(settled_ms, e->until_ms);
    return settled_ms;
}

/* --- Printing --- */

static void print_time(FILE *out, const char *name, uint64_t at_ms)
{
    if (at_ms != NEVER) fprintf(out, " %s=%" PRIu64, name, at_ms);
}

void transcript_print_client(const struct transcript *t, unsigned client_id, FILE *out)
{
    fprintf(out, "  MQTT client c%u:\n", client_id);
    FOR_CONNECTIONS(c, t)
    {
        if (c->client_id != client_id) continue;
        fprintf(out, "    connection %u: version=%u expiry=%u%s%s%s", c->number, c->version, c->expiry_s,
                c->clean_start ? " clean-start" : "", c->session_present ? " present" : "",
                c->in_doubt ? " in-doubt" : "");
        if (c->will) fprintf(out, " will=%u will-delay=%u", c->will->id, c->will_delay_s);
        print_time(out, "sent", c->sent_ms);
        print_time(out, "accepted", c->accepted_ms);
        print_time(out, "disconnect", c->disconnect_ms);
        print_time(out, "ended", c->ended_ms);
        fprintf(out, "\n");
        FOR_SUBSCRIPTIONS(s, t)
        {
            if (s->connection != c) continue;
            fprintf(out, "      %s: qos=%u", filter_text(s->filter), s->qos);
            print_time(out, "sent", s->sent_ms);
            print_time(out, "acked", s->acked_ms);
            print_time(out, "leaving", s->leaving_ms);
            print_time(out, "left", s->left_ms);
            fprintf(out, "\n");
        }
    }
}

void transcript_print_message(const struct transcript_message *m, FILE *out)
{
    fprintf(out, "  MQTT message %u: from c%u on connections %u to %u, topic=%s qos=%u bytes=%u%s%s%s%s", m->id,
            m->connection->client_id, m->connection->number, m->last_connection->number, topic_text(m->topic), m->qos,
            m->body_bytes, m->retain ? " retain" : "", m->is_will ? " will" : "", m->refused ? " refused" : "",
            m->in_doubt ? " in-doubt" : "");
    print_time(out, "sent", m->sent_ms);
    print_time(out, "acked", m->acked_ms);
    print_time(out, "ended", m->ended_ms);
    fprintf(out, "\n");
    FOR_DELIVERIES_OF(d, m)
    fprintf(out, "    %" PRIu64 ": to c%u on connection %u, qos=%u%s%s%s\n", d->at_ms, d->connection->client_id,
            d->connection->number, d->qos, d->dup ? " dup" : "", d->is_copy ? " retained" : "",
            d->is_undone ? " undone" : "");
}
