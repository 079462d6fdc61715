/* How a refusal says that an auth backend could not decide. AMQP has no reply code for that, so the mark is part of the
 * text, where it also reaches shovels and federation links. Pure. */
#ifndef WARREN_NODE_AUTH_UNDECIDED_H
#define WARREN_NODE_AUTH_UNDECIDED_H

#include <string.h>

#include "base/slice.h"

#define AUTH_UNDECIDED_MARK "the auth backend could not decide"

/* Returns true if the mark directly follows the code's name in a reply text, where no name of a client's choice can be. */
static inline bool auth_text_is_undecided(struct slice text)
{
    static const char mark[] = " - " AUTH_UNDECIDED_MARK;
    size_t at = 0;
    while (at < text.size && text.data[at] != ' ') at++;
    return text.size - at >= strlen(mark) && memcmp(text.data + at, mark, strlen(mark)) == 0;
}

#endif
