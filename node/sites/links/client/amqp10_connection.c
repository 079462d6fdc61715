/* An AMQP 1.0 connection: SASL, open and begin, incoming frames, and the close handshake. */
#include <stdio.h>

#include "node/sites/links/client/amqp10_internal.h"

enum { BEAT_MIN_MS = 100 };

static char *hostname_of(const struct client_uri *uri)
{
    if (!uri->local && !uri->vhost_given) return mem_strdup(uri->hostname ? uri->hostname : uri->host);
    struct buf text = {0};
    buf_printf(&text, "vhost:%s", uri->vhost);
    buf_put_u8(&text, 0);
    return (char *)text.data;
}

void client10_init(struct client *c, const struct client_amqp10 *settings)
{
    const struct client_uri *uri = settings->uri;
    char container_id[sizeof "warren-link-" + 16];
    snprintf(container_id, sizeof container_id, "warren-link-%016llx", (unsigned long long)c->link_id);
    bool smaller_frames = uri->frame_max && uri->frame_max < CLIENT_FRAME_MAX;
    c->amqp10 = mem_alloc(sizeof *c->amqp10);
    *c->amqp10 = (struct client10){
        .receives = settings->receives,
        .settled = settings->settled,
        .links = mem_zalloc(CLIENT10_LINKS * sizeof(struct client10_link)),
        .address = mem_strdup(settings->address),
        .hostname = hostname_of(uri),
        .container_id = mem_strdup(uri->container_id ? uri->container_id : container_id),
        .incoming_frame_max = smaller_frames ? (uint32_t)uri->frame_max : CLIENT_FRAME_MAX,
    };
    amqp10_protocol_header_put(&c->output, AMQP10_LAYER_SASL);
}

void client10_destroy(struct client10 *a)
{
    for (size_t i = 0; i < CLIENT10_LINKS; i++) {
        buf_close(&a->links[i].partial);
        block_queue_close(&a->links[i].blocks);
    }
    buf_close(&a->filter);
    mem_free(a->links);
    mem_free(a->unsettled);
    mem_free(a->address);
    mem_free(a->hostname);
    mem_free(a->container_id);
    mem_free(a);
}

void client10_put(struct client *c, const struct amqp10_performative *performative)
{
    if (!c->amqp10->close_sent) amqp10_frame_put(&c->output, 0, performative);
}

void client10_put_heartbeat(struct client *c)
{
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_EMPTY});
}

/* --- The handshake --- */

static const char *choose_mechanism(const struct client *c, struct slice offered)
{
    if (c->local) return "PLAIN";
    if ((c->mechanisms & CLIENT_EXTERNAL) && amqp10_symbols_have(offered, "EXTERNAL")) return "EXTERNAL";
    if ((c->mechanisms & CLIENT_PLAIN) && amqp10_symbols_have(offered, "PLAIN")) return "PLAIN";
    if ((c->mechanisms & CLIENT_ANONYMOUS) && amqp10_symbols_have(offered, "ANONYMOUS")) return "ANONYMOUS";
    return NULL;
}

static void on_mechanisms(struct client *c, struct slice offered)
{
    const char *mechanism = choose_mechanism(c, offered);
    if (!mechanism) {
        client_fail(c, 0,
                    "the server does not offer the SASL mechanism that the URI needs: PLAIN with a user name, and "
                    "ANONYMOUS without one");
        return;
    }
    struct buf response = {0};
    client_put_sasl_response(&response, c, mechanism);
    struct amqp10_sasl init = {.mechanism = slice_str(mechanism),
                               .data = response.size ? buf_slice(&response) : slice_str("")};
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_SASL_INIT, .sasl = init});
    buf_close(&response);
}

static void put_property(struct buf *b, const char *key, const char *value)
{
    amqp10_put_symbol(b, slice_str(key));
    amqp10_put_string(b, slice_str(value));
}

static void send_open(struct client *c)
{
    const struct client10 *a = c->amqp10;
    struct buf properties = {0};
    size_t at = amqp10_open_map(&properties);
    put_property(&properties, "product", "Warren");
    put_property(&properties, "connection_name", c->name);
    amqp10_put_symbol(&properties, slice_str(AMQP_LINK_ID));
    amqp10_put_integer(&properties, (int64_t)c->link_id);
    if (c->unprivileged) put_property(&properties, AMQP_LINK_UNPRIVILEGED, "true");
    amqp10_close(&properties, at, c->unprivileged ? 8 : 6);
    c->heartbeat_s = (uint16_t)(c->heartbeat_wanted_s < 0 ? CLIENT_HEARTBEAT_S : c->heartbeat_wanted_s);
    struct amqp10_open open = {.container_id = slice_str(a->container_id),
                               .hostname = slice_str(a->hostname),
                               .max_frame_size = a->incoming_frame_max,
                               .channel_max = UINT8_MAX,
                               .idle_time_out = {c->heartbeat_s != 0, c->heartbeat_s * 1000u},
                               .properties = buf_slice(&properties)};
    amqp10_protocol_header_put(&c->output, AMQP10_LAYER_AMQP);
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_OPEN, .open = open});
    buf_close(&properties);
}

