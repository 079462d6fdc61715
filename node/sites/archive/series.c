#include "node/sites/archive/series.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc32.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "router/json.h"

#define ALL_NAMES "*"
#define GENERATED_PREFIX "amq."

enum { SPARES_MAX = 16, GROUP_KEY_SIZE = 12, TIME_DIGITS = 12, MOMENTS_MAX_OF_VERSION_1 = 1000 };

/* --- JSON --- */

json_t *archive_string(struct slice text)
{
    struct buf clean = {0};
    if (!text.size) return json_string("");
    bool is_valid = utf8_is_valid(text) && !memchr(text.data, 0, text.size);
    for (size_t i = 0; i < text.size; i++)
        buf_put_u8(&clean, is_valid || (text.data[i] >= ' ' && text.data[i] <= '~') ? text.data[i] : '?');
    json_t *string = json_stringn((const char *)clean.data, clean.size);
    buf_close(&clean);
    return string;
}

void archive_put_json(struct buf *out, const json_t *json)
{
    int result = json_dump_callback(json, json_append_to_buf, out, JSON_COMPACT);
    CHECK(!result);
}

static uint64_t number_at(const json_t *array, size_t at)
{
    return (uint64_t)json_integer_value(json_array_get(array, at));
}

bool archived_cut_lacks(const struct archived_cut *cut, uint32_t group)
{
    CHECK(group < SITE_GROUPS_MAX);
    return cut->lost[group / 64] >> (group % 64) & 1;
}

void archived_cut_set_lost(struct archived_cut *cut, uint32_t group, bool is_lost)
{
    if (archived_cut_lacks(cut, group) != is_lost) cut->lost[group / 64] ^= UINT64_C(1) << (group % 64);
}

bool archived_cut_is_partial(const struct archived_cut *cut)
{
    for (size_t i = 0; i < sizeof cut->lost / sizeof *cut->lost; i++)
        if (cut->lost[i]) return true;
    return false;
}

static json_t *lost_json(const struct archived_cut *cut)
{
    json_t *groups = json_array();
    for (uint32_t group = 0; group < SITE_GROUPS_MAX; group++)
        if (archived_cut_lacks(cut, group)) json_array_append_new(groups, json_integer(group));
    return groups;
}

void archived_cut_put_lost(const struct archived_cut *cut, json_t *object)
{
    if (archived_cut_is_partial(cut)) json_object_set_new(object, "lost_groups", lost_json(cut));
}

json_t *archived_cut_json(struct archived_cut cut)
{
    json_t *json = json_pack("[IIII]", (json_int_t)cut.id, (json_int_t)cut.wall_ms, (json_int_t)cut.spares,
                             (json_int_t)cut.timeline);
    if (archived_cut_is_partial(&cut) || cut.final_after) json_array_append_new(json, lost_json(&cut));
    if (cut.final_after) json_array_append_new(json, json_integer((json_int_t)cut.final_after));
    return json;
}

struct archived_cut archived_cut_of(const json_t *json)
{
    struct archived_cut cut = {number_at(json, 0), number_at(json, 1), number_at(json, 2), number_at(json, 3)};
    const json_t *lost = json_array_get(json, 4);
    cut.final_after = number_at(json, 5);
    for (size_t i = 0; i < json_array_size(lost); i++) {
        uint64_t group = number_at(lost, i);
        if (group && group < SITE_GROUPS_MAX) archived_cut_set_lost(&cut, (uint32_t)group, true);
    }
    return cut;
}

void archive_position_set(json_t *positions, uint32_t group, struct archive_position position)
{
    char key[GROUP_KEY_SIZE];
    snprintf(key, sizeof key, "%u", group);
    json_object_set_new(positions, key,
                        json_pack("[IIIIIo*]", (json_int_t)position.index, (json_int_t)position.term,
                                  (json_int_t)position.fingerprint, (json_int_t)position.cut,
                                  (json_int_t)position.cut_ms, position.is_final ? json_integer(1) : NULL));
}

