#include "node/system/fetch/http_transfer.h"

#include <curl/curl.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/text.h"
#include "replication/sys/fs.h"

enum { POLL_MS = 1000, REDIRECTS_MAX = 5, STALL_BYTES_PER_S = 100 };
enum { IPV6_PRIVATE_BITS = 0x7e }; /* fc00::/7 */

struct http_pool {
    CURLM *multi;
};

struct http_transfer {
    CURL *curl;
    struct http_pool *pool; /* NULL: It has not been started. */
    struct curl_slist *headers;
    struct buf *out;
    size_t out_max;
    const struct tls_settings *tls;
    const atomic_bool *is_cancelled;
    void *owner;
    bool is_done;
    CURLcode code;
    char error[CURL_ERROR_SIZE];
    char why[ERR_TEXT_SIZE]; /* what is wrong with this side's TLS settings, or "" */
};

/* --- TLS --- */

/* Sets the versions, ciphers, depth and revocation lists, after libcurl has prepared OpenSSL's context. */
static CURLcode apply_rules(CURL *curl, void *ctx, void *arg)
{
    struct err err;
    struct http_transfer *t = arg;
    (void)curl;
    if (!tls_rules_apply(ctx, t->tls, &err)) return CURLE_OK;
    snprintf(t->why, sizeof t->why, "%s", err.text);
    return CURLE_SSL_CERTPROBLEM;
}

static bool read_pem(struct http_transfer *t, const char *path, struct buf *text)
{
    struct err err;
    uint8_t *data;
    size_t size;
    int code = fs_read_file(fs_posix(), path, &data, &size, &err);
    if (!code) {
        buf_put(text, data, size);
        explicit_bzero(data, size);
        mem_free(data);
        code = text_decode(text, &err);
    }
    if (code) snprintf(t->why, sizeof t->why, "%s", err.text);
    return !code;
}

/* libcurl gets the bytes, so that all certificate files are decoded in the same way. */
static void set_file(struct http_transfer *t, CURLoption option, const char *path)
{
    struct buf text = {0};
    if (!path || !*path) return;
    if (read_pem(t, path, &text)) {
        struct curl_blob blob = {text.data, text.size, CURL_BLOB_COPY};
        curl_easy_setopt(t->curl, option, &blob);
    }
    if (text.size) explicit_bzero(text.data, text.size);
    buf_close(&text);
}

static void set_tls(struct http_transfer *t, const char *ca_file)
{
    const struct tls_settings *tls = t->tls;
    const char *system_file = getenv("SSL_CERT_FILE"); /* OpenSSL follows this variable, but libcurl does not. */
    if (ca_file) curl_easy_setopt(t->curl, CURLOPT_CAINFO, ca_file);
    else if (system_file && *system_file) curl_easy_setopt(t->curl, CURLOPT_CAINFO, system_file);
    if (ca_file || (tls && tls->cacertfile && *tls->cacertfile)) curl_easy_setopt(t->curl, CURLOPT_CAPATH, NULL);
    if (!tls) return;
    set_file(t, CURLOPT_CAINFO_BLOB, tls->cacertfile);
    set_file(t, CURLOPT_SSLCERT_BLOB, tls->certfile);
    set_file(t, CURLOPT_SSLKEY_BLOB, tls->keyfile && *tls->keyfile ? tls->keyfile : tls->certfile);
    if (tls->password && *tls->password) curl_easy_setopt(t->curl, CURLOPT_KEYPASSWD, tls->password);
    curl_easy_setopt(t->curl, CURLOPT_SSL_VERIFYPEER, tls->verify_peer ? 1L : 0L);
    curl_easy_setopt(t->curl, CURLOPT_SSL_VERIFYHOST, tls->verify_peer ? 2L : 0L);
    curl_easy_setopt(t->curl, CURLOPT_SSL_CTX_FUNCTION, apply_rules);
    curl_easy_setopt(t->curl, CURLOPT_SSL_CTX_DATA, t);
}

/* --- The route --- */

static bool is_private_ipv4(uint32_t address)
{
    static const struct {
        uint8_t first, second, bits;
    } networks[] = {{10, 0, 8}, {100, 64, 10}, {127, 0, 8}, {169, 254, 16}, {172, 16, 12}, {192, 168, 16}};
    for (size_t i = 0; i < sizeof networks / sizeof *networks; i++) {
        uint32_t network = (uint32_t)networks[i].first << 24 | (uint32_t)networks[i].second << 16;
        if (!((address ^ network) >> (32 - networks[i].bits))) return true;
    }
    return false;
}

