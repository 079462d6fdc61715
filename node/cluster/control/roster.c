#include "node/cluster/control/roster.h"

#include "base/hex.h"
#include "base/split.h"
#include "router/cluster_identity.h"

enum { MOVED_PREFIX = '!' /* of an address in the file */ };

bool roster_has_data_id(const struct roster_entry *entry)
{
    static const uint8_t unknown[MEMBER_DATA_ID_SIZE];
    return memcmp(entry->data_id, unknown, sizeof unknown) != 0;
}

static bool is_address(struct slice text)
{
    for (size_t i = 0; i < text.size; i++)
        if (text.data[i] <= ' ' || text.data[i] > '~' || strchr("!#\"\\", text.data[i])) return false;
    return text.size <= TOPOLOGY_NAME_MAX;
}

void roster_set_address(struct roster_entry *entry, const char *address)
{
    if (!is_address(slice_str(address))) return;
    memset(entry->address, 0, sizeof entry->address);
    memcpy(entry->address, address, strlen(address));
}

void roster_mark_moved(struct roster_entry *entry)
{
    entry->has_moved = true;
    roster_set_address(entry, "");
}

static bool update_entry(struct roster_entry *entry, const struct member *m, bool is_current)
{
    struct roster_entry next;
    bool is_same = entry->known && entry->generation == m->history.generation;
    if (m->state == MEMBER_UNKNOWN) return false;
    if (!is_current && (entry->generation > m->history.generation || (is_same && entry->removed))) return false;
    memset(&next, 0, sizeof next);
    next.known = true;
    next.removed = m->state == MEMBER_GONE;
    next.generation = m->history.generation;
    memcpy(next.data_id, m->data_id, sizeof next.data_id);
    if (is_same && !roster_has_data_id(&next)) memcpy(next.data_id, entry->data_id, sizeof next.data_id);
    next.has_moved = is_same && entry->has_moved && (!is_current || strcmp(entry->address, m->address) != 0);
    bool keeps_address = next.has_moved || (is_same && *entry->address && (!is_current || !*m->address));
    if (!next.removed) roster_set_address(&next, keeps_address ? entry->address : m->address);
    bool changed = !is_same || next.removed != entry->removed || strcmp(next.address, entry->address) != 0 ||
                   memcmp(next.data_id, entry->data_id, sizeof next.data_id) != 0 || next.has_moved != entry->has_moved;
    *entry = next;
    return changed;
}

bool roster_update(struct roster *roster, const struct topology *t, bool is_current)
{
    bool changed = !roster->cluster && topology_level(t) >= LEVEL_BEFORE_VERSION_1;
    if (changed) roster->cluster = cluster_home_id(t);
    if (topology_level(t) >= LEVEL_OF_VERSION_1_3 && topology_level(t) > roster->level) {
        roster->level = topology_level(t);
        changed = true;
    }
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        changed |= update_entry(&roster->of[node], topology_member(t, (uint8_t)node), is_current);
    return changed;
}

void roster_format(const struct roster *roster, struct buf *text)
{
    if (roster->cluster) buf_printf(text, "cluster = %llu\n", (unsigned long long)roster->cluster);
    if (roster->level) buf_printf(text, "level = %u\n", roster->level);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct roster_entry *entry = &roster->of[node];
        if (!entry->known) continue;
        buf_printf(text, "%u = ", node);
        for (size_t i = 0; i < MEMBER_DATA_ID_SIZE; i++) buf_printf(text, "%02x", entry->data_id[i]);
        buf_printf(text, " %u %s", entry->generation, entry->removed ? "removed" : "member");
        if (entry->has_moved) buf_printf(text, " %c%s", MOVED_PREFIX, entry->address);
        else if (*entry->address) buf_printf(text, " %s", entry->address);
        buf_put_u8(text, '\n');
    }
    buf_put_u8(text, '\n');
}

/* Cuts the next token off `text`. It is empty at the end. */
static struct slice next_token(struct slice *text, const char *separators)
{
    size_t begin = 0;
    while (begin < text->size && text->data[begin] && strchr(separators, text->data[begin])) begin++;
    size_t end = begin;
    while (end < text->size && !(text->data[end] && strchr(separators, text->data[end]))) end++;
    if (begin == end) return (struct slice){0};
    struct slice token = slice_of(text->data + begin, end - begin);
    *text = slice_of(text->data + end, text->size - end);
    return token;
}

static struct slice next_word(struct slice *line)
{
    return next_token(line, " \t\r");
}

static bool parse_data_id(struct slice word, uint8_t data_id[static MEMBER_DATA_ID_SIZE])
{
    return word.size == (size_t)2 * MEMBER_DATA_ID_SIZE && hex_decode(word, data_id, MEMBER_DATA_ID_SIZE);
}

static bool parse_entry(struct slice *line, struct roster_entry *entry)
{
    uint64_t generation = 0;
    if (entry->known || !parse_data_id(next_word(line), entry->data_id)) return false;
    entry->known = true;
    struct slice word = next_word(line);
    if (!word.size) return true;
    struct slice state = next_word(line);
    struct slice address = next_word(line);
    entry->has_moved = address.size && address.data[0] == MOVED_PREFIX;
    if (entry->has_moved) address = slice_of(address.data + 1, address.size - 1);
    entry->removed = slice_is(state, "removed");
    if (!split_decimal(word, UINT32_MAX, &generation) || !is_address(address)) return false;
    entry->generation = (uint32_t)generation;
    if (address.size) memcpy(entry->address, address.data, address.size);
    return entry->removed || slice_is(state, "member");
}

static bool parse_line(struct slice line, struct roster *roster)
{
    uint64_t node = 0;
    struct slice key = next_word(&line);
    if (!key.size) return true;
    if (!slice_is(next_word(&line), "=")) return false;
    if (slice_is(key, "level")) {
        uint64_t level = 0;
        if (!split_decimal(next_word(&line), UINT16_MAX, &level)) return false;
        roster->level = (uint16_t)level;
        return !next_word(&line).size;
    }
    bool is_valid = slice_is(key, "cluster")
                        ? split_decimal(next_word(&line), UINT64_MAX, &roster->cluster)
                        : split_decimal(key, MEMBERS_MAX - 1, &node) && node && parse_entry(&line, &roster->of[node]);
    return is_valid && !next_word(&line).size;
}

bool roster_parse(struct slice text, struct roster *roster)
{
    memset(roster, 0, sizeof *roster);
    for (struct slice line = next_token(&text, "\n"); line.size; line = next_token(&text, "\n")) {
        if (parse_line(line, roster)) continue;
        memset(roster, 0, sizeof *roster);
        return false;
    }
    return true;
}
