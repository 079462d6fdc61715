#include "router/selector.h"

#include "base/field_table.h"
#include "base/mem.h"
#include "base/sql.h"
#include "router/jms_id.h"
#include "router/members.h"
#include "router/selector_indexed.h"

/* Indexes of selector_message.properties. Only an envelope has the last one. */
enum {
    HEADERS = SELECTOR_HEADERS,
    MODE,
    PRIORITY,
    CORRELATION_ID,
    MESSAGE_ID = 8,
    TIMESTAMP,
    TYPE,
    USER_ID,
    APP_ID,
    GROUP_SEQUENCE
};
/* The properties section of AMQP 1.0, and the fields that the stored properties lack. */
enum { SECTION_PROPERTIES = 0x73, FIELD_SUBJECT = 3, FIELD_CREATION_TIME = 9, FIELD_GROUP_SEQUENCE = 11 };
enum { FIELD_MESSAGE_ID = 0, FIELD_CORRELATION_ID = 5 };
enum { CODE_DESCRIBED = 0x00, CODE_NULL = 0x40, CODE_LIST8 = 0xc0 };
enum { CODE_ULONG0 = 0x44, CODE_SMALL_ULONG = 0x53, CODE_ULONG = 0x80, CODE_UUID = 0x98 };
enum { CODE_BINARY8 = 0xa0, CODE_BINARY32 = 0xb0 };
enum { MODE_PERSISTENT = 2, PRIORITY_DEFAULT = 4, SECOND_MS = 1000 };

static const char *const names[] = {
    [MODE] = "JMSDeliveryMode",    [PRIORITY] = "JMSPriority",   [CORRELATION_ID] = "JMSCorrelationID",
    [MESSAGE_ID] = "JMSMessageID", [TIMESTAMP] = "JMSTimestamp", [TYPE] = "JMSType",
    [USER_ID] = "JMSXUserID",      [APP_ID] = "JMSXGroupID",     [GROUP_SEQUENCE] = "JMSXGroupSeq",
};

struct selector {
    unsigned other_owners;
    struct sql *condition;
    uint64_t text_size, passes;
    bool awaits_reply; /* It only compares `correlation_id`. Thousands of these may see each message. */
    struct slice correlation_id;
    bool compares_header; /* It is `header = 'header_text'`. This usual form takes half the time without the interpreter. */
    struct slice header, header_text;
    bool wants_jms_id[2]; /* for JMSCorrelationID and JMSMessageID. Otherwise it sees the ID as AMQP 0-9-1 has it. */
    bool correlates_with_message_id; /* It looks for a correlation ID in a form that only message IDs are shown in. */
};

/* The texts of JMSCorrelationID and JMSMessageID. Both can be in use at once. */
struct id_space {
    char text[2][JMS_ID_TEXT_MAX];
};

struct lookup {
    const struct selector *selector;
    const struct selector_message *message;
    struct table_index *headers; /* It may be NULL. */
    struct id_space *ids;        /* NULL unless IDs have the form of JMS. */
};

static int find_property(struct slice name)
{
    for (int i = 0; i <= GROUP_SEQUENCE; i++)
        if (names[i] && slice_is(name, names[i])) return i;
    return -1;
}

static bool is_blank(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (!text.data[i] || !strchr(" \t\f\r\n", text.data[i])) return false;
    return true;
}

static void choose_id_forms(struct selector *selector, struct slice text)
{
    const struct sql *condition = selector->condition;
    bool names_type = text.size && memmem(text.data, text.size, JMS_ID_PREFIX, strlen(JMS_ID_PREFIX));
    selector->wants_jms_id[false] = names_type || sql_has_pattern(condition, CORRELATION_ID, slice_str("ID:"));
    selector->wants_jms_id[true] = names_type || sql_has_pattern(condition, MESSAGE_ID, slice_str("ID:"));
    selector->correlates_with_message_id =
        sql_compares_with(condition, CORRELATION_ID, slice_str(JMS_ID_PREFIX "NO_PREFIX:"), true);
}

struct selector *selector_create(struct slice text, struct err *err)
{
    struct sql *condition =
        sql_parse(is_blank(text) ? slice_str("TRUE") : text, (struct sql_dialect){true, find_property}, err);
    if (!condition) return NULL;
    struct selector *selector = mem_zalloc(sizeof *selector);
    selector->condition = condition;
    selector->text_size = text.size;
    selector->passes = sql_count_passes(condition);
    selector->awaits_reply = sql_is_equality(condition, CORRELATION_ID, &selector->correlation_id);
    selector->compares_header = sql_is_application_equality(condition, &selector->header, &selector->header_text);
    choose_id_forms(selector, text);
    return selector;
}

struct selector *selector_ref(struct selector *selector)
{
    selector->other_owners++;
    return selector;
}

void selector_destroy(struct selector *selector)
{
    if (selector && selector->other_owners) {
        selector->other_owners--;
        return;
    }
    if (selector) sql_destroy(selector->condition);
    mem_free(selector);
}