static void on_open(struct client *c, const struct amqp10_open *open)
{
    struct amqp10_value information;
    if (open->max_frame_size < AMQP10_FRAME_MAX_MIN) {
        client_fail(c, AMQP_NOT_ALLOWED, "the server's max-frame-size is below %d bytes", AMQP10_FRAME_MAX_MIN);
        return;
    }
    c->frame_max = open->max_frame_size < CLIENT_FRAME_MAX ? open->max_frame_size : CLIENT_FRAME_MAX;
    /* Our own interval applies too: a paused client notices a dead network only by what it sends. */
    uint32_t needed_ms = open->idle_time_out.present ? open->idle_time_out.value : 0;
    c->beat_ms = c->heartbeat_s * 500u;
    if (needed_ms && (!c->beat_ms || needed_ms / 2 < c->beat_ms))
        c->beat_ms = needed_ms / 2 > BEAT_MIN_MS ? needed_ms / 2 : BEAT_MIN_MS;
    if (amqp10_fields_find(open->properties, "information", &information) && information.type == AMQP10_STRING)
        amqp_table_put_string(&c->server_properties, "information", information.bytes);
    if (amqp10_symbols_have(open->offered_capabilities, AMQP_LINK_SIZE_CAPABILITY))
        amqp_table_put_bool(&c->server_properties, AMQP_LINK_SIZE_CAPABILITY, true);
    c->can_park = amqp10_symbols_have(open->offered_capabilities, AMQP_LINK_PARKING_CAPABILITY);
    struct amqp10_begin begin = {
        .incoming_window = CLIENT10_WINDOW, .outgoing_window = CLIENT10_WINDOW, .handle_max = UINT8_MAX};
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_BEGIN, .begin = begin});
}

static void on_begin(struct client *c, const struct amqp10_begin *begin)
{
    c->amqp10->next_incoming_id = begin->next_outgoing_id;
    c->amqp10->remote_window = begin->incoming_window;
    c->channel_max = CLIENT10_LINKS;
    if (begin->handle_max < c->channel_max) c->channel_max = (uint16_t)(begin->handle_max + 1);
    client_on_running(c);
}

static void take_handshake_frame(struct client *c, const struct amqp10_performative *p)
{
    enum client10_step step = (enum client10_step)c->amqp10->step++;
    if (step == CLIENT10_MECHANISMS && p->code == AMQP10_SASL_MECHANISMS) on_mechanisms(c, p->sasl.mechanisms);
    else if (step == CLIENT10_OUTCOME && p->code == AMQP10_SASL_OUTCOME && p->sasl.outcome == AMQP10_SASL_OK)
        send_open(c);
    else if (step == CLIENT10_OUTCOME && p->code == AMQP10_SASL_OUTCOME)
        client_fail(c, 0, "the server refused the login (SASL outcome %u); check the user name and the password",
                    p->sasl.outcome);
    else if (step == CLIENT10_OPEN && p->code == AMQP10_OPEN) on_open(c, &p->open);
    else if (step == CLIENT10_BEGIN && p->code == AMQP10_BEGIN) on_begin(c, &p->begin);
    else client_fail(c, 0, "unexpected frame from the server during the AMQP 1.0 handshake");
}

/* --- Errors and closing --- */

static bool mentions(struct slice text, const char *word)
{
    return text.size && memmem(text.data, text.size, word, strlen(word));
}

bool client10_blames_message(const struct amqp10_error *error)
{
    static const char *const conditions[] = {"amqp:decode-error", "amqp:invalid-field", "amqp:precondition-failed",
                                             "amqp:link:message-size-exceeded"};
    for (size_t i = 0; i < sizeof conditions / sizeof conditions[0]; i++)
        if (slice_is(error->condition, conditions[i])) return true;
    return slice_is(error->condition, "amqp:unauthorized-access") &&
           (mentions(error->description, "user_id") || mentions(error->description, "user-id"));
}

