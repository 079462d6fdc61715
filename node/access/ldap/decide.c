#include "node/access/ldap/decide.h"

#include "base/reader.h"
#include "node/access/ldap/name.h"

/* One attempt to answer a question on one connection. */
struct attempt {
    struct directory_connection *connection;
    const struct directory_settings *settings;
    const struct auth_ldap_question *question;
    struct directory_decision *decision;
    struct err *err;
    struct auth_ldap_variables variables;
};

static enum auth_ldap_verdict fail(const struct attempt *a, const char *reason)
{
    err_set(a->err, ERR_INVALID, "%s", reason);
    return AUTH_LDAP_ERROR;
}

static enum auth_ldap_verdict bind_account(const struct attempt *a, const struct directory_account *account)
{
    if (a->connection->bound_as == account) return AUTH_LDAP_TRUE;
    enum auth_ldap_verdict verdict = directory_bind(a->connection, slice_str(account->dn ? account->dn : ""),
                                                    slice_str(account->dn ? account->password : ""), a->err);
    if (verdict == AUTH_LDAP_TRUE) a->connection->bound_as = account;
    if (verdict != AUTH_LDAP_FALSE) return verdict;
    a->connection->server_error = true;
    return fail(a, account == &a->settings->lookup ? "the directory refuses auth_ldap.dn_lookup_bind"
                                                   : "the directory refuses auth_ldap.other_bind");
}

static enum auth_ldap_verdict bind_user(const struct attempt *a, struct slice name)
{
    if (!a->question->password.size) return AUTH_LDAP_FALSE;
    enum auth_ldap_verdict verdict = directory_bind(a->connection, name, a->question->password, a->err);
    a->decision->bad_password = verdict == AUTH_LDAP_FALSE;
    return verdict;
}

static enum auth_ldap_verdict evaluate(const struct attempt *a, const struct erlang_term *query)
{
    const struct directory_settings *s = a->settings;
    /* Active Directory binds one account as DOMAIN\user, as user@domain, and by its display name. */
    bool allows_aliases = s->lookup_attribute || strcmp(s->user_bind_pattern, "${username}") == 0;
    struct auth_ldap_directory directory = {a->connection, directory_search, directory_same_dn, s->group_base,
                                            allows_aliases};
    return auth_ldap_evaluate(query, &a->variables, &directory, a->err);
}

/* --- Logins --- */

/* Replaces `dn` with the DN of the user's entry. Returns AUTH_LDAP_FALSE if there is none. */
static enum auth_ldap_verdict look_up(const struct attempt *a, struct buf *dn)
{
    struct buf value = {0}, found = {0};
    auth_ldap_fill(&value, a->settings->user_dn_pattern, &a->variables, AUTH_LDAP_DN);
    struct auth_ldap_search search = {.base = slice_str(a->settings->lookup_base),
                                      .scope = AUTH_LDAP_SUBTREE,
                                      .attribute = a->settings->lookup_attribute,
                                      .value = value.size ? buf_slice(&value) : slice_str("")};
    enum auth_ldap_verdict verdict = directory_search(a->connection, &search, &found, a->err);
    if (verdict == AUTH_LDAP_UNDEFINED) verdict = fail(a, "auth_ldap.dn_lookup_base does not exist or is hidden");
    if (verdict == AUTH_LDAP_TRUE && !found.size) verdict = AUTH_LDAP_FALSE;
    if (verdict == AUTH_LDAP_TRUE) {
        struct reader r = reader_of(buf_slice(&found));
        buf_set(dn, reader_counted(&r));
        if (reader_left(&r)) verdict = fail(a, "several entries have this user name");
    }
    buf_close(&value);
    buf_close(&found);
    return verdict;
}

static enum auth_ldap_verdict check_password(const struct attempt *a, struct buf *dn)
{
    const struct directory_settings *s = a->settings;
    enum auth_ldap_verdict verdict;
    if (s->lookup_attribute && !s->lookup.as_user) {
        verdict = bind_account(a, &s->lookup);
        if (verdict == AUTH_LDAP_TRUE) verdict = look_up(a, dn);
        return verdict == AUTH_LDAP_TRUE ? bind_user(a, buf_slice(dn)) : verdict;
    }
    struct buf name = {0};
    auth_ldap_fill(&name, s->user_bind_pattern, &a->variables, AUTH_LDAP_DN);
    verdict = bind_user(a, buf_slice(&name));
    buf_close(&name);
    if (verdict != AUTH_LDAP_TRUE || !s->lookup_attribute) return verdict;
    /* As in RabbitMQ, a user who has bound but is not found keeps the DN of the pattern. */
    return look_up(a, dn) == AUTH_LDAP_ERROR ? AUTH_LDAP_ERROR : AUTH_LDAP_TRUE;
}

