#include "node/sites/links/shovel/amqp10_edits.h"

#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/operand.h"
#include "node/sites/links/bridge/retry_key.h"
#include "router/json.h"

/* --- Reading the definition --- */

static bool is_ascii(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] >= 0x80) return false;
    return true;
}

static bool put_plain(struct buf *b, const json_t *value)
{
    if (json_is_string(value)) amqp10_put_string(b, slice_json(value));
    else if (json_is_integer(value)) amqp10_put_integer(b, json_integer_value(value));
    else if (json_is_real(value)) amqp10_put_double(b, json_real_value(value));
    else if (json_is_boolean(value)) amqp10_put_boolean(b, json_is_true(value));
    else return false;
    return true;
}

/* Each of the three returns NULL, or what is wrong with the entry. */
static const char *put_property(struct buf *b, struct slice key, const json_t *value)
{
    enum amqp10_property property = operand_property_named(key, '_');
    if (property == AMQP10_PROPERTY_COUNT) property = operand_property_named(key, '-');
    if (property == AMQP10_PROPERTY_COUNT) return "is not a property of AMQP 1.0 messages";
    bool is_time = property == AMQP10_ABSOLUTE_EXPIRY_TIME || property == AMQP10_CREATION_TIME;
    bool is_symbol = property == AMQP10_CONTENT_TYPE || property == AMQP10_CONTENT_ENCODING;
    json_int_t number = json_is_integer(value) ? json_integer_value(value) : -1;
    amqp10_put_uint(b, property);
    if (is_time || property == AMQP10_GROUP_SEQUENCE) {
        if (number < 0 || (!is_time && number > UINT32_MAX)) return "should be a number in the property's range";
        if (is_time) amqp10_put_timestamp(b, number);
        else amqp10_put_uint(b, (uint32_t)number);
        return NULL;
    }
    if (!json_is_string(value)) return "should be a string";
    if (is_symbol && !is_ascii(slice_json(value))) return "should be an ASCII string";
    if (is_symbol) amqp10_put_symbol(b, slice_json(value));
    else if (property == AMQP10_USER_ID) amqp10_put_binary(b, slice_json(value));
    else amqp10_put_string(b, slice_json(value));
    return NULL;
}

static const char *put_application_property(struct buf *b, struct slice key, const json_t *value)
{
    amqp10_put_string(b, key);
    return put_plain(b, value) ? NULL : "should be a string, a number or a boolean";
}

static const char *put_annotation(struct buf *b, struct slice key, const json_t *value)
{
    if (key.size < 2 || memcmp(key.data, "x-", 2) != 0 || !is_ascii(key))
        return "should be an ASCII name that begins with x-";
    amqp10_put_symbol(b, key);
    return put_plain(b, value) ? NULL : "should be a string, a number or a boolean";
}

static int read_map(struct buf *b, const json_t *definition, const char *name,
                    const char *(*put)(struct buf *, struct slice, const json_t *), struct err *err)
{
    json_t *map = json_object_get(definition, name), *value;
    const char *key;
    if (!map || json_is_null(map) || (json_is_array(map) && !json_array_size(map))) return 0;
    if (!json_is_object(map)) return (int)err_set(err, ERR_INVALID, "%s should be a map", name);
    json_object_foreach(map, key, value)
    {
        const char *mistake = put(b, slice_str(key), value);
        if (mistake) return (int)err_set(err, ERR_INVALID, "%s: %s %s", name, key, mistake);
    }
    return 0;
}

int shovel_edits_read(struct shovel_edits *edits, const json_t *definition, struct err *err)
{
    int code = read_map(&edits->properties, definition, "dest-properties", put_property, err);
    if (!code)
        code = read_map(&edits->application_properties, definition, "dest-application-properties",
                        put_application_property, err);
    return code ? code : read_map(&edits->annotations, definition, "dest-message-annotations", put_annotation, err);
}

