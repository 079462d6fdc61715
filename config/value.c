/* Finds the key of a name, and puts a value into its place. */
#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>

#include "base/split.h"
#include "config/config_internal.h"

enum { PORT_MAX = 65535 };

/* --- values --- */

/* In any case: k, M, G, T with or without B are powers of 1000, with i those of 1024. 0: no such unit. */
static int64_t unit_factor(const char *unit)
{
    static const char letters[] = "kmgt";
    if (!*unit) return 1;
    const char *letter = strchr(letters, tolower((unsigned char)*unit));
    bool binary = letter && tolower((unsigned char)unit[1]) == 'i';
    const char *rest = unit + 1 + binary;
    if (!letter || (*rest && strcasecmp(rest, "b") != 0)) return 0;
    int64_t factor = 1;
    for (const char *at = letters; at <= letter; at++) factor *= binary ? 1024 : 1000;
    return factor;
}

int config_parse_integer(const char *value, int64_t *out)
{
    char *end;
    errno = 0;
    long long number = strtoll(value, &end, 10);
    if (end == value || errno) return ERR_INVALID;
    while (isspace((unsigned char)*end)) end++;
    int64_t factor = unit_factor(end);
    return !factor || __builtin_mul_overflow((int64_t)number, factor, out) ? ERR_INVALID : 0;
}

/* Digits alone: strtol would let blanks and signs pass. */
static bool parse_digits(const char *text, int64_t high, int64_t *out)
{
    *out = split_number(slice_str(text), high);
    return *out >= 0;
}

/* Digits with a point in them; strtod would let "nan" and "0x1p3" pass. */
static int parse_decimal(const char *value, double *out)
{
    char *end;
    if (!isdigit((unsigned char)*value) || strspn(value, "0123456789.") != strlen(value)) return ERR_INVALID;
    double number = strtod(value, &end);
    if (*end) return ERR_INVALID;
    *out = number;
    return 0;
}

static bool is_unix_socket(const char *value)
{
    return !fnmatch("unix:*[:/]*", value, 0);
}

static bool is_address(const char *value)
{
    const char *colon = strrchr(value, ':');
    int64_t port;
    return colon != value && !is_unix_socket(value) && parse_digits(colon ? colon + 1 : value, PORT_MAX, &port);
}

static int set_text(char *to, const char *value, struct err *err, const char *name)
{
    if (strlen(value) >= CONFIG_TEXT_MAX)
        return (int)err_set(err, ERR_INVALID, "%s: the value is longer than %d bytes", name, CONFIG_TEXT_MAX - 1);
    strcpy(to, value);
    return 0;
}

/* The value, in any case, as one of the words of "this|that": where the word begins. NULL: it is none. */
static const char *choice_of(const char *choices, const char *value)
{
    size_t size = strlen(value);
    for (const char *at = choices; at; at = strchr(at, '|')) {
        at += *at == '|';
        if (size && !strncasecmp(at, value, size) && (at[size] == '|' || !at[size])) return at;
    }
    return NULL;
}

static int set_words(char *to, const struct key *key, const char *value, struct err *err, const char *name)
{
    const char *choice = key->choices && *value ? choice_of(key->choices, value) : NULL;
    if (key->choices && *value && !choice)
        return (int)err_set(err, ERR_INVALID, "%s = %s: expected one of %s", name, value, key->choices);
    int code = set_text(to, value, err, name);
    if (choice) memcpy(to, choice, strlen(value)); /* in its own case */
    return code;
}

/* Listeners may have names, listeners.tcp.local: they are kept in the last places. */
static bool is_listener_name(const struct key *key, const char *word)
{
    return key->type == KEY_LIST && key->low == 0 && isalpha((unsigned char)*word);
}

static int64_t listener_place(struct config *c, const char *name)
{
    for (int i = 0; i < CONFIG_NAMES_MAX; i++) {
        if (!*c->listener_names[i]) strcpy(c->listener_names[i], name);
        if (!strcmp(c->listener_names[i], name)) return CONFIG_LIST_MAX - 1 - i;
    }
    return -1;
}

/* In these lists, RabbitMQ takes any word in place of the number. */
static bool takes_names(const struct key *key)
{
    return key->type == KEY_WORDS && !key->suffix && key->offset != offsetof(struct config, auth_backends);
}

