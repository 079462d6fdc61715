/* Who a client is and what it may do: mechanisms, authentication backends, connection limits and permissions.
 *
 * Thread:   the shard of the client's connection.
 * Lifetime: access_init() .. access_close(). The principal owns copies of what it keeps; all arguments are borrowed.
 *
 * A check returns RULE_WAIT if an external auth backend has not been asked yet, or if it would refuse and this shard's
 * topology may be out of date. After a restart, access_login() and access_check() also wait until the topology has
 * caught up; every publish, declare and consume begins with one of them.
 *
 * A backend allows, denies, or cannot decide. The last two are both RULE_REFUSED, so whoever deletes or ends something
 * because of a refusal must ask rule_is_denied().
 *
 * Permissions are checked before an object is looked up, so a refusal does not reveal whether the object exists. */
#ifndef WARREN_NODE_RULES_ACCESS_H
#define WARREN_NODE_RULES_ACCESS_H

#include "base/map.h"
#include "node/access/auth/owner.h"
#include "node/protocols/rules/rule.h"
#include "node/queue/client/session.h"

#define TRACE_EXCHANGE "amq.rabbitmq.trace"

enum { ACCESS_EXTERNAL_PERMIT_MS = 1000 /* how long a permit of an external auth backend holds */ };

enum principal_kind {
    PRINCIPAL_CLIENT,   /* It has to log in. */
    PRINCIPAL_NODE,     /* The node itself, which may do everything. */
    PRINCIPAL_DELEGATE, /* The node on behalf of a user: no login and no limits, but the user's permissions. */
};

enum resource_kind { RESOURCE_QUEUE, RESOURCE_EXCHANGE };

/* The result of a login. */
struct access_identity {
    struct buf user;              /* The canonical name. */
    struct buf given_name;        /* The spelling that an LDAP directory was asked about; otherwise empty. */
    struct buf tags;              /* From external backends, separated by spaces. The registry may have more. */
    struct buf authz_data;        /* A token's grant, or an LDAP login. It may hold a secret, and is wiped. */
    enum auth_backend_kind authn; /* The backend that authenticated the user. */
    enum auth_backend_kind authz; /* The backend that decides the user's permissions. */
    uint64_t expires_ms;          /* When the credentials expire, by the session's clock; 0: never. */
    bool may_lack_tags;           /* The backend could not decide about a tag. */
};

/* One check of an open connection, which is under way. */
struct access_recheck;

/* Calls access_recheck_read() for each queue or stream from which the connection receives, and
 * access_recheck_binding() for each binding that the protocol has made for a subscription. A refusal closes the
 * connection, unless the protocol takes it with access_recheck_take_refusal() and ends the consumer itself. */
typedef void access_list_consumers(void *arg, struct access_recheck *recheck);

struct principal {
    const struct session_settings *settings;
    const struct backend *backend;
    struct access_identity identity;
    struct buf vhost;        /* Empty until a vhost has been entered. */
    struct slice client_id;  /* Of an MQTT client, for permissions. The session sets it and keeps its bytes. */
    char *peer;              /* "HOST:PORT -> HOST:PORT" */
    struct session_tls *tls; /* NULL: a plain connection. */
    uint64_t connection;     /* The token that owns this client's exclusive queues. */
    uint8_t kind;            /* enum principal_kind */
    bool loopback;
    bool checks_user_id; /* A delegate passes on messages that no node has checked, so their user_id must be its own. */
    /* The connection goes on only if it replaces one of the same user and vhost, so their limits refuse it only at 0. */
    bool is_replacement;
    bool traced;              /* Tracing is on in the vhost. */

    bool is_admitted;               /* The request in hand has passed the memory budget already. */
    struct object_account *account; /* See object_budget.h. It may be NULL. */

