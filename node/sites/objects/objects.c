#include "node/sites/objects/objects.h"

#include <openssl/crypto.h>

#include "base/mem.h"
#include "node/sites/objects/s3_reply.h"
#include "node/sites/objects/secrets.h"

struct sealed_store {
    struct archive_store base, *inner;
    char *key_file; /* NULL: no encryption */
    struct seal_keys keys;
};

static int load_keys(struct sealed_store *s, struct err *err)
{
    return s->key_file ? secrets_read_keys(s->key_file, &s->keys, err) : 0;
}

/* Names also come from stored indexes, and must not lead out of the prefix. */
static int check_name(const char *name, struct err *err)
{
    return s3_name_is_valid(slice_str(name)) ? 0 : (int)err_set(err, ERR_INVALID, "the name of an object is invalid");
}

static int sealed_put(struct archive_store *store, const char *name, struct slice content, struct err *err)
{
    struct sealed_store *s = (struct sealed_store *)store;
    struct buf object = {0};
    if (check_name(name, err) || load_keys(s, err)) return ERR_INVALID;
    int code = seal_encode(&s->keys, name, content, &object, err);
    if (!code) code = s->inner->put(s->inner, name, buf_slice(&object), err);
    buf_close(&object);
    return code;
}

static int sealed_get(struct archive_store *store, const char *name, struct buf *content, struct err *err)
{
    struct sealed_store *s = (struct sealed_store *)store;
    struct buf object = {0};
    if (check_name(name, err) || load_keys(s, err)) return ERR_INVALID;
    int code = s->inner->get(s->inner, name, &object, err);
    if (!code) code = seal_decode(&s->keys, name, buf_slice(&object), content, err);
    buf_close(&object);
    return code;
}

static int sealed_list(struct archive_store *store, const char *prefix, void (*each)(void *, const char *), void *arg,
                       struct err *err)
{
    struct sealed_store *s = (struct sealed_store *)store;
    return s->inner->list(s->inner, prefix, each, arg, err);
}

static int sealed_remove(struct archive_store *store, const char *name, struct err *err)
{
    struct sealed_store *s = (struct sealed_store *)store;
    if (check_name(name, err)) return ERR_INVALID;
    int code = s->inner->remove(s->inner, name, err);
    return code == ERR_NOT_FOUND ? 0 : code;
}

static void sealed_close(struct archive_store *store)
{
    struct sealed_store *s = (struct sealed_store *)store;
    if (s->inner) s->inner->close(s->inner);
    OPENSSL_cleanse(&s->keys, sizeof s->keys);
    mem_free(s->key_file);
    mem_free(s);
}

int objects_open(const json_t *destination, struct objects_options options, struct archive_store **store,
                 struct err *err)
{
    const char *key_file = json_string_value(json_object_get(destination, "key_file"));
    const char *folder = json_string_value(json_object_get(destination, "folder"));
    struct sealed_store *s = mem_zalloc(sizeof *s);
    s->base = (struct archive_store){sealed_put, sealed_get, sealed_list, sealed_remove, sealed_close};
    s->key_file = key_file ? mem_strdup(key_file) : NULL;
    if (folder) s->inner = objects_open_folder(folder);
    int code = folder ? 0 : objects_open_s3(destination, options, &s->inner, err);
    if (!code) code = load_keys(s, err);
    if (code) sealed_close(&s->base);
    else *store = &s->base;
    return code;
}
