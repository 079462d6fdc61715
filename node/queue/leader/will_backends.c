#include "node/queue/leader/will_backends.h"

#include "node/access/auth/owner.h"
#include "node/access/auth/stored_login.h"
#include "node/formats/mqtt/will_owner.h"
#include "node/queue/client/session.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/port/outside.h"

enum {
    BATCH_REQUESTS_MAX = 128,
    WILL_CHECK_TIMEOUT_MS = 8000, /* The client's next connection waits only a little longer for its will. */
    /* After a wait of at least this time has ended without a decision, only cached replies count for a multiple of that
     * wait. A backend that hangs then leaves most of the time to forwarding. */
    LONG_WAIT_MS = 500,
    PAUSE_FACTOR = 4,
};

struct will_request {
    struct buf text;
    enum auth_word reply;
};

struct will_batch {
    struct will_request requests[BATCH_REQUESTS_MAX];
    size_t count;
    uint64_t first, last; /* the numbers of the messages that it covers */
    uint64_t began_ms, paused_until_ms;
    bool is_waiting;
};

/* The client may have logged in on a node with other backends. */
static uint8_t possible_checks(const struct session_settings *settings)
{
    uint8_t checks = 0;
    for (size_t i = 0; i < settings->auth_chain_count; i++) {
        const struct auth_chain_entry *entry = &settings->auth_chain[i];
        if (entry->authz == AUTH_BACKEND_HTTP) checks |= LOGIN_HTTP_PERMISSIONS;
        if (entry->authz == AUTH_BACKEND_LDAP) checks |= LOGIN_LDAP_PERMISSIONS | LOGIN_LDAP_USER;
        if (entry->authn == AUTH_BACKEND_LDAP) checks |= LOGIN_LDAP_USER;
    }
    return checks;
}

/* Appends nothing unless the message is the will of an external backend's user. */
static void list_requests(const struct host *h, const struct effect *record, struct slice stored, struct buf *out)
{
    const struct session_settings *settings = h->broker->params.session_settings;
    struct content will;
    struct mqtt_will_owner owner;
    struct stored_login login;
    enum auth_backend_kind realm;
    if (pending_kind_of(record->code)->origin != PENDING_FROM_MQTT || !content_decode(stored, &will)) return;
    if (!mqtt_will_owner_take(&will.mqtt, &owner) || !stored_login_read(owner.login, &login)) return;
    struct reader names = reader_of(record->text);
    struct stored_login_publish publish = {.client_id = owner.client_id,
                                           .vhost = reader_counted(&names),
                                           .exchange = will.exchange,
                                           .routing_key = will.routing_key,
                                           .http_checks_topics = settings->topics_outside};
    CHECK(!names.failed);
    const struct exchange *x = topology_exchange(h->broker->params.topology, publish.vhost, will.exchange);
    publish.is_topic_exchange = x && slice_is(x->type, "topic");
    login.checks &= possible_checks(settings);
    if (auth_split_owner(owner.user, &publish.user, &realm)) stored_login_list_requests(&login, &publish, out);
}

static const struct will_request *find(const struct will_batch *batch, struct slice text)
{
    for (size_t i = 0; i < batch->count; i++)
        if (slice_equal(buf_slice(&batch->requests[i].text), text)) return &batch->requests[i];
    return NULL;
}

static void add(struct broker *b, struct will_batch *batch, struct slice text)
{
    if (find(batch, text)) return;
    CHECK(batch->count < BATCH_REQUESTS_MAX);
    struct will_request *request = &batch->requests[batch->count++];
    buf_set(&request->text, text);
    request->reply = broker_outside_find_since(b, text, batch->began_ms);
    if (request->reply != AUTH_UNKNOWN || b->now_ms < batch->paused_until_ms) return;
    batch->is_waiting = true;
    b->io->ask(b->io->self, 0, text); /* No channel has this ID, so the reply only enters the cache. */
}

static void clear(struct will_batch *batch)
{
    while (batch->count) buf_close(&batch->requests[--batch->count].text);
}

static void begin(struct host *h, struct will_batch *batch, const struct effect *records, size_t count)
{
    struct buf requests = {0};
    struct slice stored;
    CHECK(!batch->is_waiting);
    clear(batch);
    batch->first = records->number;
    batch->began_ms = h->broker->now_ms;
    for (size_t i = 0; i < count && batch->count + STORED_LOGIN_REQUESTS_MAX <= BATCH_REQUESTS_MAX; i++) {
        if (!content_reader_get(&h->forwarding.routing.reader, &records[i], &stored)) break;
        buf_clear(&requests);
        list_requests(h, &records[i], stored, &requests);
        for (struct reader r = reader_of(buf_slice(&requests)); reader_left(&r);)
            add(h->broker, batch, reader_counted(&r));
        batch->last = records[i].number;
    }
    buf_close(&requests);
}

enum auth_word will_backends_check(struct host *h, const struct effect *records, size_t count)
{
    struct forward_routing *routing = &h->forwarding.routing;
    struct buf requests = {0};
    struct slice stored;
    CHECK(count);
    if (content_reader_get(&routing->reader, records, &stored)) list_requests(h, records, stored, &requests);
    if (!requests.size) return AUTH_YES;
    if (!routing->wills) routing->wills = mem_zalloc(sizeof *routing->wills);
    struct will_batch *batch = routing->wills;
    if (records->number < batch->first || records->number > batch->last) begin(h, batch, records, count);
    enum auth_word result = batch->is_waiting ? AUTH_UNKNOWN : AUTH_YES;
    for (struct reader r = reader_of(buf_slice(&requests)); result == AUTH_YES && reader_left(&r);) {
        const struct will_request *request = find(batch, reader_counted(&r));
        if (request && request->reply == AUTH_NO) result = AUTH_NO;
    }
    buf_close(&requests);
    return result;
}

bool will_backends_poll(struct host *h)
{
    struct will_batch *batch = h->forwarding.routing.wills;
    if (!batch || !batch->is_waiting) return false;
    uint64_t waited_ms = h->broker->now_ms - batch->began_ms;
    bool is_undecided = false;
    for (size_t i = 0; i < batch->count; i++) {
        struct will_request *request = &batch->requests[i];
        if (request->reply == AUTH_UNKNOWN)
            request->reply = broker_outside_find_since(h->broker, buf_slice(&request->text), batch->began_ms);
        if (request->reply == AUTH_UNKNOWN && waited_ms < WILL_CHECK_TIMEOUT_MS) return true;
        is_undecided |= request->reply == AUTH_UNKNOWN || request->reply == AUTH_FAILED;
    }
    if (waited_ms > WILL_CHECK_TIMEOUT_MS) waited_ms = WILL_CHECK_TIMEOUT_MS;
    if (is_undecided && waited_ms >= LONG_WAIT_MS)
        batch->paused_until_ms = h->broker->now_ms + PAUSE_FACTOR * waited_ms;
    batch->is_waiting = false;
    return false;
}

void will_backends_close(struct host *h)
{
    struct forward_routing *routing = &h->forwarding.routing;
    if (routing->wills) clear(routing->wills);
    mem_free(routing->wills);
    routing->wills = NULL;
}
