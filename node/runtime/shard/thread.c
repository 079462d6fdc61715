/* A shard's thread, which runs the shard's loop until the shard has stopped. */
#include "node/runtime/shard/shard_internal.h"

#include <stdio.h>

#include "base/check.h"

static void *run(void *arg)
{
    struct shard *s = arg;
    turn_soon(s);
    uv_run(&s->loop, UV_RUN_DEFAULT);
    return NULL;
}

void shard_start(struct shard *s)
{
    CHECK(pthread_create(&s->thread, NULL, run, s) == 0);
    char name[16];
    snprintf(name, sizeof name, "shard-%u", s->id);
    pthread_setname_np(s->thread, name);
}

void shard_join(struct shard *s)
{
    pthread_join(s->thread, NULL);
}
