/* Shared by the files that implement identity_provider.h. */
#ifndef WARREN_NODE_SHARD_IDENTITY_PROVIDER_INTERNAL_H
#define WARREN_NODE_SHARD_IDENTITY_PROVIDER_INTERNAL_H

#include <pthread.h>

#include "node/runtime/shard/identity_provider.h"
#include "node/system/fetch/fetch.h"

struct refresh_waiter {
    void (*done)(void *arg, bool is_fresh);
    void *arg;
    uint64_t deadline_ms;
};

struct refresh_waiters {
    struct refresh_waiter *items;
    size_t count, capacity;
};

struct identity_provider {
    /* Constant after the opening. A URL is empty if it is not needed. */
    struct oauth2_settings settings;
    struct tls_settings tls;
    struct logger *logger;
    struct key_set configured;
    char *discovery_url; /* Of the document that names the key set. */
    char *login_url;     /* Of the document that names the endpoints for the page's login. */
    char path[CONFIG_PATH_MAX];

    /* Only the thread changes these, and takes the lock to do so. */
    pthread_rwlock_t keys_lock;
    struct key_set published;
    json_t *documents; /* By URL, as in the file. */

    /* Only for the thread. */
    bool unsaved;
    bool key_set_is_fresh; /* The last fetch of the key set succeeded. */

    pthread_mutex_t lock; /* Of the rest. */
    pthread_cond_t changed;
    struct refresh_waiters waiters; /* For the next fetch. */
    struct refresh_waiters served;  /* For the fetch that is running. */
    struct fetch *fetch; /* NULL before the start, and when it is being closed. */
    pthread_t thread;
    bool started, stopping;
};

/* Releases the waiters whose deadline has passed. The caller holds `lock`. */
void identity_provider_release_overdue(struct identity_provider *p);

/* Loads the saved documents, if there are any. A file that cannot be used is ignored. */
void identity_provider_load(struct identity_provider *p);

/* Fetches all documents once, installs those that are good, and saves them. Returns false if any failed. */
bool identity_provider_update(struct identity_provider *p);

#endif
