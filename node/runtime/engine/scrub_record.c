#include "node/runtime/engine/scrub_record.h"

#include <inttypes.h>
#include <stdlib.h>

enum { DIGITS_MAX = 19 /* Such a number cannot overflow. */ };

static const char title[] = "warren scrub 1\n";

static const struct {
    const char *name;
    size_t offset;
} fields[] = {
    {"shards ", offsetof(struct scrub_record, shards)},   {"since ", offsetof(struct scrub_record, since_ms)},
    {"began ", offsetof(struct scrub_record, began_ms)},  {"completed ", offsetof(struct scrub_record, completed_ms)},
    {"running ", offsetof(struct scrub_record, running)}, {"stage ", offsetof(struct scrub_record, stage)},
    {"key ", offsetof(struct scrub_record, key)},         {"bytes ", offsetof(struct scrub_record, bytes)},
    {"found ", offsetof(struct scrub_record, found)},     {"damaged ", offsetof(struct scrub_record, damaged)},
};

void scrub_record_encode(const struct scrub_record *record, struct buf *text)
{
    buf_put(text, title, strlen(title));
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        uint64_t value;
        memcpy(&value, (const char *)record + fields[i].offset, sizeof value);
        buf_printf(text, "%s%" PRIu64 "\n", fields[i].name, value);
    }
}

static bool skip(const char **text, const char *expected)
{
    if (strncmp(*text, expected, strlen(expected)) != 0) return false;
    *text += strlen(expected);
    return true;
}

bool scrub_record_decode(const char *text, struct scrub_record *record)
{
    struct scrub_record found;
    if (!skip(&text, title)) return false;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (!skip(&text, fields[i].name)) return false;
        size_t digits = strspn(text, "0123456789");
        if (!digits || digits > DIGITS_MAX || text[digits] != '\n') return false;
        uint64_t value = strtoull(text, NULL, 10);
        memcpy((char *)&found + fields[i].offset, &value, sizeof value);
        text += digits + 1;
    }
    if (*text || found.running > 1 || found.damaged > 1) return false;
    *record = found;
    return true;
}