void shovel_edits_close(struct shovel_edits *edits)
{
    buf_close(&edits->properties);
    buf_close(&edits->application_properties);
    buf_close(&edits->annotations);
}

static bool has_key(struct slice items, struct slice key)
{
    struct operand value;
    return operand_find(items, key, &value);
}

void shovel_edits_annotate(struct shovel_edits *edits, const char *key, const char *text)
{
    if (has_key(buf_slice(&edits->annotations), slice_str(key))) return;
    amqp10_put_symbol(&edits->annotations, slice_str(key));
    amqp10_put_string(&edits->annotations, slice_str(text));
}

/* --- Editing a message --- */

/* Returns the next value's bytes, which are empty at the end. */
static struct slice next_encoded(struct reader *r, struct amqp10_value *value)
{
    const uint8_t *start = r->at;
    return amqp10_next(r, value) ? slice_of(start, (size_t)(r->at - start)) : slice_of(NULL, 0);
}

/* Appends the entries of `items` whose keys are not in `replaced`. Returns the number of keys and values. */
static uint32_t put_entries(struct buf *out, struct slice items, struct slice replaced)
{
    struct amqp10_value key, value;
    uint32_t count = 0;
    for (struct reader r = reader_of(items); reader_left(&r);) {
        struct slice encoded_key = next_encoded(&r, &key), encoded_value = next_encoded(&r, &value);
        if (!encoded_value.size) break;
        if ((key.type == AMQP10_STRING || key.type == AMQP10_SYMBOL) && has_key(replaced, key.bytes)) continue;
        buf_put_slice(out, encoded_key);
        buf_put_slice(out, encoded_value);
        count += 2;
    }
    return count;
}

static void put_merged_map(struct buf *out, enum amqp10_section section, struct slice items, struct slice changes)
{
    amqp10_put_descriptor(out, section);
    size_t at = amqp10_open_map(out);
    uint32_t count = put_entries(out, items, changes);
    count += put_entries(out, changes, slice_of(NULL, 0));
    amqp10_close(out, at, count);
}

static void put_merged_properties(struct buf *out, struct slice items, struct slice changes)
{
    struct slice fields[AMQP10_PROPERTY_COUNT];
    struct amqp10_value index, value;
    struct reader r = reader_of(items);
    for (size_t i = 0; i < AMQP10_PROPERTY_COUNT; i++) fields[i] = next_encoded(&r, &value);
    for (r = reader_of(changes); amqp10_next(&r, &index);) fields[index.number] = next_encoded(&r, &value);
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    for (size_t i = 0; i < AMQP10_PROPERTY_COUNT; i++) {
        if (fields[i].size) buf_put_slice(out, fields[i]);
        else amqp10_put_null(out);
    }
    amqp10_close(out, at, AMQP10_PROPERTY_COUNT);
}

/* Appends the key that follows `old`. A binary key is not valid text, so only its hash remains. */
static void put_retry_key(struct buf *b, struct operand old)
{
    struct buf key = {0};
    struct amqp_value value = {.type = 'l', .integer = old.kind == OPERAND_INTEGER ? (int64_t)old.integer : 0};
    if (old.kind == OPERAND_BYTES)
        value = (struct amqp_value){.type = is_ascii(old.bytes) ? 'S' : 'x', .bytes = old.bytes};
    retry_key_put(&key, &value);
    amqp10_put_string(b, buf_slice(&key));
    buf_close(&key);
}

static bool is_renewed(const struct amqp10_message *message, struct shovel_stamps stamps, struct operand key)
{
    struct slice annotations = message->message_annotations;
    if (!stamps.renews_key || (key.kind != OPERAND_BYTES && key.kind != OPERAND_INTEGER)) return false;
    return has_key(annotations, slice_str(ANNOTATION_DEATHS)) ||
           has_key(annotations, slice_str(ANNOTATION_DEATHS_JSON));
}

