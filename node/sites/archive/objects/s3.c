/* An S3 client. */
#include <openssl/rand.h>
#include <time.h>
#include <unistd.h>

#include "base/hex.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/sites/archive/objects/objects.h"
#include "node/sites/archive/objects/read_ahead.h"
#include "node/sites/archive/objects/role.h"
#include "node/sites/archive/objects/s3_reply.h"
#include "node/sites/archive/objects/s3_settings.h"
#include "node/sites/archive/objects/s3_sign.h"
#include "replication/sys/clock.h"

enum {
    CONNECT_TIMEOUT_S = 10,
    FIRST_CONTACT_RETRY_MS = 3000, /* An endpoint that has never answered is probably mistyped. */
    PAGES_MAX = 100000,
};

struct s3 {
    struct archive_store base;
    struct objects_options options;
    json_t *destination;
    struct s3_settings settings;
    struct web_client client;
    bool uses_role;
    struct role role;
    struct s3_credentials credentials;
    struct read_ahead ahead;
};

struct s3_request {
    const char *method, *name; /* A listing has a query instead of a name. */
    const char *query;
    struct slice body;
    struct buf *reply; /* It is appended to. */
};

static const char *setting(const struct s3 *s, const char *name, const char *otherwise)
{
    return s3_setting(s->destination, name, otherwise);
}

static int load_credentials(struct s3 *s, struct err *err)
{
    struct s3_credentials *c = &s->credentials;
    const char *file = setting(s, "credentials_file", NULL);
    if (s->uses_role) return role_renew(&s->role, c, err);
    if (file) return secrets_read_credentials(file, setting(s, "profile", "default"), c, err);
    if (!secrets_set_credential(c->access_key_id, slice_str(setting(s, "access_key_id", ""))) ||
        !secrets_set_credential(c->secret_access_key, slice_str(setting(s, "secret_access_key", ""))) ||
        !secrets_set_credential(c->session_token, slice_str(setting(s, "session_token", ""))))
        return err_set(err, ERR_INVALID, "the credentials are too long, or have a control character");
    if (c->access_key_id[0] && c->secret_access_key[0]) return 0;
    return err_set(err, ERR_INVALID,
                   "the store needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give a "
                   "credentials file. To use an IAM role, unset both of them and AWS_PROFILE");
}

/* The result borrows from `url` and `headers`, which the caller closes. */
static struct web_request sign(const struct s3 *s, const struct s3_request *r, struct buf *url, struct buf *headers)
{
    const struct s3_settings *to = &s->settings;
    struct buf path = {0};
    bool uploads = !strcmp(r->method, "PUT"); /* S3 refuses the headers of encryption in other requests. */
    buf_printf(&path, "%s", to->bucket_path);
    if (r->name) buf_printf(&path, "/%s%s", to->prefix, r->name);
    if (!path.size) buf_put_u8(&path, '/');
    struct s3_signed_request request = {.method = r->method,
                                        .host = to->host,
                                        .path = web_text(&path),
                                        .query = r->query ? r->query : "",
                                        .body = r->body,
                                        .sse = uploads ? to->sse : NULL,
                                        .sse_kms_key_id = uploads ? to->sse_kms_key_id : NULL,
                                        .region = to->region,
                                        .time = time(NULL)};
    s3_sign(&request, &s->credentials, headers);
    buf_printf(url, "%s%s%s%s%s", to->scheme, to->host, request.path, r->query ? "?" : "", request.query);
    buf_close(&path);
    return (struct web_request){r->method, web_text(url), buf_slice(headers), r->body};
}

static struct web_reply send_signed(struct s3 *s, const struct s3_request *r)
{
    struct buf url = {0}, headers = {0};
    struct web_reply reply = web_client_send(&s->client, sign(s, r, &url, &headers), r->reply);
    buf_close(&url);
    buf_close(&headers);
    return reply;
}

