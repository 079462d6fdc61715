#include "node/http/api/archive.h"

#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/items.h"
#include "node/http/state/majority.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/state/site.h"
#include "node/sites/archive/catalogue.h"
#include "node/sites/archive/objects/objects.h"
#include "node/sites/archive/objects/secrets.h"
#include "node/sites/archive/writer/archive.h"

enum {
    PROBE_TIMEOUT_S = 20,
    PROBE_RETRY_S = 2,
    PEER_PROBE_TIMEOUT_S = 5, /* of one request. The node answers no other question meanwhile. */
    PEERS_PROBE_MS = 25000,
};
enum { RETENTION_MIN_MS = 1000, RETENTION_DEFAULT_MS = 7 * 24 * 3600 * 1000 };
#define RETENTION_MAX_MS (UINT64_C(36500) * 24 * 3600 * 1000)

static const struct {
    const char *name;
    bool is_path, is_secret;
} members[] = {
    {"url"},
    {"endpoint"},
    {"region"},
    {"profile"},
    {"addressing_style"},
    {"sse"},
    {"sse_kms_key_id"},
    {"key_file", .is_path = true},
    {"credentials_file", .is_path = true},
    {"ca_file", .is_path = true},
    {"access_key_id", .is_secret = true},
    {"secret_access_key", .is_secret = true},
};

static const char *text_of(const json_t *object, const char *name)
{
    return json_string_value(json_object_get(object, name));
}

static void copy_public_members(const json_t *destination, json_t *out)
{
    for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
        json_t *value = json_object_get(destination, members[i].name);
        if (value && !members[i].is_secret) json_object_set(out, members[i].name, value);
    }
}

/* --- the status --- */

/* The copy shares no value with the shard. */
static void read_status(struct shard *s, void *out)
{
    json_t *status = standby_archive_status(shard_standby(s));
    json_t *config = archive_config_read(broker_topology(shard_broker(s)));
    json_object_update_new(out, json_deep_copy(status));
    copy_public_members(json_object_get(config, "destination"), out);
    if (config) json_object_set(out, "retention_ms", json_object_get(config, "retention_ms"));
    json_decref(config);
    json_decref(status);
}

json_t *archive_status_here(struct http *h)
{
    json_t *status = json_object();
    bool is_stale = majority_put_staleness(h, status);
    shard_call_any(node_shard(h->params.node, 0), read_status, status);
    if (!is_stale) json_object_del(status, "stale"); /* Programs compare the whole status with {"state": "off"}. */
    else if (slice_is(slice_json(json_object_get(status, "state")), "off"))
        json_put(status, "state", json_string("unknown"));
    return status;
}

void api_archive_get(struct request *r, struct answer *a)
{
    answer_json(a, archive_status_here(r->http));
}

/* --- checks before a start --- */

static bool read_destination(struct request *r, json_t *destination, struct answer *a)
{
    static const char *const required[] = {"url", "endpoint", "key_file", NULL};
    if (!body_requires(r, required, a)) return false;
    if (json_object_get(r->body, "session_token")) {
        answer_bad(a, "a session token expires, so give the nodes an IAM role, or a credentials file that you renew");
        return false;
    }
    for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
        json_t *value = json_object_get(r->body, members[i].name);
        const char *text = json_string_value(value);
        if (!value) continue;
        if (!text || strnlen(text, CREDENTIAL_SIZE) != json_string_length(value) ||
            (members[i].is_path && *text != '/')) {
            answer_bad(a, "'%s' must be %s of at most %d bytes", members[i].name,
                       members[i].is_path ? "an absolute path" : "a string", CREDENTIAL_SIZE);
            return false;
        }
        json_object_set(destination, members[i].name, value);
    }
    return true;
}