/* The text goes into JSON and the log. */
struct slice client10_describe(const struct amqp10_error *error, const char *fallback,
                               char text[static CLIENT_REASON_SIZE])
{
    struct slice condition = error->condition,
                 description = error->description.size ? error->description : slice_str("");
    if (!condition.size) return slice_str(fallback);
    snprintf(text, CLIENT_REASON_SIZE, "%.*s%s%.*s", (int)condition.size, (const char *)condition.data,
             description.size ? ": " : "", (int)description.size, (const char *)description.data);
    for (char *letter = text; *letter; letter++)
        if (*letter < ' ' || *letter > '~') *letter = '?';
    return slice_str(text);
}

static void put_close(struct client *c, struct slice error)
{
    if (c->amqp10->step >= CLIENT10_AMQP_HEADER)
        client10_put(c, &(struct amqp10_performative){.code = AMQP10_CLOSE, .close.error = error});
    c->amqp10->close_sent = true;
}

void client10_finish_close(struct client *c)
{
    if (client10_has_unsent(c)) return;
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_END});
    c->amqp10->end_sent = true;
}

void client10_close(struct client *c, uint16_t reply_code, const char *text)
{
    if (reply_code == AMQP_REPLY_SUCCESS) {
        client10_finish_close(c);
        return;
    }
    struct buf error = {0};
    const char *condition = reply_code == AMQP_FRAME_ERROR ? "amqp:connection:framing-error" : "amqp:not-allowed";
    amqp10_error_put(&error, &(struct amqp10_error){.condition = slice_str(condition), .description = slice_str(text)});
    put_close(c, buf_slice(&error));
    buf_close(&error);
}

/* The connection has no use without its only session. */
static void on_end(struct client *c, const struct amqp10_performative *p)
{
    struct amqp10_error error;
    char text[CLIENT_REASON_SIZE];
    if (c->phase == CLIENT_PHASE_CLOSE_OK) {
        put_close(c, slice_of(NULL, 0));
        if (p->code == AMQP10_CLOSE) client_on_over(c, AMQP_REPLY_SUCCESS, slice_str(c->reason));
        return;
    }
    if (!amqp10_error_read(p->end.error, &error)) error = (struct amqp10_error){0};
    uint16_t reply_code = slice_is(error.condition, "amqp:internal-error") ? AMQP_INTERNAL_ERROR : 0;
    if (client10_blames_message(&error)) reply_code = AMQP_SYNTAX_ERROR;
    if (p->code == AMQP10_END) client10_put(c, &(struct amqp10_performative){.code = AMQP10_END});
    put_close(c, slice_of(NULL, 0));
    client_on_over(c, reply_code, client10_describe(&error, "the server closed the connection", text));
}

/* --- Input --- */

/* Returns the number of bytes that it has used. */
static size_t take_protocol_header(struct client *c, struct slice input)
{
    if (input.size < AMQP10_PROTOCOL_HEADER_SIZE) return 0;
    int expected = c->amqp10->step == CLIENT10_SASL_HEADER ? AMQP10_LAYER_SASL : AMQP10_LAYER_AMQP;
    if (amqp10_protocol_header_read(input) == expected) c->amqp10->step++;
    else client_fail(c, 0, "the server does not support AMQP 1.0 with SASL");
    return AMQP10_PROTOCOL_HEADER_SIZE;
}

size_t client10_take(struct client *c, struct slice input)
{
    struct client10 *a = c->amqp10;
    struct amqp10_frame frame;
    if (a->step == CLIENT10_SASL_HEADER || a->step == CLIENT10_AMQP_HEADER) return take_protocol_header(c, input);
    /* RabbitMQ 3 can exceed a small max-frame-size, so the bound is our largest one. */
    enum amqp10_frame_result result = amqp10_frame_read(input, CLIENT_FRAME_MAX + AMQP10_FRAME_HEADER_SIZE, &frame);
    if (result == AMQP10_FRAME_INCOMPLETE) return 0;
    if (result != AMQP10_FRAME_OK) {
        client_fail(c, AMQP_FRAME_ERROR, "the server sent a frame that is %s",
                    result == AMQP10_FRAME_TOO_LARGE ? "larger than max-frame-size" : "malformed");
        return 0;
    }
    uint8_t code = frame.performative.code;
    if (code == AMQP10_EMPTY) return frame.size;
    if (code == AMQP10_CLOSE || code == AMQP10_END) on_end(c, &frame.performative);
    else if (a->step < CLIENT10_RUNNING) take_handshake_frame(c, &frame.performative);
    else if (!a->end_sent && !a->close_sent) client10_link_frame(c, &frame);
    return frame.size;
}
