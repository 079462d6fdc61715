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
