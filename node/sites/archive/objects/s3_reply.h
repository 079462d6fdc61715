/* Interprets the replies of an S3 store. Pure. */
#ifndef WARREN_NODE_OBJECTS_S3_REPLY_H
#define WARREN_NODE_OBJECTS_S3_REPLY_H

#include "base/buf.h"
#include "base/err.h"

enum { S3_KEY_MAX = 1024 };

/* Returns whether a name has only letters, digits and "-._/", and no part that is empty or begins with a dot. */
bool s3_name_is_valid(struct slice name);

/* Sets the error for a failed request, and returns its code. `name` is the object's, or NULL for a listing. */
int s3_reply_error(long status, struct slice body, const char *method, const char *name, struct err *err);

/* Reads one page of a listing. Calls `each` with the rest of every valid key that begins with `prefix`. Replaces
 * `token` with that of the next page, which is empty after the last. Returns false if the page is malformed. */
bool s3_reply_page(struct slice body, struct slice prefix, void (*each)(void *arg, const char *name), void *arg,
                   struct buf *token);

#endif
