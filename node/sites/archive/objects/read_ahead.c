#include "node/sites/archive/objects/read_ahead.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/u64.h"
#include "node/sites/archive/objects/s3_reply.h"

enum {
    FIRST_WINDOW = 8,        /* It doubles with each round trip, so a short sequence wastes few requests. */
    REPLY_MAX_MIN = 1 << 19, /* the lowest limit of a transfer */
    REPLY_MAX_DECAY = 16,    /* After large objects, the limit shrinks by this fraction with each small one. */
    SEND_EVERY = 64,         /* objects; sending visits every transfer */
    NUMBER_SIZE = 24,
};

struct object_name {
    char text[READ_AHEAD_NAME_SIZE + NUMBER_SIZE];
};

static struct object_name name_of(const struct read_ahead *a, uint64_t number)
{
    struct object_name name;
    int size = snprintf(name.text, sizeof name.text, "%s%0*" PRIu64, a->stem, a->digits, number);
    CHECK((size_t)size < sizeof name.text);
    return name;
}

static struct web_transfer *transfer_of(struct read_ahead *a, uint64_t number)
{
    return &a->transfers[number % READ_AHEAD_REQUESTS_MAX];
}

static void end_transfer(struct read_ahead *a, struct web_transfer *transfer)
{
    a->reserved_bytes -= transfer->reply_max;
    web_transfer_close(transfer);
}

static void end_all_transfers(struct read_ahead *a)
{
    while (a->started > a->next) end_transfer(a, transfer_of(a, --a->started));
    CHECK(!a->reserved_bytes);
}

void read_ahead_close(struct read_ahead *a)
{
    end_all_transfers(a);
    a->end = a->next;
}

void read_ahead_open(struct read_ahead *a, const char *first, uint64_t count)
{
    size_t size = strlen(first);
    size_t stem_size = size;
    read_ahead_close(a);
    while (stem_size && isdigit((unsigned char)first[stem_size - 1])) stem_size--;
    if (size >= sizeof a->stem) return;
    snprintf(a->stem, sizeof a->stem, "%.*s", (int)stem_size, first);
    a->digits = (int)(size - stem_size);
    a->next = a->started = strtoull(first + stem_size, NULL, 10);
    a->end = a->next + u64_min(count, UINT64_MAX - a->next);
    a->window = FIRST_WINDOW;
    a->reply_max = 0;
}

bool read_ahead_is_next(const struct read_ahead *a, const char *name)
{
    return a->next < a->end && !strcmp(name, name_of(a, a->next).text);
}

bool read_ahead_take(struct read_ahead *a, struct buf *content)
{
    if (a->started == a->next) return false;
    struct web_transfer *transfer = transfer_of(a, a->next);
    struct web_reply reply = web_transfer_wait(a->client, transfer);
    bool is_taken = s3_reply_is_success(reply.status, reply.body);
    if (is_taken) buf_put_slice(content, reply.body);
    else a->window = (a->window + 1) / 2; /* The store may be asking for fewer requests. */
    /* The following objects are probably too large for their limits as well. */
    if (reply.is_too_long) end_all_transfers(a);
    return is_taken;
}

void read_ahead_advance(struct read_ahead *a, size_t object_size)
{
    CHECK(a->next < a->end);
    bool is_idle = a->started == a->next;
    if (is_idle) a->started++;
    else end_transfer(a, transfer_of(a, a->next));
    a->next++;
    a->window += a->window < READ_AHEAD_REQUESTS_MAX;
    a->reply_max = u64_max(u64_max(2 * object_size, REPLY_MAX_MIN), a->reply_max - (a->reply_max / REPLY_MAX_DECAY));
    while (a->started < a->end && a->started - a->next < a->window &&
           a->reserved_bytes + a->reply_max <= READ_AHEAD_BYTES_MAX &&
           a->start(a->arg, name_of(a, a->started).text, transfer_of(a, a->started), a->reply_max)) {
        a->started++;
        a->reserved_bytes += a->reply_max;
    }
    if (is_idle || a->next % SEND_EVERY == 0) web_client_advance(a->client);
}
