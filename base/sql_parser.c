/* Parses a SQL condition by recursive descent:
 *
 *     condition   = conjunction {OR conjunction}
 *     conjunction = negation {AND negation}
 *     negation    = NOT negation | predicate
 *     predicate   = sum [comparison sum | [NOT] LIKE string [ESCAPE string] | [NOT] IN (sum {, sum}) | IS [NOT] NULL]
 *                 | sum [NOT] BETWEEN sum AND sum (only in JMS)
 *     sum         = product {(+ | -) product}
 *     product     = factor {(* | / | %) factor}
 *     factor      = [+ | -] (constant | field | UTC() | (condition))
 *
 * After a mistake, the parser sees only SQL_END, so every function returns soon. */
#include "base/mem.h"
#include "base/sql_internal.h"
#include "base/utf8.h"

struct parser {
    struct sql_token *at, *end;
    unsigned depth;
    const char *mistake; /* The first one. */
    uint32_t mistake_offset;
};

typedef const struct sql_token *(*parse_function)(struct parser *p);

static const struct sql_token *parse_condition(struct parser *p);

static void fail(struct parser *p, const char *mistake)
{
    if (p->mistake) return;
    p->mistake = mistake;
    p->mistake_offset = p->at->offset;
    p->at = p->end;
}

static struct sql_token *take_between(struct parser *p, enum sql_kind first, enum sql_kind last)
{
    return p->at->kind >= first && p->at->kind <= last ? p->at++ : NULL;
}

static struct sql_token *take(struct parser *p, enum sql_kind kind)
{
    return take_between(p, kind, kind);
}

static void expect(struct parser *p, enum sql_kind kind, const char *mistake)
{
    if (!take(p, kind)) fail(p, mistake);
}

static struct slice expect_string(struct parser *p)
{
    if (p->at->is_string) return p->at++->value.bytes;
    fail(p, "expected a string");
    return slice_str("");
}

static const struct sql_token *parse_nested(struct parser *p, parse_function parse)
{
    if (++p->depth > SQL_DEPTH_MAX) fail(p, "the condition is nested too deeply");
    const struct sql_token *tree = parse(p);
    p->depth--;
    return tree;
}

static const struct sql_token *parse_chain(struct parser *p, enum sql_kind first, enum sql_kind last,
                                           parse_function parse)
{
    const struct sql_token *tree = parse(p);
    for (struct sql_token *infix; (infix = take_between(p, first, last)); tree = infix) {
        infix->left = tree;
        infix->right = parse(p);
    }
    return tree;
}

static const struct sql_token *parse_factor(struct parser *p)
{
    struct sql_token *sign = take_between(p, SQL_PLUS, SQL_MINUS);
    const struct sql_token *tree = take_between(p, SQL_CONSTANT, SQL_UTC);
    if (tree && tree->kind == SQL_UTC) {
        expect(p, SQL_OPEN, "expected ( after UTC");
        expect(p, SQL_CLOSE, "expected ), because UTC has no arguments");
    } else if (!tree && take(p, SQL_OPEN)) {
        tree = parse_nested(p, parse_condition);
        expect(p, SQL_CLOSE, "expected )");
    } else if (!tree) {
        fail(p, "expected a constant, a field or (");
    }
    if (!sign) return tree;
    sign->right = tree;
    return sign;
}

static const struct sql_token *parse_product(struct parser *p)
{
    return parse_chain(p, SQL_TIMES, SQL_REMAINDER, parse_factor);
}

static const struct sql_token *parse_sum(struct parser *p)
{
    return parse_chain(p, SQL_PLUS, SQL_MINUS, parse_product);
}

static size_t count_characters(struct slice text)
{
    size_t count = 0;
    for (size_t i = 0; i < text.size; i++) count += (text.data[i] & 0xc0) != 0x80;
    return count;
}

static void parse_pattern(struct parser *p, struct sql_token *like)
{
    struct slice pattern = expect_string(p), escape = {0};
    if (take(p, SQL_ESCAPE)) {
        escape = expect_string(p);
        if (count_characters(escape) != 1) fail(p, "ESCAPE needs exactly one character");
    }
    like->pattern = like_create(pattern, escape);
    if (pattern.size > LIKE_PATTERN_MAX) fail(p, "the pattern is too long");
    if (!like->pattern) fail(p, "the pattern ends with its escape character");
}

