#include "node/sites/site_link/probe.h"

#include <uv.h>

#include "replication/sys/loop.h"
#include "replication/sys/tls.h"

struct probe {
    struct attempt {
        struct probe *probe;
        const char *address;
        struct site_connection *connection; /* NULL: it has ended */
    } attempts[SITE_ADDRESSES_MAX];
    unsigned count, open;
    struct loop_timer *end;
    struct part request;
    struct buf *reply;
    bool is_answered;
    enum site_failure failure;
    struct err err;
};

void site_failure_explain(struct err *err, enum site_failure failure, const char *address, const char *detail)
{
    switch (failure) {
    case SITE_UNREACHABLE:
        err_set(err, ERR_CLOSED,
                "cannot reach the other site at %s: %s; check the address, the firewall, and that the site is running "
                "and has been paired by warrenctl standby enable or follow",
                address, detail);
        break;
    case SITE_NOT_A_SITE:
        err_set(err, ERR_FORMAT,
                "%s is not the standby port of a Warren node: %s; use the port in the other site's standby.listen",
                address, detail);
        break;
    case SITE_BROKEN:
        err_set(err, ERR_CLOSED, "the connection to the other site at %s has failed: %s", address, detail);
        break;
    case SITE_OTHER_VERSION:
        err_set(err, ERR_VERSION, "the site at %s runs an incompatible version of Warren; upgrade the older site",
                address);
        break;
    case SITE_WRONG_SECRET:
        err_set(err, ERR_REFUSED, "the site at %s has a different secret; use the same secret file on both sites",
                address);
        break;
    }
}

static void on_opened(void *self)
{
    const struct attempt *a = self;
    site_connection_send(a->connection, a->probe->request);
}

static void on_received(void *self, struct blob *message)
{
    struct probe *p = ((struct attempt *)self)->probe;
    if (!p->is_answered) buf_put(p->reply, message->data, message->size);
    p->is_answered = true;
    blob_unref(message);
    loop_timer_start(p->end, 0, 0);
}

static void end_attempt(struct attempt *a, enum site_failure failure, const char *detail)
{
    struct probe *p = a->probe;
    if (!p->err.code || failure > p->failure) {
        p->failure = failure;
        site_failure_explain(&p->err, failure, a->address, detail);
    }
    site_connection_close(a->connection);
    a->connection = NULL;
    p->open--;
}

static void on_ended(void *self, enum site_failure failure, const char *detail)
{
    struct attempt *a = self;
    end_attempt(a, failure, detail);
    if (!a->probe->open) loop_timer_start(a->probe->end, 0, 0);
}

static void on_end(void *self)
{
    struct probe *p = self;
    for (unsigned i = 0; i < p->count; i++)
        if (p->attempts[i].connection)
            end_attempt(&p->attempts[i], SITE_BROKEN, "it does not answer; check that the site has a majority");
    loop_timer_close(p->end, NULL, NULL);
}

bool site_probe(const struct site_peers *peers, const uint8_t secret[static SITE_SECRET_SIZE], struct slice request,
                struct buf *reply, enum site_failure *failure, struct err *err)
{
    static const struct site_connection_events events = {on_opened, on_received, on_ended};
    struct probe p = {.count = peers->count, .open = peers->count, .reply = reply};
    uv_loop_t loop;
    CHECK(peers->count > 0);
    int error = uv_loop_init(&loop);
    if (error) {
        *failure = SITE_UNREACHABLE;
        err_set_errno(err, -error, "cannot connect to the other site");
        return false;
    }
    struct tls_context *tls = site_tls_open(secret, true);
    p.request = (struct part){blob_copy(request.data, request.size), 0, (uint32_t)request.size};
    p.end = loop_timer_open(&loop, on_end, &p);
    loop_timer_start(p.end, SITE_PROBE_MS, 0);
    for (unsigned i = 0; i < p.count; i++) {
        struct attempt *a = &p.attempts[i];
        *a = (struct attempt){.probe = &p, .address = peers->addresses[i]};
        a->connection = site_connection_dial(&loop, tls, a->address, &events, a);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&loop) == 0);
    tls_context_close(tls);
    blob_unref(p.request.blob);
    *failure = p.failure;
    *err = p.err;
    return p.is_answered;
}
