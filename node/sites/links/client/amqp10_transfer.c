/* The messages of an AMQP 1.0 client, and their outcomes, in both directions. */
#include "base/circular.h"
#include "node/sites/links/client/amqp10_internal.h"

enum { UNSETTLED_CAPACITY_MIN = 64 };

/* --- Sending --- */

static struct client10_unsettled *unsettled_at(const struct client10 *a, uint64_t delivery)
{
    return &a->unsettled[delivery & (a->unsettled_capacity - 1)];
}

static void trim_unsettled(struct client10 *a)
{
    while (a->unsettled_first < a->next_delivery && !unsettled_at(a, a->unsettled_first)->channel) a->unsettled_first++;
}

static uint32_t begin_delivery(struct client *c, struct client10_link *link)
{
    struct client10 *a = c->amqp10;
    if (a->next_delivery - a->unsettled_first == a->unsettled_capacity)
        a->unsettled = circular_grow(a->unsettled, sizeof *a->unsettled, &a->unsettled_capacity, UNSETTLED_CAPACITY_MIN,
                                     a->unsettled_first, a->next_delivery);
    uint64_t delivery = a->next_delivery++;
    *unsettled_at(a, delivery) =
        (struct client10_unsettled){link->published, a->settled ? 0 : client10_channel_of(c, link)};
    trim_unsettled(a);
    link->credit--;
    link->delivery_count++;
    return (uint32_t)delivery;
}

static bool may_send(const struct client *c, const struct client10_link *link)
{
    return link->state == CLIENT10_ATTACHED && c->amqp10->remote_window && (link->partial_sent || link->credit);
}

/* Sends the next bytes of a message, as far as the credit and the window allow, and returns their number. A frame that
 * took the last of `bytes` would end the message, so some are left while blocks follow. */
static size_t send_frames(struct client *c, struct client10_link *link, struct slice bytes)
{
    struct client10 *a = c->amqp10;
    size_t sent = 0, kept = link->blocks.size ? c->frame_max : 0;
    while (sent + kept < bytes.size && may_send(c, link)) {
        struct amqp10_transfer transfer = {.handle = client10_channel_of(c, link) - 1u, .settled = a->settled};
        if (!link->partial_sent) {
            transfer.delivery_id = amqp10_some(begin_delivery(c, link));
            transfer.delivery_tag = slice_of(&link->published, sizeof link->published);
            transfer.message_format = amqp10_some(0);
        }
        size_t size = amqp10_frame_put_transfer(&c->output, 0, &transfer,
                                                slice_of(bytes.data + sent, bytes.size - sent), c->frame_max);
        sent += size;
        link->partial_sent += size;
        a->next_outgoing_id++;
        a->remote_window--;
    }
    return sent;
}

uint64_t client10_publish(struct client *c, uint16_t channel, struct slice start, const struct block_queue *rest)
{
    struct client10_link *link = &c->amqp10->links[channel - 1];
    CHECK(!link->has_partial);
    CHECK(start.size + rest->size > 0);
    link->published++;
    link->partial_sent = 0;
    block_queue_share(&link->blocks, rest, 0);
    size_t sent = send_frames(c, link, start);
    if (sent < start.size) buf_put(&link->partial, start.data + sent, start.size - sent);
    link->has_partial = link->partial.size || link->blocks.size;
    return c->amqp10->settled ? 0 : link->published;
}

void client10_send_waiting(struct client *c)
{
    for (struct client10_link *link = c->amqp10->links; link < c->amqp10->links + CLIENT10_LINKS; link++) {
        if (c->amqp10->receives || !link->has_partial) continue;
        while (link->has_partial && may_send(c, link) && c->output.size < LINK_BLOCK_BYTES) {
            bool needs_block = link->blocks.size && link->partial.size <= c->frame_max;
            if (needs_block && !block_queue_take(&link->blocks, &link->partial)) {
                client_lose_blocks(c);
                return;
            }
            buf_consume(&link->partial, send_frames(c, link, buf_slice(&link->partial)));
            link->has_partial = link->partial.size || link->blocks.size;
        }
        if (!link->has_partial) buf_close(&link->partial);
    }
}

void client10_continue(struct client *c)
{
    if (c->phase == CLIENT_PHASE_OVER || !client10_has_unsent(c)) return;
    client10_send_waiting(c);
    if (c->phase == CLIENT_PHASE_CLOSE_OK) client10_finish_close(c);
}