/* Without a password or a lookup, nothing else shows that the directory knows the user. */
static enum auth_ldap_verdict check_entry(const struct attempt *a, struct slice dn)
{
    struct buf found = {0};
    struct auth_ldap_search search = {.base = dn, .scope = AUTH_LDAP_BASE};
    enum auth_ldap_verdict verdict = bind_account(a, &a->settings->other);
    if (verdict == AUTH_LDAP_TRUE && dn.size) verdict = directory_search(a->connection, &search, &found, a->err);
    if (verdict != AUTH_LDAP_ERROR) verdict = found.size ? AUTH_LDAP_TRUE : AUTH_LDAP_FALSE;
    buf_close(&found);
    return verdict;
}

/* Looks for the user's entry with the configured accounts, and not with the user's password. */
static enum auth_ldap_verdict find_entry(const struct attempt *a, struct buf *dn)
{
    const struct directory_settings *s = a->settings;
    if (!s->lookup_attribute) return check_entry(a, buf_slice(dn));
    enum auth_ldap_verdict verdict = bind_account(a, s->lookup.as_user ? &s->other : &s->lookup);
    return verdict == AUTH_LDAP_TRUE ? look_up(a, dn) : verdict;
}

#define LOCKED_FILTERS "(nsAccountLock=TRUE)(pwdAccountLockedTime=000001010000Z)"

/* Without a bind as the user, only the entry shows a disabled account: in FreeIPA and 389 Directory Server, in Active
 * Directory, and in OpenLDAP. A server ignores the attributes that it does not know. */
static enum auth_ldap_verdict check_enabled(const struct attempt *a, struct slice dn)
{
    struct buf found = {0};
    struct auth_ldap_search search = {.base = dn,
                                      .filter = "(|" LOCKED_FILTERS "(userAccountControl:1.2.840.113556.1.4.803:=2))"};
    enum auth_ldap_verdict verdict = directory_search(a->connection, &search, &found, a->err);
    if (verdict == AUTH_LDAP_ERROR) { /* Small servers refuse a filter with a matching rule. */
        a->connection->server_error = false;
        search.filter = "(|" LOCKED_FILTERS ")";
        verdict = directory_search(a->connection, &search, &found, a->err);
    }
    if (verdict != AUTH_LDAP_ERROR || !a->connection->server_error)
        verdict = found.size ? AUTH_LDAP_FALSE : AUTH_LDAP_TRUE;
    buf_close(&found);
    return verdict;
}

static enum auth_ldap_verdict find_user(const struct attempt *a, struct buf *dn)
{
    const struct directory_settings *s = a->settings;
    auth_ldap_fill(dn, s->user_dn_pattern, &a->variables, AUTH_LDAP_DN);
    if (a->question->kind == AUTH_LDAP_LOGIN || (s->other.as_user && a->question->password.size))
        return check_password(a, dn);
    /* The directory can never accept this certificate, so the internal backend's decisions about it are definite. */
    if (s->other.as_user && a->question->has_fallback) return AUTH_LDAP_FALSE;
    if (s->other.as_user) return fail(a, "a login without a password needs auth_ldap.other_bind");
    enum auth_ldap_verdict verdict = find_entry(a, dn);
    return verdict == AUTH_LDAP_TRUE ? check_enabled(a, buf_slice(dn)) : verdict;
}

static void set_user(struct attempt *a, struct slice name)
{
    a->variables.count = 0;
    auth_ldap_set_user(&a->variables, name);
}

/* Some servers allow nothing but binds, so a search that is refused does not fail the login. */
static void name_by_dn(struct attempt *a, struct buf *dn, struct buf *name)
{
    struct directory_connection *c = a->connection;
    const char *pattern = a->settings->user_dn_pattern;
    struct buf found = {0};
    bool is_named = false;
    if (dn->size && memchr(dn->data, '=', dn->size)) {
        directory_search(c, &(struct auth_ldap_search){.base = buf_slice(dn)}, &found, a->err);
        struct reader r = reader_of(buf_slice(&found));
        if (found.size) is_named = directory_name_from_dn(name, pattern, reader_counted(&r));
        else if (!c->bound_as && directory_who_am_i(c, &found, a->err))
            is_named = directory_name_from_dn(name, pattern, buf_slice(&found));
        c->server_error = false;
    }
    if (!is_named) directory_name_fold(name);
    set_user(a, buf_slice(name));
    auth_ldap_fill(dn, pattern, &a->variables, AUTH_LDAP_DN);
    buf_close(&found);
}

