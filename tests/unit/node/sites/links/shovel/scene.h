/* A shovel between two sessions whose queues the test plays. Both brokers start without the link extension. */
#ifndef WARREN_TESTS_UNIT_NODE_LINKS_SHOVEL_SCENE_H
#define WARREN_TESTS_UNIT_NODE_LINKS_SHOVEL_SCENE_H

#include "node/formats/message/properties.h"
#include "node/sites/links/shovel/shovel.h"
#include "router/members.h"
#include "tests/unit/node/sites/links/bridge/two_brokers.h"

#define URIS "\"src-uri\":[\"amqp://one\",\"amqp://two\"],\"dest-uri\":\"amqp://there\""
#define SIMPLE "{" URIS ",\"src-queue\":\"in\",\"dest-queue\":\"out\"}"

struct scene {
    struct two_brokers two;
    struct shovel *shovel;
    struct bridge *bridge;
};

static inline void turn(void *self, uint64_t now_ms)
{
    shovel_turn(self, now_ms);
}

/* With `progress`, the test stores the shovel's progress. "" stands for none. */
static inline void resume_scene(struct scene *s, const char *definition, const char *progress)
{
    struct shovel_definition d;
    struct err err;
    json_error_t where;
    json_t *json = json_loads(definition, 0, &where);
    if (!json || shovel_definition_read(&d, "s1", json, &err)) fail_msg("%s: %s", definition, err.text);
    json_decref(json);
    two_init(&s->two);
    struct shovel_identity identity = {.name = "s1",
                                       .vhost = "/",
                                       .cluster_name = "home",
                                       .saves_progress = progress != NULL,
                                       .progress = progress && *progress ? progress : NULL};
    s->shovel = shovel_create(&d, &identity, &two_host, &s->two, s->two.now_ms, 1700000000000);
    s->bridge = s->two.bridge = shovel_bridge(s->shovel);
    s->two.turn = turn;
    s->two.turn_self = s->shovel;
}

static inline void open_scene(struct scene *s, const char *definition)
{
    resume_scene(s, definition, NULL);
}

static inline void close_scene(struct scene *s)
{
    shovel_destroy(s->shovel);
    two_close(&s->two);
}

/* Gives a broker the link extension. Call it before the first two_pump(). */
static inline void upgrade(struct scene *s, enum bridge_side side)
{
    struct topology_result result;
    struct slice none = {0};
    struct topology_command tell = member_tell_command(1, slice_str("warren@test"), none, none, none);
    struct topology_command raise = members_level_command(LEVEL_NOW);
    tell.group = LEVEL_NOW;
    harness_apply(&s->two.brokers[side], &tell, &result);
    harness_apply(&s->two.brokers[side], &raise, &result);
}

/* Starts the shovel with a destination whose confirms the test sends. */
static inline void start_scene(struct scene *s)
{
    two_pump(&s->two);
    s->two.brokers[BRIDGE_DEST].confirm_now = false;
    two_forget(&s->two);
}

/* Delivers `body` with `properties` to the source's newest consumer, as the next message of the queue. */
static inline void deliver_message(struct scene *s, uint32_t consumer, struct slice properties, struct slice body)
{
    struct harness *h = &s->two.brokers[BRIDGE_SOURCE];
    struct session_delivery d = {.group = 1,
                                 .consumer = consumer,
                                 .dseq = ++h->dseq,
                                 .content = {slice_str(""), slice_str("in"), properties, body}};
    session_deliver(h->session, BRIDGE_CHANNEL, &d);
}

/* Delivers one message for each letter. */
static inline void deliver_letters(struct scene *s, const char *letters)
{
    for (; *letters; letters++) deliver_message(s, 1, slice_of("\0\0", 2), slice_of(letters, 1));
    two_pump(&s->two);
}

static inline void deliver_with(struct scene *s, uint32_t consumer, const struct amqp_properties *p, const char *body)
{
    struct buf properties = {0};
    amqp_properties_encode(&properties, p);
    deliver_message(s, consumer, buf_slice(&properties), slice_str(body));
    buf_close(&properties);
}

/* Closes `headers`. */
static inline void deliver_headers(struct scene *s, struct buf *headers, const char *body)
{
    deliver_with(s, 1, &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(headers)}, body);
    two_pump(&s->two);
    buf_close(headers);
}

static inline void put_sequence(struct buf *headers, int64_t sequence)
{
    amqp_table_put_string(headers, "x-producer-id", slice_str("p"));
    amqp_table_put_integer(headers, "x-producer-sequence", sequence);
}

static inline void deliver_sequenced(struct scene *s, const char *body, int64_t sequence)
{
    struct buf headers = {0};
    put_sequence(&headers, sequence);
    deliver_headers(s, &headers, body);
}

/* Answers the destination's publishes from `first` on: '+' confirms one, '-' refuses one. */
static inline void answer(struct scene *s, uint64_t first, const char *outcomes)
{
    for (; *outcomes; outcomes++)
        session_confirm(s->two.brokers[BRIDGE_DEST].session, BRIDGE_CHANNEL, first++, *outcomes == '+');
    two_pump(&s->two);
}

/* What a broker was asked since the last call: bodies of publishes, "resume", settlements and consumers. */
static inline const char *traffic(struct scene *s, enum bridge_side side)
{
    static char text[1024];
    size_t size = 0;
    text[0] = 0;
    for (const char *line; *(line = harness_asked(&s->two.brokers[side]));) {
        const char *word = NULL;
        if (!strncmp(line, "publish ", 8)) word = strstr(line, "body=") + 5;
        else if (!strncmp(line, "settle group=1 ", 15)) word = line + 15;
        else if (!strncmp(line, "attach ", 7)) word = "consume";
        else if (!strncmp(line, "detach ", 7)) word = "cancel";
        else if (!strncmp(line, "link ", 5) && strstr(line, " ordered")) word = "resume";
        if (word && size < sizeof text)
            size += (size_t)snprintf(text + size, sizeof text - size, "%s%s", size ? ", " : "", word);
    }
    return text;
}
#define source_got(s, text) assert_string_equal(traffic(s, BRIDGE_SOURCE), text)
#define dest_got(s, text) assert_string_equal(traffic(s, BRIDGE_DEST), text)

#endif