bool client10_has_unsent(const struct client *c)
{
    for (size_t i = 0; i < CLIENT10_LINKS; i++)
        if (!c->amqp10->receives && c->amqp10->links[i].has_partial) return true;
    return false;
}

bool client10_is_blocked(const struct client *c)
{
    for (const struct client10_link *link = c->amqp10->links; link < c->amqp10->links + CLIENT10_LINKS; link++)
        if (!c->amqp10->receives && link->has_partial && !may_send(c, link)) return true;
    return false;
}

bool client10_is_full(const struct client *c)
{
    const struct client10 *a = c->amqp10;
    return !a->receives && (!a->remote_window || !a->links[0].credit || client10_has_unsent(c));
}

bool client10_holds_files(const struct client *c)
{
    for (size_t i = 0; i < CLIENT10_LINKS; i++)
        if (c->amqp10->links[i].blocks.file_bytes) return true;
    return false;
}

uint64_t client_message_max(const struct client *c)
{
    return c->amqp10 && c->amqp10->message_max ? c->amqp10->message_max : UINT64_MAX;
}

void client10_forget_transfers(struct client *c, uint16_t channel)
{
    struct client10 *a = c->amqp10;
    for (uint64_t delivery = a->unsettled_first; delivery < a->next_delivery; delivery++)
        if (unsettled_at(a, delivery)->channel == channel) unsettled_at(a, delivery)->channel = 0;
    trim_unsettled(a);
}

/* Only `accepted` means that the server has the message. */
static struct client_event event_of(const struct amqp10_state *state, char text[static CLIENT_REASON_SIZE])
{
    struct client_event e = {.kind = CLIENT_EVENT_CONFIRMED, .ok = state->code == AMQP10_ACCEPTED};
    struct amqp10_error error;
    if (state->code != AMQP10_REJECTED || !amqp10_error_read(state->error, &error)) error = (struct amqp10_error){0};
    if (client10_blames_message(&error) || (state->code == AMQP10_MODIFIED && state->undeliverable_here)) {
        e.reply_code = AMQP_PRECONDITION_FAILED;
        e.text = client10_describe(&error, "the destination marked it as undeliverable", text);
    }
    return e;
}

void client10_on_disposition(struct client *c, const struct amqp10_disposition *disposition)
{
    struct client10 *a = c->amqp10;
    struct amqp10_state state;
    char text[CLIENT_REASON_SIZE];
    if (!disposition->is_receiver) return;
    if (!amqp10_state_read(disposition->state, &state)) state = (struct amqp10_state){0};
    if (!disposition->settled && (state.code < AMQP10_ACCEPTED || state.code > AMQP10_MODIFIED)) return;
    /* The range, relative to the oldest unsettled delivery. It may begin before that one. */
    uint32_t last_id = disposition->last.present ? disposition->last.value : disposition->first;
    uint64_t oldest = a->unsettled_first;
    int64_t first = (int32_t)(disposition->first - (uint32_t)oldest), last = (int32_t)(last_id - (uint32_t)oldest);
    int64_t count = (int64_t)(a->next_delivery - oldest);
    if (!disposition->settled) {
        struct amqp10_disposition reply = {
            .first = disposition->first, .last = disposition->last, .settled = true, .state = disposition->state};
        client10_put(c, &(struct amqp10_performative){.code = AMQP10_DISPOSITION, .disposition = reply});
    }
    struct client_event e = event_of(&state, text);
    for (int64_t i = first > 0 ? first : 0; i <= last && i < count; i++) {
        if (oldest + (uint64_t)i < a->unsettled_first) continue;
        struct client10_unsettled *transfer = unsettled_at(a, oldest + (uint64_t)i);
        e.channel = transfer->channel;
        e.number = transfer->number;
        transfer->channel = 0;
        if (e.channel) c->event(c->self, &e);
    }
    trim_unsettled(a);
}

/* --- Receiving --- */

/* Returns false if the delivery's ID does not follow the earlier ones. An ack of a range relies on their order. */
static bool take_delivery_id(struct client10 *a, struct amqp10_optional id)
{
    uint32_t step = id.value - (uint32_t)a->last_tag;
    if (!id.present || (a->last_tag && (!step || step > INT32_MAX))) return false;
    if (!a->last_tag) a->first_unacked_tag = a->last_tag = (UINT64_C(1) << 32) + id.value;
    else a->last_tag += step;
    return true;
}

