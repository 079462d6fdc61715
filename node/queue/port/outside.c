/* What an HTTP server says about users: asked for channels that wait, and kept for this shard. */
#include "node/queue/port/outside.h"

#include "node/queue/port/port_internal.h"

enum auth_word backend_outside(void *self, struct slice question, struct slice *tags)
{
    return broker_outside_find(((struct broker_connection *)self)->broker, question, tags);
}

enum auth_word broker_outside_find(const struct broker *b, struct slice question, struct slice *tags)
{
    return auth_outside_find(b->ports->outside, question, b->now_ms, tags);
}

enum auth_word broker_outside_find_since(const struct broker *b, struct slice question, uint64_t since_ms)
{
    return auth_outside_find(b->ports->outside, question, since_ms, NULL);
}

void backend_ask(void *self, struct backend_channel *c, struct slice question)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    c->outside_id = ++b->ports->outside_last;
    list_remove(&c->outside_link);
    list_append(&b->ports->outside_waiting, &c->outside_link);
    b->io->ask(b->io->self, c->outside_id, question);
}

/* No channel has the ID 0, so the answers go to the cache only. */
static void ask_deferred(struct broker *b)
{
    struct slice question;
    while (auth_outside_next_deferred(b->ports->outside, &question)) b->io->ask(b->io->self, 0, question);
}

enum auth_word backend_prefetch(void *self, struct slice question, uint64_t since_ms)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    enum auth_word reply = auth_outside_find(b->ports->outside, question, since_ms, NULL);
    if (reply != AUTH_UNKNOWN) return reply;
    auth_outside_defer(b->ports->outside, question);
    ask_deferred(b);
    return AUTH_UNKNOWN;
}

static struct backend_channel *waiting(const struct broker *b, uint64_t id)
{
    LIST_FOR(&b->ports->outside_waiting, link)
    {
        struct backend_channel *c = LIST_ITEM(link, struct backend_channel, outside_link);
        if (c->outside_id == id) return c;
    }
    return NULL; /* it was closed meanwhile */
}

void broker_outside_learn(struct broker *b, const uint8_t key[AUTH_OUTSIDE_KEY_SIZE], enum auth_word word,
                          struct slice tags, uint64_t keep_ms)
{
    auth_outside_put(b->ports->outside, key, word, tags, b->now_ms + keep_ms);
    ask_deferred(b);
}

void broker_outside_answered(struct broker *b, uint64_t id)
{
    struct backend_channel *c = waiting(b, id);
    if (!c) return;
    struct broker_connection *connection = c->connection;
    list_remove(&c->outside_link);
    session_reply(connection->session, c->number, &(struct backend_reply){0});
    connection_touched(connection);
}