struct archive_position archive_position_of(const json_t *positions, uint32_t group)
{
    char key[GROUP_KEY_SIZE];
    snprintf(key, sizeof key, "%u", group);
    const json_t *p = json_object_get(positions, key);
    return (struct archive_position){number_at(p, 0), number_at(p, 1), number_at(p, 2),
                                     number_at(p, 3), number_at(p, 4), number_at(p, 5) != 0};
}

/* --- declared queues --- */

struct name_hash {
    char text[sizeof "ffffffff"];
};

static struct name_hash hash_name(struct slice vhost, struct slice name)
{
    struct name_hash hash;
    uint32_t crc = crc32_add(crc32_add(0, vhost.data, vhost.size), name.data, name.size);
    snprintf(hash.text, sizeof hash.text, "%08" PRIx32, crc);
    return hash;
}

/* The names that the broker generates would soon fill the set. */
bool declared_is_generated(struct slice name)
{
    return name.size >= strlen(GENERATED_PREFIX) && !memcmp(name.data, GENERATED_PREFIX, strlen(GENERATED_PREFIX));
}

void declared_add_all(json_t *declared)
{
    json_object_clear(declared);
    json_set_u64(declared, ALL_NAMES, 1);
}

static void limit_declared(json_t *declared)
{
    if (json_object_get(declared, ALL_NAMES) || json_object_size(declared) > SERIES_DECLARED_MAX)
        declared_add_all(declared);
}

void declared_add(json_t *declared, struct slice vhost, struct slice name)
{
    if (!declared_is_generated(name)) json_set_u64(declared, hash_name(vhost, name).text, 1);
    limit_declared(declared);
}

bool declared_may_have(const json_t *declared, struct slice vhost, struct slice name)
{
    return declared_is_generated(name) || json_object_get(declared, ALL_NAMES) ||
           json_object_get(declared, hash_name(vhost, name).text);
}

/* Version 1.0 does not record the set, so an index or a batch without one may declare anything. */
static void read_declared(json_t *declared, const json_t *index_or_head)
{
    if (json_object_update(declared, json_object_get(index_or_head, "declared"))) declared_add_all(declared);
    limit_declared(declared);
}

/* --- a series and its index --- */

struct series *series_create(uint64_t wall_ms, uint64_t random)
{
    struct series *s = mem_zalloc(sizeof *s);
    snprintf(s->id, sizeof s->id, "%012" PRIx64 "%016" PRIx64, wall_ms & UINT64_C(0xffffffffffff), random);
    s->began_ms = wall_ms;
    s->positions = json_object();
    s->moments = json_array();
    s->damaged = json_array();
    s->declared = json_object();
    return s;
}

struct series *series_create_unreadable(const char *text)
{
    char time[TIME_DIGITS + 1] = "";
    if (strspn(text, "0123456789abcdef") != SERIES_ID_DIGITS) return NULL;
    memcpy(time, text, TIME_DIGITS);
    return series_create(strtoull(time, NULL, 16), strtoull(text + TIME_DIGITS, NULL, 16));
}

void series_continue(struct series *s, const struct series *parent)
{
    CHECK(!s->batches);
    memcpy(s->parent_id, parent->id, sizeof s->parent_id);
    s->parent_batches = parent->batches;
    s->depth = parent->depth + 1;
    s->last = parent->last;
    s->copied_ms = parent->copied_ms;
    s->copied_bytes = parent->copied_bytes;
    s->logged_bytes = parent->logged_bytes;
    s->base_request = parent->base_request;
    json_object_update(s->positions, parent->positions);
    json_array_extend(s->damaged, parent->damaged);
}

void series_begin_other_logs(struct series *s)
{
    CHECK(s->last.final_after);
    CHECK(!s->batches);
    struct archive_position start = {.cut = s->last.id, .cut_ms = s->last.wall_ms};
    for (uint32_t group = 0; group < s->group_count; group++) archive_position_set(s->positions, group, start);
}

/* After a switchover, every position has a cut but no index yet, even that of a spare group that does not exist. */
bool series_follows(const struct series *s, uint32_t group)
{
    struct archive_position position = archive_position_of(s->positions, group);
    uint64_t first_spare = s->group_count - s->spare_count;
    return position.index || (position.cut && (group < first_spare || s->last.spares >> (group - first_spare) & 1));
}

