/* What a shovel is to do: the parameter component `shovel`, in RabbitMQ's old and new spellings.
 *
 * Pure; any thread. Lifetime: shovel_definition_read() .. shovel_definition_close(). */
#ifndef WARREN_NODE_LINKS_SHOVEL_DEFINITION_H
#define WARREN_NODE_LINKS_SHOVEL_DEFINITION_H

#include "node/sites/links/bridge/json.h"
#include "node/sites/links/bridge/relay.h"
#include "node/sites/links/shovel/amqp10_edits.h"

enum shovel_delete_after { SHOVEL_NEVER, SHOVEL_QUEUE_LENGTH, SHOVEL_COUNT };

struct shovel_definition {
    struct json_uris src_uris, dest_uris;
    char *src_queue, *src_exchange, *src_exchange_key, *src_consumer_name;
    char *dest_queue, *dest_exchange, *dest_exchange_key;
    char *src_address, *dest_address; /* Set if, and only if, that end speaks AMQP 1.0. */
    struct shovel_edits edits;
    struct buf src_queue_args, src_consumer_args, dest_queue_args; /* field tables */
    bool src_predeclared, dest_predeclared, paused;
    bool add_forward_headers, add_timestamp_header, add_deduplication;
    bool dest_preserve, dest_await_consumer, dest_discard_unroutable;
    bool prefetch_given; /* Otherwise `prefetch` is only the initial window. */
    int64_t prefetch, reconnect_delay_s;
    int64_t rate;                                        /* messages a second; 0: no limit */
    int64_t delete_after_count, delete_after_duration_s; /* duration 0: none */
    uint8_t delete_after;                                /* enum shovel_delete_after */
    uint8_t ack_mode;                                    /* enum shovel_ack_mode's order is that of shovel_ack_modes */
    uint8_t src_protocol, dest_protocol;
    json_t *properties;                           /* publish-properties; NULL: none */
    /* With `src_exchange`: the bindings of the shovel's queue, each with "exchange", "key" and perhaps "arguments". */
    json_t *src_bindings;
    json_t *src_declarations, *dest_declarations; /* declarations.h; NULL: none */
};

/* ERR_INVALID and RabbitMQ's sentence. `name` is the shovel's. */
int shovel_definition_read(struct shovel_definition *d, const char *name, const json_t *value, struct err *err);
/* A value of a static shovel, as it stands in a configuration file: numbers, booleans, lists and maps are written as
 * JSON, everything else is text. Adds it to `object`. ERR_INVALID: no key of a shovel, or no JSON
 * where it is needed. */
int shovel_definition_add(json_t *object, const char *key, const char *text, struct err *err);
void shovel_definition_close(struct shovel_definition *d);
enum relay_ack_mode shovel_ack_mode(const struct shovel_definition *d);
/* Says whether the shovel moves messages out of a queue within one local vhost, and so skips deduplication. */
bool shovel_is_move(const struct shovel_definition *d);

#endif
