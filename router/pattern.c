#include "router/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "base/check.h"
#include "base/mem.h"

struct pattern {
    pcre2_code *code;
    pcre2_match_data *found;
    pcre2_match_context *limits;
};

static struct pattern *compile(struct slice expression, uint32_t options, struct err *err)
{
    int code;
    PCRE2_SIZE offset;
    const uint8_t *text = expression.size ? expression.data : (const uint8_t *)"";
    pcre2_code *compiled = pcre2_compile(text, expression.size, options, &code, &offset, NULL);
    if (!compiled) {
        PCRE2_UCHAR why[128];
        pcre2_get_error_message(code, why, sizeof why);
        err_set(err, ERR_INVALID, "{\"%s\",%zu}", (const char *)why, (size_t)offset);
        return NULL;
    }
    struct pattern *p = mem_zalloc(sizeof *p);
    p->code = compiled;
    p->found = pcre2_match_data_create(1, NULL);
    p->limits = pcre2_match_context_create(NULL);
    CHECK(p->found && p->limits);
    pcre2_set_match_limit(p->limits, PATTERN_STEPS_MAX);
    pcre2_set_heap_limit(p->limits, PATTERN_MEMORY_MAX_KIB);
    return p;
}

struct pattern *pattern_create(struct slice expression, struct err *err)
{
    struct pattern *p = compile(expression, 0, err);
    if (p) pcre2_jit_compile(p->code, PCRE2_JIT_COMPLETE); /* where that is not to be had, it is interpreted */
    return p;
}

/* Each step copies the positions of all groups that capture, and only those with a name still do. */
struct pattern *pattern_create_whole(struct slice expression)
{
    struct pattern *p = compile(expression, PCRE2_ANCHORED | PCRE2_ENDANCHORED | PCRE2_UTF | PCRE2_NO_AUTO_CAPTURE, NULL);
    uint32_t groups = 0;
    if (p) pcre2_pattern_info(p->code, PCRE2_INFO_CAPTURECOUNT, &groups);
    if (groups <= PATTERN_NAMED_GROUPS_MAX) return p;
    pattern_destroy(p);
    return NULL;
}

void pattern_destroy(struct pattern *p)
{
    if (!p) return;
    pcre2_match_data_free(p->found);
    pcre2_match_context_free(p->limits);
    pcre2_code_free(p->code);
    mem_free(p);
}

bool pattern_matches(const struct pattern *p, struct slice text)
{
    const uint8_t *subject = text.size ? text.data : (const uint8_t *)"";
    return pcre2_match(p->code, subject, text.size, 0, 0, p->found, p->limits) >= 0;
}

bool pattern_may_match(const struct pattern *p, struct slice text)
{
    enum { FEW_STEPS = 200 };
    const uint8_t *subject = text.size ? text.data : (const uint8_t *)"";
    pcre2_set_match_limit(p->limits, FEW_STEPS);
    int result = pcre2_match(p->code, subject, text.size, 0, 0, p->found, p->limits);
    pcre2_set_match_limit(p->limits, PATTERN_STEPS_MAX);
    return result != PCRE2_ERROR_NOMATCH;
}

bool pattern_matches_once(struct slice expression, struct slice text)
{
    struct pattern *p = compile(expression, 0, NULL);
    bool matches = p && pattern_matches(p, text);
    pattern_destroy(p);
    return matches;
}