    /* The topology was refreshed for the request in hand, so a refusal is final. Whoever repeats a request sets this
     * for its duration; access_resume() and access_finish() do so for a session with one request at a time. */
    bool refreshed;
    bool needs_backend;              /* After RULE_WAIT: `query` has to be sent. Otherwise a refresh is needed. */
    const struct route *held_route;  /* After RULE_WAIT, if not NULL: the refresh is for a message with this route. */
    struct buf query;                /* The last query for an external auth backend. */
    struct backend_channel *waiting; /* Channel 0 of the backend, while access_wait() is outstanding. */
    bool waiting_for_backend;        /* What `waiting` waits for. */
    struct buf token_reason;         /* Why the token of the login in hand was refused, with a NUL; else empty. */
    uint8_t token_result;            /* The check that it failed: enum token_result. */
    uint32_t renewals;               /* Each new secret ends the permits of the one before. */
    struct buf generated_name;       /* Of a server-named queue whose declare had to wait. */
    uint64_t undecided_entries;      /* Bits for the entries of the chain that could not decide the login in hand. */
    uint8_t skipped_backends;        /* Bit 1 << kind: a reply that is not cached counts as undecided. */
    bool may_lack_permissions;       /* Part of the login was undecided, so no denial is definite. */
    bool is_withdrawn;               /* The backend no longer accepts the user, or not in this vhost. */
    bool owner_is_parsed;            /* A delegate's name is no longer the text of its owner. */
    struct buf counted_as;           /* The user whose limits apply, if that name is spelled differently. */
    struct buf refused_user;         /* For the log: the user whom a refused login named. */

    bool is_watched;                       /* It has an open connection, whose permissions are checked again. */
    uint32_t bound_queues_pruned_at;       /* At this size, `bound_queues` drops the queues that are deleted. */
    struct map_u64 bound_queues;           /* The IDs of its exclusive queues that it has bound. */
    uint64_t grants_digest;                /* auth_grants_digest() at the last check. */
    uint64_t recheck_at_ms;                /* 0: never. */
    uint64_t recheck_began_ms;             /* 0: no check is waiting for replies. */
    access_list_consumers *list_consumers; /* May be NULL. */
    void *list_consumers_arg;
};

/* --- The principal (access.c) --- */

/* `settings` and `backend` must outlive the principal. */
void access_init(struct principal *p, const struct session_settings *settings, const struct backend *backend,
                 const char *peer, bool loopback);

/* Frees the principal. Call access_cancel_wait() first if a wait may be outstanding. */
void access_close(struct principal *p);

/* Records that the client connected over TLS. Call it at most once, before the login. */
void access_set_tls(struct principal *p, const struct session_tls *tls);

/* Marks the client as this process, before the login. It acts with the permissions of the user `owner`, or with all
 * permissions if `owner` is empty. */
void access_trust(struct principal *p, struct slice owner);

/* Replaces `to`, which is zeroed or holds an identity, with a copy of `from`. */
void access_identity_copy(struct access_identity *to, const struct access_identity *from);

/* Frees the identity and leaves it zeroed. */
void access_identity_close(struct access_identity *identity);

/* Returns the host of the first "HOST:PORT" in `peer`. It borrows from `peer`. */
struct slice access_host_of(const char *peer);

/* Returns the user's name. */
static inline struct slice access_user(const struct principal *p)
{
    return buf_slice(&p->identity.user);
}

/* Returns the vhost's name. */
static inline struct slice access_vhost(const struct principal *p)
{
    return buf_slice(&p->vhost);
}

/* Returns this shard's topology. Its records are valid until the next call that may change it. */
static inline struct topology *access_topology(const struct principal *p)
{
    return p->backend->topology(p->backend->self);
}

/* --- Waiting (access.c) --- */

/* After RULE_WAIT: requests the missing information on channel 0 of the backend. The reply arrives as session_reply()
 * for channel 0, possibly during this call; pass it on with access_resume(). Returns true while it is outstanding. */
bool access_wait(struct principal *p);

/* Returns the backend that `p->query` is for. */
enum auth_backend_kind access_queried_backend(const struct principal *p);

/* Takes the reply to access_wait(). The caller then repeats the request. Does nothing if no wait is outstanding. */
void access_resume(struct principal *p);

/* Ends the request that access_resume() continued, so that the next one may wait for a refresh again. */
void access_finish(struct principal *p);

/* Abandons an outstanding access_wait(), if there is one. */
void access_cancel_wait(struct principal *p);

/* Like access_wait(), for protocols whose channels wait independently. The reply arrives on `channel`. If
 * `p->needs_backend` was false, set `p->refreshed` while the request is repeated. */
void access_wait_on(struct principal *p, struct backend_channel *channel);

/* For a decision that rests on something missing from the topology. Returns `result` if the topology is up to date, and
 * RULE_WAIT if it has to be refreshed first. */
enum rule_result access_when_current(struct principal *p, enum rule_result result);

/* --- Logging in (access_login.c) --- */

struct scram_proof;
struct scram_verifier;

