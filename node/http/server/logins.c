#include "node/http/server/logins.h"

#include <arpa/inet.h>

#include "node/access/auth/guess.h"
#include "replication/sys/clock.h"

/* The socket of this machine has no address: who reaches it is not slowed. */
static uint32_t weigh(struct guesses *g, struct slice address, bool welcome)
{
    return !welcome && address.size ? guess_failed(g, address, clock_read_ms(CLOCK_MONOTONIC)) : 0;
}

uint32_t logins_note(struct http *h, const struct sockaddr *from, const char *user, bool welcome)
{
    char address[INET6_ADDRSTRLEN] = "";
    const void *bytes = !from                         ? NULL
                        : from->sa_family == AF_INET  ? (const void *)&((const struct sockaddr_in *)from)->sin_addr
                        : from->sa_family == AF_INET6 ? (const void *)&((const struct sockaddr_in6 *)from)->sin6_addr
                                                      : NULL;
    if (bytes) inet_ntop(from->sa_family, bytes, address, sizeof address);
    atomic_fetch_add(welcome ? &h->logins_succeeded : &h->logins_failed, 1);
    pthread_mutex_lock(&h->sources_lock);
    login_sources_note(&h->sources, slice_str(address), slice_str(user), welcome);
    uint32_t delay_ms = weigh(h->guesses, slice_str(address), welcome);
    pthread_mutex_unlock(&h->sources_lock);
    return delay_ms;
}
