#include "node/http/request/list_text.h"

enum { BATCH_ITEMS = 64 };

size_t sink_add_text(struct slice text, struct sink sink)
{
    json_t *batch = json_array();
    size_t at = 0;
    while (at < text.size && (text.data[at] == ',' || (!at && text.data[at] == '['))) {
        json_error_t end;
        json_t *item = json_loadb((const char *)text.data + at + 1, text.size - at - 1,
                                  JSON_ALLOW_NUL | JSON_DISABLE_EOF_CHECK, &end);
        if (!item) break;
        at += 1 + (size_t)end.position;
        json_array_append_new(batch, item);
        if (json_array_size(batch) < BATCH_ITEMS) continue;
        sink.add(sink.self, batch);
        batch = json_array();
    }
    sink.add(sink.self, batch);
    return at;
}

/* Returns the position after the object that begins at `at`. */
static size_t skip_object(struct slice text, size_t at)
{
    bool is_in_string = false;
    for (size_t depth = 0; at < text.size; at++) {
        uint8_t c = text.data[at];
        if (c == '"') is_in_string = !is_in_string;
        else if (is_in_string) at += c == '\\';
        else if (c == '{') depth++;
        else if (c == '}' && !--depth) return at + 1;
    }
    return text.size;
}

void sink_add_text_with(struct slice text, struct slice word, struct sink sink)
{
    for (size_t at = 0, end; at + 1 < text.size; at = end) {
        end = skip_object(text, at + 1);
        struct slice item = slice_of(text.data + at, end - at); /* It begins with the comma or the bracket. */
        bool has_escapes = memchr(item.data, '\\', item.size) != NULL;
        if (!word.size || has_escapes || memmem(item.data, item.size, word.data, word.size)) sink_add_text(item, sink);
    }
}
