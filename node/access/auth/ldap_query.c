/* Evaluates LDAP queries whose form ldap_parse.c has checked. */
#include "node/access/auth/ldap_query.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "base/reader.h"
#include "router/pattern.h"

struct evaluation {
    const struct auth_ldap_variables *variables;
    const struct auth_ldap_directory *directory;
    struct err *err;
};

static enum auth_ldap_verdict evaluate(const struct evaluation *e, const struct erlang_term *query);

static enum auth_ldap_verdict verdict_of(bool holds)
{
    return holds ? AUTH_LDAP_TRUE : AUTH_LDAP_FALSE;
}

static enum auth_ldap_verdict fail(const struct evaluation *e, const char *reason)
{
    err_set(e->err, ERR_INVALID, "%s", reason);
    return AUTH_LDAP_ERROR;
}

/* One true alternative is enough. Without one, the result is false only if both are known to be. */
static enum auth_ldap_verdict either(enum auth_ldap_verdict a, enum auth_ldap_verdict b)
{
    if (a == AUTH_LDAP_TRUE || b == AUTH_LDAP_TRUE) return AUTH_LDAP_TRUE;
    return a > b ? a : b;
}

static struct slice user_dn(const struct evaluation *e)
{
    const struct slice *dn = auth_ldap_get(e->variables, slice_str("user_dn"));
    CHECK(dn);
    return *dn;
}

static enum auth_ldap_verdict search_at(const struct evaluation *e, const char *pattern, struct auth_ldap_search search,
                                        struct buf *results)
{
    struct buf dn = {0};
    auth_ldap_fill(&dn, pattern, e->variables, AUTH_LDAP_DN);
    search.base = buf_slice(&dn);
    /* The empty DN names the server's root entry, which always exists. */
    enum auth_ldap_verdict verdict =
        dn.size ? e->directory->search(e->directory->self, &search, results, e->err) : AUTH_LDAP_UNDEFINED;
    buf_close(&dn);
    return verdict;
}

/* --- Entries and groups --- */

static const char *member_attribute(const struct erlang_term *query)
{
    return query->count > 2 ? query->items[2]->text : "member";
}

static enum auth_ldap_verdict has_entry(const struct evaluation *e, const char *pattern, const char *member)
{
    struct buf found = {0};
    enum auth_ldap_verdict verdict =
        search_at(e, pattern, (struct auth_ldap_search){.attribute = member, .value = user_dn(e)}, &found);
    if (verdict == AUTH_LDAP_TRUE) verdict = verdict_of(found.size > 0);
    buf_close(&found);
    return verdict;
}

static bool contains(const struct buf *list, struct slice item)
{
    for (struct reader r = reader_of(buf_slice(list)); reader_left(&r);)
        if (slice_equal(reader_counted(&r), item)) return true;
    return false;
}

/* Walks from the user up to the groups that contain it, breadth first. `seen` is the queue, and ends cycles. */
static enum auth_ldap_verdict walk_groups(const struct evaluation *e, struct auth_ldap_search search,
                                          struct slice target, struct buf *seen, struct buf *parents)
{
    size_t count = 0;
    buf_put_counted(seen, user_dn(e));
    for (size_t at = 0; at < seen->size;) {
        struct reader queue = reader_of(slice_of(seen->data + at, seen->size - at));
        search.value = reader_counted(&queue);
        at = seen->size - reader_left(&queue);
        buf_clear(parents);
        enum auth_ldap_verdict verdict = e->directory->search(e->directory->self, &search, parents, e->err);
        if (verdict != AUTH_LDAP_TRUE) return verdict;
        for (struct reader r = reader_of(buf_slice(parents)); reader_left(&r);) {
            struct slice group = reader_counted(&r);
            if (e->directory->same_dn(group, target)) return AUTH_LDAP_TRUE;
            if (contains(seen, group)) continue;
            if (++count > AUTH_LDAP_GROUPS_MAX) return fail(e, "the user is in too many nested groups");
            buf_put_counted(seen, group);
        }
    }
    return AUTH_LDAP_FALSE;
}

static enum auth_ldap_verdict in_group_nested(const struct evaluation *e, const struct erlang_term *query)
{
    if (!e->directory->group_base) return fail(e, "in_group_nested requires auth_ldap.group_lookup_base");
    bool subtree = query->count < 4 || erlang_is(query->items[3], "subtree");
    struct auth_ldap_search search = {.base = slice_str(e->directory->group_base),
                                      .scope = subtree ? AUTH_LDAP_SUBTREE : AUTH_LDAP_ONE_LEVEL,
                                      .attribute = member_attribute(query)};
    struct buf target = {0}, seen = {0}, parents = {0};
    auth_ldap_fill(&target, query->items[1]->text, e->variables, AUTH_LDAP_DN);
    enum auth_ldap_verdict verdict = walk_groups(e, search, buf_slice(&target), &seen, &parents);
    /* A misspelt group must not grant access under `not`. */
    enum auth_ldap_verdict exists = verdict == AUTH_LDAP_FALSE ? has_entry(e, query->items[1]->text, NULL) : verdict;
    if (exists > AUTH_LDAP_TRUE) verdict = exists;
    buf_close(&target);
    buf_close(&seen);
    buf_close(&parents);
    return verdict;
}

/* --- Comparisons --- */

