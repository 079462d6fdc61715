/* What RabbitMQ's variables hand to Erlang: "-rabbit consumer_timeout 3600000 loopback_users [] +S 2:2". After the name
 * of an application come keys and values in Erlang's notation, as advanced.config has them. */
#include <ctype.h>

#include "config/advanced.h"

enum { WORD_SIZE = CONFIG_PAIR_VALUE_MAX };

/* The next word, with the blanks that stand within its brackets and quotes; false: there is none, or it is too long. */
static bool next_word(const char **at, char word[WORD_SIZE])
{
    const char *start = *at + strspn(*at, " \t\r\n"), *end = start;
    char quote = '\0';
    int depth = 0;
    for (; *end && (quote || depth > 0 || !isspace((unsigned char)*end)); end++) {
        if (quote && *end == quote) quote = '\0';
        else if (quote) continue;
        else if (*end == '"' || *end == '\'') quote = *end;
        else depth += (*end == '[' || *end == '{') - (*end == ']' || *end == '}');
    }
    *at = end;
    if (end == start || end - start >= WORD_SIZE) return false;
    memcpy(word, start, (size_t)(end - start));
    word[end - start] = '\0';
    return true;
}

static bool has_long_word(const char *text)
{
    char word[WORD_SIZE];
    const char *start = text;
    while (next_word(&text, word)) start = text;
    return start[strspn(start, " \t\r\n")] != '\0';
}

/* A value that is no term, a path without quotes for one, is a text. */
static struct erlang_term *term_of(const char *application, const char *key, const char *value)
{
    static const char *const forms[] = {"{%s,[{%s,%s}]}.", "{%s,[{%s,\"%s\"}]}."};
    struct erlang_term *term = NULL;
    for (size_t i = 0; i < 2 && !term; i++) {
        struct buf text = {0};
        struct err ignored;
        buf_printf(&text, i ? forms[1] : forms[0], application, key, value);
        term = erlang_parse(buf_slice(&text), &ignored);
        buf_close(&text);
    }
    return term;
}

int config_take_arguments(struct config *c, const char *variable, const char *text, struct err *err)
{
    struct advanced a = {c, variable, err, 0};
    char word[WORD_SIZE], key[WORD_SIZE], application[WORD_SIZE] = "";
    bool left = false;
    if (has_long_word(text))
        return (int)err_set(err, ERR_INVALID, "%s: a value is longer than %d bytes", variable, WORD_SIZE - 1);
    while (next_word(&text, word)) {
        bool is_option = (*word == '-' && isalpha((unsigned char)word[1])) || *word == '+';
        if (is_option) snprintf(application, sizeof application, "%s", word + 1);
        if (is_option || !advanced_knows(application)) {
            left |= !advanced_knows(application);
            if (!is_option && !strcmp(application, "proto_dist") && strstr(word, "tls")) c->wants_cluster_tls = true;
            continue;
        }
        snprintf(key, sizeof key, "%s", word);
        struct erlang_term *term = next_word(&text, word) ? term_of(application, key, word) : NULL;
        if (term) advanced_take_application(&a, term);
        else advanced_lose(&a, 1, key);
        erlang_free(term);
    }
    if (left) config_warn(c, "%s: options for the Erlang runtime have no effect: Warren does not use Erlang", variable);
    return a.code;
}
