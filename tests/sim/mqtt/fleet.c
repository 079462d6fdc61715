#include "tests/sim/mqtt/fleet.h"

#include "tests/sim/mqtt/device.h"
#include "tests/sim/mqtt/leftovers.h"
#include "tests/sim/mqtt/model.h"

enum { BRIEF_EXPIRY_S = 2 };

struct fleet {
    struct swarm *s;
    struct mqtt_settings settings;
    struct transcript transcript;
    struct verdict verdict;
    unsigned count;
    struct device devices[DEVICES_MAX];
};

/* --- The plan --- */

static uint32_t draw_expiry_s(const struct device_plan *p, struct random *random)
{
    if (p->kind >= DEVICE_CLEAN) return 0;
    if (p->kind == DEVICE_BRIEF) return BRIEF_EXPIRY_S;
    return p->version == MQTT_5 && random_percent(random, 50) ? PLAN_LONG_MS / 1000 : EXPIRY_NEVER;
}

/* The first device subscribes to everything for good, so that the model sees all messages. The second one always begins a
 * new session, so that it asks for the retained messages. */
static struct device_plan draw_device(unsigned number, struct random *random)
{
    struct device_plan p = {0};
    p.kind = (enum device_kind)DRAW(random, DEVICE_PERMANENT, (int64_t)random_below(random, DEVICE_KINDS));
    if (number < 2) p.kind = number ? (enum device_kind)DRAW(random, DEVICE_CLEAN, DEVICE_ONE_OFF) : DEVICE_PERMANENT;
    p.version = (uint8_t)DRAW(random, MQTT_5, MQTT_5, MQTT_3_1_1, p.kind == DEVICE_PERMANENT ? MQTT_3_1 : MQTT_3_1_1);
    if (p.kind == DEVICE_BRIEF) p.version = MQTT_5;
    p.expiry_s = draw_expiry_s(&p, random);
    p.qos = (uint8_t)DRAW(random, 1, 2, 2, number < 2 ? 2 : 0);
    p.publish_qos = (unsigned)DRAW(random, 1 << 1, 1 << 2, 1 << 1 | 1 << 2, 1 << 0 | 1 << 1 | 1 << 2);
    p.filters = number ? (unsigned)random_below(random, 1 << FILTERS) | 1 << FILTER_X : (1 << FILTERS) - 1;
    p.retain_percent = (unsigned)DRAW(random, 0, 15, 60);
    p.will_percent = (unsigned)DRAW(random, 0, 60, 100);
    p.window = (unsigned)DRAW(random, 1, 4, DEVICE_WINDOW_MAX);
    p.receive_maximum = (uint16_t)DRAW(random, 0, 1, 5);
    p.reuses_ids = random_percent(random, 50);
    p.publish_gap_ms = (unsigned)DRAW(random, 0, 150, 150, 500);
    p.leave_gap_ms = (unsigned)DRAW(random, 0, 400, 1500, 4000);
    p.change_gap_ms = number ? (unsigned)DRAW(random, 0, 500, 3000) : 0;
    p.ambush_percent = (unsigned)DRAW(random, 0, 0, 70);
    return p;
}

struct fleet *fleet_create(struct swarm *s)
{
    struct random random = {random_u64(&(struct random){s->plan.seed ^ 0x6d717474})};
    struct fleet *f = mem_zalloc(sizeof *f);
    f->s = s;
    f->transcript.history = &s->history;
    f->settings = (struct mqtt_settings){.vhost = "/",
                                         .exchange = "amq.topic",
                                         .anonymous_user = "guest",
                                         .anonymous_password = "guest",
                                         .login_timeout_ms = 10000,
                                         .connect_size_max = 64 << 10,
                                         .packet_size_max = 1 << 20,
                                         .session_expiry_max_s = UINT32_MAX,
                                         .prefetch = (uint16_t)DRAW(&random, 2, 10, 128),
                                         .session_max = 100000,
                                         .retained = {.messages = TOPICS, .bytes = 1 << 20}};
    f->count = 3 + (unsigned)random_below(&random, DEVICES_MAX - 2);
    for (unsigned i = 0; i < f->count; i++) {
        struct device *d = &f->devices[i];
        d->s = s;
        d->transcript = &f->transcript;
        d->settings = &f->settings;
        d->plan = draw_device(i, &random);
        d->client_id = i;
        d->wanted = d->plan.filters;
    }
    return f;
}