static enum auth_ldap_verdict name_by_attribute(struct attempt *a, struct slice dn, struct buf *name)
{
    const struct directory_settings *s = a->settings;
    struct auth_ldap_search search = {.base = dn, .wanted = s->lookup_attribute};
    struct buf found = {0};
    if (!s->lookup.as_user && bind_account(a, &s->lookup) != AUTH_LDAP_TRUE) return AUTH_LDAP_ERROR;
    directory_search(a->connection, &search, &found, a->err);
    bool is_named = directory_name_from_values(name, s->user_dn_pattern, buf_slice(&found), dn);
    if (!is_named) directory_name_fold(name);
    set_user(a, buf_slice(name));
    enum auth_ldap_verdict verdict = a->connection->server_error ? AUTH_LDAP_ERROR : AUTH_LDAP_TRUE;
    /* An entry can have several names, and must not get one that another entry has too. */
    if (verdict == AUTH_LDAP_TRUE && is_named && !slice_equal(buf_slice(name), a->question->user))
        verdict = look_up(a, &found);
    buf_close(&found);
    return verdict;
}

/* Writes the user's canonical name, from which the variables borrow afterwards. */
static enum auth_ldap_verdict name_user(struct attempt *a, struct buf *dn, struct buf *name)
{
    buf_set(name, a->question->user);
    if (a->settings->lookup_attribute) return name_by_attribute(a, buf_slice(dn), name);
    name_by_dn(a, dn, name);
    return a->connection->failed ? AUTH_LDAP_ERROR : AUTH_LDAP_TRUE;
}

static enum auth_ldap_verdict bind_for_queries(const struct attempt *a, struct slice dn)
{
    if (!a->settings->other.as_user) return bind_account(a, &a->settings->other);
    return a->connection->bound_as ? bind_user(a, dn) : AUTH_LDAP_TRUE;
}

/* A user can bind although other_bind cannot see the entry. That must not look like a removed user later. */
static bool can_recheck(const struct attempt *a, struct slice dn)
{
    const struct directory_settings *s = a->settings;
    if (s->other.as_user || a->question->kind != AUTH_LDAP_LOGIN || (s->lookup_attribute && !s->lookup.as_user))
        return true;
    struct buf found = {0};
    buf_set(&found, dn);
    enum auth_ldap_verdict verdict = find_entry(a, &found);
    buf_close(&found);
    /* After an error of the server, a later check can tell more. */
    return verdict == AUTH_LDAP_TRUE || (verdict == AUTH_LDAP_ERROR && a->connection->server_error);
}

/* A tag whose query fails is not given. */
static void describe_user(const struct attempt *a, struct slice name, struct slice dn)
{
    const struct erlang_term *queries = a->settings->queries[CONFIG_LDAP_TAGS];
    struct buf tags = {0};
    for (size_t i = 0; i < queries->count; i++) {
        struct erlang_term *const *pair = queries->items[i]->items;
        enum auth_ldap_verdict verdict = evaluate(a, pair[1]);
        if (verdict == AUTH_LDAP_TRUE) buf_printf(&tags, "%s%s", tags.size ? " " : "", pair[0]->text);
        a->decision->has_error |= verdict == AUTH_LDAP_ERROR;
    }
    struct auth_ldap_login login = {.user = name,
                                    .tags = buf_slice(&tags),
                                    .user_dn = dn,
                                    .needs_password = a->settings->other.as_user,
                                    .needs_client_id = a->settings->needs_client_id,
                                    .may_lack_tags = a->connection->server_error};
    login.can_recheck = can_recheck(a, dn);
    for (unsigned kind = AUTH_LDAP_VHOST; kind <= AUTH_LDAP_TOPIC; kind++)
        if (auth_ldap_allows_all(a->settings->queries[kind])) login.allows_all |= 1u << kind;
    auth_ldap_login_write(&a->decision->login, &login);
    buf_close(&tags);
}