struct credentials {
    struct slice user, password;
    bool certificate; /* The TLS certificate names the user, and there is no password. */
    bool bearer;      /* The password is an OAuth 2 token, which no other backend gets to see. */
    const struct scram_proof *scram; /* Unless NULL, it replaces the password, and only the registry can check it. */
};

/* Finds the verifier for a SCRAM challenge, given an enum scram_mechanism. Returns RULE_DONE, or RULE_WAIT while the
 * topology may be out of date. A user without one gets an invented one, so that the challenge reveals nothing, and
 * *obstacle then says for the log why the login will fail. Otherwise that is NULL. */
enum rule_result access_find_scram(struct principal *p, struct slice user, unsigned mechanism,
                                   struct scram_verifier *verifier, const char **obstacle);

/* Walks the SASL mechanisms that this client is offered, in the configured order. Start with *cursor = 0. Returns false
 * at the end. */
bool access_next_mechanism(const struct principal *p, size_t *cursor, struct slice *mechanism);

/* Returns true if the client may log in with `mechanism`. */
bool access_accepts_mechanism(const struct principal *p, struct slice mechanism);

/* Returns true if the mechanism needs a challenge, which the protocol has to exchange itself. */
bool access_mechanism_has_challenge(struct slice mechanism);

/* Parses the response of a mechanism without a challenge. `credentials` borrows from `response` or the principal.
 * Returns false if the response is malformed. */
bool access_parse_response(const struct principal *p, struct slice mechanism, struct slice response,
                           struct credentials *credentials);

/* Tries the authentication backends in their configured order. On RULE_DONE the principal has the user's identity;
 * otherwise it is unchanged. Waits as long as a new cluster has no users yet. The attempt is not counted. */
enum rule_result access_authenticate(struct principal *p, const struct credentials *credentials,
                                     struct refusal *refusal);

/* Authenticates the client and counts the attempt. On RULE_REFUSED the protocol must delay its reply by *delay_ms and
 * then close the connection, which slows down password guessing. */
enum rule_result access_login(struct principal *p, const struct credentials *credentials, uint32_t *delay_ms,
                              struct refusal *refusal);

/* Remembers for the log whom a login named that the protocol refuses by itself. access_login() does so too. */
void access_note_refused_user(struct principal *p, struct slice user);

/* Returns the backend that the user belongs to. Users of the same name are the same only if this is, too. */
static inline enum auth_backend_kind access_realm(const struct access_identity *identity)
{
    return auth_realm_of(identity->authn, identity->authz);
}

/* Returns the name of that backend, for session_info(). */
static inline const char *access_realm_name(const struct principal *p)
{
    return auth_realm_name(access_realm(&p->identity));
}

/* Returns true if the client has logged in with an OAuth 2 token. */
static inline bool access_has_token(const struct principal *p)
{
    return p->identity.authn == AUTH_BACKEND_OAUTH2;
}

/* Takes a new secret on an open connection. Refuses another user's name with REFUSED_NOT_ALLOWED, and a wrong secret
 * with REFUSED_ACCESS and a delay as access_login() does. After RULE_DONE the protocol must call access_recheck(). The
 * backends of the first login decide, and a token names the user itself. If the backend cannot check the secret, the
 * connection keeps the one that it has. */
enum rule_result access_renew(struct principal *p, const struct credentials *credentials, uint32_t *delay_ms,
                              struct refusal *refusal);

/* Checks that the vhost exists and that the user may use it. Refuses with REFUSED_NOT_ALLOWED. */
enum rule_result access_check_vhost(struct principal *p, struct slice vhost, struct refusal *refusal);

/* Checks the vhost and makes it the principal's, for a client that does not count as a connection. */
enum rule_result access_enter_vhost(struct principal *p, struct slice vhost, struct refusal *refusal);

/* Enters the vhost if the connection limits of node, vhost and user allow it, and counts the connection. */
enum rule_result access_open_connection(struct principal *p, struct slice vhost, struct refusal *refusal);

/* Checks that the channel limits of node and user allow one more channel. Never waits. */
enum rule_result access_check_channel_limit(const struct principal *p, struct refusal *refusal);

/* Checks that an open connection may continue. Call it when the registry changes and at access_deadline_ms(). Refuses
 * with REFUSED_ACCESS if the user is deleted, the credentials have expired, or access_recheck() is due and refuses,
 * and with REFUSED_NOT_FOUND if the vhost is deleted. Never waits. */
enum rule_result access_check_connection(struct principal *p, uint64_t now_ms, struct refusal *refusal);