bool selector_read_argument(struct slice arguments, unsigned level, struct slice *text, struct err *err)
{
    struct table_value v;
    struct selector *selector = NULL;
    *text = (struct slice){0};
    if (!table_find(arguments, slice_str(SELECTOR_ARGUMENT), &v) || (v.type == 'S' && is_blank(v.bytes))) return true;
    if (v.type != 'S') err_set(err, ERR_INVALID, "it must be a string");
    else if (level < LEVEL_OF_VERSION_1)
        err_set(err, ERR_INVALID, "it requires feature level %d; upgrade all nodes first", LEVEL_OF_VERSION_1);
    else selector = selector_create(v.bytes, err);
    if (!selector) return false;
    selector_destroy(selector);
    *text = v.bytes;
    return true;
}

void selector_message_init(struct selector_message *message, struct slice properties, struct slice envelope)
{
    static const uint8_t fixed_sizes[SELECTOR_PROPERTIES] = {[MODE] = 1, [PRIORITY] = 1, [TIMESTAMP] = 8};
    *message = (struct selector_message){.envelope = envelope, .size = properties.size + envelope.size};
    if (!properties.data) return;
    struct reader r = reader_of(properties);
    uint16_t flags = reader_be16(&r);
    for (unsigned i = 0; i < SELECTOR_PROPERTIES; i++) {
        if (!(flags & 0x8000U >> i)) continue;
        size_t size = fixed_sizes[i];
        if (!size) size = i == HEADERS ? reader_be32(&r) : reader_u8(&r);
        struct slice value = reader_bytes(&r, size);
        if (!r.failed) message->properties[i] = value;
    }
}

/* Returns the bytes of an AMQP 1.0 value. The upper half of its constructor gives their number. */
static struct slice read_value(struct reader *r, uint8_t *code)
{
    *code = reader_u8(r);
    unsigned width = *code >> 4;
    if (width >= 0xa) return reader_bytes(r, width % 2 ? reader_be32(r) : reader_u8(r));
    if (width >= 4) return reader_bytes(r, (1U << (width - 4)) / 2);
    reader_fail(r);
    return (struct slice){0};
}

static uint64_t number_of(struct slice big_endian)
{
    uint64_t number = 0;
    for (size_t i = 0; i < big_endian.size; i++) number = number << 8 | big_endian.data[i];
    return number;
}

/* The properties section, if there is one, begins the envelope's first piece (node/formats/amqp10/envelope.h). Returns the
 * field's constructor. */
static uint8_t find_field(struct slice envelope, unsigned field, struct slice *value)
{
    uint8_t code;
    if (!envelope.data) return CODE_NULL;
    struct reader r = reader_of(envelope);
    reader_u8(&r);
    reader_counted(&r);
    struct slice piece = reader_counted(&r);
    if (!piece.data) return CODE_NULL;
    r = reader_of(piece);
    if (reader_u8(&r) != CODE_DESCRIBED) return CODE_NULL;
    struct slice descriptor = read_value(&r, &code), list = read_value(&r, &code);
    if (!list.data || (number_of(descriptor) != SECTION_PROPERTIES && !slice_is(descriptor, "amqp:properties:list")))
        return CODE_NULL;
    r = reader_of(list);
    reader_bytes(&r, code == CODE_LIST8 ? 1 : 4);
    for (unsigned i = 0; i <= field; i++) *value = read_value(&r, &code);
    return r.failed ? CODE_NULL : code;
}

static bool find_in_envelope(struct slice envelope, unsigned field, struct slice *value)
{
    return find_field(envelope, field, value) != CODE_NULL;
}

static struct operand integer(operand_integer value)
{
    return (struct operand){OPERAND_INTEGER, .integer = value};
}

static struct operand string(struct slice value)
{
    return (struct operand){OPERAND_BYTES, .bytes = value};
}

static struct operand header_of(const struct lookup *in, struct slice name)
{
    struct table_value v;
    bool is_found =
        in->headers ? table_index_find(in->headers, name, &v) : table_find(in->message->properties[HEADERS], name, &v);
    if (!is_found || v.type == 'V') return (struct operand){OPERAND_NULL};
    if (v.type == 'S' || v.type == 'x') return string(v.bytes);
    if (v.type == 't') return (struct operand){OPERAND_BOOLEAN, .boolean = v.integer != 0};
    if (v.type == 'T') return integer((int64_t)((uint64_t)v.integer * SECOND_MS));
    if (v.type == 'f' || v.type == 'd') return (struct operand){OPERAND_REAL, .real = v.real};
    return table_value_is_integer(&v) ? integer(v.integer) : (struct operand){OPERAND_OTHER};
}