static void deliver(struct client *c, struct client10_link *link, struct slice message, struct block_queue *blocks)
{
    struct amqp_method m = amqp_method_of(AMQP_BASIC_DELIVER);
    m.basic_deliver.delivery_tag = link->tag;
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_DELIVERED,
                                             .channel = client10_channel_of(c, link),
                                             .method = &m,
                                             .body = link->foreign_format ? slice_of(NULL, 0) : message,
                                             .blocks = blocks->size && !link->foreign_format ? blocks : NULL});
}

void client10_on_transfer(struct client *c, struct client10_link *link, const struct amqp10_frame *frame)
{
    struct client10 *a = c->amqp10;
    const struct amqp10_transfer *transfer = &frame->performative.transfer;
    if (!a->receives || link->state < CLIENT10_ATTACHED ||
        (!link->has_partial && !take_delivery_id(a, transfer->delivery_id))) {
        client_fail(c, AMQP_COMMAND_INVALID,
                    "the server sent an unexpected transfer, or one with an invalid delivery-id");
        return;
    }
    if (link->blocks.size + link->partial.size + frame->payload.size > CLIENT_BODY_MAX) {
        client_fail(c, AMQP_CONTENT_TOO_LARGE, "the server sent a message of more than %d bytes", CLIENT_BODY_MAX);
        return;
    }
    if (!link->has_partial) {
        link->tag = a->last_tag;
        link->foreign_format = transfer->message_format.value != 0;
        link->delivery_count++;
        if (link->credit) link->credit--; /* RabbitMQ 3 can exceed its credit. */
    }
    a->next_incoming_id++;
    if (++a->received_since_flow >= CLIENT10_WINDOW / 2) client10_put_flow(c, NULL, false, false);
    bool is_whole = !link->has_partial && !transfer->more;
    link->has_partial = transfer->more && !transfer->aborted;
    if (!is_whole) buf_put_slice(&link->partial, frame->payload);
    if (link->has_partial) {
        client_keep_blocks(c, &link->blocks, &link->partial);
        return;
    }
    struct block_queue blocks = client_finish_blocks(c, &link->blocks, &link->partial);
    if (!transfer->aborted && link->state == CLIENT10_ATTACHED)
        deliver(c, link, is_whole ? frame->payload : buf_slice(&link->partial), &blocks);
    block_queue_close(&blocks);
    buf_close(&link->partial);
}

bool client10_is_receiving_blocks(const struct client *c)
{
    for (size_t i = 0; i < CLIENT10_LINKS; i++)
        if (c->amqp10->receives && c->amqp10->links[i].blocks.size) return true;
    return false;
}

void client10_park(struct client *c, const struct amqp_basic_park *park)
{
    struct buf annotations = {0}, state = {0};
    size_t map = amqp10_open_map(&annotations);
    amqp10_put_symbol(&annotations, slice_str(AMQP_LINK_PARK_DESTINATION));
    amqp10_put_string(&annotations, park->destination);
    amqp10_put_symbol(&annotations, slice_str(AMQP_LINK_PARK_UNROUTABLE));
    amqp10_put_boolean(&annotations, park->unroutable);
    amqp10_close(&annotations, map, 4);
    amqp10_state_put(&state, &(struct amqp10_state){.code = AMQP10_MODIFIED, .message_annotations = buf_slice(&annotations)});
    struct amqp10_disposition disposition = {
        .is_receiver = true, .first = (uint32_t)park->delivery_tag, .settled = true, .state = buf_slice(&state)};
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_DISPOSITION, .disposition = disposition});
    buf_close(&annotations);
    buf_close(&state);
}

void client10_accept(struct client *c, uint64_t tag, bool multiple)
{
    static const uint8_t accepted[] = {0x00, 0x53, AMQP10_ACCEPTED, 0x45}; /* The descriptor, and an empty list. */
    struct client10 *a = c->amqp10;
    uint64_t first = multiple && a->first_unacked_tag < tag ? a->first_unacked_tag : tag;
    if (tag >= a->first_unacked_tag) a->first_unacked_tag = tag + 1;
    struct amqp10_disposition disposition = {.is_receiver = true,
                                             .first = (uint32_t)first,
                                             .last = amqp10_some((uint32_t)tag),
                                             .settled = true,
                                             .state = slice_of(accepted, sizeof accepted)};
    client10_put(c, &(struct amqp10_performative){.code = AMQP10_DISPOSITION, .disposition = disposition});
}
