/* Opens the place where a backup or an archive keeps its objects.
 *
 * A destination is a JSON object of strings. It has either "folder", or "url", "endpoint" and the other members that
 * PUT /api/archive takes (docs/reference/http-api.md). Its key file and credentials file are read for each request, so
 * they can be replaced at any time.
 *
 * Thread: any but a shard's. Requests block, and fail with ERR_NOT_FOUND (a missing object), ERR_CORRUPT (a damaged
 * one), ERR_REFUSED (a wrong key, wrong credentials, no permission), ERR_INVALID (an unusable file) or ERR_IO (a failure
 * that may pass). */
#ifndef WARREN_NODE_OBJECTS_OBJECTS_H
#define WARREN_NODE_OBJECTS_OBJECTS_H

#include <jansson.h>
#include <stdatomic.h>

#include "node/sites/archive/store.h"

struct objects_options {
    const atomic_bool *is_cancelled; /* Optional. Ends requests within about a second, and must outlive them. */
    unsigned retry_s;                /* for which an S3 request is repeated if its failure may pass */
    unsigned timeout_s;              /* of an S3 request; 0: none, as long as bytes move */
    bool reads_ahead;                /* An S3 store downloads announced objects in parallel (read_ahead.h). */
    const char *cache_folder;        /* Optional. See download_cache.h. It is used only with a key file. */
    uint64_t cache_bytes;            /* to which the cache may grow */
};

/* Opens a store that seals its objects. Copies `destination`, and checks it and its files without sending a request.
 * Fails with ERR_INVALID. */
int objects_open(const json_t *destination, struct objects_options options, struct archive_store **store,
                 struct err *err);

/* The stores beneath it, which keep bytes as they are. */
int objects_open_s3(const json_t *destination, struct objects_options options, struct archive_store **store,
                    struct err *err);
struct archive_store *objects_open_folder(const char *path);

/* Returns whether a destination names no credentials, so that each process uses its own IAM role. */
bool objects_use_role(const json_t *destination);

/* Encrypts the credentials in a destination with its key file, which it must have, so that it can be stored in the
 * cluster's data. objects_open() accepts both forms. */
int objects_seal_credentials(json_t *destination, struct err *err);

#endif