/* Appends the changes to the application properties. */
static void put_property_changes(struct buf *b, const struct amqp10_message *message, const struct shovel_edits *edits,
                                 struct shovel_stamps stamps)
{
    struct slice key = slice_str(DEDUPLICATION_KEY);
    struct operand old;
    buf_put_slice(b, buf_slice(&edits->application_properties));
    operand_find(message->application_properties, key, &old);
    if (!is_renewed(message, stamps, old) || has_key(buf_slice(b), key)) return;
    amqp10_put_string(b, key);
    put_retry_key(b, old);
}

static void put_stamps(struct buf *b, const struct amqp10_message *message, struct shovel_stamps stamps)
{
    struct slice key = slice_str(DEDUPLICATION_KEY);
    struct reader properties = reader_of(message->properties);
    struct amqp10_value id;
    if (stamps.wall_ms) {
        amqp10_put_symbol(b, slice_str("x-opt-shovelled-timestamp"));
        amqp10_put_timestamp(b, (int64_t)stamps.wall_ms);
    }
    if (stamps.transfers) {
        amqp10_put_symbol(b, slice_str(CC_TRANSFERS));
        amqp10_put_integer(b, stamps.transfers);
    }
    struct operand old;
    if (operand_find(message->message_annotations, key, &old) && is_renewed(message, stamps, old)) {
        amqp10_put_symbol(b, key);
        put_retry_key(b, old);
    }
    if (!stamps.deduplication_key || has_key(message->message_annotations, key) ||
        has_key(message->application_properties, key))
        return;
    struct slice encoded_id = next_encoded(&properties, &id);
    if (!encoded_id.size || id.type == AMQP10_NULL) return;
    amqp10_put_symbol(b, key);
    if (is_renewed(message, stamps, operand_of(&id))) put_retry_key(b, operand_of(&id));
    else buf_put_slice(b, encoded_id);
}

/* Removes `section` from the front of `rest` and returns its bytes, which are empty if the message does not have it. */
static struct slice take_section(struct reader *rest, unsigned section)
{
    struct reader ahead = *rest;
    struct amqp10_value value;
    struct slice whole = next_encoded(&ahead, &value);
    if (!whole.size || amqp10_section_of(&value) != section) return slice_of(NULL, 0);
    *rest = ahead;
    return whole;
}

void shovel_edits_apply(struct buf *out, struct slice bytes, const struct amqp10_message *message,
                        const struct shovel_edits *edits, struct shovel_stamps stamps)
{
    struct reader rest = reader_of(bytes);
    struct buf stamped = {0}, annotations = {0};
    put_stamps(&stamped, message, stamps);
    if (stamped.size) put_entries(&annotations, buf_slice(&edits->annotations), buf_slice(&stamped));
    buf_put_slice(&annotations, buf_slice(&stamped));
    buf_close(&stamped);
    struct slice changes = buf_slice(annotations.size ? &annotations : &edits->annotations);
    buf_put_slice(out, take_section(&rest, AMQP10_HEADER));
    take_section(&rest, AMQP10_DELIVERY_ANNOTATIONS);

    struct slice whole = take_section(&rest, AMQP10_MESSAGE_ANNOTATIONS);
    if (changes.size) put_merged_map(out, AMQP10_MESSAGE_ANNOTATIONS, message->message_annotations, changes);
    else buf_put_slice(out, whole);
    buf_close(&annotations);

    whole = take_section(&rest, AMQP10_PROPERTIES);
    if (edits->properties.size) put_merged_properties(out, message->properties, buf_slice(&edits->properties));
    else buf_put_slice(out, whole);

    whole = take_section(&rest, AMQP10_APPLICATION_PROPERTIES);
    struct buf properties = {0};
    put_property_changes(&properties, message, edits, stamps);
    changes = buf_slice(&properties);
    if (changes.size) put_merged_map(out, AMQP10_APPLICATION_PROPERTIES, message->application_properties, changes);
    else buf_put_slice(out, whole);
    buf_close(&properties);

    buf_put_slice(out, reader_bytes(&rest, reader_left(&rest)));
}