bool series_leaves_out(const struct series *s, uint32_t group)
{
    for (size_t i = 0; i < json_array_size(s->damaged); i++)
        if (group && number_at(s->damaged, i) == group) return true;
    return false;
}

void series_destroy(struct series *s)
{
    json_decref(s->positions);
    json_decref(s->moments);
    json_decref(s->damaged);
    json_decref(s->declared);
    mem_free(s);
}

#define NUMBER(name) #name, offsetof(struct series, name)
static const struct {
    const char *key;
    size_t offset;
} numbers[] = {
    {NUMBER(parent_batches)}, {NUMBER(depth)},        {NUMBER(began_ms)},     {NUMBER(home)},
    {NUMBER(promoted_step)},  {NUMBER(recovery)},     {NUMBER(group_count)},  {NUMBER(spare_count)},
    {NUMBER(inherited_cut)},  {NUMBER(batches)},      {NUMBER(is_closed)},    {NUMBER(base_pieces)},
    {NUMBER(copied_ms)},      {NUMBER(copied_bytes)}, {NUMBER(logged_bytes)}, {NUMBER(base_request)},
    {NUMBER(has_forgotten_moments)},
};

void series_encode(const struct series *s, struct buf *out)
{
    int format = s->has_listing ? ARCHIVE_FORMAT_WITHOUT_SWITCHOVER : ARCHIVE_FORMAT_WITHOUT_LISTING;
    if (s->last.final_after) format = ARCHIVE_FORMAT;
    json_t *json = json_pack("{si ss ss so so so sO sO}", "format", format, "id", s->id, "parent", s->parent_id,
                             "reason", archive_string(slice_str(s->reason)), "last", archived_cut_json(s->last), "base",
                             archived_cut_json(s->base), "positions", s->positions, "moments", s->moments);
    if (format == ARCHIVE_FORMAT) json_object_set_new(json, "has_listing", json_boolean(s->has_listing));
    json_object_set(json, "damaged", s->damaged);
    json_object_set(json, "declared", s->declared);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        uint64_t value;
        memcpy(&value, (const char *)s + numbers[i].offset, sizeof value);
        json_set_u64(json, numbers[i].key, value);
    }
    archive_put_json(out, json);
    json_decref(json);
}

static bool read_text(const json_t *json, const char *key, char *out, size_t size)
{
    const char *text = json_string_value(json_object_get(json, key));
    return text && (size_t)snprintf(out, size, "%s", text) < size;
}

/* A full list may have been longer. That of version 1.0, which has no "declared", is full earlier. */
static bool read_moments(struct series *s, const json_t *index_or_head)
{
    json_t *moments = json_object_get(index_or_head, "moments");
    bool is_of_version_1 = !json_object_get(index_or_head, "declared");
    if (json_array_extend(s->moments, moments)) return false;
    if (json_array_size(s->moments) >= SERIES_MOMENTS_MAX ||
        (is_of_version_1 && json_array_size(moments) >= MOMENTS_MAX_OF_VERSION_1))
        s->has_forgotten_moments = true;
    while (json_array_size(s->moments) > SERIES_MOMENTS_MAX) json_array_remove(s->moments, 0);
    return true;
}

static bool read_index(const json_t *json, struct series *s)
{
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        uint64_t value = json_get_u64(json, numbers[i].key);
        memcpy((char *)s + numbers[i].offset, &value, sizeof value);
    }
    s->indexed_batches = s->batches;
    s->has_listing = json_get_u64(json, "format") == ARCHIVE_FORMAT_WITHOUT_SWITCHOVER ||
                     json_is_true(json_object_get(json, "has_listing"));
    read_declared(s->declared, json);
    json_array_extend(s->damaged, json_object_get(json, "damaged"));
    s->last = archived_cut_of(json_object_get(json, "last"));
    s->base = archived_cut_of(json_object_get(json, "base"));
    return read_text(json, "id", s->id, sizeof s->id) && strspn(s->id, "0123456789abcdef") == SERIES_ID_DIGITS &&
           read_text(json, "parent", s->parent_id, sizeof s->parent_id) &&
           read_text(json, "reason", s->reason, sizeof s->reason) &&
           !json_object_update(s->positions, json_object_get(json, "positions")) &&
           read_moments(s, json) && s->group_count <= SITE_GROUPS_MAX &&
           s->spare_count <= SPARES_MAX && s->group_count >= s->spare_count + 2;
}