static curl_socket_t open_private_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *to)
{
    union {
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = {0};
    const struct in6_addr *v6 = &address.v6.sin6_addr;
    (void)arg, (void)purpose;
    if (to->addrlen > sizeof address) return CURL_SOCKET_BAD;
    memcpy(&address, (const char *)to + offsetof(struct curl_sockaddr, addr), to->addrlen);
    bool is_private = to->family == AF_INET ? is_private_ipv4(ntohl(address.v4.sin_addr.s_addr))
                                            : IN6_IS_ADDR_LOOPBACK(v6) || v6->s6_addr[0] >> 1 == IPV6_PRIVATE_BITS;
    return is_private ? socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol) : CURL_SOCKET_BAD;
}

/* As in RabbitMQ's client, 301 to 303 become a GET, and 307 and 308 repeat a POST. A request that was made over TLS is
 * not repeated in plain text. */
static void set_route(CURL *curl, const struct http_transfer_options *o)
{
    curl_easy_setopt(curl, CURLOPT_URL, o->url);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_REDIR_PROTOCOLS_STR, strncasecmp(o->url, "https:", 6) ? "http,https" : "https");
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, (long)o->follows_redirects);
    curl_easy_setopt(curl, CURLOPT_MAXREDIRS, (long)REDIRECTS_MAX);
    curl_easy_setopt(curl, CURLOPT_PROXY, o->proxy ? o->proxy : "");
    if (o->uses_only_http1) curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    if (o->uses_only_private_addresses) curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_private_socket);
}

/* --- Transfers --- */

static size_t on_body(char *data, size_t size, size_t count, void *arg)
{
    struct http_transfer *t = arg;
    if (t->out->size + (size * count) > t->out_max) return 0;
    buf_put(t->out, data, size * count);
    return size * count;
}

static int on_progress(void *arg, curl_off_t to_receive, curl_off_t received, curl_off_t to_send, curl_off_t sent)
{
    const struct http_transfer *t = arg;
    (void)to_receive, (void)received, (void)to_send, (void)sent;
    return t->is_cancelled && atomic_load(t->is_cancelled);
}

