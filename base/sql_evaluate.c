/* Evaluates a SQL condition. A null operand is SQL's "unknown". The number of tokens bounds the recursion. */
#include "base/sql_internal.h"
#include "base/sql_progress.h"

enum { TOKEN_STEPS = 4, LOOKUP_STEPS = 32, COMPARED_BYTES_PER_STEP = 32 };

/* One call of sql_continue(). */
struct continuation {
    struct sql_progress *progress;
    unsigned likes_seen;
    int64_t budget, spent; /* in steps */
};

struct context {
    sql_lookup *lookup;
    const void *message;
    bool is_jms;
    int64_t *steps_left;
    struct continuation *continuation; /* It may be NULL. */
};

static const struct operand unknown = {.kind = OPERAND_NULL};

static inline struct operand evaluate(const struct sql_token *tree, const struct context *c);

static struct operand boolean(bool value)
{
    return (struct operand){.kind = OPERAND_BOOLEAN, .boolean = value};
}

static struct operand integer(operand_integer value)
{
    return (struct operand){.kind = OPERAND_INTEGER, .integer = value};
}

static struct operand real(double value)
{
    return (struct operand){.kind = OPERAND_REAL, .real = value};
}

static bool is(struct operand operand, bool value)
{
    return operand.kind == OPERAND_BOOLEAN && operand.boolean == value;
}

static bool spend(const struct context *c, uint64_t steps)
{
    *c->steps_left -= (int64_t)steps;
    return *c->steps_left >= 0;
}

/* Evaluates the operand that `left` is compared with, and pays for the comparison. */
static struct operand evaluate_right(struct operand left, const struct sql_token *tree, const struct context *c)
{
    struct operand right = evaluate(tree->right, c);
    if (left.kind == OPERAND_BYTES && right.kind == OPERAND_BYTES)
        spend(c, (left.bytes.size < right.bytes.size ? left.bytes.size : right.bytes.size) / COMPARED_BYTES_PER_STEP);
    return right;
}

/* One operand with the value `decisive` decides an AND (false) or an OR (true), even if the other is unknown. */
static struct operand combine(const struct sql_token *tree, bool decisive, const struct context *c)
{
    struct operand left = evaluate(tree->left, c);
    if (is(left, decisive)) return left;
    struct operand right = evaluate(tree->right, c);
    return is(right, decisive) || (is(left, !decisive) && is(right, !decisive)) ? right : unknown;
}

static struct operand compare(enum sql_kind how, struct operand a, struct operand b, bool is_jms)
{
    if (a.kind == OPERAND_NULL || b.kind == OPERAND_NULL) return unknown;
    if (is_jms && a.kind != b.kind && !(operand_is_number(a) && operand_is_number(b))) return boolean(false);
    if (how == SQL_EQUAL || how == SQL_UNEQUAL) return boolean(operand_equal(a, b) == (how == SQL_EQUAL));
    enum operand_order order = operand_compare(a, b);
    if (order == OPERAND_EQUAL) return boolean(how == SQL_AT_MOST || how == SQL_AT_LEAST);
    return boolean(order == (how == SQL_LESS || how == SQL_AT_MOST ? OPERAND_LESS : OPERAND_GREATER));
}

/* Integers with a magnitude of up to 2^64 stay exact. Beyond that, the result is a floating-point number. */
static struct operand calculate(enum sql_kind how, struct operand a, struct operand b, bool is_jms)
{
    static const double exact_max = 0x1p64;
    if (!operand_is_number(a) || !operand_is_number(b)) return unknown;
    bool integers = a.kind == OPERAND_INTEGER && b.kind == OPERAND_INTEGER;
    double x = operand_real(a), y = operand_real(b);
    if (how == SQL_DIVIDED && is_jms && integers) return b.integer ? integer(a.integer / b.integer) : unknown;
    if (how == SQL_DIVIDED) return y != 0 ? real(x / y) : unknown;
    if (how == SQL_REMAINDER) return integers && b.integer ? integer(a.integer % b.integer) : unknown;
    if (how == SQL_MINUS) y = -y;
    double estimate = how == SQL_TIMES ? x * y : x + y;
    if (!integers || estimate > exact_max || estimate < -exact_max) return real(estimate);
    if (how == SQL_TIMES) return integer(a.integer * b.integer);
    return integer(how == SQL_MINUS ? a.integer - b.integer : a.integer + b.integer);
}

