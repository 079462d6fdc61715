/* Who calls: basic authentication, or a bearer token. */
#include <microhttpd.h>
#include <netinet/in.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/secret.h"
#include "node/access/auth/scopes.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/request.h"
#include "node/http/server/local.h"
#include "node/http/server/logins.h"
#include "node/http/state/api_session.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/majority.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/system/logger/logger.h"
#include "replication/sys/socket.h"
#include "router/migration_vhost.h"
#include "router/user_vhosts.h"

static const struct sockaddr *address_of(const struct request *r)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    return info ? info->client_addr : NULL;
}

/* These headers can only take the status of a local client away, so it does not matter who has written them. */
static bool is_forwarded_from_elsewhere(const struct request *r)
{
    static const char *const names[] = {"X-Forwarded-For", "X-Real-IP", "Forwarded"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *client = request_header(r, names[i]);
        if (client && strcmp(client, "127.0.0.1") != 0 && strcmp(client, "::1") != 0) return true;
    }
    return false;
}

static bool is_local(const struct request *r)
{
    const struct sockaddr *address = address_of(r);
    return r->local || (address && socket_end_is_local(address) && !is_forwarded_from_elsewhere(r));
}

/* Counts the attempt, too. `user` is NULL for a bearer token. */
static bool check(struct request *r, const char *user, const char *password, struct access_identity *identity,
                  unsigned *has)
{
    struct credentials given = {.user = slice_str(user ? user : ""), .password = slice_str(password), .bearer = !user};
    if (user && r->http->params.management->disable_basic_auth && !r->local && !r->metrics_only) return false;
    if (!majority_await_topology(r->http)) { /* The node may still have a user that the cluster has deleted. */
        r->undecided = true;
        return false;
    }
    bool fits = api_session_authenticate(r, &given, is_local(r), identity, has);
    char *name = mem_slice_dup(fits ? buf_slice(&identity->user) : secret_shown_user(given.user));
    r->refused_after_ms = logins_note(r->http, address_of(r), name, fits);
    if (!fits)
        logger_printf(node_settings(r->http->params.node)->logger, LOG_WARN, -1,
                      "auth http_login_refused source=\"%.*s\" refused_user=%.*s", SLICE_ARG(request_actor(r).address),
                      TOPOLOGY_NAME_MAX, name);
    mem_free(name);
    return fits;
}

bool caller_check(struct request *r, const char *user, const char *password)
{
    unsigned has = 0;
    struct access_identity identity = {0};
    bool fits = check(r, user, password, &identity, &has);
    access_identity_close(&identity);
    return fits && has;
}

/* Root, or the user that the node runs as, with no other name. What it asks for is done as the node itself. */
static bool login_of_machine(struct request *r)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (!info || !local_is_ours(info->connect_fd)) return false;
    r->caller = (struct caller){.user = mem_strdup("local socket"), .tags = 1u << TAG_ADMINISTRATOR};
    r->trusted = true;
    return true;
}

/* name:password of basic authentication, whose word may be written in any case (RFC 9110); false: there is none. Both
 * are the caller's to free. */
static bool credentials(const struct request *r, char **user, char **password)
{
    static const char scheme[] = "basic ";
    struct buf text = {0};
    const char *header = request_header(r, "Authorization");
    if (!header || strncasecmp(header, scheme, sizeof scheme - 1) != 0) return false;
    header += sizeof scheme - 1;
    header += strspn(header, " ");
    bool good = base64_decode(&text, slice_of((const uint8_t *)header, strcspn(header, " ")));
    buf_put_u8(&text, 0);
    char *colon = good ? strchr((char *)text.data, ':') : NULL;
    if (colon) {
        *user = mem_strndup((char *)text.data, (size_t)(colon - (char *)text.data));
        *password = mem_strdup(colon + 1);
    }
    explicit_bzero(text.data, text.size);
    buf_close(&text);
    return colon != NULL;
}