static void set_timeouts(struct http_transfer *t, const struct http_transfer_options *o)
{
    curl_easy_setopt(t->curl, CURLOPT_CONNECTTIMEOUT_MS, (long)o->connect_timeout_ms);
    curl_easy_setopt(t->curl, CURLOPT_TIMEOUT_MS, (long)o->timeout_ms);
    curl_easy_setopt(t->curl, CURLOPT_LOW_SPEED_TIME, (long)o->stall_timeout_s);
    curl_easy_setopt(t->curl, CURLOPT_LOW_SPEED_LIMIT, o->stall_timeout_s ? (long)STALL_BYTES_PER_S : 0L);
    curl_easy_setopt(t->curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(t->curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(t->curl, CURLOPT_XFERINFODATA, t);
}

static struct curl_slist *header_list(struct slice headers)
{
    struct curl_slist *list = NULL;
    struct buf line = {0};
    for (size_t i = 0; i < headers.size; i++) {
        if (headers.data[i] != '\n') {
            buf_put_u8(&line, headers.data[i]);
            if (headers.data[i] == ':' && !memchr(line.data, ':', line.size - 1)) buf_put_u8(&line, ' ');
            continue;
        }
        buf_put_u8(&line, 0);
        list = curl_slist_append(list, (const char *)line.data);
        CHECK(list);
        buf_clear(&line);
    }
    buf_close(&line);
    return list;
}

struct http_transfer *http_transfer_create(const struct http_transfer_options *options)
{
    struct http_transfer *t = mem_alloc(sizeof *t);
    *t = (struct http_transfer){.curl = curl_easy_init(),
                                .headers = header_list(options->headers),
                                .out = options->out,
                                .out_max = options->out->size + options->reply_max,
                                .tls = options->tls,
                                .is_cancelled = options->is_cancelled,
                                .owner = options->owner,
                                .code = CURLE_ABORTED_BY_CALLBACK};
    CHECK(t->curl);
    set_route(t->curl, options);
    set_timeouts(t, options);
    set_tls(t, options->ca_file);
    if (options->omits_ca_folder) curl_easy_setopt(t->curl, CURLOPT_CAPATH, NULL);
    curl_easy_setopt(t->curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(t->curl, CURLOPT_PRIVATE, t);
    curl_easy_setopt(t->curl, CURLOPT_ERRORBUFFER, t->error);
    curl_easy_setopt(t->curl, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(t->curl, CURLOPT_WRITEDATA, t);
    curl_easy_setopt(t->curl, CURLOPT_USERAGENT, "warren");
    curl_easy_setopt(t->curl, CURLOPT_CUSTOMREQUEST, options->method);
    curl_easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->headers);
    if (options->has_body) {
        curl_easy_setopt(t->curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)options->body.size);
        curl_easy_setopt(t->curl, CURLOPT_POSTFIELDS, options->body.size ? (const char *)options->body.data : "");
    }
    return t;
}

void http_transfer_start(struct http_transfer *t, struct http_pool *pool)
{
    CHECK(!t->pool);
    t->pool = pool;
    CURLMcode added = curl_multi_add_handle(pool->multi, t->curl);
    CHECK(added == CURLM_OK);
}

struct http_transfer_result http_transfer_wait(struct http_transfer *t)
{
    CHECK(t->pool);
    while (!t->is_done) {
        http_pool_poll(t->pool);
        http_pool_advance(t->pool, NULL);
    }
    return http_transfer_result(t);
}

struct http_transfer_result http_transfer_result(const struct http_transfer *t)
{
    struct http_transfer_result result = {
        .detail = "",
        .is_too_long = t->code == CURLE_WRITE_ERROR,
        .is_untrusted = t->code == CURLE_PEER_FAILED_VERIFICATION,
        .has_bad_files = t->code == CURLE_SSL_CERTPROBLEM || t->code == CURLE_SSL_CACERT_BADFILE};
    curl_easy_getinfo(t->curl, CURLINFO_HTTP_CONNECTCODE, &result.tunnel_status);
    if (!t->code) {
        curl_easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &result.status);
        return result;
    }
    result.failure = curl_easy_strerror(t->code);
    result.detail = *t->error ? t->error : result.failure;
    if (*t->why) result.detail = t->why;
    return result;
}

void http_transfer_destroy(struct http_transfer *t)
{
    if (t->pool) curl_multi_remove_handle(t->pool->multi, t->curl);
    curl_easy_cleanup(t->curl);
    curl_slist_free_all(t->headers);
    mem_free(t);
}

/* --- Pools --- */

struct http_pool *http_pool_open(unsigned connections_max, unsigned idle_connections_max)
{
    struct http_pool *pool = mem_alloc(sizeof *pool);
    CHECK(!curl_global_init(CURL_GLOBAL_DEFAULT));
    pool->multi = curl_multi_init();
    CHECK(pool->multi);
    curl_multi_setopt(pool->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)connections_max);
    if (idle_connections_max) curl_multi_setopt(pool->multi, CURLMOPT_MAXCONNECTS, (long)idle_connections_max);
    return pool;
}

void http_pool_close(struct http_pool *pool)
{
    curl_multi_cleanup(pool->multi);
    curl_global_cleanup();
    mem_free(pool);
}

void http_pool_advance(struct http_pool *pool, void (*done)(void *owner))
{
    int count;
    CURLMcode performed = curl_multi_perform(pool->multi, &count);
    CHECK(performed == CURLM_OK);
    for (const CURLMsg *message; (message = curl_multi_info_read(pool->multi, &count));) {
        char *private = NULL;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &private);
        struct http_transfer *t = (void *)private;
        t->is_done = true;
        t->code = message->data.result;
        if (done) done(t->owner);
    }
}

void http_pool_poll(struct http_pool *pool)
{
    curl_multi_poll(pool->multi, NULL, 0, POLL_MS, NULL);
}

void http_pool_wake(struct http_pool *pool)
{
    curl_multi_wakeup(pool->multi);
}

char *http_url_host(const char *url)
{
    CURLU *parsed = curl_url();
    char *host = NULL;
    CHECK(parsed);
    bool is_valid = !curl_url_set(parsed, CURLUPART_URL, url, 0) && !curl_url_get(parsed, CURLUPART_HOST, &host, 0);
    char *copy = is_valid ? mem_strdup(host) : NULL;
    curl_free(host);
    curl_url_cleanup(parsed);
    return copy;
}
