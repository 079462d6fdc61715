#include "tests/sim/exceptions.h"

#include <string.h>

#include "base/check.h"

enum { EXCEPTIONS_MAX = 64 };

static const char *recorded[EXCEPTIONS_MAX];
static unsigned recorded_count;

bool exception_if(const char *name, bool applies)
{
    if (!applies) return false;
    for (unsigned i = 0; i < recorded_count; i++)
        if (!strcmp(recorded[i], name)) return true;
    CHECK(recorded_count < EXCEPTIONS_MAX);
    recorded[recorded_count++] = name;
    return true;
}

void exceptions_print(FILE *out)
{
    for (unsigned i = 0; i < recorded_count; i++) fprintf(out, "%s %s", i ? "" : "; exceptions:", recorded[i]);
    recorded_count = 0;
}
