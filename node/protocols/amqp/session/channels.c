/* A connection's channels by number. Clients choose the numbers, up to 65535, and often have few channels: the table has a
 * page for each run of numbers that is used. */
#include "node/protocols/amqp/session/channel_internal.h"

enum { PAGE = 8 /* numbers */ };

struct channel *session_channel(const struct amqp_session *s, uint16_t number)
{
    size_t page = number / PAGE;
    return page < s->channel_pages && s->channels[page] ? s->channels[page][number % PAGE] : NULL;
}

struct channel *session_walk_channels(const struct amqp_session *s, uint64_t *number)
{
    while (*number < s->channel_pages * PAGE) {
        struct channel **page = s->channels[*number / PAGE];
        if (!page) {
            *number = (*number / PAGE + 1) * PAGE;
            continue;
        }
        struct channel *ch = page[(*number)++ % PAGE];
        if (ch) return ch;
    }
    return NULL;
}

void session_place_channel(struct amqp_session *s, uint16_t number, struct channel *ch)
{
    size_t page = number / PAGE, before = s->channel_pages;
    if (page >= before) {
        s->channels = mem_grow(s->channels, &s->channel_pages, page + 1, sizeof *s->channels);
        memset(s->channels + before, 0, (s->channel_pages - before) * sizeof *s->channels);
    }
    if (!s->channels[page]) s->channels[page] = mem_zalloc(PAGE * sizeof **s->channels);
    s->channels[page][number % PAGE] = ch;
}

void session_forget_channels(struct amqp_session *s)
{
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) channel_free(ch);
    for (size_t page = 0; page < s->channel_pages; page++) mem_free(s->channels[page]);
    mem_free(s->channels);
    s->channels = NULL;
    s->channel_pages = 0;
}