static struct config_named_entry *named_entry_at(struct config *c, size_t offset)
{
    for (size_t i = 0; i < CONFIG_NAMED_ENTRIES_MAX; i++)
        if (*c->named_entries[i].key && c->named_entries[i].offset == offset) return &c->named_entries[i];
    return NULL;
}

static bool take_free_place(struct config *c, const struct key *key, struct config_named_entry *entry)
{
    for (size_t at = 1; at <= (size_t)key->high; at++) {
        size_t offset = key->offset + at * CONFIG_TEXT_MAX;
        if (((char *)c)[offset] || named_entry_at(c, offset)) continue;
        entry->offset = offset;
        return true;
    }
    return false;
}

static int refuse_full_list(const char *name, struct err *err)
{
    return (int)err_set(err, ERR_INVALID, "%s: the list has too many entries", name);
}

static int set_named_entry(struct config *c, const struct key *key, const char *name, const char *value,
                           struct err *err)
{
    struct config_named_entry *entry = c->named_entries, *end = entry + CONFIG_NAMED_ENTRIES_MAX;
    while (entry < end && *entry->key && strcmp(entry->key, name) != 0) entry++;
    if (entry == end || (!*entry->key && !take_free_place(c, key, entry))) return refuse_full_list(name, err);
    snprintf(entry->key, sizeof entry->key, "%s", name);
    return set_words((char *)c + entry->offset, key, value, err, name);
}

static int set_list(struct config *c, const struct key *key, const char *name, const char *value, struct err *err)
{
    char number[CONFIG_TEXT_MAX];
    int64_t at = 0;
    const char *start = name + strlen(key->name);
    size_t size = strlen(start) - (key->suffix ? strlen(key->suffix) : 0);
    snprintf(number, sizeof number, "%.*s", (int)size, start);
    bool found = key->low == 0 && !strcmp(number, "default");
    if (!found && is_listener_name(key, number)) {
        at = listener_place(c, name);
        if (at < 0)
            return (int)err_set(err, ERR_INVALID, "%s: there are more than %d named listeners", name, CONFIG_NAMES_MAX);
        found = true;
    }
    found = found || (parse_digits(number, key->high, &at) && at >= key->low);
    if (!found && *number && takes_names(key)) return set_named_entry(c, key, name, value, err);
    if (!found)
        return (int)err_set(err, ERR_INVALID, "%s: %s must be a number from %lld to %lld", name,
                            key->suffix ? number : "the last part of the key", (long long)key->low,
                            (long long)key->high);
    char *place = (char *)c + key->offset + (size_t)at * CONFIG_TEXT_MAX;
    struct config_named_entry *displaced = named_entry_at(c, (size_t)(place - (char *)c));
    if (displaced && !take_free_place(c, key, displaced)) return refuse_full_list(name, err);
    if (displaced) memcpy((char *)c + displaced->offset, place, CONFIG_TEXT_MAX);
    if (key->type == KEY_WORDS) return set_words(place, key, value, err, name);
    if (is_unix_socket(value))
        return (int)err_set(err, ERR_INVALID, "%s = %s: Unix sockets are not supported; use a loopback address and a port", name, value);
    if (*value && !is_address(value))
        return (int)err_set(err, ERR_INVALID, "%s = %s: expected host:port or a port number", name, value);
    return set_text(place, value, err, name);
}

size_t config_pairs_max(const struct key *key)
{
    return key->offset == offsetof(struct config, shovels) ? CONFIG_SHOVEL_KEYS_MAX : CONFIG_PAIRS_MAX;
}

static int set_pair(struct config_pair *pairs, size_t max, struct config_place place, const char *name,
                    const char *value, struct err *err)
{
    size_t at = 0;
    while (at < max && *pairs[at].name && strcmp(pairs[at].name, name)) at++;
    if (at == max)
        return (int)err_set(err, ERR_INVALID, "%s: there are more than %zu keys with this prefix", name, max);
    if (strlen(value) >= CONFIG_PAIR_VALUE_MAX)
        return (int)err_set(err, ERR_INVALID, "%s: the value is longer than %d bytes", name, CONFIG_PAIR_VALUE_MAX - 1);
    strcpy(pairs[at].name, name);
    strcpy(pairs[at].value, value);
    pairs[at].place = place;
    pairs[at].long_value = 0;
    return 0;
}

