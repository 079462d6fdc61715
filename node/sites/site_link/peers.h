/* The list of the other site's addresses, as in site.peers.
 *
 * Pure. */
#ifndef WARREN_NODE_SITE_LINK_PEERS_H
#define WARREN_NODE_SITE_LINK_PEERS_H

#include "base/err.h"
#include "router/site.h"

enum {
    SITE_DEFAULT_PORT = 25673,
    SITE_ADDRESSES_MAX = 16,
    SITE_ADDRESS_SIZE = 272,
};

struct site_peers {
    unsigned count;
    char addresses[SITE_ADDRESSES_MAX][SITE_ADDRESS_SIZE]; /* HOST:PORT */
};

/* Reads HOST[:PORT] items that are separated by commas or spaces. An IPv6 address needs brackets. Returns ERR_INVALID if
 * an item is not an address, or if the list is empty or too long. */
int site_peers_parse(struct slice text, struct site_peers *peers, struct err *err);
/* Writes the list in the form of site.peers. It always fits if site_peers_parse() has succeeded. */
void site_peers_format(const struct site_peers *peers, char text[static SITE_PEERS_MAX + 1]);

#endif