/* RFC 6750. The token is the caller's to free. */
static bool bearer_token(const struct request *r, char **token)
{
    static const char scheme[] = "bearer ";
    const char *header = request_header(r, "Authorization");
    if (!header || strncasecmp(header, scheme, sizeof scheme - 1) != 0) return false;
    header += sizeof scheme - 1;
    header += strspn(header, " ");
    *token = mem_strndup(header, strcspn(header, " "));
    return true;
}

static void forget(char *secret)
{
    if (secret) explicit_bzero(secret, strlen(secret));
    mem_free(secret);
}

static bool login(struct request *r)
{
    static const struct {
        unsigned has;
        enum http_tag tag;
    } tags[] = {{AUTH_TAG_MANAGEMENT, TAG_MANAGEMENT},
                {AUTH_TAG_POLICYMAKER, TAG_POLICYMAKER},
                {AUTH_TAG_MONITORING, TAG_MONITORING},
                {AUTH_TAG_ADMINISTRATOR, TAG_ADMINISTRATOR}};
    char *user = NULL, *password = NULL;
    if (r->local && !request_header(r, "Authorization")) return login_of_machine(r);
    unsigned has = 0;
    bool is_given = bearer_token(r, &password) || credentials(r, &user, &password);
    bool ok = is_given && check(r, user, password, &r->caller.identity, &has);
    if (ok) {
        r->caller.user = mem_slice_dup(buf_slice(&r->caller.identity.user)); /* A token names its own. */
        for (size_t i = 0; i < sizeof tags / sizeof tags[0]; i++)
            if (has & tags[i].has) r->caller.tags |= 1u << tags[i].tag;
    }
    mem_free(user);
    forget(password);
    return ok;
}

bool caller_login(struct request *r)
{
    if (r->login == LOGIN_NOT_TRIED) r->login = login(r) ? LOGIN_DONE : LOGIN_REFUSED;
    return r->login == LOGIN_DONE;
}

void caller_forget(struct request *r)
{
    if (r->login != LOGIN_DONE) return;
    CHECK(!r->caller.vhosts);
    CHECK(!r->caller.link_owner.size);
    mem_free(r->caller.user);
    access_identity_close(&r->caller.identity);
    r->caller = (struct caller){0};
    r->login = LOGIN_NOT_TRIED;
}

bool caller_is_kept_from(const struct request *r, struct slice queue)
{
    struct slice client_id;
    return access_find_mqtt_client(queue, &client_id) && !caller_has(r, TAG_ADMINISTRATOR);
}

bool caller_has(const struct request *r, enum http_tag tag)
{
    uint32_t tags = r->caller.tags;
    return tag == TAG_NONE || tags >> tag & 1 || tags >> TAG_ADMINISTRATOR & 1 || (tag == TAG_MANAGEMENT && tags);
}

bool caller_monitors(const struct request *r)
{
    return caller_has(r, TAG_MONITORING);
}

static void add_vhost(void *vhosts, struct slice vhost)
{
    json_object_setn_new_nocheck(vhosts, (const char *)vhost.data, vhost.size, json_true());
}

static void find_vhosts(struct shard *s, void *arg)
{
    struct request *r = arg;
    registry_visit_user_vhosts(broker_topology(shard_broker(s)), slice_str(r->caller.user), add_vhost, r->caller.vhosts);
}

static void learn_vhosts(struct request *r)
{
    r->caller.vhosts = json_object();
    shard_call_any(node_shard(r->http->params.node, 0), find_vhosts, r);
}

/* An external auth backend is asked once for each vhost that the request meets. */
static bool backend_lets_in(struct request *r, struct slice vhost)
{
    struct refusal why;
    const char *name = vhost.size ? (const char *)vhost.data : "";
    if (!r->caller.vhosts) r->caller.vhosts = json_object();
    if (!json_object_getn(r->caller.vhosts, name, vhost.size))
        json_object_setn_new(r->caller.vhosts, name, vhost.size, json_boolean(operation_check_vhost(r, vhost, &why)));
    return json_is_true(json_object_getn(r->caller.vhosts, name, vhost.size));
}