void fleet_destroy(struct fleet *f)
{
    if (!f) return;
    fleet_node_gone(f, 0);
    transcript_close(&f->transcript);
    mem_free(f);
}

void fleet_print(const struct fleet *f, FILE *out)
{
    static const char *const kinds[DEVICE_KINDS] = {"permanent", "resetting", "brief", "clean", "one-off"};
    for (unsigned i = 0; f && i < f->count; i++) {
        const struct device *d = &f->devices[i];
        const char *waits = device_unfinished(d);
        fprintf(
            out, "  MQTT client c%u: %s version=%u qos=%u window=%u receive-maximum=%u prefetch=%u connection=%u %s\n",
            d->client_id, kinds[d->plan.kind], d->plan.version, d->plan.qos, d->plan.window, d->plan.receive_maximum,
            f->settings.prefetch, d->socket ? d->socket->record->number : 0, waits ? waits : "");
    }
}

/* --- Running --- */

void fleet_tick(struct fleet *f)
{
    for (unsigned i = 0; f && i < f->count; i++) device_tick(&f->devices[i]);
}

static void end_turn(struct sim_socket *socket, const struct sim_shard *shard)
{
    if (socket) client_socket_turn_end(&socket->io, shard);
}

void fleet_turn_end(struct fleet *f, const struct sim_shard *shard)
{
    for (unsigned i = 0; f && i < f->count; i++) {
        end_turn(f->devices[i].socket, shard);
        end_turn(f->devices[i].former, shard);
    }
}

void fleet_node_gone(struct fleet *f, uint8_t node)
{
    for (unsigned i = 0; f && i < f->count; i++) device_drop(&f->devices[i], node);
}

void fleet_note_fork(struct fleet *f, struct cut_time cut)
{
    if (!f) return;
    transcript_note_fork(&f->transcript, cut);
    for (unsigned i = 0; i < f->count; i++) device_note_fork(&f->devices[i]);
}

const char *fleet_unfinished(const struct fleet *f)
{
    if (!f) return NULL;
    for (unsigned i = 0; i < f->count; i++)
        if (device_unfinished(&f->devices[i])) return device_unfinished(&f->devices[i]);
    FOR_CONNECTIONS(c, &f->transcript)
    if (c->ended_ms != NEVER && transcript_settled_ms(&f->transcript, c->ended_ms) == NEVER)
        return "MQTT connections end again and again";
    return leftovers_find(f->s->w, f->count);
}

/* --- Judging --- */

bool fleet_judge(struct fleet *f, struct finding *finding)
{
    if (!f) return true;
    const struct transcript *t = &f->transcript;
    struct verdict *v = &f->verdict;
    if (model_check_sessions(t, v) && model_check_wills(t, v) && model_check_deliveries(t, v) &&
        model_check_publishers(t, v) && model_check_retained(t, v))
        return true;
    transcript_print_client(t, v->client_id, stdout);
    if (v->message && v->message->connection->client_id != v->client_id)
        transcript_print_client(t, v->message->connection->client_id, stdout);
    if (v->message) transcript_print_message(v->message, stdout);
    if (v->other) transcript_print_message(v->other, stdout);
    return model_report(finding, NULL, "MQTT client c%u: %s", v->client_id, v->text);
}

void fleet_summarize(const struct fleet *f, char *text, size_t text_size)
{
    if (!f) return;
    size_t size = strlen(text);
    snprintf(text + size, text_size - size, "; MQTT: %u connections, %u deliveries owed, %u wills, %u retained",
             f->transcript.last_connection->number, f->verdict.owed, f->verdict.wills, f->verdict.retained);
}