/* A string has one value, and an attribute any number. */
static enum auth_ldap_verdict values_of(const struct evaluation *e, const struct erlang_term *term,
                                        enum auth_ldap_escape escape, struct buf *values)
{
    if (!term->text && erlang_is(term->items[0], "attribute"))
        return search_at(e, term->items[1]->text, (struct auth_ldap_search){.wanted = term->items[2]->text}, values);
    struct buf text = {0};
    auth_ldap_fill(&text, term->text ? term->text : term->items[1]->text, e->variables, escape);
    buf_put_counted(values, buf_slice(&text));
    buf_close(&text);
    return AUTH_LDAP_TRUE;
}

/* pattern_matches() takes an exceeded limit for "no match", which `not` would turn into access. */
static enum auth_ldap_verdict matches(const struct evaluation *e, struct slice text, struct slice expression)
{
    int code;
    PCRE2_SIZE offset;
    pcre2_code *compiled = pcre2_compile(expression.data, expression.size, 0, &code, &offset, NULL);
    if (!compiled) return fail(e, "a regular expression is invalid");
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    CHECK(data && context);
    pcre2_set_match_limit(context, PATTERN_STEPS_MAX);
    code = pcre2_match(compiled, text.data, text.size, 0, 0, data, context);
    pcre2_match_context_free(context);
    pcre2_match_data_free(data);
    pcre2_code_free(compiled);
    if (code < 0 && code != PCRE2_ERROR_NOMATCH) return fail(e, "a regular expression takes too many steps");
    return verdict_of(code >= 0);
}

static enum auth_ldap_verdict any_pair(const struct evaluation *e, struct slice left, struct slice right, bool match)
{
    enum auth_ldap_verdict verdict = AUTH_LDAP_FALSE;
    for (struct reader l = reader_of(left); reader_left(&l);) {
        struct slice a = reader_counted(&l);
        for (struct reader r = reader_of(right); reader_left(&r) && verdict != AUTH_LDAP_TRUE;) {
            struct slice b = reader_counted(&r);
            verdict = either(verdict, match ? matches(e, a, b) : verdict_of(slice_equal(a, b)));
        }
    }
    return verdict;
}

static enum auth_ldap_verdict compare(const struct evaluation *e, const struct erlang_term *query, bool match)
{
    struct buf left = {0}, right = {0};
    enum auth_ldap_verdict verdict = values_of(e, query->items[1], AUTH_LDAP_PLAIN, &left);
    if (verdict == AUTH_LDAP_TRUE)
        verdict = values_of(e, query->items[2], match ? AUTH_LDAP_REGEX : AUTH_LDAP_PLAIN, &right);
    if (verdict == AUTH_LDAP_TRUE) verdict = any_pair(e, buf_slice(&left), buf_slice(&right), match);
    buf_close(&left);
    buf_close(&right);
    return verdict;
}

/* --- Logic --- */

static enum auth_ldap_verdict choose(const struct evaluation *e, const struct erlang_term *clauses)
{
    for (size_t i = 0; i < clauses->count; i++) {
        struct erlang_term *const *clause = clauses->items[i]->items;
        const struct slice *value = auth_ldap_get(e->variables, slice_str(clause[0]->text));
        if (!value) return fail(e, "`for` names a variable that this query does not have");
        if (slice_is(*value, clause[1]->text)) return evaluate(e, clause[2]);
    }
    return AUTH_LDAP_UNDEFINED;
}

static enum auth_ldap_verdict all_of(const struct evaluation *e, const struct erlang_term *queries)
{
    enum auth_ldap_verdict verdict = AUTH_LDAP_TRUE;
    for (size_t i = 0; i < queries->count && verdict == AUTH_LDAP_TRUE; i++) verdict = evaluate(e, queries->items[i]);
    return verdict;
}

static enum auth_ldap_verdict any_of(const struct evaluation *e, const struct erlang_term *queries)
{
    enum auth_ldap_verdict verdict = AUTH_LDAP_FALSE;
    for (size_t i = 0; i < queries->count && verdict != AUTH_LDAP_TRUE; i++)
        verdict = either(verdict, evaluate(e, queries->items[i]));
    return verdict;
}

static enum auth_ldap_verdict evaluate(const struct evaluation *e, const struct erlang_term *query)
{
    const struct erlang_term *form = query->items[0], *first = query->items[1];
    if (erlang_is(form, "constant")) return verdict_of(erlang_is(first, "true"));
    if (erlang_is(form, "exists")) return has_entry(e, first->text, NULL);
    if (erlang_is(form, "in_group")) return has_entry(e, first->text, member_attribute(query));
    if (erlang_is(form, "in_group_nested")) return in_group_nested(e, query);
    if (erlang_is(form, "for")) return choose(e, first);
    if (erlang_is(form, "and")) return all_of(e, first);
    if (erlang_is(form, "or")) return any_of(e, first);
    if (!erlang_is(form, "not")) return compare(e, query, erlang_is(form, "match"));
    enum auth_ldap_verdict verdict = evaluate(e, first);
    return verdict > AUTH_LDAP_TRUE ? verdict : verdict_of(verdict == AUTH_LDAP_FALSE);
}

enum auth_ldap_verdict auth_ldap_evaluate(const struct erlang_term *query, const struct auth_ldap_variables *variables,
                                          const struct auth_ldap_directory *directory, struct err *err)
{
    return evaluate(&(struct evaluation){variables, directory, err}, query);
}