static int attempt(struct s3 *s, const struct s3_request *r, bool *is_transient, struct err *err)
{
    size_t start = r->reply->size;
    *is_transient = false;
    if (s->options.is_cancelled && atomic_load(s->options.is_cancelled))
        return err_set(err, ERR_CLOSED, "the node is stopping");
    int code = load_credentials(s, err);
    *is_transient = code == ERR_IO;
    if (code) return code;
    struct web_reply reply = send_signed(s, r);
    if (s3_reply_is_success(reply.status, reply.body)) return 0;
    r->reply->size = start;
    if (!reply.status) {
        *is_transient = !reply.is_untrusted && !reply.is_forbidden;
        return err_set(err, reply.is_forbidden ? ERR_REFUSED : ERR_IO, "cannot reach the store at %s%s: %s",
                       s->settings.endpoint, reply.route, reply.failure);
    }
    if (s->uses_role && s3_reply_rejects_credentials(reply.body)) role_forget(&s->role);
    *is_transient = s3_reply_is_transient(reply.status, reply.body);
    return s3_reply_error(reply.status, reply.body, r->method, r->name, err);
}

/* A role's credentials can end before their expiry, for example if they are revoked or this clock is behind. */
static int attempt_with_renewal(struct s3 *s, const struct s3_request *r, bool *is_transient, struct err *err)
{
    bool had_credentials = s->role.has_credentials;
    int code = attempt(s, r, is_transient, err);
    return had_credentials && !s->role.has_credentials ? attempt(s, r, is_transient, err) : code;
}

/* Waits before the next attempt. Returns false if the time for attempts is over. */
static bool back_off(const struct s3 *s, unsigned failures, uint64_t first_failure_ms)
{
    uint64_t failing_ms = clock_read_ms(CLOCK_MONOTONIC) - first_failure_ms;
    uint64_t random = 0, limit_ms = (uint64_t)s->options.retry_s * 1000;
    if (!s->client.has_answered && !s->role.client.has_answered && limit_ms > FIRST_CONTACT_RETRY_MS)
        limit_ms = FIRST_CONTACT_RETRY_MS;
    if (failing_ms >= limit_ms) return false;
    RAND_bytes((uint8_t *)&random, sizeof random);
    uint64_t delay_ms = u64_min(s3_retry_delay_ms(failures, random), limit_ms - failing_ms);
    usleep((useconds_t)delay_ms * 1000);
    return true;
}

static int perform(struct archive_store *store, struct s3_request r, struct err *err)
{
    struct s3 *s = (struct s3 *)store;
    struct buf ignored = {0};
    bool is_transient;
    if (!r.reply) r.reply = &ignored;
    int code = attempt_with_renewal(s, &r, &is_transient, err);
    uint64_t failed_ms = clock_read_ms(CLOCK_MONOTONIC);
    for (unsigned failures = 1; is_transient && back_off(s, failures, failed_ms); failures++)
        code = attempt_with_renewal(s, &r, &is_transient, err);
    buf_close(&ignored);
    return code;
}

static int s3_put(struct archive_store *store, const char *name, struct slice content, struct err *err)
{
    return perform(store, (struct s3_request){"PUT", name, .body = content}, err);
}

static bool start_get(void *arg, const char *name, struct web_transfer *transfer, size_t reply_max)
{
    struct s3 *s = arg;
    struct buf url = {0}, headers = {0};
    if (load_credentials(s, &(struct err){0})) return false;
    web_transfer_start(&s->client, transfer, sign(s, &(struct s3_request){"GET", name}, &url, &headers), reply_max);
    buf_close(&url);
    buf_close(&headers);
    return true;
}

static void s3_prefetch(struct archive_store *store, const char *first, uint64_t count)
{
    struct s3 *s = (struct s3 *)store;
    if (s->options.reads_ahead) read_ahead_open(&s->ahead, first, count);
}

