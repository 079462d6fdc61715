/* The link's thread, and what passes between it and the owner. */
#include <stdarg.h>

#include "base/log_format.h"
#include "base/mem.h"
#include "node/sites/site_link/site_link_internal.h"
#include "node/sites/standby/standby.h"
#include "replication/sys/loop.h"
#include "replication/sys/loop_thread.h"

enum { LINE_SIZE = 1024 };

/* --- on the link's thread --- */

void site_link_note(struct site_link *l, int level, const char *format, ...)
{
    char line[LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    log_vformat(line, sizeof line, format, arguments);
    va_end(arguments);
    l->params.note(l->params.self, level, line);
}

bool site_link_may_note(struct site_link *l, uint64_t *noted_ms)
{
    uint64_t now_ms = loop_now_ms(l->loop);
    if (*noted_ms && now_ms - *noted_ms < SITE_NOTE_INTERVAL_MS) return false;
    *noted_ms = now_ms;
    return true;
}

void site_link_deliver(struct site_link *l, uint32_t connection, struct blob *message)
{
    site_mailbox_put(&l->inbox, connection, (struct part){message, 0, message->size});
    blob_unref(message);
    l->params.arrived(l->params.self);
}

static bool has_same_secret(const struct site_pairing *a, bool is_paired, const uint8_t *secret)
{
    return a->is_paired == is_paired && !memcmp(a->secret, secret, SITE_SECRET_SIZE);
}

static void follow_pairing(struct site_link *l)
{
    pthread_mutex_lock(&l->lock);
    bool is_new = l->wanted_is_new;
    bool keeps_accepted = has_same_secret(&l->pairing, l->wanted.is_paired, l->wanted.secret);
    if (is_new) l->pairing = l->wanted;
    l->wanted_is_new = false;
    pthread_mutex_unlock(&l->lock);
    if (!is_new) return;
    site_dialler_stop(l);
    if (!keeps_accepted) site_acceptor_stop(l);
    if (!l->pairing.is_paired) return;
    if (!keeps_accepted) site_acceptor_start(l);
    site_dialler_start(l);
}

static void send_one(void *arg, uint32_t connection, struct part message)
{
    struct site_link *l = arg;
    struct site_connection *c =
        connection == STANDBY_CONNECTION_DIALLED ? l->dialler.connection : site_acceptor_find(l, connection);
    if (c) site_connection_send(c, message);
}

static void on_wake(void *arg)
{
    struct site_link *l = arg;
    follow_pairing(l);
    site_mailbox_take(&l->outbox, send_one, l);
}

static void stop(void *arg)
{
    struct site_link *l = arg;
    pthread_mutex_lock(&l->lock);
    l->wanted_is_new = false; /* A wake-up may still be on its way. */
    pthread_mutex_unlock(&l->lock);
    site_dialler_stop(l);
    site_acceptor_stop(l);
}

/* --- on the owner's thread --- */

struct site_link *site_link_open(const struct site_link_params *params)
{
    struct site_link *l = mem_zalloc(sizeof *l);
    l->params = *params;
    l->thread = loop_thread_open();
    l->loop = loop_thread_loop(l->thread);
    site_mailbox_init(&l->outbox);
    site_mailbox_init(&l->inbox);
    pthread_mutex_init(&l->lock, NULL);
    list_init(&l->acceptor.connections);
    loop_thread_on_wake(l->thread, on_wake, l);
    loop_thread_start(l->thread, "site-link");
    return l;
}

void site_link_close(struct site_link *l)
{
    loop_thread_call(l->thread, stop, l);
    loop_thread_close(l->thread);
    site_mailbox_close(&l->outbox);
    site_mailbox_close(&l->inbox);
    pthread_mutex_destroy(&l->lock);
    mem_free(l);
}

void site_link_follow(struct site_link *l, const struct site *site)
{
    if (has_same_secret(&l->wanted, site->pair != 0, site->secret) && !strcmp(l->wanted.peers, site->peers)) return;
    pthread_mutex_lock(&l->lock);
    l->wanted.is_paired = site->pair != 0;
    memcpy(l->wanted.secret, site->secret, sizeof site->secret);
    memcpy(l->wanted.peers, site->peers, sizeof site->peers);
    l->wanted_is_new = true;
    pthread_mutex_unlock(&l->lock);
    loop_thread_wake_any(l->thread);
}

void site_link_send(struct site_link *l, uint32_t connection, struct part message)
{
    CHECK(message.size > 0);
    CHECK(message.size <= STANDBY_MESSAGE_MAX);
    if (site_mailbox_put(&l->outbox, connection, message)) loop_thread_wake_any(l->thread);
}

void site_link_take(struct site_link *l, site_message_cb each, void *arg)
{
    site_mailbox_take(&l->inbox, each, arg);
}

void site_link_status(struct site_link *l, struct site_link_status *status)
{
    pthread_mutex_lock(&l->lock);
    *status = l->status;
    pthread_mutex_unlock(&l->lock);
}
