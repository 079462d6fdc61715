/* What an HTTP server says about users (RabbitMQ's auth_backends http): the questions as it wants them, and the answers
 * that are kept. Pure: somebody else asks (node/runtime/shard/outside.h).
 *
 * Thread:   its shard's. Lifetime: auth_outside_create() .. auth_outside_destroy().
 * A question is a letter for the path, then the form that is sent. */
#ifndef WARREN_NODE_AUTH_OUTSIDE_H
#define WARREN_NODE_AUTH_OUTSIDE_H

#include "node/access/auth/auth.h"

enum { AUTH_OUTSIDE_KEPT_MAX = 65536 /* answers; one more, and all are forgotten */, AUTH_OUTSIDE_KEY_SIZE = 32 };

enum {
    AUTH_OUTSIDE_DEFERRED_MAX = 65536, /* background questions that wait for their turn; more are dropped */
    AUTH_OUTSIDE_BACKGROUND_MAX = 2,   /* background questions of one shard that are under way */
};

enum auth_word {
    AUTH_NO,
    AUTH_YES,
    AUTH_UNKNOWN, /* It has to be asked. */
    AUTH_FAILED,  /* The server could not decide. This denies a request, but is no reason to end what is running. */
};

/* The paths, as letters of a question. */
enum auth_path {
    AUTH_PATH_USER = 'u',
    AUTH_PATH_USER_WITH_FALLBACK = 'U', /* An internal user has the same credentials, and must not wait for long. */
    AUTH_PATH_VHOST = 'v',
    AUTH_PATH_RESOURCE = 'r',
    AUTH_PATH_TOPIC = 't',
};

/* Each begins a new question in `q`. `tags`: of the user, with spaces between. */
void auth_ask_user(struct buf *q, struct slice user, const struct slice *password /* NULL: a certificate vouches */);
void auth_ask_vhost(struct buf *q, struct slice user, struct slice tags, struct slice vhost, struct slice address);
void auth_ask_resource(struct buf *q, struct slice user, struct slice tags, struct slice vhost, const char *kind,
                       struct slice name, enum auth_permission permission);
void auth_ask_topic(struct buf *q, struct slice user, struct slice tags, struct slice vhost, struct slice exchange,
                    enum auth_permission permission, struct slice routing_key);
/* Adds an MQTT client ID, unless it is empty, to any of these questions. */
void auth_ask_for_client(struct buf *q, struct slice client_id);

/* Reads "allow", with a user's tags, or "deny". Anything else is AUTH_FAILED. `tags` (may be NULL) borrows from the body. */
enum auth_word auth_outside_read(bool success, struct slice body, struct slice *tags);
unsigned auth_tag_bits(struct slice tags); /* of enum auth_tag, from words with spaces or commas between */

/* --- answers --- */
struct auth_outside;

struct auth_outside *auth_outside_create(void);
void auth_outside_destroy(struct auth_outside *o);
/* A password is in a question: what is kept is a digest of it. */
void auth_outside_key(struct slice question, uint8_t key[AUTH_OUTSIDE_KEY_SIZE]);
/* `tags` (may be NULL) is borrowed until the next call. */
enum auth_word auth_outside_find(const struct auth_outside *o, struct slice question, uint64_t now_ms,
                                 struct slice *tags);
/* `tags`: or whatever else a backend says with its answer. Copied. */
void auth_outside_put(struct auth_outside *o, const uint8_t key[AUTH_OUTSIDE_KEY_SIZE], enum auth_word word,
                      struct slice tags, uint64_t until_ms);

/* Queues a copy of a question that no request waits for, unless it is queued or under way already. */
void auth_outside_defer(struct auth_outside *o, struct slice question);
/* Returns false unless it is the turn of the oldest such question. It is then under way until auth_outside_put() has its
 * answer, and `question` borrows it for as long. */
bool auth_outside_next_deferred(struct auth_outside *o, struct slice *question);

#endif
