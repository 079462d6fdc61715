/* A publisher in confirm mode. It never repeats a message, so every duplicate is a link's.
 *
 * An exchange keeps nothing for a link that has not bound its queue yet. So the publisher sends probes, which may be
 * lost, until one has arrived everywhere. Every message that is confirmed after that must arrive. */
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "tests/sim/links/application.h"

enum {
    PROBE_GAP_MS = 500,
    PROBE_GAP_MAX_MS = 4000,
    SPREAD_MS = 300, /* a binding that one node has applied reaches the others of a healthy cluster */
    BURST_PERCENT = 2,
    UNCONFIRMED_MAX = 200,
    FLOOD_PERCENT = 5,
    PADDING_OVERHEAD = 40, /* the frame, the content header, and the name and size of the padding */
};

struct link_publisher {
    struct run *run;
    unsigned number;
    const struct source *source;
    const struct edge *counting; /* the shovel with src-delete-after that takes its messages, or NULL */
    struct application application;
    struct tracked **publishes; /* of this connection, by confirm tag - 1; NULL when answered */
    size_t publish_count, publish_capacity, first_unconfirmed;
    unsigned sent, confirmed, large_count;
    uint64_t next_ms;
    bool is_probing, has_flooded;
    int holds; /* requests of operators that it waits for */
    uint64_t probing_since_ms, probe_gap_ms;
};

static void on_confirm(struct link_publisher *p, const struct client_event *e)
{
    CHECK(e->number <= p->publish_count);
    for (size_t i = e->multiple ? p->first_unconfirmed : e->number - 1; i < e->number; i++) {
        if (p->publishes[i] && e->ok) {
            p->publishes[i]->confirmed_ms = p->run->now_ms;
            p->confirmed++;
            link_publisher_on_receipt(p, p->publishes[i]); /* a probe whose key nobody has bound goes nowhere */
        }
        p->publishes[i] = NULL;
    }
    while (p->first_unconfirmed < p->publish_count && !p->publishes[p->first_unconfirmed]) p->first_unconfirmed++;
}

static void on_event(void *self, const struct client_event *e)
{
    struct link_publisher *p = self;
    struct amqp_method select = amqp_method_of(AMQP_CONFIRM_SELECT);
    if (e->kind == CLIENT_EVENT_CONFIRMED) on_confirm(p, e);
    if (e->kind != CLIENT_EVENT_OPENED) return;
    p->publish_count = p->first_unconfirmed = 0;
    application_send(&p->application, &select, 0);
}

struct link_publisher *link_publisher_create(struct run *r, unsigned source)
{
    const struct scenario *s = &r->scenario;
    struct link_publisher *p = mem_zalloc(sizeof *p);
    *p = (struct link_publisher){.run = r, .number = source, .source = &s->sources[source]};
    for (const struct edge *edge = s->edges; edge < s->edges + s->edge_count; edge++)
        if (edge->from == p->source->place && edge->delete_after) p->counting = edge;
    application_init(&p->application, &r->sites[s->places[p->source->place].site], on_event, p);
    if (model_needs_probe(&r->model, source)) link_publisher_probe(p, 0);
    return p;
}

void link_publisher_destroy(struct link_publisher *p)
{
    application_disconnect(&p->application);
    mem_free(p->publishes);
    mem_free(p);
}

static void pad(struct buf *headers, const struct link_publisher *p)
{
    size_t size = p->application.site->cluster.w->session.frame_max - headers->size - PADDING_OVERHEAD;
    char *padding = mem_zalloc(size);
    amqp_table_put_string(headers, "pad", slice_of(padding, size));
    mem_free(padding);
}

static void put_properties(struct buf *out, const struct link_publisher *p, const struct tracked *message)
{
    struct buf headers = {0};
    if (p->source->has_sequence) {
        amqp_table_put_integer(&headers, "x-producer-id", p->number);
        amqp_table_put_integer(&headers, "x-producer-sequence", message->id);
    }
    if (!p->is_probing && random_percent(&p->run->random, p->source->padded_percent)) pad(&headers, p);
    struct amqp_properties properties = {.flags = headers.size ? AMQP_HAS_HEADERS : 0, .headers = buf_slice(&headers)};
    amqp_properties_encode(out, &properties);
    buf_close(&headers);
}

