#include "replication/store/run_unwritten.h"

#include "base/crc32.h"
#include "replication/store/store_internal.h"

struct gathering {
    uint64_t offset;
    uint32_t bytes;
    struct buf lines, data;
};

/* The writer's thread may be storing the line's checksums, so they are not read. */
static void add_line(struct gathering *g, const struct run_line *from, const struct run_buffer *b, size_t part,
                     uint32_t count)
{
    struct run_line line;
    size_t at = g->data.size;
    memcpy(&line, from, offsetof(struct run_line, crc));
    memcpy(line.filter, from->filter, sizeof line.filter);
    for (uint32_t i = 0; i < count; i++) buf_put_slice(&g->data, run_buffer_part(b, part + i));
    CHECK(g->data.size - at == (size_t)line.size + line.extra);
    line.crc = crc32_add(0, g->data.data + at, line.size);
    line.extra_crc = line.extra ? crc32_add(0, g->data.data + at + line.size, line.extra) : 0;
    line.check = 0;
    line.check = crc32_add(0, &line, sizeof line);
    buf_put(&g->lines, &line, sizeof line);
    g->offset = line.first + line.messages;
}

static void gather(struct gathering *g, const struct run_buffer *b)
{
    for (size_t i = 0, part = 0; i < b->line_count; part += b->line_parts[i++]) {
        const struct run_line *line = &b->lines[i];
        if (line->first > g->offset) return;
        if (line->first + line->messages <= g->offset) continue;
        if (g->lines.size && g->data.size + line->size + line->extra > g->bytes) return;
        add_line(g, line, b, part, b->line_parts[i]);
    }
}

struct part run_read_unwritten(const struct run *run, uint64_t offset, uint32_t bytes)
{
    struct gathering g = {offset, bytes};
    if (offset < run->written_next || run->writing.bytes + run->filling.bytes > RUN_UNWRITTEN_READ_MAX)
        return (struct part){0};
    gather(&g, &run->writing);
    gather(&g, &run->filling);
    if (!g.lines.size) return (struct part){0};
    const uint32_t head[] = {(uint32_t)(g.lines.size / RUN_LINE_SIZE), RUN_VERSION};
    struct blob *piece = blob_create(sizeof head + g.lines.size + g.data.size);
    memcpy(piece->data, head, sizeof head);
    memcpy(piece->data + sizeof head, g.lines.data, g.lines.size);
    memcpy(piece->data + sizeof head + g.lines.size, g.data.data, g.data.size);
    buf_close(&g.lines);
    buf_close(&g.data);
    return (struct part){piece, 0, piece->size};
}