/* Definitions and parameters, with their passwords, are a policymaker's, and so is what queues do. */
static bool only_looks(const struct request *r)
{
    return r->method == HTTP_GET && r->wanted != TAG_POLICYMAKER;
}

bool caller_sees(struct request *r, struct slice vhost)
{
    if (caller_has(r, only_looks(r) ? TAG_MONITORING : TAG_ADMINISTRATOR)) return true;
    if (slice_is(vhost, MIGRATION_VHOST)) return false;
    if (r->caller.identity.authz != AUTH_BACKEND_INTERNAL) return backend_lets_in(r, vhost);
    if (!r->caller.vhosts) learn_vhosts(r);
    return json_object_getn(r->caller.vhosts, (const char *)vhost.data, vhost.size) != NULL;
}

/* Returns true if the owner of a link, given as a bare name, could also be taken for a user of another backend. */
static bool bare_names_are_ambiguous(const struct request *r)
{
    const struct session_settings *settings = &node_settings(r->http->params.node)->session;
    for (size_t i = 0; i < settings->auth_chain_count; i++) {
        const struct auth_chain_entry *entry = &settings->auth_chain[i];
        enum auth_backend_kind realm = auth_realm_of(entry->authn, entry->authz);
        if (realm == AUTH_BACKEND_HTTP || (realm == AUTH_BACKEND_OAUTH2 && entry->authz != realm)) return true;
    }
    return false;
}

static bool owner_names_realm(const struct request *r, enum auth_backend_kind realm)
{
    return realm != AUTH_BACKEND_INTERNAL || bare_names_are_ambiguous(r);
}

bool caller_owns(const struct request *r, const json_t *item)
{
    return slice_is(slice_json(json_object_get(item, "user")), r->caller.user) &&
           slice_is(slice_json(json_object_get(item, "auth_backend")), auth_realm_name(access_realm(&r->caller.identity)));
}

struct slice caller_link_owner(struct request *r)
{
    struct caller *c = &r->caller;
    struct slice name = slice_str(r->trusted ? "" : c->user), user, grant = {0};
    bool has_token = !r->trusted && c->identity.authz == AUTH_BACKEND_OAUTH2;
    buf_clear(&c->link_owner);
    enum auth_backend_kind realm = access_realm(&c->identity);
    if (!r->trusted && !has_token && owner_names_realm(r, realm)) {
        auth_put_owner(&c->link_owner, name, realm);
        return buf_slice(&c->link_owner);
    }
    /* A name that only looks like another backend's owner gets an empty grant, and not what it spells. */
    if (!has_token && !scopes_split_owner(name, &user, &grant) && !auth_split_owner(name, &user, &realm)) return name;
    scopes_put_owner(&c->link_owner, name, has_token ? buf_slice(&c->identity.authz_data) : (struct slice){0});
    return buf_slice(&c->link_owner);
}

json_t *caller_filter(struct request *r, json_t *items)
{
    for (size_t i = json_array_size(items); i-- > 0;)
        if (!caller_sees(r, slice_json(json_object_get(json_array_get(items, i), "vhost"))))
            json_array_remove(items, i);
    return items;
}

bool vhost_answer(struct request *r, struct slice vhost, struct answer *a)
{
    /* The refusal comes first: it must not tell which vhosts exist. */
    if (!caller_sees(r, vhost)) answer_error(a, 401, "not_authorised", "User not authorised to access virtual host");
    else if (vhost_exists(r->http, vhost)) return a->status < 400;
    else if (r->method == HTTP_PUT || r->method == HTTP_POST) answer_error(a, 404, "not_found", "vhost_not_found");
    else answer_not_found(a);
    return false;
}

json_t *find_or_answer(struct request *r, json_t *(*find)(struct request *r), struct answer *a)
{
    if (!vhost_answer(r, r->captures[0], a)) return NULL;
    json_t *found = find(r);
    if (!found) answer_not_found(a);
    return found;
}
