/* What goes to the client: bytes, and now and then the body of a large message, which is not copied among them at once. The
 * socket gets a piece of it whenever it has written the last one, so no turn has more than that to do. */
#include "node/protocols/amqp/session/channel_internal.h"

enum { PIECE = 256 << 10 /* bytes of a body, and its frames around them */ };

struct large_body {
    struct list link;  /* amqp_session.bodies */
    struct buf before; /* what goes out first */
    struct blob *blob;
    struct slice left;
    uint16_t channel;
};

static void next_piece(struct amqp_session *s)
{
    struct large_body *b = LIST_ITEM(s->bodies.next, struct large_body, link);
    if (b->before.size) {
        buf_close(&s->front);
        s->front = b->before;
        b->before = (struct buf){0};
        s->bodies_bytes -= s->front.size;
        return;
    }
    size_t frame = s->frame_max ? s->frame_max - AMQP_FRAME_OVERHEAD : PIECE;
    size_t size = frame < PIECE ? PIECE / frame * frame : frame; /* whole frames */
    if (size > b->left.size) size = b->left.size;
    amqp_body_put(&s->front, b->channel, slice_of(b->left.data, size), s->frame_max);
    b->left = slice_of(b->left.data + size, b->left.size - size);
    s->bodies_bytes -= size;
    if (b->left.size) return;
    list_remove(&b->link);
    blob_unref(b->blob);
    mem_free(b);
}

/* The same buffer each time: the socket goes on with it when there is room. */
struct buf *amqp_session_output(struct amqp_session *s)
{
    if (!list_empty(&s->bodies)) {
        if (!s->front.size) next_piece(s);
    } else if (s->front.size) {
        buf_put_slice(&s->front, buf_slice(&s->output));
        buf_clear(&s->output);
    } else if (s->output.size) {
        struct buf empty = s->front;
        s->front = s->output;
        s->output = empty;
    }
    return &s->front;
}

size_t session_output_size(const struct amqp_session *s)
{
    return s->front.size + s->bodies_bytes + s->output.size;
}

bool session_output_has_room(const struct amqp_session *s)
{
    return (s->front.capacity || s->output.capacity) && !session_output_size(s);
}

void session_output_shrink(struct amqp_session *s)
{
    CHECK(!session_output_size(s));
    buf_close(&s->front);
    buf_close(&s->output);
}

bool session_output_is_large(const struct session_delivery *d)
{
    return d->blob && d->content.body.size > 2 * PIECE;
}

void session_output_body(struct amqp_session *s, uint16_t channel, struct blob *blob, struct slice body)
{
    struct large_body *b = mem_zalloc(sizeof *b);
    b->before = s->output;
    b->blob = blob_ref(blob);
    b->left = body;
    b->channel = channel;
    s->output = (struct buf){0};
    s->bodies_bytes += b->before.size + body.size;
    list_append(&s->bodies, &b->link);
}

void session_output_close(struct amqp_session *s)
{
    LIST_FOR_SAFE(&s->bodies, link) {
        struct large_body *b = LIST_ITEM(link, struct large_body, link);
        buf_close(&b->before);
        blob_unref(b->blob);
        list_remove(&b->link);
        mem_free(b);
    }
    buf_close(&s->front);
    buf_close(&s->output);
    s->bodies_bytes = 0;
}
