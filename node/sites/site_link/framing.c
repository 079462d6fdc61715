#include "node/sites/site_link/framing.h"

#include "node/sites/standby/standby.h"

static const char magic[] = "WARRENSITE";
enum { MAGIC_SIZE = sizeof magic - 1 };

/* The line end makes a server for a text protocol, such as HTTP, answer at once. */
void site_greeting_encode(struct buf *out)
{
    buf_put(out, magic, MAGIC_SIZE);
    buf_put_u8(out, SITE_LINK_VERSION);
    buf_put_u8(out, '\n');
}

enum site_greeting site_greeting_check(struct slice bytes)
{
    if (bytes.size && memcmp(bytes.data, magic, bytes.size < MAGIC_SIZE ? bytes.size : MAGIC_SIZE) != 0)
        return SITE_GREETING_FOREIGN;
    if (bytes.size < SITE_GREETING_SIZE) return SITE_GREETING_PARTIAL;
    if (bytes.data[MAGIC_SIZE + 1] != '\n') return SITE_GREETING_FOREIGN;
    return bytes.data[MAGIC_SIZE] == SITE_LINK_VERSION ? SITE_GREETING_VALID : SITE_GREETING_OTHER_VERSION;
}

void site_frame_head_encode(struct buf *out, uint32_t size)
{
    CHECK(size <= STANDBY_MESSAGE_MAX);
    buf_put_le32(out, size);
}

/* Returns true if `to` is full. */
static bool fill(uint8_t *to, uint32_t size, uint32_t *filled, struct slice *input)
{
    size_t count = size - *filled < input->size ? size - *filled : input->size;
    if (count) {
        memcpy(to + *filled, input->data, count);
        *input = slice_of(input->data + count, input->size - count);
        *filled += (uint32_t)count;
    }
    return *filled == size;
}

enum site_frame site_framing_take(struct site_framing *f, struct slice *input, struct blob **message)
{
    while (!f->message) {
        uint32_t size;
        if (!fill(f->head, SITE_FRAME_HEAD, &f->head_size, input)) return SITE_FRAME_MORE;
        memcpy(&size, f->head, sizeof size);
        if (size > STANDBY_MESSAGE_MAX) return SITE_FRAME_TOO_LARGE;
        f->head_size = f->filled = 0;
        if (size) f->message = blob_create(size);
    }
    if (!fill(f->message->data, f->message->size, &f->filled, input)) return SITE_FRAME_MORE;
    *message = f->message;
    f->message = NULL;
    return SITE_FRAME_MESSAGE;
}

void site_framing_close(struct site_framing *f)
{
    blob_unref(f->message);
    *f = (struct site_framing){0};
}
