/* The building blocks of Kafka's requests and responses.
 *
 * Strings and bytes are slices, which are null if `data` is NULL. Where the protocol allows no null, such a slice is
 * encoded as empty. A field that a version lacks is not encoded, and is decoded as the default in its comment, or else as
 * zero or null. The encoder applies no defaults, so set the fields that must be -1. */
#ifndef WARREN_NODE_KAFKA_CODEC_TYPES_H
#define WARREN_NODE_KAFKA_CODEC_TYPES_H

#include "base/slice.h"

/* A zeroed array is empty. `is_null` counts only where the protocol allows null. */
#define KAFKA_ARRAY(type) \
    struct {              \
        type *items;      \
        uint32_t count;   \
        bool is_null;     \
    }
typedef KAFKA_ARRAY(int32_t) kafka_int32s;
typedef KAFKA_ARRAY(struct slice) kafka_slices;

/* It tells a topic from an earlier one with the same name. All zeros mean none. */
struct kafka_topic_id {
    uint8_t bytes[16];
};

static inline bool kafka_topic_id_is_set(const struct kafka_topic_id *id)
{
    return memcmp(id, &(struct kafka_topic_id){0}, sizeof *id) != 0;
}

/* A topic that a request names in either way. */
struct kafka_topic_reference {
    struct slice name; /* May be null. */
    struct kafka_topic_id id;
};

/* The value of `authorized_operations` if the client has not asked for them. */
#define KAFKA_OPERATIONS_OMITTED INT32_MIN

/* Memory for the arrays of a request and its response, which is freed at once. A zeroed struct is an empty arena. */
struct kafka_arena {
    struct kafka_arena_block *last;
    size_t size; /* The bytes that have been handed out. */
};

/* Returns zeroed memory for `count` items. It stays in place until the arena is closed, even if the struct is moved. */
void *kafka_arena_alloc(struct kafka_arena *arena, size_t count, size_t item_size);
/* Copies `bytes`. Null stays null, and empty stays empty. */
struct slice kafka_arena_copy(struct kafka_arena *arena, struct slice bytes);
/* Returns formatted text. */
struct slice kafka_arena_printf(struct kafka_arena *arena, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Frees everything. The arena is empty again. */
void kafka_arena_close(struct kafka_arena *arena);

/* Gives `array` `n` zeroed items. Its count may be lowered afterwards. */
#define KAFKA_ALLOC(arena, array, n) \
    ((array).count = (uint32_t)(n), (array).items = kafka_arena_alloc(arena, (array).count, sizeof *(array).items))

struct kafka_topic_partitions {
    struct slice name;
    kafka_int32s partitions;
};

/* The result for a group. */
struct kafka_named_result {
    struct slice name;
    int16_t error;
};

#endif
