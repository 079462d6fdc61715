#include "node/sites/site_link/mailbox.h"

#include "base/mem.h"

struct site_letter {
    struct site_letter *next;
    uint32_t connection;
    struct part message;
};

void site_mailbox_init(struct site_mailbox *m)
{
    pthread_mutex_init(&m->lock, NULL);
    m->first = NULL;
    m->end = &m->first;
    atomic_init(&m->bytes, 0);
}

void site_mailbox_close(struct site_mailbox *m)
{
    site_mailbox_take(m, NULL, NULL);
    pthread_mutex_destroy(&m->lock);
}

bool site_mailbox_put(struct site_mailbox *m, uint32_t connection, struct part message)
{
    size_t bytes = message.size + sizeof(struct site_letter);
    if (atomic_load(&m->bytes) + bytes > SITE_MAILBOX_MAX) return false;
    struct site_letter *letter = mem_alloc(sizeof *letter);
    *letter = (struct site_letter){.connection = connection, .message = message};
    blob_ref(message.blob);
    pthread_mutex_lock(&m->lock);
    *m->end = letter;
    m->end = &letter->next;
    atomic_fetch_add(&m->bytes, bytes);
    pthread_mutex_unlock(&m->lock);
    return true;
}

void site_mailbox_take(struct site_mailbox *m, site_message_cb each, void *arg)
{
    if (!atomic_load(&m->bytes)) return;
    pthread_mutex_lock(&m->lock);
    struct site_letter *letter = m->first;
    m->first = NULL;
    m->end = &m->first;
    atomic_store(&m->bytes, 0);
    pthread_mutex_unlock(&m->lock);
    for (struct site_letter *next; letter; letter = next) {
        next = letter->next;
        if (each) each(arg, letter->connection, letter->message);
        blob_unref(letter->message.blob);
        mem_free(letter);
    }
}