/* The opening parenthesis and the commas serve as the list's nodes. */
static const struct sql_token *parse_list(struct parser *p)
{
    struct sql_token *first = take(p, SQL_OPEN);
    if (!first) fail(p, "expected ( after IN");
    for (struct sql_token *item = first, *next; item; item = next) {
        item->right = parse_sum(p);
        item->next_item = next = take(p, SQL_COMMA);
    }
    expect(p, SQL_CLOSE, "expected a comma or )");
    return first;
}

static const struct sql_token *parse_bound(struct parser *p)
{
    if (p->at->is_string) fail(p, "BETWEEN needs numbers");
    return parse_sum(p);
}

static const struct sql_token *parse_bounds(struct parser *p)
{
    const struct sql_token *low = parse_bound(p);
    struct sql_token *bounds = take(p, SQL_AND);
    if (!bounds) {
        fail(p, "expected AND after BETWEEN");
        return NULL;
    }
    bounds->left = low;
    bounds->right = parse_bound(p);
    return bounds;
}

static const struct sql_token *parse_predicate(struct parser *p)
{
    const struct sql_token *subject = parse_sum(p);
    struct sql_token *negation = take(p, SQL_NOT), *test;
    if ((test = take(p, SQL_LIKE))) {
        parse_pattern(p, test);
    } else if ((test = take(p, SQL_IN))) {
        test->right = parse_list(p);
    } else if ((test = take(p, SQL_BETWEEN))) {
        test->right = parse_bounds(p);
    } else if (!negation && (test = take(p, SQL_IS))) {
        negation = take(p, SQL_NOT);
        expect(p, SQL_NULL, "expected NULL after IS");
    } else if (!negation && (test = take_between(p, SQL_EQUAL, SQL_AT_LEAST))) {
        test->right = parse_sum(p);
    } else {
        if (negation) fail(p, "expected LIKE or IN after NOT");
        return subject;
    }
    test->left = subject;
    if (!negation) return test;
    negation->right = test;
    return negation;
}

static const struct sql_token *parse_negation(struct parser *p)
{
    struct sql_token *negation = take(p, SQL_NOT);
    if (!negation) return parse_predicate(p);
    negation->right = parse_nested(p, parse_negation);
    return negation;
}

static const struct sql_token *parse_conjunction(struct parser *p)
{
    return parse_chain(p, SQL_AND, SQL_AND, parse_negation);
}

static const struct sql_token *parse_condition(struct parser *p)
{
    return parse_chain(p, SQL_OR, SQL_OR, parse_conjunction);
}

/* Refuses an operand that can never be true or false, as in `color = 'red' OR 'blue'`. */
static void expect_boolean(struct parser *p, const struct sql_token *tree)
{
    if (p->mistake || !tree) return;
    bool is_arithmetic = tree->kind >= SQL_PLUS && tree->kind <= SQL_REMAINDER;
    bool is_value = tree->kind == SQL_PROPERTY || (tree->kind == SQL_CONSTANT && tree->value.kind != OPERAND_BOOLEAN);
    if (is_arithmetic || is_value) {
        p->mistake = "expected a condition, but found a value";
        p->mistake_offset = tree->offset;
    } else if (tree->kind >= SQL_OR && tree->kind <= SQL_NOT) {
        expect_boolean(p, tree->left);
        expect_boolean(p, tree->right);
    }
}

static int parse(struct sql *sql, struct err *err)
{
    struct parser p = {.at = sql->tokens, .end = &sql->tokens[sql->token_count - 1]};
    sql->root = parse_condition(&p);
    if (p.at != p.end) fail(&p, "expected an operator or the end of the condition");
    if (sql->dialect.is_jms) expect_boolean(&p, sql->root);
    return p.mistake ? (int)err_set(err, ERR_INVALID, "at byte %u: %s", p.mistake_offset + 1, p.mistake) : 0;
}

struct sql *sql_parse(struct slice text, struct sql_dialect dialect, struct err *err)
{
    if (text.size > SQL_SIZE_MAX || !utf8_is_valid(text)) {
        err_set(err, ERR_INVALID, "it must be UTF-8 of at most %d bytes", SQL_SIZE_MAX);
        return NULL;
    }
    struct sql *sql = mem_zalloc(sizeof *sql);
    sql->dialect = dialect;
    sql->text = mem_zalloc(text.size + 1);
    if (text.size) memcpy(sql->text, text.data, text.size);
    if (!sql_tokenize(sql, text.size, err) && !parse(sql, err)) return sql;
    sql_destroy(sql);
    return NULL;
}

void sql_destroy(struct sql *sql)
{
    for (size_t i = 0; i < sql->token_count; i++) mem_free(sql->tokens[i].pattern);
    mem_free(sql->tokens);
    mem_free(sql->text);
    mem_free(sql);
}
