/* What families of paths know: of this node, for its own answers and those of other nodes, and of their objects. JSON is
 * new each time. The request's thread or the answering one (node/http/state/peers.h). */
#ifndef WARREN_NODE_HTTP_API_FAMILIES_H
#define WARREN_NODE_HTTP_API_FAMILIES_H

#include "node/http/request/request.h"
#include "node/http/request/sink.h"
#include "node/http/request/view.h"
#include "node/http/stats/stat_table.h"
#include "router/registry.h"

enum { LOG_LINES_DEFAULT = 50 };

/* --- of this node --- */
struct totals;
/* These list the clients that the scope selects (client_walk.h). */
stat_source connections_here, channels_here, consumers_here;
/* Returns a new array with the sessions of the AMQP 1.0 connection of this name, which is empty if it is not here. */
json_t *sessions_here(struct http *h, struct slice connection);
/* Lists the queues that this node leads. If `ids` has decimal queue IDs, it lists only those. */
void queues_here(struct http *h, const struct view *v, struct slice ids, struct sink sink);
/* Logs and records a change of this node. `format` makes the text after "audit ". */
void this_node_audit(struct request *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Replies to a request to resume the listeners of a blank node, by starting the real one. */
void app_start_blank_node(struct request *r, struct answer *a);
void node_attempts_reset(struct http *h);
/* {token: name, peer_host, peer_port} of those of these tokens (numbers with blanks between) that are here. */
json_t *owners_here(struct http *h, struct slice tokens);
json_t *node_here(struct http *h, const struct view *v); /* an object: facts and counters */
struct exchange;
json_t *exchange_declared(const struct exchange *x);  /* as it was declared */
json_t *replica_here(struct http *h, uint32_t group); /* of the group on this node: a list of one, or none */
/* RabbitMQ's name for the protocol of a client listener, such as "amqp" or "stream/ssl". */
const char *listener_protocol(const struct net_entrance *listener);
/* The certificate of each port that has one, and the files of tls_watch.h; `not_after`: seconds since 1970, or
 * INT64_MAX if the file cannot be read. */
typedef void certificate_found(void *arg, const char *protocol, const char *address, int64_t not_after);
void certificates_each(struct http *h, certificate_found *found, void *arg);
/* integrity.c: damage, repairs and scrubbing. The second returns NULL unless `name` is that of this node. */
json_t *integrity_here(struct http *h, bool starts_pass);
json_t *integrity_of_question(struct http *h, struct slice name, bool starts_pass);
json_t *moves_here(struct http *h); /* what has still to move, if this node knows */
stat_source links_here; /* shovels and federation links that run on this node */
void link_cleanups_here(struct http *h, struct sink sink); /* the queues of former links that this node is removing */
/* at_leader.c, for queue_move.c and queue_replay.c. One answer is half a second's work on the shard of the queue's group, which
 * is returned: `step` is called there until it is over. Once `stops` is set it begins nothing new. */
enum work_state { WORK_GOES_ON, WORK_WAITS, WORK_OVER };
typedef enum work_state work_step(struct shard *s, void *arg, bool stops);
struct shard *work_on_group(struct http *h, uint32_t group, work_step *step, void *arg);
/* The same two for a queue: `here` does it if this node leads the queue. If it does not, it returns NULL, and the others are asked
 * `what`, with the question, which moves. */
typedef json_t *work_here(struct http *h, const json_t *question);
void answer_by_leader(struct request *r, struct answer *a, const char *what, work_here *here, json_t *question);
/* Returns the first reply of another node that is an object, or NULL. New. */
json_t *ask_other_nodes(struct http *h, const char *what, const json_t *question);
/* Appends the text of such a request for peers_ask(), and a zero byte. */
void question_encode(struct buf *line, const char *what, const json_t *question);
/* Appends the bytes of the request's `payload` and `payload_encoding`. Returns false if it has answered the request. */
bool message_read_payload(const struct request *r, struct buf *out, struct answer *a);
/* Adds `payload` and `payload_encoding` to a message. Bytes that are not UTF-8 are always encoded. */
void message_put_payload(json_t *message, struct slice payload, bool as_base64);
/* queue_move.c: {"vhost", "name", "to", "headers", "from", "filter", "count", "origins", "surveys"};
 * NULL: this node does not lead the queue. */
json_t *queue_move_here(struct http *h, const json_t *question);
void queue_move(struct request *r, struct answer *a);
/* log_readers.c: {node, queues: {id: [readers, lowest next offset]}}; and {id: next offset} of logs with a replica here. */
json_t *log_ends_here(struct http *h, struct slice ids);
/* log_names.c, of a log led here; NULL: it is not. {offsets, writers}, each {name: number}; and true when the offset is set. */
json_t *log_names_here(struct http *h, struct slice id);
json_t *log_offset_set_here(struct http *h, struct slice question);
/* Returns true when the name is deleted, and false if the log does not have it. */
json_t *log_name_delete_here(struct http *h, struct slice question);
/* `wanted`: a struct slice, a field table of which all must be in the headers of this encoded content. */
bool message_has_headers(void *wanted, struct slice content);
/* queue_replay.c: the same with copies of what the queue has kept; {"until", "id", "dry_run"}, too. */
json_t *queue_replay_here(struct http *h, const json_t *question);
void queue_replay(struct request *r, struct answer *a);
json_t *audit_here(struct http *h); /* this node's audit trail, oldest first */
bool event_exchange_exists(struct http *h);
/* This node's part of the list of damaged messages, and one step of a discard. The step is NULL for a bad question. */
json_t *damaged_messages_here(struct http *h);
/* standby.c: a list with one item, which says whether this node listens for the other site */
json_t *standby_here(struct http *h);
json_t *damaged_messages_discard_here(struct http *h, const json_t *question);
void halves_here(struct http *h, struct sink sink); /* half messages of groups that this node leads */
json_t *fork_marks_here(struct http *h);  /* of the Raft groups that this node leads */
void downstreams_here(struct http *h, struct sink sink); /* of other clusters, whose messages wait in queues led here */
void link_restart_here(struct http *h, struct slice kind, struct slice vhost, struct slice name, struct slice upstream);
bool connection_close_here(struct http *h, struct slice name, struct slice reason);

json_t *log_here(struct http *h, uint64_t after, unsigned long max); /* the last lines in memory */
/* The log as another node asks for it: null unless `name` is this node's. */
json_t *configuration_of_question(struct http *h, struct slice name); /* NULL: `name` is another node's */
json_t *log_of_question(struct http *h, struct slice name, struct slice lines);
void moves_put(json_t *o, struct http *h); /* replicas that come or go, of groups led here */

/* --- of the cluster --- */
json_t *nodes_everywhere(struct request *r); /* new: an object per member of the cluster */
void attempts_put(json_t *o, struct http *h, const struct totals *t);
json_t *attempts_sources(struct http *h);  /* of this node, by where they came from; new */
void program_put(json_t *o);               /* about.c: which program this is, whatever clients are told */
void erlang_put(json_t *o);                /* about.c: tools ask for its version */
void about_put(json_t *o, struct http *h); /* about.c: ports, plugins, files of this node */
json_t *exchange_types_json(void);
void this_node_note_health_check(struct request *r); /* this_node.c */
/* Returns true if a request for a health check comes from a load balancer. */
bool this_node_is_checked_by_balancer(struct request *r);
json_t *cluster_name_json(struct http *h);
/* Of all nodes that are in touch. */
/* Returns the connection of this name if the caller may see it, or NULL. */
json_t *connection_find(struct request *r, struct slice name);
/* Passes the connections that the caller may see, and that have this text in `member`, to `sink`. An index finds those of a
 * "user" or a "vhost". */
void connections_each_seen(struct request *r, const char *member, struct slice text, struct sink sink);
/* Passes the vhosts that the caller sees, with their statistics, to `sink`. */
void vhosts_each_seen(struct request *r, struct sink sink);
/* Returns the number of exchanges in those vhosts. */
size_t exchanges_count_seen(struct request *r);
/* Closes a listed connection on whichever node has it. Only its user or an administrator may; for anyone else, it
 * answers 401 and returns false. */
bool connection_close_anywhere(struct request *r, const json_t *connection, struct answer *a);
void consumers_of_queue(struct request *r, struct slice vhost, struct slice name, struct sink sink);

/* --- answers that several families give --- */
/* A health check's outcome; `details` moves, NULL: none. */
void check_passed(struct answer *a);
void check_failed_because(struct answer *a, json_t *details, const char *reason);
struct slice exchange_name_of(struct slice segment); /* "amq.default" is "" */
/* The exchange or queue of the first two captures exists; false: answered. */
bool exchange_answer(struct request *r, struct answer *a);
bool queue_answer(struct request *r, struct answer *a);

/* --- objects in the shapes of definitions --- */
/* Passes all users with their limits to `sink`. */
void users_each(struct http *h, struct sink sink);
json_t *limits_grouped(struct http *h, enum registry_kind kind, struct slice owner);
json_t *policy_value(const json_t *body);
json_t *parameter_value(struct slice component, const json_t *value /* may be NULL */);
json_t *user_value(struct http *h, struct slice name, const json_t *body);
/* False: ERR_REFUSED if the configuration does not want such a password; ERR_INVALID for a hash that is no base64, and
 * for one beside a password. */
bool user_password_is_good(struct http *h, const json_t *body, struct err *why);
json_t *vhost_value(const json_t *body, json_t *value /* moves; NULL: a new one */);
/* Returns the item of `nodes` that the path names, borrowed, or NULL. */
json_t *nodes_find_named(struct request *r, json_t *nodes);
/* Returns a new string, or null for NULL. */
json_t *json_string_or_null(const char *text);

#endif