static struct operand property_of(const struct lookup *in, unsigned property)
{
    const struct selector_message *m = in->message;
    struct slice exact, stored = property < SELECTOR_PROPERTIES ? m->properties[property] : (struct slice){0};
    switch (property) {
    case MODE:
        return string(slice_str(number_of(stored) == MODE_PERSISTENT ? "PERSISTENT" : "NON_PERSISTENT"));
    case PRIORITY:
        return integer(stored.data ? number_of(stored) : PRIORITY_DEFAULT);
    case TIMESTAMP:
        if (find_in_envelope(m->envelope, FIELD_CREATION_TIME, &exact)) return integer((int64_t)number_of(exact));
        return integer((int64_t)(number_of(stored) * SECOND_MS));
    case TYPE:
        if (find_in_envelope(m->envelope, FIELD_SUBJECT, &exact)) return string(exact);
        break;
    case GROUP_SEQUENCE:
        if (find_in_envelope(m->envelope, FIELD_GROUP_SEQUENCE, &exact)) return integer((int32_t)number_of(exact));
        break;
    case APP_ID: /* It is the group-id only in a message from AMQP 1.0. */
        if (!m->envelope.size) stored.data = NULL;
        break;
    default: /* An ID that is too long for its property is stored in a header. */
        if (!stored.data && property == CORRELATION_ID) return header_of(in, slice_str("x-correlation-id"));
        if (!stored.data && property == MESSAGE_ID) return header_of(in, slice_str("x-message-id"));
    }
    return stored.data ? string(stored) : header_of(in, slice_str(names[property]));
}

static enum jms_id_type id_type_of(uint8_t code)
{
    if (code == CODE_ULONG0 || code == CODE_SMALL_ULONG || code == CODE_ULONG) return JMS_ID_ULONG;
    if (code == CODE_BINARY8 || code == CODE_BINARY32) return JMS_ID_BINARY;
    return code == CODE_UUID ? JMS_ID_UUID : JMS_ID_STRING;
}

/* An ID from another protocol has the type with which it reaches AMQP 1.0 (node/formats/amqp10/content_put.c). */
static struct operand jms_id_of(const struct lookup *in, unsigned property)
{
    bool is_message_id = property == MESSAGE_ID;
    struct slice id;
    uint8_t code = find_field(in->message->envelope, is_message_id ? FIELD_MESSAGE_ID : FIELD_CORRELATION_ID, &id);
    enum jms_id_type type = id_type_of(code);
    if (code == CODE_NULL) {
        struct operand stored = property_of(in, property);
        if (stored.kind != OPERAND_BYTES) return stored;
        id = stored.bytes;
        type = in->message->properties[property].data ? JMS_ID_SHORT : JMS_ID_BINARY;
    }
    /* A reply carries the request's message ID, which the requester knows only with its prefix. */
    bool has_prefix = is_message_id || (in->selector->correlates_with_message_id &&
                                        !sql_compares_with(in->selector->condition, CORRELATION_ID, id, false));
    struct slice text = jms_id_text(type, id, has_prefix, in->ids->text[is_message_id]);
    return text.data ? string(text) : (struct operand){OPERAND_OTHER};
}

static struct operand look_up(const void *lookup, enum sql_field field, const struct operand *key)
{
    const struct lookup *in = lookup;
    if (field != SQL_FIELD_PROPERTY) return header_of(in, key->bytes);
    unsigned property = (unsigned)key->integer;
    bool is_id = property == MESSAGE_ID || property == CORRELATION_ID;
    bool has_jms_form = is_id && in->ids && in->selector->wants_jms_id[property == MESSAGE_ID];
    return has_jms_form ? jms_id_of(in, property) : property_of(in, property);
}

static bool uses_jms_ids(const struct selector *selector, const struct selector_message *message)
{
    return (selector->wants_jms_id[false] || selector->wants_jms_id[true]) && !message->lacks_jms_ids;
}

static bool compares_only_stored_id(const struct selector *selector, const struct selector_message *message)
{
    return selector->awaits_reply && message->properties[CORRELATION_ID].data && !uses_jms_ids(selector, message);
}

uint64_t selector_work(const struct selector *selector, const struct selector_message *message)
{
    enum { BYTES_PER_UNIT = 4 };
    if (compares_only_stored_id(selector, message)) return 1;
    return 1 + (selector->text_size + selector->passes * message->size) / BYTES_PER_UNIT + selector->passes;
}

bool selector_matches_indexed(const struct selector *selector, const struct selector_message *message,
                              struct table_index *headers, int64_t *steps_left)
{
    if (compares_only_stored_id(selector, message))
        return slice_equal(message->properties[CORRELATION_ID], selector->correlation_id);
    struct id_space ids;
    struct lookup in = {selector, message, headers, uses_jms_ids(selector, message) ? &ids : NULL};
    return sql_evaluate_within(selector->condition, look_up, &in, steps_left);
}

void selector_continue(const struct selector *selector, const struct selector_message *message,
                       struct table_index *headers, struct sql_progress *progress, int64_t *steps_left)
{
    struct id_space ids;
    struct lookup in = {selector, message, headers, uses_jms_ids(selector, message) ? &ids : NULL};
    sql_continue(selector->condition, look_up, &in, progress, steps_left);
}

bool selector_matches(const struct selector *selector, const struct selector_message *message)
{
    if (!selector->compares_header) return selector_matches_indexed(selector, message, NULL, &(int64_t){INT64_MAX});
    struct operand found = header_of(&(struct lookup){selector, message}, selector->header);
    return found.kind == OPERAND_BYTES && slice_equal(found.bytes, selector->header_text);
}