static void publish(struct link_publisher *p)
{
    struct run *r = p->run;
    const struct place *place = &r->scenario.places[p->source->place];
    bool is_large = !p->is_probing && p->large_count < r->scenario.large_max &&
                    random_percent(&r->random, p->source->large_percent);
    p->large_count += is_large;
    struct tracked *message =
        model_publish(&r->model, p->number, is_large ? r->scenario.large_bytes : r->scenario.body_bytes, r->now_ms);
    message->is_owed = !p->is_probing;

    struct buf properties = {0}, body = {0};
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    m.basic_publish.exchange = slice_str(place_is_exchange(place) ? place->name : "");
    m.basic_publish.routing_key = slice_str(place_is_exchange(place) ? key_name((int)p->source->key) : place->name);
    put_properties(&properties, p, message);
    application_put_body(&body, message);
    client_publish(p->application.client, APPLICATION_CHANNEL, &m, buf_slice(&properties), buf_slice(&body));
    buf_close(&properties);
    buf_close(&body);

    p->publishes = mem_grow(p->publishes, &p->publish_capacity, p->publish_count + 1, sizeof(struct tracked *));
    p->publishes[p->publish_count++] = message;
    p->sent++;
    site_trace(p->application.site, "publisher %u sends %s %u", p->number, p->is_probing ? "probe" : "message",
               message->id);
}

bool link_publisher_has_reached_count(const struct link_publisher *p)
{
    return p->counting && p->sent >= p->counting->delete_after;
}

/* An operator who sets a shovel again just after it has deleted itself starts a new one. So the last message of a
 * shovel with src-delete-after waits until the operator is done. */
static bool may_publish(const struct link_publisher *p)
{
    const struct run *r = p->run;
    if (!p->application.is_open || p->publish_count - p->first_unconfirmed >= UNCONFIRMED_MAX + p->source->flood)
        return false;
    if (p->counting && p->sent + 1 == p->counting->delete_after &&
        site_operator_is_changing(r->sites[p->counting->site].operator, (unsigned)(p->counting - r->scenario.edges)))
        return false;
    if (p->is_probing) return !p->holds;
    return r->phase == RUN_LOAD ||
           (r->phase == RUN_DRAIN && p->counting && p->confirmed < 2 * p->counting->delete_after);
}

void link_publisher_tick(struct link_publisher *p)
{
    struct run *r = p->run;
    if (r->now_ms >= p->next_ms && may_publish(p)) {
        unsigned count = !p->is_probing && random_percent(&r->random, BURST_PERCENT) ? 1 + p->source->burst : 1;
        if (p->source->flood && !p->has_flooded && !p->is_probing && random_percent(&r->random, FLOOD_PERCENT)) {
            p->has_flooded = true;
            count = p->source->flood;
        }
        while (count-- && may_publish(p)) publish(p);
        p->next_ms = run_soon_ms(r, p->is_probing ? p->probe_gap_ms : r->phase == RUN_LOAD ? p->source->gap_ms : 20);
        if (p->probe_gap_ms < PROBE_GAP_MAX_MS) p->probe_gap_ms += p->probe_gap_ms / 8;
    }
    application_tick(&p->application);
}

void link_publisher_probe(struct link_publisher *p, int hold)
{
    if (p->counting) return; /* The end of its shovel shows that it works. */

    p->is_probing = true;
    p->holds += hold;
    p->probing_since_ms = p->run->now_ms;
    p->probe_gap_ms = PROBE_GAP_MS;
}

/* A node that is cut off may not know a new binding yet, so a probe counts only while all clusters are healthy. */
void link_publisher_on_receipt(struct link_publisher *p, const struct tracked *message)
{
    struct run *r = p->run;
    if (!p->is_probing || p->holds || message->sent_ms <= p->probing_since_ms) return;
    for (unsigned site = 0; site < r->scenario.site_count; site++)
        if (!r->sites[site].cluster.history.healthy) return;
    if (!model_has_arrived(&r->model, message)) return;
    site_trace(p->application.site, "probe %u of publisher %u has arrived", message->id, p->number);
    p->is_probing = false;
    p->next_ms = r->now_ms + SPREAD_MS;
}

bool link_publisher_is_done(const struct link_publisher *p)
{
    if (p->run->phase == RUN_DRAIN && p->counting && p->confirmed < 2 * p->counting->delete_after) return false;
    return !p->is_probing && p->application.is_open && p->first_unconfirmed == p->publish_count;
}
