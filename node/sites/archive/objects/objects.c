#include "node/sites/archive/objects/objects.h"

#include <openssl/crypto.h>
#include <stdlib.h>
#include <zstd.h>

#include "base/mem.h"
#include "node/sites/archive/objects/download_cache.h"
#include "node/sites/archive/objects/s3_reply.h"
#include "node/sites/archive/objects/secrets.h"

#define SEALED_CREDENTIALS "sealed_credentials"

struct sealed_store {
    struct archive_store base, *inner;
    char *key_file; /* NULL: no encryption */
    struct seal_keys keys;
    ZSTD_DCtx *decompressor;
    struct download_cache *cache;
    uint64_t announced;  /* objects that are still to be read */
    bool has_used_cache; /* for the last of them, so the inner store has lost its place in the sequence */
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

static int download(struct sealed_store *s, const char *name, struct buf *object, struct buf *content, struct err *err)
{
    if (s->has_used_cache && s->inner->prefetch) s->inner->prefetch(s->inner, name, s->announced);
    buf_clear(object);
    int code = s->inner->get(s->inner, name, object, err);
    if (!code) code = seal_decode_with(s->decompressor, &s->keys, name, buf_slice(object), content, err);
    if (!code) download_cache_write(s->cache, name, buf_slice(object));
    return code;
}

static int sealed_get(struct archive_store *store, const char *name, struct buf *content, struct err *err)
{
    struct sealed_store *s = (struct sealed_store *)store;
    struct buf object = {0};
    if (check_name(name, err) || load_keys(s, err)) return ERR_INVALID;
    bool is_cached = download_cache_read(s->cache, name, &object) &&
                     !seal_decode_with(s->decompressor, &s->keys, name, buf_slice(&object), content, err);
    int code = is_cached ? 0 : download(s, name, &object, content, err);
    s->has_used_cache = is_cached;
    s->announced -= s->announced > 0;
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

static void sealed_prefetch(struct archive_store *store, const char *first, uint64_t count)
{
    struct sealed_store *s = (struct sealed_store *)store;
    s->announced = count;
    if (s->inner->prefetch) s->inner->prefetch(s->inner, first, count);
}

static void sealed_close(struct archive_store *store)
{
    struct sealed_store *s = (struct sealed_store *)store;
    if (s->inner) s->inner->close(s->inner);
    OPENSSL_cleanse(&s->keys, sizeof s->keys);
    mem_free(s->key_file);
    ZSTD_freeDCtx(s->decompressor);
    download_cache_close(s->cache);
    mem_free(s);
}

static void move_member(json_t *from, json_t *to, const char *name)
{
    json_object_set(to, name, json_object_get(from, name));
    json_object_del(from, name);
}

int objects_seal_credentials(json_t *destination, struct err *err)
{
    struct seal_keys keys;
    struct buf sealed = {0}, digits = {0};
    if (!json_object_get(destination, "secret_access_key")) return 0;
    json_t *credentials = json_object();
    move_member(destination, credentials, "access_key_id");
    move_member(destination, credentials, "secret_access_key");
    char *text = json_dumps(credentials, JSON_COMPACT);
    CHECK(text);
    int code = secrets_read_keys(json_string_value(json_object_get(destination, "key_file")), &keys, err);
    if (!code) code = seal_encode(&keys, SEALED_CREDENTIALS, slice_str(text), &sealed, err);
    for (size_t i = 0; i < sealed.size; i++) buf_printf(&digits, "%02x", sealed.data[i]);
    if (!code)
        json_object_set_new(destination, SEALED_CREDENTIALS, json_stringn((const char *)digits.data, digits.size));
    OPENSSL_cleanse(&keys, sizeof keys);
    buf_close(&sealed);
    buf_close(&digits);
    json_decref(credentials);
    free(text);
    return code;
}

static int unseal_credentials(const struct seal_keys *keys, json_t *destination, struct err *err)
{
    const char *digits = json_string_value(json_object_get(destination, SEALED_CREDENTIALS));
    struct buf text = {0};
    long size = 0;
    if (!digits) return 0;
    uint8_t *sealed = OPENSSL_hexstr2buf(digits, &size);
    bool is_read = sealed && !seal_decode(keys, SEALED_CREDENTIALS, slice_of(sealed, (size_t)size), &text, err);
    if (is_read) json_object_update_new(destination, json_loadb((const char *)text.data, text.size, 0, NULL));
    OPENSSL_free(sealed);
    buf_close(&text);
    if (is_read) return 0;
    return err_set(err, ERR_INVALID,
                   "wrong key: the key file lacks the key that encrypted the store's credentials; "
                   "add that key, or repeat 'warrenctl archive start'");
}

int objects_open(const json_t *destination, struct objects_options options, struct archive_store **store,
                 struct err *err)
{
    const char *key_file = json_string_value(json_object_get(destination, "key_file"));
    const char *folder = json_string_value(json_object_get(destination, "folder"));
    struct sealed_store *s = mem_zalloc(sizeof *s);
    s->base = (struct archive_store){sealed_put, sealed_get, sealed_list, sealed_remove, sealed_close, sealed_prefetch};
    s->decompressor = ZSTD_createDCtx();
    s->key_file = key_file ? mem_strdup(key_file) : NULL;
    if (key_file && options.cache_folder) s->cache = download_cache_open(options.cache_folder, options.cache_bytes);
    if (folder) s->inner = objects_open_folder(folder);
    json_t *unsealed = json_deep_copy(destination);
    int code = load_keys(s, err);
    if (!code) code = unseal_credentials(&s->keys, unsealed, err);
    if (!code && !folder) code = objects_open_s3(unsealed, options, &s->inner, err);
    json_decref(unsealed);
    if (code) sealed_close(&s->base);
    else *store = &s->base;
    return code;
}
