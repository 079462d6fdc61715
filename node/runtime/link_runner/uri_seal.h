/* Encrypts the URIs of static shovels for their replicated records (sources.h). A record needs the password to delete the
 * shovel's queue after the shovel has been removed from the configuration. A node without a key records only the
 * address, and takes the password from its configuration.
 *
 * Thread: any. Lifetime: uri_seal_init(); it needs no cleanup. */
#ifndef WARREN_NODE_LINKS_RUNNER_URI_SEAL_H
#define WARREN_NODE_LINKS_RUNNER_URI_SEAL_H

#include <jansson.h>

#include "node/sites/archive/objects/seal.h"

struct uri_seal {
    struct seal_keys keys; /* none if the node has no secret */
    uint64_t seed;         /* for hashes of URIs, which would otherwise let a reader test passwords */
};

/* Derives keys from the cluster secret and the passphrase of the configuration. Either may be empty. */
void uri_seal_init(struct uri_seal *seal, struct slice secret, struct slice passphrase);
/* Replaces the member "uri" of `record` by "sealed-uri". Requires a key. */
void uri_seal_encrypt(const struct uri_seal *seal, json_t *record);
/* Undoes that, if `record` has "sealed-uri". Returns false if no key fits. */
bool uri_seal_decrypt(const struct uri_seal *seal, json_t *record);

/* Says whether the member "uri" of `record` may contain a password. */
bool uri_seal_has_password(const json_t *record);
/* If it may, reduces it to the address, and sets "lacks-password" unless the address is local. */
void uri_seal_strip(json_t *record);
/* Undoes that with the JSON string `uri`, if it has the same address. Otherwise leaves `record` alone. */
void uri_seal_complete(json_t *record, json_t *uri);

#endif
