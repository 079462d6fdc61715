/* What a shovel changes in a message for an AMQP 1.0 destination: dest-properties, dest-application-properties,
 * dest-message-annotations, and the annotations that record the shovel. Everything else keeps its bytes, except for
 * delivery annotations, which are meant for one hop only.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_LINKS_SHOVEL_AMQP10_EDITS_H
#define WARREN_NODE_LINKS_SHOVEL_AMQP10_EDITS_H

#include <jansson.h>

#include "base/err.h"
#include "node/formats/amqp10/message.h"

/* Each buffer has encoded keys and values, in turn. The keys of `properties` are the fields' indexes. */
struct shovel_edits {
    struct buf properties, application_properties, annotations;
};

/* Reads the three keys from a shovel's definition into zeroed `edits`. Returns 0, or ERR_INVALID and the reason. */
int shovel_edits_read(struct shovel_edits *edits, const json_t *definition, struct err *err);
void shovel_edits_close(struct shovel_edits *edits);

/* Adds the annotation `key` with a text, unless the definition sets that annotation itself. */
void shovel_edits_annotate(struct shovel_edits *edits, const char *key, const char *text);

/* Counts the transfers of a message with CC keys, which can lead it back to the source endlessly. */
#define CC_TRANSFERS "x-shovelled-count"
enum { CC_TRANSFERS_MAX = 100 };

struct shovel_stamps {
    uint64_t wall_ms;       /* for x-opt-shovelled-timestamp; 0: none */
    bool deduplication_key; /* Copy the message ID into x-deduplication-header, if the message has no such key. */
    bool renews_key;        /* Give a dead letter its next key (retry_key.h). */
    int64_t transfers;      /* for CC_TRANSFERS; 0: none */
};

/* Appends the edited message. `bytes` must be what amqp10_message_read() has read into `message`. */
void shovel_edits_apply(struct buf *out, struct slice bytes, const struct amqp10_message *message,
                        const struct shovel_edits *edits, struct shovel_stamps stamps);

#endif
