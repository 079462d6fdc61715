#include "node/protocols/common/client_selector.h"

#include "base/split.h"

struct slice client_selector_of(struct slice text)
{
    return split_trim(text);
}

struct slice client_selector_of_subscription(struct slice arguments)
{
    struct slice text;
    return amqp_table_find_string(arguments, SUBSCRIPTION_SELECTOR_ARGUMENT, &text) ? text : (struct slice){0};
}

void client_selector_put(struct buf *table, const char *key, struct slice text)
{
    if (text.size) amqp_table_put_string(table, key, text);
}

enum rule_result client_selector_parse(struct slice text, struct selector **parsed, struct refusal *refusal)
{
    if (!text.size) return RULE_DONE;
    struct err err;
    struct selector *selector = selector_create(text, &err);
    if (!selector) return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid selector: %s", err.text);
    if (parsed) *parsed = selector;
    else selector_destroy(selector);
    return RULE_DONE;
}
