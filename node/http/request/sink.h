/* Passes a long list from its source to its user in small batches, so that it is never in memory as a whole. */
#ifndef WARREN_NODE_HTTP_REQUEST_SINK_H
#define WARREN_NODE_HTTP_REQUEST_SINK_H

#include <jansson.h>

struct sink {
    /* Takes over an array of items. It may wait, so a shard must not call it. */
    void (*add)(void *self, json_t *batch);
    void *self;
};

static inline void sink_extend_array(void *array, json_t *batch)
{
    json_array_extend(array, batch);
    json_decref(batch);
}

/* Returns a sink that appends all items to `array`, which it borrows. */
static inline struct sink sink_of_array(json_t *array)
{
    return (struct sink){sink_extend_array, array};
}

#endif