/* PREFIX.listener = ADDRESS:PORT stands for PREFIX.ip and PREFIX.port. */
static int set_listener(struct config *c, const struct key *key, const char *value, struct err *err)
{
    char name[CONFIG_TEXT_MAX], ip[CONFIG_TEXT_MAX];
    const char *colon = strrchr(value, ':');
    int prefix = (int)(strrchr(key->name, '.') - key->name);
    if (!colon || !is_address(value) || strlen(value) >= sizeof ip)
        return (int)err_set(err, ERR_INVALID, "%s = %s: expected ADDRESS:PORT or none", key->name, value);
    ((char *)c)[key->offset] = '\0';
    snprintf(ip, sizeof ip, "%.*s", (int)(colon - value), value);
    snprintf(name, sizeof name, "%.*s.ip", prefix, key->name);
    int code = config_set_key(c, config_find_key(name), key->name, ip, err);
    snprintf(name, sizeof name, "%.*s.port", prefix, key->name);
    return code ? code : config_set_key(c, config_find_key(name), key->name, colon + 1, err);
}

int config_set_key(struct config *c, const struct key *key, const char *name, const char *value, struct err *err)
{
    void *place = (char *)c + key->offset;
    int64_t number;
    double decimal;
    value = config_other_value(key->name, value);
    switch (key->type) {
    case KEY_INTEGER:
        if (key->infinite && !strcmp(value, "infinity")) {
            *(int64_t *)place = key->high;
            return 0;
        }
        if (!key->low && (!strcmp(value, "infinity") || !strcmp(value, "undefined") || !strcmp(value, "false")))
            value = "0";
        if (config_parse_integer(value, &number))
            return (int)err_set(err, ERR_INVALID,
                                "%s = %s: expected an integer (a size can end in KB, MB, GB, KiB, MiB or GiB)", name,
                                value);
        if (number < key->low || number > key->high)
            return (int)err_set(err, ERR_INVALID, "%s = %s: the allowed range is %lld to %lld", name, value,
                                (long long)key->low, (long long)key->high);
        *(int64_t *)place = number;
        return 0;
    case KEY_BOOLEAN:
        if (strcasecmp(value, "true") && strcasecmp(value, "false"))
            return (int)err_set(err, ERR_INVALID, "%s = %s: expected true or false", name, value);
        *(bool *)place = !strcasecmp(value, "true");
        return 0;
    case KEY_DECIMAL:
        if (parse_decimal(value, &decimal) || decimal < (double)key->low || decimal > (double)key->high)
            return (int)err_set(err, ERR_INVALID, "%s = %s: expected a number from %lld to %lld", name, value,
                                (long long)key->low, (long long)key->high);
        *(double *)place = decimal;
        return 0;
    case KEY_ADDRESS:
        if (*value && !is_address(value))
            return (int)err_set(err, ERR_INVALID, "%s = %s: expected host:port or a port number", name, value);
        return set_text(place, value, err, name);
    case KEY_LIST:
    case KEY_WORDS:
        return set_list(c, key, name, value, err);
    case KEY_PAIRS:
        return set_pair(place, config_pairs_max(key), c->place, name, value, err);
    case KEY_TEXT:
        if (*value && !fnmatch("*.???.listener", key->name, 0) && strcasecmp(value, "none") != 0)
            return set_listener(c, key, value, err);
        break;
    }
    return set_words(place, key, value, err, name);
}

/* --- names --- */

bool config_key_is_list(const struct key *key)
{
    return key->type == KEY_LIST || key->type == KEY_WORDS;
}

static bool names(const struct key *key, const char *name)
{
    size_t start = strlen(key->name), size = strlen(name), end = key->suffix ? strlen(key->suffix) : 0;
    if (key->type == KEY_PAIRS) return !strncmp(name, key->name, start);
    if (!config_key_is_list(key)) return !strcmp(name, key->name);
    if (key->type == KEY_WORDS && !end && size > start && strchr(name + start, '.')) return false;
    return size >= start + end && !strncmp(name, key->name, start) && (!end || !strcmp(name + size - end, key->suffix));
}

const struct key *config_find_key(const char *name)
{
    for (size_t i = 0; i < key_count; i++)
        if (names(&keys[i], name)) return &keys[i];
    return NULL;
}
