#include "tests/sim/memory/client.h"

#include <endian.h>
#include <errno.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "tests/sim/memory/sandbox.h"

enum { READ_BYTES = 128 << 10, WORD_BYTES = sizeof(uint64_t) };

void words_put(struct buf *out, struct words words)
{
    for (uint64_t i = 0; i < words.count; i++) buf_put_be64(out, words.first + i);
}

void client_connect(struct client *c)
{
    client_disconnect(c);
    memset(&c->is_connected, 0, sizeof *c - offsetof(struct client, is_connected));
    c->fd = sandbox_connect(c->protocol->speaks);
    c->is_connected = true;
    c->connected_ms = c->progress_ms = sandbox_now_ms();
    c->protocol->login(&c->unsent, c->name);
}

void client_disconnect(struct client *c)
{
    if (c->is_connected) close(c->fd);
    c->is_connected = false;
    c->sent_bytes = 0;
    buf_close(&c->unsent);
}

bool client_has_unsent(const struct client *c)
{
    return c->unsent.size || c->pieces < c->piece_count;
}

/* The head of a frame may divide the last word. */
bool client_has_all_words(const struct client *c)
{
    return c->received_words + 1 >= c->expected.count;
}

static void put_piece(struct client *c)
{
    static uint8_t filler[PIECE_BYTES_MAX];
    CHECK(c->piece_bytes <= sizeof filler);
    if (!filler[0]) memset(filler, 'x', sizeof filler);
    struct piece piece = {c->name, c->variant, c->pieces++, slice_of(filler, c->piece_bytes)};
    c->protocol->scripts[c->behaviour->script](&c->unsent, &piece);
}

static size_t send_some(struct client *c)
{
    while (!c->unsent.size && client_has_unsent(c)) put_piece(c);
    if (!c->unsent.size) return 0;
    ssize_t sent = send(c->fd, c->unsent.data + c->sent_bytes, c->unsent.size - c->sent_bytes, MSG_NOSIGNAL);
    if (sent < 0) {
        c->was_closed = errno != EAGAIN && !c->reads; /* A reader first takes what the node has sent. */
        return 0;
    }
    c->sent_bytes += (size_t)sent;
    if (c->sent_bytes == c->unsent.size) {
        buf_close(&c->unsent);
        c->sent_bytes = 0;
    }
    return (size_t)sent;
}

static uint64_t word_at(const uint8_t *bytes)
{
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
    return be64toh(word);
}

/* It skips a word only if a frame's head has divided it, so a damaged word ends the count. */
static void follow_words(struct client *c, struct slice bytes)
{
    for (size_t at = 0; at < bytes.size && c->received_words < c->expected.count;) {
        uint64_t next = c->expected.first + c->received_words;
        if (!c->bytes_since_word && at + WORD_BYTES <= bytes.size && word_at(bytes.data + at) == next) {
            c->received_words++;
            at += WORD_BYTES;
            continue;
        }
        c->last_bytes = c->last_bytes << 8 | bytes.data[at++];
        c->bytes_since_word++;
        bool follows_divided_word = c->last_bytes == next + 1 && c->bytes_since_word > (uint64_t)2 * WORD_BYTES;
        if (c->last_bytes != next && !follows_divided_word) continue;
        c->received_words += 1 + follows_divided_word;
        c->bytes_since_word = 0;
    }
}

static bool contains(struct slice bytes, struct slice part)
{
    return part.size && memmem(bytes.data, bytes.size, part.data, part.size);
}

static size_t receive_some(struct client *c)
{
    static uint8_t buffer[READ_BYTES];
    ssize_t size = recv(c->fd, buffer, sizeof buffer, 0);
    if (size <= 0) {
        c->was_closed = !size || errno != EAGAIN;
        return 0;
    }
    struct slice bytes = slice_of(buffer, (size_t)size);
    c->has_awaited |= contains(bytes, c->awaited);
    c->was_refused |= !c->expected.count && contains(bytes, slice_str("memory"));
    follow_words(c, bytes);
    return bytes.size;
}

size_t client_exchange(struct client *c)
{
    if (!c->is_connected) return 0;
    size_t bytes = send_some(c);
    if (c->reads) bytes += receive_some(c);
    if (bytes) c->progress_ms = sandbox_now_ms();
    if (c->was_closed) client_disconnect(c);
    return bytes;
}
