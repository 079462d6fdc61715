#include "node/http/request/list_text.h"

enum { BATCH_ITEMS = 64 };

void sink_add_text(struct slice text, struct sink sink)
{
    json_t *batch = json_array();
    for (size_t at = 0; at < text.size && text.data[at] == (at ? ',' : '[');) {
        json_error_t end;
        at++;
        json_t *item =
            json_loadb((const char *)text.data + at, text.size - at, JSON_ALLOW_NUL | JSON_DISABLE_EOF_CHECK, &end);
        if (!item) break;
        at += (size_t)end.position;
        json_array_append_new(batch, item);
        if (json_array_size(batch) < BATCH_ITEMS) continue;
        sink.add(sink.self, batch);
        batch = json_array();
    }
    sink.add(sink.self, batch);
}
