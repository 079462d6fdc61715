/* The lines of a message export (docs/reference/backup-tools.md).
 *
 * The export_line_* functions return a new JSON object. Pure; any thread. */
#ifndef WARREN_NODE_BACKUP_EXPORT_LINE_H
#define WARREN_NODE_BACKUP_EXPORT_LINE_H

#include <jansson.h>

#include "node/queue/content/log_line.h"
#include "router/topology.h"

enum { EXPORT_FORMAT = 1 };

/* Moves `origin`, an object with the keys that say where the messages come from. */
json_t *export_line_begin(json_t *origin);
/* `t` has the altered settings of Kafka's topics, and may be NULL. */
json_t *export_line_queue(const struct topology *t, const struct queue_record *queue);
json_t *export_line_end(uint64_t messages);

/* Starts the line of a message. */
json_t *export_line_message(struct slice kind, struct slice vhost);
/* These add its destination. */
json_t *export_line_to_queue(const char *kind, const struct queue_record *queue);
json_t *export_line_to_exchange(const char *kind, struct slice vhost, struct slice exchange);

/* Adds all of `content` but its body. */
void export_put_content(json_t *line, const struct content *content);
/* Adds a name as text. If that is not exact, also adds its bytes under `key` with the suffix "_base64". */
void export_put_name(json_t *line, const char *key, struct slice name);

/* Sets `user` to the owner of a half message or a will, and `user_backend` if a half message has recorded one. */
void export_put_user(json_t *line, struct slice stored);
void export_put_base64(json_t *line, const char *key, struct slice bytes);
/* Adds what is left of the encoded rule of a recurring message, after `published` occurrences. Does nothing without a rule. */
void export_put_recurrence(json_t *line, struct slice rule, uint64_t published);
/* Adds a stream's entry, and the filter bits of its batch. */
void export_put_entry(json_t *line, const struct run_line *batch, struct slice entry);
/* The same for one message, unless it can be rebuilt from `content`. */
void export_put_stored_form(json_t *line, const struct run_line *batch, const struct log_message *message,
                            const struct content *content);

/* Appends the text of a line, with its line break. `body` is NULL if it has none. */
void export_line_encode(const json_t *line, const struct slice *body, struct buf *out);

#endif