static int read_files(const json_t *destination, uint64_t *key_id, struct err *err)
{
    const char *key_file = text_of(destination, "key_file"), *ca_file = text_of(destination, "ca_file");
    const char *credentials_file = text_of(destination, "credentials_file"), *profile = text_of(destination, "profile");
    struct {
        struct seal_keys keys;
        struct s3_credentials credentials;
    } *secrets = mem_zalloc(sizeof *secrets);
    int code = secrets_read_keys(key_file ? key_file : "", &secrets->keys, err);
    *key_id = seal_key_id(secrets->keys.keys[0]);
    if (!code && credentials_file)
        code = secrets_read_credentials(credentials_file, profile ? profile : "default", &secrets->credentials, err);
    if (!code && ca_file && access(ca_file, R_OK))
        code = err_set(err, ERR_INVALID, "cannot read the CA file %s", ca_file);
    OPENSSL_cleanse(secrets, sizeof *secrets);
    mem_free(secrets);
    return code;
}

json_t *archive_files_here(struct http *h, struct slice destination)
{
    const struct node_settings *settings = node_settings(h->params.node);
    json_t *reply = json_pack("{ss}", "node", settings->name);
    if (settings->witness) return reply;
    json_t *parsed = json_loadb((const char *)destination.data, destination.size, 0, NULL);
    struct err err;
    uint64_t key_id;
    if (read_files(parsed, &key_id, &err)) json_put(reply, "problem", json_slice(slice_str(err.text)));
    else json_put(reply, "key_id", json_sprintf("%016" PRIx64, key_id));
    json_decref(parsed);
    return reply;
}

/* Any node may become the writer, so a missing or different key would otherwise show only after a failover. */
static int check_nodes(struct http *h, const json_t *destination, struct err *err)
{
    json_t *files = json_object();
    copy_public_members(destination, files);
    char *text = json_dumps(files, JSON_COMPACT);
    struct buf question = {0};
    CHECK(text);
    buf_printf(&question, "archive files\n%s%c", text, 0);
    json_t *own = archive_files_here(h, slice_str(text)), *replies = peers_ask(h->peers, (const char *)question.data);
    json_array_insert_new(replies, 0, own);
    int code = 0;
    for (size_t i = 0; !code && i < json_array_size(replies); i++) {
        const json_t *reply = json_array_get(replies, i), *key_id = json_object_get(reply, "key_id");
        const char *node = text_of(reply, "node"), *problem = text_of(reply, "problem");
        if (node && problem) code = err_set(err, ERR_INVALID, "on node %s: %s", node, problem);
        else if (node && key_id && !json_equal(key_id, json_object_get(own, "key_id")))
            code = err_set(err, ERR_INVALID,
                           "the key files of %s and %s begin with different keys; copy one file to all nodes", node,
                           text_of(own, "node"));
    }
    json_decref(replies);
    json_decref(files);
    buf_close(&question);
    free(text);
    return code;
}

static int check_access(struct http *h, struct slice config_text, unsigned timeout_s, struct err *err)
{
    json_t *config = json_loadb((const char *)config_text.data, config_text.size, 0, NULL);
    struct archive_store *store = NULL;
    uint64_t random = 0;
    RAND_bytes((uint8_t *)&random, sizeof random);
    struct objects_options options = {.is_cancelled = &h->closing, .retry_s = PROBE_RETRY_S, .timeout_s = timeout_s};
    int code = objects_open(json_object_get(config, "destination"), options, &store, err);
    if (!code) code = archive_check_access(store, json_get_u64(config, "id"), random, err);
    if (store) store->close(store);
    json_decref(config);
    return code;
}

json_t *archive_access_here(struct http *h, struct slice config_text)
{
    const struct node_settings *settings = node_settings(h->params.node);
    json_t *reply = json_pack("{ss}", "node", settings->name);
    struct err err;
    if (!settings->witness && check_access(h, config_text, PEER_PROBE_TIMEOUT_S, &err))
        json_put(reply, "problem", json_slice(slice_str(err.text)));
    return reply;
}