static struct operand is_between(struct operand subject, const struct sql_token *bounds, const struct context *c)
{
    if (!operand_is_number(subject)) return unknown; /* NOT BETWEEN does not match it either. */
    struct operand low = compare(SQL_AT_LEAST, subject, evaluate(bounds->left, c), c->is_jms);
    struct operand high = compare(SQL_AT_MOST, subject, evaluate(bounds->right, c), c->is_jms);
    return is(low, true) || is(high, false) ? high : low;
}

static struct operand is_in(struct operand subject, const struct sql_token *item, const struct context *c)
{
    if (subject.kind == OPERAND_NULL) return unknown;
    for (; item; item = item->next_item)
        if (operand_equal(subject, evaluate_right(subject, item, c))) return boolean(true);
    return boolean(false);
}

static struct operand continue_like(const struct like *pattern, struct slice text, const struct context *c)
{
    struct continuation *call = c->continuation;
    struct sql_progress *progress = call->progress;
    unsigned index = call->likes_seen++;
    if (index >= progress->like_count) {
        if (call->spent && call->spent >= call->budget) {
            *c->steps_left = -1;
            return unknown;
        }
        spend(c, like_count_steps(pattern, text.size));
        call->spent = INT64_MAX - *c->steps_left;
        progress->likes[index / 8] |= (uint8_t)(like_matches(pattern, text) << index % 8);
        progress->like_count++;
    }
    return boolean(progress->likes[index / 8] >> index % 8 & 1);
}

static struct operand apply_operator(const struct sql_token *tree, const struct context *c)
{
    enum sql_kind kind = (enum sql_kind)tree->kind;
    struct operand found;
    switch (kind) {
    case SQL_BETWEEN:
        return is_between(evaluate(tree->left, c), tree->right, c);
    case SQL_OR:
    case SQL_AND:
        return combine(tree, kind == SQL_OR, c);
    case SQL_NOT:
        found = evaluate(tree->right, c);
        return found.kind == OPERAND_BOOLEAN ? boolean(!found.boolean) : unknown;
    case SQL_LIKE:
        found = evaluate(tree->left, c);
        if (found.kind == OPERAND_BYTES && c->continuation) return continue_like(tree->pattern, found.bytes, c);
        if (found.kind != OPERAND_BYTES || !spend(c, like_count_steps(tree->pattern, found.bytes.size))) return unknown;
        return boolean(like_matches(tree->pattern, found.bytes));
    case SQL_IN:
        return is_in(evaluate(tree->left, c), tree->right, c);
    case SQL_IS:
        return boolean(evaluate(tree->left, c).kind == OPERAND_NULL);
    default:
        found = tree->left ? evaluate(tree->left, c) : integer(0);
        return (kind <= SQL_AT_LEAST ? compare : calculate)(kind, found, evaluate_right(found, tree, c), c->is_jms);
    }
}

/* Most tokens are constants and names. They need no recursion, so they are handled apart from the operators. */
static inline struct operand evaluate(const struct sql_token *tree, const struct context *c)
{
    if (!spend(c, TOKEN_STEPS)) return unknown;
    switch (tree->kind) {
    case SQL_CONSTANT:
        return tree->value;
    case SQL_PRIORITY:
    case SQL_PROPERTY:
    case SQL_APPLICATION_PROPERTY:
    case SQL_UTC:
        spend(c, LOOKUP_STEPS);
        return c->lookup(c->message, (enum sql_field)(tree->kind - SQL_PRIORITY), &tree->value);
    default:
        return apply_operator(tree, c);
    }
}

