/* A bounded queue of messages from one thread to another. Neither holds its lock for longer than it takes to add one
 * pointer or to take the list.
 *
 * Thread: any. Lifetime: site_mailbox_init() .. site_mailbox_close(). */
#ifndef WARREN_NODE_SITE_LINK_MAILBOX_H
#define WARREN_NODE_SITE_LINK_MAILBOX_H

#include <pthread.h>

#include "base/blob.h"

enum { SITE_MAILBOX_MAX = 64 << 20 /* bytes */ };

struct site_letter;

struct site_mailbox {
    pthread_mutex_t lock;
    struct site_letter *first, **end;
    atomic_size_t bytes;
};

typedef void (*site_message_cb)(void *arg, uint32_t connection, struct part message); /* Borrows the message. */

void site_mailbox_init(struct site_mailbox *m);
void site_mailbox_close(struct site_mailbox *m);
/* Adds a reference to the message. Returns false, and drops it, if the mailbox is full. */
bool site_mailbox_put(struct site_mailbox *m, uint32_t connection, struct part message);
/* Empties the mailbox, and calls `each` (if it is not NULL) for each message in order. */
void site_mailbox_take(struct site_mailbox *m, site_message_cb each, void *arg);

#endif
