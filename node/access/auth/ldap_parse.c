/* Checks the form of LDAP queries when the node starts, so that the evaluator can rely on it. */
#include <ctype.h>

#include "node/access/auth/ldap_query.h"

static bool check_query(const struct erlang_term *t, struct err *err);

static bool expect(bool holds, const char *what, struct err *err)
{
    if (!holds) err_set(err, ERR_INVALID, "expected %s", what);
    return holds;
}

static bool is_form(const struct erlang_term *t, const char *name)
{
    return t->type == ERLANG_TUPLE && t->count && erlang_is(t->items[0], name);
}

static bool has_text(const struct erlang_term *t, size_t at)
{
    return at < t->count && t->items[at]->type == ERLANG_TEXT;
}

static bool has_attribute(const struct erlang_term *t, size_t at)
{
    return has_text(t, at) && auth_ldap_is_attribute(t->items[at]->text);
}

bool auth_ldap_is_attribute(const char *name)
{
    for (const char *at = name; *at; at++)
        if (!isalnum((unsigned char)*at) && !strchr("-.;_:", *at)) return false;
    return *name != '\0';
}

static bool check_value(const struct erlang_term *t, struct err *err)
{
    return expect(t->type == ERLANG_TEXT || (is_form(t, "string") && t->count == 2 && has_text(t, 1)) ||
                      (is_form(t, "attribute") && t->count == 3 && has_text(t, 1) && has_attribute(t, 2)),
                  "\"text\", {string, \"text\"} or {attribute, \"DN\", \"name\"}", err);
}

static bool is_scope(const struct erlang_term *t)
{
    return erlang_is(t, "subtree") || erlang_is(t, "singlelevel") || erlang_is(t, "single_level") ||
           erlang_is(t, "onelevel") || erlang_is(t, "one_level");
}

static bool is_group_query(const struct erlang_term *t, size_t count_max)
{
    return t->count <= count_max && has_text(t, 1) && (t->count < 3 || has_attribute(t, 2)) &&
           (t->count < 4 || is_scope(t->items[3]));
}

static bool check_clause(const struct erlang_term *t, struct err *err)
{
    return expect(t->type == ERLANG_TUPLE && t->count == 3 && t->items[0]->type == ERLANG_ATOM && t->items[1]->text,
                  "{Variable, Value, Query} in the list of `for`", err) &&
           check_query(t->items[2], err);
}

static bool check_tag(const struct erlang_term *t, struct err *err)
{
    const char *name = "";
    const struct erlang_term *query = erlang_member(t, &name);
    return expect(query && *name && !strpbrk(name, " ,\t\r\n"), "{Tag, Query}", err) && check_query(query, err);
}

static bool check_list(const struct erlang_term *t, bool (*check)(const struct erlang_term *, struct err *),
                       struct err *err)
{
    if (!expect(t->type == ERLANG_LIST, "a list in square brackets", err)) return false;
    for (size_t i = 0; i < t->count; i++)
        if (!check(t->items[i], err)) return false;
    return true;
}

static bool check_query(const struct erlang_term *t, struct err *err)
{
    if (is_form(t, "constant"))
        return expect(t->count == 2 && (erlang_is(t->items[1], "true") || erlang_is(t->items[1], "false")),
                      "{constant, true} or {constant, false}", err);
    if (is_form(t, "exists")) return expect(t->count == 2 && has_text(t, 1), "{exists, \"DN\"}", err);
    if (is_form(t, "in_group"))
        return expect(is_group_query(t, 3), "{in_group, \"DN\"}, optionally with an attribute", err);
    if (is_form(t, "in_group_nested"))
        return expect(is_group_query(t, 4), "{in_group_nested, \"DN\"}, optionally with an attribute and a scope", err);
    if (is_form(t, "not")) return expect(t->count == 2, "{'not', Query}", err) && check_query(t->items[1], err);
    if (is_form(t, "and") || is_form(t, "or") || is_form(t, "for"))
        return expect(t->count == 2, "one list after 'and', 'or' and for", err) &&
               check_list(t->items[1], is_form(t, "for") ? check_clause : check_query, err);
    if (is_form(t, "equals") || is_form(t, "match"))
        return expect(t->count == 3, "two values after equals and match", err) && check_value(t->items[1], err) &&
               check_value(t->items[2], err);
    return expect(
        false, "a query: constant, exists, in_group, in_group_nested, for, 'and', 'or', 'not', equals or match", err);
}

struct erlang_term *auth_ldap_parse(struct slice text, bool tags, struct err *err)
{
    struct erlang_term *t = erlang_parse(text, err);
    if (!t) {
        struct buf ended = {0};
        buf_put_slice(&ended, text);
        buf_put_slice(&ended, slice_str("\n."));
        t = erlang_parse(buf_slice(&ended), err);
        buf_close(&ended);
    }
    if (!t || (tags ? check_list(t, check_tag, err) : check_query(t, err))) return t;
    erlang_free(t);
    return NULL;
}

bool auth_ldap_allows_all(const struct erlang_term *query)
{
    return is_form(query, "constant") && erlang_is(query->items[1], "true");
}