static int s3_get(struct archive_store *store, const char *name, struct buf *content, struct err *err)
{
    struct read_ahead *ahead = &((struct s3 *)store)->ahead;
    struct s3_request request = {"GET", name, .reply = content};
    size_t start = content->size;
    if (!read_ahead_is_next(ahead, name)) return perform(store, request, err);
    int code = read_ahead_take(ahead, content) ? 0 : perform(store, request, err);
    if (code) read_ahead_close(ahead);
    else read_ahead_advance(ahead, content->size - start);
    return code;
}

static int s3_remove(struct archive_store *store, const char *name, struct err *err)
{
    return perform(store, (struct s3_request){"DELETE", name}, err);
}

static void put_escaped(struct buf *query, const char *before, struct slice value, const char *after)
{
    buf_printf(query, "%s", before);
    hex_put_escaped(query, value, "-._~");
    buf_printf(query, "%s", after);
}

static int s3_list(struct archive_store *store, const char *prefix, void (*each)(void *, const char *), void *arg,
                   struct err *err)
{
    struct s3 *s = (struct s3 *)store;
    struct buf token = {0};
    int code, pages = 0;
    do {
        /* A signature needs the parameters in alphabetical order. */
        struct buf query = {0}, reply = {0};
        if (token.size) put_escaped(&query, "continuation-token=", buf_slice(&token), "&");
        put_escaped(&query, "list-type=2&prefix=", slice_str(s->settings.prefix), "");
        put_escaped(&query, "", slice_str(prefix), "");
        code = perform(store, (struct s3_request){"GET", .query = web_text(&query), .reply = &reply}, err);
        if (!code && (++pages > PAGES_MAX ||
                      !s3_reply_page(buf_slice(&reply), slice_str(s->settings.prefix), each, arg, &token)))
            code = err_set(err, ERR_IO, "%s has not sent a complete S3 listing; check the endpoint",
                           setting(s, "endpoint", ""));
        buf_close(&query);
        buf_close(&reply);
    } while (!code && token.size);
    buf_close(&token);
    return code;
}

static void s3_close(struct archive_store *store)
{
    struct s3 *s = (struct s3 *)store;
    read_ahead_close(&s->ahead);
    web_client_close(&s->client);
    role_close(&s->role);
    json_decref(s->destination);
    OPENSSL_cleanse(&s->credentials, sizeof s->credentials);
    mem_free(s);
}

bool objects_use_role(const json_t *destination)
{
    static const char *const others[] = {"access_key_id", "secret_access_key", "sealed_credentials", "credentials_file",
                                         "profile"};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (json_object_get(destination, others[i])) return false;
    return true;
}

int objects_open_s3(const json_t *destination, struct objects_options options, struct archive_store **store,
                    struct err *err)
{
    struct s3 *s = mem_zalloc(sizeof *s);
    s->base = (struct archive_store){s3_put, s3_get, s3_list, s3_remove, s3_close, s3_prefetch};
    s->ahead = (struct read_ahead){&s->client, start_get, s};
    s->options = options;
    s->destination = json_deep_copy(destination);
    s->uses_role = objects_use_role(destination);
    const char *ca_file = setting(s, "ca_file", NULL);
    s->client = (struct web_client){.is_cancelled = options.is_cancelled,
                                    .ca_file = ca_file,
                                    .connect_timeout_s = CONNECT_TIMEOUT_S,
                                    .timeout_s = options.timeout_s,
                                    .reply_max = SEAL_OBJECT_MAX};
    int code = s3_settings_read(s->destination, &s->settings, err);
    if (!code)
        code = s->uses_role ? role_open(&s->role, &s->client, s->settings.region, err) : load_credentials(s, err);
    if (!code && ca_file && access(ca_file, R_OK))
        code = err_set(err, ERR_INVALID, "cannot read the CA file %s", ca_file);
    if (code) s3_close(&s->base);
    else *store = &s->base;
    return code;
}
