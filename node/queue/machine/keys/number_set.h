/* A set of mostly consecutive numbers, with about one bit for each. Pure. */
#ifndef WARREN_NODE_QUEUE_KEYS_NUMBER_SET_H
#define WARREN_NODE_QUEUE_KEYS_NUMBER_SET_H

#include "base/buf.h"
#include "base/fiber.h"
#include "base/list.h"
#include "base/map.h"
#include "base/reader.h"

struct number_set {
    struct map_u64 ranges; /* by number / PAGED_KEYS_RANGE; none is empty */
    struct list order;     /* the same, oldest first */
    uint64_t count;
};

void number_set_init(struct number_set *s);
void number_set_close(struct number_set *s);
bool number_set_has(const struct number_set *s, uint64_t number);

/* These work like their namesakes in paged_keys.h. */
void number_set_add(struct number_set *s, uint64_t number, uint64_t end_ms);
bool number_set_uses_range(const struct number_set *s, uint64_t number);
bool number_set_check(const struct number_set *s, bool (*accepts)(void *arg, uint64_t number), void *arg);
void number_set_remove(struct number_set *s, uint64_t number);
void number_set_remove_range(struct number_set *s, uint64_t number);
void number_set_trim(struct number_set *s, uint64_t count_max, uint64_t now_ms);

void number_set_encode(const struct number_set *s, struct buf *b, struct fiber *f);
/* Reads into an empty set. Fails `r` if the bytes are damaged. */
void number_set_decode(struct number_set *s, struct reader *r);

#endif
