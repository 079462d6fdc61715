#include "replication/link/encryption.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "replication/sys/tls_psk.h"

static const char purpose[] = "warren peer link 1";

struct link_encryption {
    struct tls_context *listener, *dialler;
    bool is_wanted;
    atomic_bool excludes_older;
};

struct link_encryption *link_encryption_create(struct slice secret, struct slice old_secret, bool is_wanted)
{
    struct link_encryption *e = mem_zalloc(sizeof *e);
    e->listener = tls_context_open_rotating_psk(secret, old_secret, purpose, false);
    e->dialler = tls_context_open_rotating_psk(secret, old_secret, purpose, true);
    e->is_wanted = is_wanted;
    atomic_init(&e->excludes_older, false);
    return e;
}

void link_encryption_destroy(struct link_encryption *e)
{
    if (!e) return;
    tls_context_close(e->listener);
    tls_context_close(e->dialler);
    mem_free(e);
}

void link_encryption_exclude_older(struct link_encryption *e)
{
    if (e) atomic_store(&e->excludes_older, true);
}

bool link_encryption_is_wanted(const struct link_encryption *e)
{
    return e && e->is_wanted;
}

enum link_protection link_encryption_choose(const struct link_encryption *e, const struct link_hello *peer)
{
    if (!e) return LINK_PLAIN;
    if (peer->level < LINK_LEVEL_OF_ENCRYPTION) return atomic_load(&e->excludes_older) ? LINK_PEER_TOO_OLD : LINK_PLAIN;
    return e->is_wanted || peer->wants_encryption ? LINK_ENCRYPTED : LINK_PLAIN;
}

struct tls *link_encryption_start(struct link_encryption *e, bool is_dialler)
{
    return is_dialler ? tls_connect(e->dialler, NULL) : tls_accept(e->listener);
}