bool sql_evaluate(const struct sql *sql, sql_lookup *lookup, const void *message)
{
    return sql_evaluate_within(sql, lookup, message, &(int64_t){INT64_MAX});
}

bool sql_evaluate_within(const struct sql *sql, sql_lookup *lookup, const void *message, int64_t *steps_left)
{
    return is(evaluate(sql->root, &(struct context){lookup, message, sql->dialect.is_jms, steps_left}), true);
}

void sql_continue(const struct sql *sql, sql_lookup *lookup, const void *message, struct sql_progress *progress,
                  int64_t *steps_left)
{
    struct continuation call = {.progress = progress, .budget = *steps_left};
    int64_t steps = INT64_MAX;
    struct operand result = evaluate(sql->root, &(struct context){lookup, message, sql->dialect.is_jms, &steps, &call});
    progress->is_done = steps >= 0;
    progress->is_true = progress->is_done && is(result, true);
    *steps_left -= progress->is_done ? INT64_MAX - steps : call.spent;
}

unsigned sql_count_passes(const struct sql *sql)
{
    enum { PATTERN_BYTES_PER_PASS = 64 };
    unsigned passes = 0;
    for (const struct sql_token *t = sql->tokens; t->kind != SQL_END; t++) {
        passes += t->kind == SQL_PROPERTY || t->kind == SQL_APPLICATION_PROPERTY;
        if (t->kind == SQL_LIKE) passes += 1 + (unsigned)(t[1].value.bytes.size / PATTERN_BYTES_PER_PASS);
    }
    return passes;
}

bool sql_is_equality(const struct sql *sql, int property, struct slice *text)
{
    const struct sql_token *root = sql->root;
    if (root->kind != SQL_EQUAL || root->left->kind != SQL_PROPERTY || !root->right->is_string) return false;
    *text = root->right->value.bytes;
    return root->left->value.integer == property;
}

bool sql_is_application_equality(const struct sql *sql, struct slice *name, struct slice *text)
{
    const struct sql_token *root = sql->root;
    if (root->kind != SQL_EQUAL || root->left->kind != SQL_APPLICATION_PROPERTY || !root->right->is_string)
        return false;
    *name = root->left->value.bytes;
    *text = root->right->value.bytes;
    return true;
}

static bool is_property(const struct sql_token *token, int property)
{
    return token && token->kind == SQL_PROPERTY && token->value.integer == property;
}

static bool is_text(const struct sql_token *token, struct slice text, bool is_prefix)
{
    if (!token || !token->is_string) return false;
    struct slice string = token->value.bytes;
    if (is_prefix && string.size > text.size) string.size = text.size;
    return slice_equal(string, text);
}

bool sql_compares_with(const struct sql *sql, int property, struct slice text, bool is_prefix)
{
    for (const struct sql_token *t = sql->tokens; t->kind != SQL_END; t++) {
        bool is_equality = t->kind == SQL_EQUAL || t->kind == SQL_UNEQUAL;
        if (is_equality && is_property(t->right, property) && is_text(t->left, text, is_prefix)) return true;
        if (!is_property(t->left, property)) continue;
        if (is_equality && is_text(t->right, text, is_prefix)) return true;
        if (t->kind == SQL_LIKE && is_text(t + 1, text, is_prefix)) return true;
        for (const struct sql_token *item = t->kind == SQL_IN ? t->right : NULL; item; item = item->next_item)
            if (is_text(item->right, text, is_prefix)) return true;
    }
    return false;
}

bool sql_has_pattern(const struct sql *sql, int property, struct slice prefix)
{
    for (const struct sql_token *t = sql->tokens; t->kind != SQL_END; t++)
        if (t->kind == SQL_LIKE && is_property(t->left, property) && is_text(t + 1, prefix, true)) return true;
    return false;
}
