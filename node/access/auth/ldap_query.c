/* Evaluates LDAP queries whose form ldap_parse.c has checked.
 *
 * A directory replies to a search for something hidden or misspelt as it does when nothing matches. That is harmless
 * where it denies access. Under `not` it would grant access, so there a query is false only if that has been proved. */
#include "node/access/auth/ldap_query.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <strings.h>

#include "base/reader.h"
#include "router/pattern.h"

struct evaluation {
    const struct auth_ldap_variables *variables;
    const struct auth_ldap_directory *directory;
    struct err *err;
    bool needs_proof; /* The query is inside a `not`. */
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

/* The reason reaches the log if a `not` turns the verdict into an error. */
static enum auth_ldap_verdict undefined(const struct evaluation *e, const char *reason, struct slice subject)
{
    if (e->needs_proof)
        err_set(e->err, ERR_INVALID, "a query under 'not' cannot be decided: %s: %.*s", reason, (int)subject.size,
                subject.size ? (const char *)subject.data : "");
    return AUTH_LDAP_UNDEFINED;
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
    return dn->size ? *dn : slice_str(""); /* A value without data would match every member. */
}

/* If no lookup has found the user's entry, user_dn may be only a name to bind with, which proves nothing. */
static enum auth_ldap_verdict false_if_identified(const struct evaluation *e)
{
    struct slice dn = user_dn(e);
    if (memchr(dn.data, '=', dn.size)) return AUTH_LDAP_FALSE;
    return undefined(e, "auth_ldap.dn_lookup_attribute is not set, or does not find the user", dn);
}

static bool holds_dns(const char *attribute)
{
    return attribute && (strcasecmp(attribute, "member") == 0 || strcasecmp(attribute, "uniqueMember") == 0);
}

static enum auth_ldap_verdict fill(const struct evaluation *e, struct buf *out, const char *pattern,
                                   enum auth_ldap_escape escape)
{
    if (auth_ldap_fill(out, pattern, e->variables, escape) || !e->needs_proof) return AUTH_LDAP_TRUE;
    return undefined(e, "a variable is not set", slice_str(pattern));
}

/* Searches one entry, and returns whether that has added to `results`. */
static enum auth_ldap_verdict finds(const struct evaluation *e, struct auth_ldap_search search, struct buf *results)
{
    size_t size = results->size;
    /* The empty DN names the server's root entry, which always exists. */
    enum auth_ldap_verdict verdict =
        search.base.size ? e->directory->search(e->directory->self, &search, results, e->err) : AUTH_LDAP_UNDEFINED;
    if (verdict == AUTH_LDAP_UNDEFINED) return undefined(e, "an entry is missing or hidden", search.base);
    return verdict == AUTH_LDAP_TRUE ? verdict_of(results->size > size) : verdict;
}

/* The same with a proof. A filter that the server cannot decide does not match when negated either (RFC 4511, 4.5.1.7). */
static enum auth_ldap_verdict examine(const struct evaluation *e, struct auth_ldap_search search, struct buf *results)
{
    enum auth_ldap_verdict verdict = finds(e, search, results);
    if (verdict != AUTH_LDAP_FALSE || !e->needs_proof) return verdict;
    if (holds_dns(search.attribute) && false_if_identified(e) != AUTH_LDAP_FALSE) return AUTH_LDAP_UNDEFINED;
    struct buf found = {0};
    if (search.wanted) search = (struct auth_ldap_search){.base = search.base, .attribute = search.wanted};
    search.negated = true;
    if (search.attribute) verdict = finds(e, search, &found);
    buf_close(&found);
    if (verdict == AUTH_LDAP_FALSE) return undefined(e, "an attribute is unknown or hidden", search.base);
    return verdict == AUTH_LDAP_TRUE ? AUTH_LDAP_FALSE : verdict;
}

static enum auth_ldap_verdict search_at(const struct evaluation *e, const char *pattern, struct auth_ldap_search search,
                                        struct buf *results)
{
    struct buf dn = {0};
    enum auth_ldap_verdict verdict = fill(e, &dn, pattern, AUTH_LDAP_DN);
    search.base = buf_slice(&dn);
    if (verdict == AUTH_LDAP_TRUE) verdict = examine(e, search, results);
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
    buf_close(&found);
    return verdict;
}

static bool contains(const struct buf *list, struct slice item)
{
    for (struct reader r = reader_of(buf_slice(list)); reader_left(&r);)
        if (slice_equal(reader_counted(&r), item)) return true;
    return false;
}

/* Returns the item of `list` at the offset *at, and moves that on. The list may grow between calls. */
static struct slice take_next(const struct buf *list, size_t *at)
{
    struct reader r = reader_of(slice_of(list->data + *at, list->size - *at));
    struct slice item = reader_counted(&r);
    *at = list->size - reader_left(&r);
    return item;
}

/* Walks from the user up to the groups that contain it, breadth first. `seen` is the queue, and ends cycles. */
static enum auth_ldap_verdict walk_groups(const struct evaluation *e, struct auth_ldap_search search,
                                          struct slice target, struct buf *seen, struct buf *parents)
{
    size_t count = 0;
    buf_put_counted(seen, user_dn(e));
    for (size_t at = 0; at < seen->size;) {
        search.value = take_next(seen, &at);
        buf_clear(parents);
        enum auth_ldap_verdict verdict = e->directory->search(e->directory->self, &search, parents, e->err);
        if (verdict == AUTH_LDAP_UNDEFINED) return fail(e, "auth_ldap.group_lookup_base does not exist or is hidden");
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

static struct slice parent_of(struct slice dn)
{
    for (size_t at = 0; at < dn.size; at += dn.data[at] == '\\' ? 2 : 1)
        if (dn.data[at] == ',') return slice_of(dn.data + at + 1, dn.size - at - 1);
    return slice_str("");
}

static bool is_beside_user(const struct evaluation *e, struct slice dn)
{
    return e->directory->same_dn(parent_of(dn), parent_of(user_dn(e)));
}

static enum auth_ldap_verdict has_groups(const struct evaluation *e, struct slice base, enum auth_ldap_scope scope)
{
    static const char filter[] = "(|(objectClass=group)(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)"
                                 "(objectClass=groupOfMembers)(objectClass=groupOfEntries)(objectClass=posixGroup))";
    struct buf found = {0};
    enum auth_ldap_verdict verdict =
        finds(e, (struct auth_ldap_search){.base = base, .scope = scope, .filter = filter}, &found);
    buf_close(&found);
    return verdict;
}

/* Walks from the group down to its members, which also meets groups that are hidden or outside the search base. An entry
 * in the users' container counts only if it shows itself to be a group: users get deleted, and are often hidden from each
 * other. They are also many, so one search first tells whether the container has any group. */
static enum auth_ldap_verdict walk_members(const struct evaluation *e, const char *attribute, struct slice target,
                                           struct buf *seen, struct buf *members)
{
    bool skips_users = !is_beside_user(e, target);
    bool is_mixed = skips_users && has_groups(e, parent_of(user_dn(e)), AUTH_LDAP_ONE_LEVEL) != AUTH_LDAP_FALSE;
    enum auth_ldap_verdict result = AUTH_LDAP_FALSE;
    size_t count = 0;
    buf_clear(seen);
    buf_put_counted(seen, target);
    for (size_t at = 0; at < seen->size && result == AUTH_LDAP_FALSE;) {
        struct slice group = take_next(seen, &at);
        buf_clear(members);
        result = examine(e, (struct auth_ldap_search){.base = group, .wanted = attribute}, members);
        if (result != AUTH_LDAP_TRUE) continue;
        result =
            examine(e, (struct auth_ldap_search){.base = group, .attribute = attribute, .value = user_dn(e)}, members);
        for (struct reader r = reader_of(buf_slice(members)); result == AUTH_LDAP_FALSE && reader_left(&r);) {
            struct slice member = reader_counted(&r);
            if (!member.size || contains(seen, member)) continue;
            if (skips_users && is_beside_user(e, member)) {
                enum auth_ldap_verdict is_group = is_mixed ? has_groups(e, member, AUTH_LDAP_BASE) : AUTH_LDAP_FALSE;
                if (is_group == AUTH_LDAP_ERROR) return is_group;
                if (is_group != AUTH_LDAP_TRUE) continue;
            }
            if (++count > AUTH_LDAP_GROUPS_MAX) return fail(e, "a group under 'not' has too many nested members");
            buf_put_counted(seen, member);
        }
    }
    return result;
}

/* Writes the DN as the server spells it, because only the server knows which spellings are equal. */
static enum auth_ldap_verdict find_group(const struct evaluation *e, const char *pattern, struct buf *dn)
{
    struct buf found = {0};
    size_t at = 0;
    enum auth_ldap_verdict verdict = search_at(e, pattern, (struct auth_ldap_search){0}, &found);
    if (verdict == AUTH_LDAP_TRUE) buf_set(dn, take_next(&found, &at));
    buf_close(&found);
    return verdict == AUTH_LDAP_FALSE ? fill(e, dn, pattern, AUTH_LDAP_DN) : verdict;
}

static enum auth_ldap_verdict in_group_nested(const struct evaluation *e, const struct erlang_term *query)
{
    if (!e->directory->group_base) return fail(e, "in_group_nested requires auth_ldap.group_lookup_base");
    bool subtree = query->count < 4 || erlang_is(query->items[3], "subtree");
    struct auth_ldap_search search = {.base = slice_str(e->directory->group_base),
                                      .scope = subtree ? AUTH_LDAP_SUBTREE : AUTH_LDAP_ONE_LEVEL,
                                      .attribute = member_attribute(query)};
    struct buf target = {0}, seen = {0}, parents = {0};
    enum auth_ldap_verdict verdict = find_group(e, query->items[1]->text, &target);
    if (verdict == AUTH_LDAP_TRUE) verdict = walk_groups(e, search, buf_slice(&target), &seen, &parents);
    if (verdict == AUTH_LDAP_FALSE && e->needs_proof)
        verdict = walk_members(e, search.attribute, buf_slice(&target), &seen, &parents);
    buf_close(&target);
    buf_close(&seen);
    buf_close(&parents);
    return verdict;
}

/* --- Comparisons --- */

/* Returns NULL for an attribute. */
static const char *string_of(const struct erlang_term *term)
{
    if (term->text) return term->text;
    return erlang_is(term->items[0], "attribute") ? NULL : term->items[1]->text;
}

/* A string has one value, and an attribute any number. Returns AUTH_LDAP_FALSE if there is none. */
static enum auth_ldap_verdict values_of(const struct evaluation *e, const struct erlang_term *term,
                                        enum auth_ldap_escape escape, struct buf *values)
{
    if (!string_of(term))
        return search_at(e, term->items[1]->text, (struct auth_ldap_search){.wanted = term->items[2]->text}, values);
    struct buf text = {0};
    enum auth_ldap_verdict verdict = fill(e, &text, string_of(term), escape);
    buf_put_counted(values, buf_slice(&text));
    buf_close(&text);
    return verdict;
}

static bool is_user_variable(const struct erlang_term *term)
{
    static const char *const names[] = {"${username}", "${user_dn}", "${ad_user}", "${ad_domain}",
                                        "${variable_map.username}"};
    const char *text = string_of(term);
    for (size_t i = 0; text && i < sizeof names / sizeof names[0]; i++)
        if (strcmp(text, names[i]) == 0) return true;
    return false;
}

static bool equals(struct slice a, struct slice b, bool any_case)
{
    if (!any_case || !a.size || a.size != b.size) return slice_equal(a, b);
    return strncasecmp((const char *)a.data, (const char *)b.data, a.size) == 0;
}

/* pattern_matches() takes an exceeded limit for "no match", which `not` would turn into access. */
static enum auth_ldap_verdict matches(const struct evaluation *e, struct slice text, struct slice expression,
                                      bool any_case)
{
    int code;
    PCRE2_SIZE offset;
    pcre2_code *compiled =
        pcre2_compile(expression.data, expression.size, any_case ? PCRE2_CASELESS : 0, &code, &offset, NULL);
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

static enum auth_ldap_verdict any_pair(const struct evaluation *e, struct slice left, struct slice right, bool match,
                                       bool any_case)
{
    enum auth_ldap_verdict verdict = AUTH_LDAP_FALSE;
    for (struct reader l = reader_of(left); reader_left(&l);) {
        struct slice a = reader_counted(&l);
        for (struct reader r = reader_of(right); reader_left(&r) && verdict != AUTH_LDAP_TRUE;) {
            struct slice b = reader_counted(&r);
            verdict = either(verdict, match ? matches(e, a, b, any_case) : verdict_of(equals(a, b, any_case)));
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
    if (verdict == AUTH_LDAP_TRUE) verdict = any_pair(e, buf_slice(&left), buf_slice(&right), match, false);
    bool excludes_user = e->needs_proof && (is_user_variable(query->items[1]) || is_user_variable(query->items[2]));
    if (verdict == AUTH_LDAP_FALSE && excludes_user && e->directory->allows_aliases) verdict = false_if_identified(e);
    /* Whoever excludes "eve" also means the user whom the directory calls "Eve". */
    if (verdict == AUTH_LDAP_FALSE && excludes_user &&
        any_pair(e, buf_slice(&left), buf_slice(&right), match, true) != AUTH_LDAP_FALSE)
        verdict = undefined(e, "it has this user's name in another case", user_dn(e));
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
    return undefined(e, "no clause applies", slice_str("for"));
}

/* One query that denies access is enough, even after another one has failed. */
static enum auth_ldap_verdict all_of(const struct evaluation *e, const struct erlang_term *queries)
{
    enum auth_ldap_verdict verdict = AUTH_LDAP_TRUE;
    for (size_t i = 0; i < queries->count; i++) {
        enum auth_ldap_verdict next = evaluate(e, queries->items[i]);
        if (next == AUTH_LDAP_ERROR) verdict = next;
        else if (next != AUTH_LDAP_TRUE) return verdict == AUTH_LDAP_TRUE ? next : AUTH_LDAP_UNDEFINED;
    }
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
    enum auth_ldap_verdict verdict = evaluate(&(struct evaluation){e->variables, e->directory, e->err, true}, first);
    return verdict > AUTH_LDAP_TRUE ? AUTH_LDAP_ERROR : verdict_of(verdict == AUTH_LDAP_FALSE);
}

enum auth_ldap_verdict auth_ldap_evaluate(const struct erlang_term *query, const struct auth_ldap_variables *variables,
                                          const struct auth_ldap_directory *directory, struct err *err)
{
    return evaluate(&(struct evaluation){variables, directory, err, false}, query);
}
