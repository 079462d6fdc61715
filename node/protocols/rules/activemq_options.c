#include "node/protocols/rules/activemq_options.h"

#include "base/split.h"

enum option_kind {
    OPTION_EXCLUSIVE,
    OPTION_PRIORITY,
    OPTION_PREFETCH,
    OPTION_TUNING,       /* It only changes how ActiveMQ buffers messages. */
    OPTION_REFUSED_FLAG, /* Only its default, false, is supported. */
    OPTION_REFUSED,
    OPTION_UNKNOWN,
};

static const struct {
    const char *name;
    enum option_kind kind;
} known[] = {
    {"exclusive", OPTION_EXCLUSIVE},
    {"priority", OPTION_PRIORITY},
    {"prefetchSize", OPTION_PREFETCH},
    {"dispatchAsync", OPTION_TUNING},
    {"maximumPendingMessageLimit", OPTION_TUNING},
    {"optimizedAcknowledge", OPTION_TUNING},
    {"browser", OPTION_REFUSED_FLAG},
    {"noLocal", OPTION_REFUSED_FLAG},
    {"retroactive", OPTION_REFUSED_FLAG},
    {"selector", OPTION_REFUSED},
};

static enum option_kind kind_of(struct slice name)
{
    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (slice_is(name, known[i].name)) return known[i].kind;
    return OPTION_UNKNOWN;
}

/* Returns what is wrong with the option, or NULL. */
static const char *read_option(enum option_kind kind, struct slice value, struct activemq_options *options)
{
    bool is_negative = split_prefix(&value, "-");
    int64_t number = split_number(value, INT32_MAX);
    bool is_true = split_is_word(value, "true");
    switch (kind) {
    case OPTION_EXCLUSIVE:
        options->is_exclusive = is_true;
        return !is_negative && (is_true || split_is_word(value, "false")) ? NULL : "must be true or false";
    case OPTION_PRIORITY:
        if (number < 0 || number > INT8_MAX + is_negative) return "must be an integer from -128 to 127";
        options->priority = (int8_t)(is_negative ? -number : number);
        return NULL;
    case OPTION_PREFETCH:
        if (number < 0 || is_negative) return "must be a number of messages";
        options->prefetch = number <= UINT16_MAX ? (uint16_t)number : 0; /* Programs say "no limit" with a huge one. */
        return NULL;
    case OPTION_TUNING:
        return NULL;
    case OPTION_REFUSED_FLAG:
        return is_true ? "is not supported; subscribe without it" : NULL;
    case OPTION_REFUSED:
        return value.size ? "is not supported; give the selector to the consumer instead" : NULL;
    default:
        return "is not a known option";
    }
}

static enum rule_result judge(struct slice name, const char *reason, struct refusal *refusal)
{
    return reason ? rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "'%.*s' %s", SLICE_ARG(name), reason) : RULE_DONE;
}

struct slice activemq_cut_options(struct slice *name)
{
    struct slice options = *name;
    struct slice bare = split_next(&options, '?');
    if (!bare.size || !(split_begins(options, "consumer.") || split_begins(options, "producer."))) return (struct slice){0};
    *name = bare;
    return options;
}

bool activemq_has_options(struct slice name)
{
    return activemq_cut_options(&name).size > 0;
}

enum rule_result activemq_read_options(struct slice text, struct activemq_options *options, struct refusal *refusal)
{
    enum rule_result result = RULE_DONE;
    while (text.size && result == RULE_DONE) {
        struct slice value = split_next(&text, '&');
        struct slice name = split_next(&value, '=');
        struct slice own = name;
        if (!name.size || split_begins(name, "producer.")) continue;
        enum option_kind kind = split_prefix(&own, "consumer.") ? kind_of(own) : OPTION_UNKNOWN;
        result = judge(name, read_option(kind, value, options), refusal);
    }
    return result;
}

enum rule_result activemq_read_option_header(struct slice name, struct slice value, struct activemq_options *options,
                                             struct refusal *refusal)
{
    struct slice own = name;
    enum option_kind kind = split_prefix(&own, "activemq.") ? kind_of(own) : OPTION_UNKNOWN;
    return kind == OPTION_UNKNOWN ? RULE_DONE : judge(name, read_option(kind, split_trim(value), options), refusal);
}