int series_decode(struct slice bytes, struct series **s, struct err *err)
{
    json_t *json = json_of(bytes, NULL);
    struct series *decoded = series_create(0, 0);
    int code = 0;
    if (json_get_u64(json, "format") > ARCHIVE_FORMAT)
        code = (int)err_set(err, ERR_VERSION, "it was written by a newer version of Warren; install that version");
    else if (!read_index(json, decoded)) code = (int)err_set(err, ERR_FORMAT, "it is not the index of an archive");
    json_decref(json);
    if (code) series_destroy(decoded);
    else *s = decoded;
    return code;
}

struct archive_name series_index_name(const struct series *s)
{
    struct archive_name name;
    snprintf(name.text, sizeof name.text, "index/%s-%d-%010" PRIu64 "-%d", s->id, s->base.id != 0, s->batches,
             s->is_closed != 0);
    return name;
}

static struct archive_name data_name(const struct series *s, const char *kind, uint64_t number)
{
    struct archive_name name;
    snprintf(name.text, sizeof name.text, "data/%s/%s-%010" PRIu64, s->id, kind, number);
    return name;
}

struct archive_name series_batch_name(const struct series *s, uint64_t number)
{
    return data_name(s, "log", number);
}

struct archive_name series_piece_name(const struct series *s, uint64_t number)
{
    return data_name(s, "base", number);
}

/* --- batches --- */

json_t *batch_head_create(void)
{
    return json_pack("{s[] s{} s[] s{}}", "cuts", "positions", "moments", "declared");
}

/* The head comes last, so that the sections need not be moved. */
void batch_finish(struct buf *batch, const json_t *head)
{
    size_t sections_size = batch->size;
    archive_put_json(batch, head);
    buf_put_le64(batch, sections_size);
}

/* The cuts consist of numbers, so they end before the next key. Parsing the rest would take a fifth of a replay. */
static json_t *decode_leading_cuts(struct slice head)
{
    struct slice key = slice_str("{\"cuts\":");
    if (head.size < key.size || memcmp(head.data, key.data, key.size) != 0) return NULL;
    const uint8_t *cuts = head.data + key.size;
    const uint8_t *end = memmem(cuts, head.size - key.size, ",\"", 2);
    return end ? json_pack("{so}", "cuts", json_of(slice_of(cuts, (size_t)(end - cuts)), NULL)) : NULL;
}

json_t *batch_decode(struct slice batch, enum batch_detail detail, struct slice *sections)
{
    uint64_t size;
    if (batch.size < sizeof size) return NULL;
    batch.size -= sizeof size;
    memcpy(&size, batch.data + batch.size, sizeof size);
    if (size > batch.size) return NULL;
    *sections = slice_of(batch.data, size);
    struct slice text = slice_of(batch.data + size, batch.size - size);
    json_t *head = detail == BATCH_CUTS ? decode_leading_cuts(text) : NULL;
    return head ? head : json_of(text, NULL);
}

void series_add_batch(struct series *s, const json_t *head, uint64_t size)
{
    const json_t *cuts = json_object_get(head, "cuts");
    s->batches++;
    s->logged_bytes += size;
    if (json_array_size(cuts)) s->last = archived_cut_of(json_array_get(cuts, json_array_size(cuts) - 1));
    json_object_update(s->positions, json_object_get(head, "positions"));
    read_declared(s->declared, head);
    read_moments(s, head);
}

void archived_digest_encode(struct archived_digest digest, struct buf *out)
{
    buf_put_varint(out, digest.index);
    if (!digest.index) return;
    buf_put_le64(out, digest.value);
    buf_put_le64(out, digest.build);
}

struct archived_digest archived_digest_decode(struct reader *r)
{
    struct archived_digest digest = {.index = reader_varint(r)};
    if (!digest.index) return digest;
    digest.value = reader_le64(r);
    digest.build = reader_le64(r);
    return digest;
}