/* A mistake must not replace a configuration that works. Each node has its own role and its own way to the store. */
static int prove_config(struct http *h, const char *config_text, struct err *err)
{
    struct buf question = {0};
    int code = check_access(h, slice_str(config_text), PROBE_TIMEOUT_S, err);
    if (code) return code;
    buf_printf(&question, "archive access\n%s%c", config_text, 0);
    json_t *replies = peers_ask_within(h->peers, (const char *)question.data, PEERS_PROBE_MS);
    for (size_t i = 0; !code && i < json_array_size(replies); i++) {
        const json_t *reply = json_array_get(replies, i);
        const char *node = text_of(reply, "node"), *problem = text_of(reply, "problem");
        if (node && problem) code = err_set(err, ERR_INVALID, "on node %s: %s", node, problem);
    }
    json_decref(replies);
    buf_close(&question);
    return code;
}

/* --- starting and stopping --- */

struct proposal {
    json_t *destination; /* NULL stops the archive. */
    uint64_t retention_ms;
    char *text;
};

/* A stop or a change of the credentials keeps the retention period, because a shorter one would delete data. */
static uint64_t previous_retention_ms(const struct topology *t)
{
    const struct registry_item *item = internal_state_find(t, ARCHIVE_CONFIG_ITEM);
    json_t *config = item ? json_loadb((const char *)item->value.data, item->value.size, 0, NULL) : NULL;
    uint64_t retention_ms = json_get_u64(config, "retention_ms");
    json_decref(config);
    return retention_ms ? retention_ms : RETENTION_DEFAULT_MS;
}

static void compose(struct shard *s, void *arg)
{
    struct proposal *p = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    p->text = archive_config_text(t, p->destination, p->retention_ms ? p->retention_ms : previous_retention_ms(t), 0);
}

static void configure(struct request *r, struct proposal p, struct answer *a)
{
    struct http *h = r->http;
    const char *refusal = site_refusal(h);
    struct err err;
    if (node_settings(h->params.node)->witness) refusal = "a witness writes no archive; use another node";
    if (!refusal && p.destination &&
        (check_nodes(h, p.destination, &err) || objects_seal_credentials(p.destination, &err))) {
        answer_bad(a, "%s", err.text);
        return;
    }
    if (!refusal) shard_call_any(node_shard(h->params.node, 0), compose, &p);
    if (!p.text) {
        answer_error(a, 409, "conflict", refusal ? refusal : "the node is stopping");
    } else if (p.destination && prove_config(h, p.text, &err)) {
        answer_bad(a, "%s", err.text);
    } else {
        struct topology_command command = internal_state_command(ARCHIVE_CONFIG_ITEM, p.text);
        if (item_change(r, &command, a)) api_archive_get(r, a);
    }
    free(p.text);
}

void api_archive_put(struct request *r, struct answer *a)
{
    struct proposal p = {.destination = json_object()};
    if (read_destination(r, p.destination, a) &&
        (!json_object_get(r->body, "retention_ms") ||
         body_number(r, "retention_ms", RETENTION_MIN_MS, RETENTION_MAX_MS, &p.retention_ms, a)))
        configure(r, p, a);
    json_decref(p.destination);
}

void api_archive_delete(struct request *r, struct answer *a)
{
    configure(r, (struct proposal){0}, a);
}

static void compose_new_base(struct shard *s, void *text)
{
    *(char **)text = archive_config_with_new_base(broker_topology(shard_broker(s)));
}

void api_archive_rebase(struct request *r, struct answer *a)
{
    const char *refusal = site_refusal(r->http);
    char *text = NULL;
    if (!refusal) shard_call_any(node_shard(r->http->params.node, 0), compose_new_base, (void *)&text);
    if (!text) {
        answer_error(a, 409, "conflict",
                     refusal ? refusal : "this cluster writes no archive; start one with 'warrenctl archive start'");
        return;
    }
    struct topology_command command = internal_state_command(ARCHIVE_CONFIG_ITEM, text);
    if (item_change(r, &command, a)) api_archive_get(r, a);
    free(text);
}