/* Returns when access_check_connection() is due next, or UINT64_MAX. */
uint64_t access_deadline_ms(const struct principal *p);

/* --- Checking the permissions that are in use (access_recheck.c) --- */

/* Tells access_check_connection() how to find the connection's consumers. Call it after access_init(). */
static inline void access_watch_consumers(struct principal *p, access_list_consumers *list, void *arg)
{
    p->list_consumers = list;
    p->list_consumers_arg = arg;
}

/* Includes the bindings of `queue` in the checks, if it is an exclusive queue of this connection. */
void access_watch_bindings(struct principal *p, const struct queue_record *queue);

/* Checks the vhost, the consumers and the bindings of an open connection now. It refuses with REFUSED_ACCESS if the
 * connection has to be closed. Never waits: what an external backend has to decide is left to a later check. */
enum rule_result access_recheck(struct principal *p, uint64_t now_ms, struct refusal *refusal);

/* Checks that the user may still read from a queue, stream or exchange. */
void access_recheck_read(struct access_recheck *recheck, enum resource_kind kind, struct slice name);

/* Checks that the user may still read from the exchange with this binding key. */
void access_recheck_binding(struct access_recheck *recheck, struct slice exchange, struct slice routing_key);

/* Returns whether the user may still publish to the exchange with this key. AUTH_NO is definite, but does not end the
 * connection. After AUTH_UNKNOWN the check is repeated shortly. */
enum auth_word access_recheck_publish(struct access_recheck *recheck, struct slice exchange, struct slice routing_key);

/* Returns the refusal if a permission has been found missing, or NULL, and lets the check continue. The refusal is
 * borrowed until the next call with `recheck`. */
const struct refusal *access_recheck_take_refusal(struct access_recheck *recheck);

/* Has the check repeated shortly, for a request that is under way and may have passed its own check already. */
void access_recheck_repeat(struct access_recheck *recheck);

/* --- Permissions (access_permissions.c). The checks refuse with REFUSED_ACCESS. --- */

/* Returns the user's tags as bits of enum auth_tag. */
unsigned access_tags(const struct principal *p);

/* Checks a permission on a queue or exchange of the principal's vhost. */
enum rule_result access_check(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name, struct refusal *refusal);

/* Checks that the user may read or write the object, which is enough to learn about it. */
enum rule_result access_check_read_or_write(struct principal *p, enum resource_kind kind, struct slice name,
                                            struct refusal *refusal);

/* Checks the topic permission for a routing key. Exchanges of other types allow every key. */
enum rule_result access_check_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key, struct refusal *refusal);

/* The same for whatever exchange has, or once had, this name. */
enum rule_result access_check_topic_by_name(struct principal *p, enum auth_permission permission, struct slice exchange,
                                            struct slice routing_key, struct refusal *refusal);

/* Returns false if access_check_topic() allows every key of the exchange until the registry changes. */
bool access_has_topic_permissions(const struct principal *p, struct slice exchange);

/* Returns true if the queue has the name of an MQTT session's queue. `client_id` borrows from `queue`. */
bool access_find_mqtt_client(struct slice queue, struct slice *client_id);

/* Refuses to let others than its client and administrators read or bind such a queue. It cannot be exclusive, because
 * it outlives connections. Never waits. */
enum rule_result access_check_session_queue(const struct principal *p, struct slice queue, struct refusal *refusal);

/* Returns true if the client may publish messages whose user-id property is `user_id`. */
bool access_may_claim_user(const struct principal *p, struct slice user_id);

/* A remembered permission, for checks that are made for each message. A zeroed permit does not hold. */
struct permit {
    uint64_t registry_version, until_ms;
    uint32_t renewals;
};

/* Returns true if the check that filled `permit` need not be repeated yet. */
static inline bool access_permit_holds(const struct principal *p, const struct permit *permit, uint64_t now_ms)
{
    return permit->until_ms > now_ms && permit->renewals == p->renewals &&
           permit->registry_version == registry_version(access_topology(p));
}

/* Returns a permit for a check that has just returned RULE_DONE. */
struct permit access_permit(const struct principal *p, uint64_t now_ms);

/* Returns the queue of this name in the principal's virtual host, or NULL. It checks no permission. */
static inline const struct queue_record *access_find_queue(const struct principal *p, struct slice name)
{
    return topology_queue(access_topology(p), access_vhost(p), name);
}

#endif