static enum auth_ldap_verdict log_in(struct attempt *a)
{
    struct buf dn = {0}, name = {0};
    enum auth_ldap_verdict verdict = find_user(a, &dn);
    if (verdict == AUTH_LDAP_TRUE && a->question->kind != AUTH_LDAP_RECHECK) {
        verdict = name_user(a, &dn, &name);
        if (verdict == AUTH_LDAP_TRUE) verdict = bind_for_queries(a, buf_slice(&dn));
        auth_ldap_set(&a->variables, "user_dn", buf_slice(&dn));
        if (verdict == AUTH_LDAP_TRUE) describe_user(a, buf_slice(&name), buf_slice(&dn));
    }
    buf_close(&name);
    buf_close(&dn);
    return verdict;
}

/* --- Permissions --- */

_Static_assert((int)AUTH_LDAP_VHOST == CONFIG_LDAP_VHOST && (int)AUTH_LDAP_RESOURCE == CONFIG_LDAP_RESOURCE &&
                   (int)AUTH_LDAP_TOPIC == CONFIG_LDAP_TOPIC,
               "the kind of a question is the index of its query");

static enum auth_ldap_verdict check_permission(struct attempt *a)
{
    const struct auth_ldap_question *q = a->question;
    if (a->settings->other.as_user && !q->password.size) { /* The will is older than this setting. */
        a->connection->server_error = true;
        return fail(a, "a check without a password needs auth_ldap.other_bind");
    }
    set_user(a, q->canonical_user);
    if (q->client_id.size) auth_ldap_set(&a->variables, "client_id", q->client_id);
    auth_ldap_set(&a->variables, "user_dn", q->user_dn);
    auth_ldap_set(&a->variables, "vhost", q->vhost);
    if (q->kind != AUTH_LDAP_VHOST) {
        auth_ldap_set(&a->variables, "resource", q->resource);
        auth_ldap_set(&a->variables, "name", q->name);
        auth_ldap_set(&a->variables, "permission", q->permission);
    }
    if (q->kind == AUTH_LDAP_TOPIC) {
        auth_ldap_set(&a->variables, "routing_key", q->routing_key);
        auth_ldap_set(&a->variables, "variable_map.username", q->canonical_user);
        if (q->client_id.size) auth_ldap_set(&a->variables, "variable_map.client_id", q->client_id);
        auth_ldap_set(&a->variables, "variable_map.vhost", q->vhost);
    }
    enum auth_ldap_verdict verdict =
        a->settings->other.as_user ? bind_user(a, q->user_dn) : bind_account(a, &a->settings->other);
    return verdict == AUTH_LDAP_TRUE ? evaluate(a, a->settings->queries[q->kind]) : verdict;
}

/* --- Servers --- */

static void try_server(struct directory_connection *c, const struct auth_ldap_question *q, struct directory_decision *d)
{
    struct attempt a = {.connection = c, .settings = c->settings, .question = q, .decision = d, .err = &d->error};
    auth_ldap_set_user(&a.variables, q->user);
    d->has_error = d->bad_password = c->server_error = false;
    enum auth_ldap_verdict verdict = q->kind >= AUTH_LDAP_LOGIN ? log_in(&a) : check_permission(&a);
    d->allowed = verdict == AUTH_LDAP_TRUE;
    d->has_error |= verdict == AUTH_LDAP_ERROR;
    d->undecided = verdict == AUTH_LDAP_ERROR && (c->server_error || q->kind >= AUTH_LDAP_LOGIN);
    d->inconclusive = verdict == AUTH_LDAP_ERROR && !d->undecided;
}

void directory_decide(struct directory_connection *c, struct directory_servers *servers,
                      const struct auth_ldap_question *q, struct directory_decision *decision)
{
    size_t count = c->settings->server_count, server = atomic_load(&servers->preferred);
    if (c->server != server || directory_now_ms() - c->used_ms >= (uint64_t)c->settings->idle_timeout_ms)
        directory_disconnect(c);
    for (size_t tried = 0; tried < count && !atomic_load(&servers->stopping);) {
        bool reused = c->handle != NULL;
        if (!reused) directory_connect(c, server, &decision->error);
        if (!c->failed) try_server(c, q, decision);
        if (!c->failed) return;
        bool timed_out = directory_disconnect(c);
        /* The server or a firewall may have dropped an idle connection, so that failure does not count. */
        if (!reused) tried++;
        if (reused && !timed_out) continue;
        size_t failed = server;
        server = (server + 1) % count;
        atomic_compare_exchange_strong(&servers->preferred, &failed, server);
    }
    decision->allowed = false;
    decision->unavailable = decision->undecided = decision->has_error = true;
}
