// room: router
/* JMS selectors. The input is a selector, a message's properties and its envelope, separated by bytes 0xfe. */
#include "base/buf.h"
#include "router/selector.h"

static struct slice take_part(struct slice *rest)
{
    const uint8_t *separator = rest->size ? memchr(rest->data, 0xfe, rest->size) : NULL;
    struct slice part = slice_of(rest->data, separator ? (size_t)(separator - rest->data) : rest->size);
    *rest = separator ? slice_of(separator + 1, rest->size - part.size - 1) : (struct slice){0};
    return part;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice rest = slice_of(data, size), text = take_part(&rest), properties = take_part(&rest);
    struct selector_message message;
    struct buf negated = {0};
    struct err err;
    selector_message_init(&message, properties, rest);
    buf_printf(&negated, "not not (");
    buf_put_slice(&negated, text);
    buf_printf(&negated, ")");
    struct selector *selector = selector_create(text, &err), *same = selector_create(buf_slice(&negated), &err);
    if (selector && same) CHECK(selector_matches(selector, &message) == selector_matches(same, &message));
    selector_destroy(selector);
    selector_destroy(same);
    buf_close(&negated);
    return 0;
}
