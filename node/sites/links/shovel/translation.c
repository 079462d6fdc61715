#include "node/sites/links/shovel/translation.h"

#include "node/formats/amqp10/operand.h"
#include "node/sites/links/bridge/amqp10_outline.h"
#include "node/sites/links/shovel/properties.h"

static const char not_amqp10[] = AMQP10_INVALID_REASON;

/* Returns the number of this transfer, or 0 if the message has no CC keys. */
static int64_t count_transfer(struct slice annotations)
{
    struct operand value;
    if (!operand_find(annotations, slice_str("x-cc"), &value)) return 0;
    operand_find(annotations, slice_str(CC_TRANSFERS), &value);
    if (value.kind != OPERAND_INTEGER || value.integer < 0) return 1;
    return (value.integer < CC_TRANSFERS_MAX ? (int64_t)value.integer : CC_TRANSFERS_MAX) + 1;
}

static const char *edit(struct shovel_translation *t, const struct shovel_definition *d, uint64_t wall_ms,
                        struct slice bytes, struct amqp10_content *message)
{
    struct amqp10_message sections;
    if (!amqp10_message_read(bytes, &sections)) return not_amqp10;
    bool has_new_key = d->add_deduplication && !d->src_address; /* from shovel_properties_put() */
    struct shovel_stamps stamps = {.wall_ms = d->add_timestamp_header ? wall_ms : 0,
                                   .deduplication_key = d->add_deduplication,
                                   .renews_key = !has_new_key && !shovel_is_move(d),
                                   .transfers = count_transfer(sections.message_annotations)};
    if (stamps.transfers > CC_TRANSFERS_MAX)
        return "its x-cc annotation keeps leading it back to a shovel; consume the message at the source";
    buf_clear(&t->edited);
    shovel_edits_apply(&t->edited, bytes, &sections, &d->edits, stamps);
    *message = (struct amqp10_content){.body = buf_slice(&t->edited)};
    return t->edited.size ? NULL : not_amqp10;
}

static const char *route(const struct shovel_definition *d, struct amqp10_content *message)
{
    bool to_queue = d->dest_queue && *d->dest_queue;
    const char *exchange = to_queue ? "" : d->dest_exchange, *key = to_queue ? d->dest_queue : d->dest_exchange_key;
    if (exchange) message->exchange = slice_str(exchange);
    if (key) message->routing_key = slice_str(key);
    if (d->src_address && !message->exchange.data) return "it names no exchange; set dest-queue or dest-exchange";
    return NULL;
}

static const char *translate(struct shovel_translation *t, const struct shovel_definition *d, struct slice forward_info,
                             uint64_t wall_ms, const struct client_event *delivery, struct amqp10_content *message)
{
    const struct amqp_basic_deliver *from = &delivery->method->basic_deliver;
    struct amqp10_message sections;
    if (d->src_address && d->dest_address) return edit(t, d, wall_ms, delivery->body, message);
    if (d->src_address && !amqp10_message_read(delivery->body, &sections)) return not_amqp10;
    *message = (struct amqp10_content){from->exchange, from->routing_key, delivery->properties, delivery->body};
    if (d->src_address) amqp10_content_read(delivery->body, slice_of(NULL, 0), &t->converted, message);
    buf_clear(&t->properties);
    if (!shovel_properties_put(&t->properties, message->properties,
                               &(struct shovel_forward){d, forward_info, wall_ms / 1000}))
        return "its properties cannot be decoded";
    message->properties = buf_slice(&t->properties);
    if (!d->dest_address) return route(d, message);
    buf_clear(&t->converted);
    amqp10_content_put(&t->converted, message);
    return edit(t, d, wall_ms, buf_slice(&t->converted), message);
}

/* Returns what stands in for a large AMQP 0-9-1 body. The conversion leaves a body as it is only if that consists of
 * AMQP 1.0 sections. */
static struct slice stand_in_for(struct block_queue *body)
{
    struct amqp10_outline outline = {0};
    bool is_encoded = !amqp10_outline_read(&outline, body) && outline.body_size == body->size;
    buf_close(&outline.message);
    return amqp10_outline_empty_body(is_encoded ? outline.body_section : 0);
}

/* A message with blocks is translated with an empty body, whose place the blocks then take. */
const char *shovel_translate(struct shovel_translation *t, const struct shovel_definition *d, struct slice forward_info,
                             uint64_t wall_ms, const struct client_event *delivery, struct amqp10_content *message)
{
    struct block_queue *blocks = delivery->blocks;
    if (!blocks || (!d->src_address && !d->dest_address))
        return translate(t, d, forward_info, wall_ms, delivery, message);

    struct client_event small = *delivery;
    struct amqp10_outline outline = {0};
    const char *obstacle = d->src_address ? amqp10_outline_read(&outline, blocks) : NULL;
    buf_close(&t->outline);
    t->outline = outline.message;
    small.body = d->src_address ? buf_slice(&t->outline) : stand_in_for(blocks);
    if (!obstacle) obstacle = translate(t, d, forward_info, wall_ms, &small, message);
    if (obstacle) return obstacle;
    if (!d->dest_address) {
        amqp10_outline_keep_content(&outline, blocks);
        message->body = slice_str("");
        return NULL;
    }
    struct amqp10_message sections;
    if (!amqp10_message_read(message->body, &sections)) return not_amqp10;
    t->edited.size -= sections.body.size;
    if (d->src_address) amqp10_outline_remove_head(&outline, blocks);
    else if (sections.body_section == AMQP10_DATA) amqp10_outline_put_data_start(&t->edited, (uint32_t)blocks->size);
    message->body = buf_slice(&t->edited);
    return NULL;
}

void shovel_translation_close(struct shovel_translation *t)
{
    buf_close(&t->properties);
    buf_close(&t->converted);
    buf_close(&t->edited);
    buf_close(&t->outline);
}
