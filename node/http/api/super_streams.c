/* /api/stream/super-streams. node/protocols/rules/super_stream.h decides what the caller may create and delete. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/handlers.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"
#include "node/protocols/rules/arguments.h"

enum { DIGITS_SIZE = 24, COUNT_DIGITS_MAX = 9 };

/* The partitions that a request asks for. Each one's name is allocated, and ends with its binding key. */
struct partitions {
    struct slice super_stream;
    struct partition *items;
    size_t count, capacity;
};

static void add_partition(struct partitions *all, struct slice key)
{
    struct buf name = {0};
    buf_put_slice(&name, all->super_stream);
    buf_put_u8(&name, '-');
    buf_put_slice(&name, key);
    all->items = mem_grow(all->items, &all->capacity, all->count + 1, sizeof *all->items);
    all->items[all->count++] = (struct partition){.stream = buf_slice(&name),
                                                  .binding_key = slice_of(name.data + name.size - key.size, key.size)};
}

static void close_partitions(struct partitions *all)
{
    for (size_t i = 0; i < all->count; i++) mem_free((void *)all->items[i].stream.data);
    mem_free(all->items);
}

/* Accepts a number or a string of digits. Returns -1 for anything else. */
static long parse_count(const json_t *given)
{
    const char *text = json_string_value(given);
    if (json_is_integer(given)) return (long)json_integer_value(given);
    bool digits = text && *text && strspn(text, "0123456789") == strlen(text) && strlen(text) <= COUNT_DIGITS_MAX;
    return digits ? strtol(text, NULL, 10) : -1;
}

static bool read_count(struct partitions *all, const json_t *given, struct answer *a)
{
    char digits[DIGITS_SIZE];
    long count = parse_count(given);
    if (!json_is_integer(given) && count < 0) answer_bad(a, "The partitions must be a number");
    else if (count <= 0) answer_bad(a, "The partition number must be greater than 0");
    else if (count > SUPER_STREAM_PARTITIONS_MAX)
        answer_bad(a, "The maximum number of partitions is %d", SUPER_STREAM_PARTITIONS_MAX);
    else {
        for (long i = 0; i < count; i++) {
            snprintf(digits, sizeof digits, "%ld", i);
            add_partition(all, slice_str(digits));
        }
        return true;
    }
    return false;
}

/* The keys are separated by commas. Spaces around a key are ignored. */
static bool read_keys(struct partitions *all, const char *keys, struct answer *a)
{
    while (*keys && all->count <= SUPER_STREAM_PARTITIONS_MAX) {
        size_t size = strcspn(keys, ","), end = size, start = 0;
        while (start < end && keys[start] == ' ') start++;
        while (end > start && keys[end - 1] == ' ') end--;
        if (end > start) add_partition(all, slice_of(keys + start, end - start));
        keys += size + (keys[size] == ',');
    }
    if (!all->count) answer_bad(a, "Must specify partitions or binding keys");
    else if (all->count > SUPER_STREAM_PARTITIONS_MAX)
        answer_bad(a, "The maximum number of partitions is %d", SUPER_STREAM_PARTITIONS_MAX);
    else return true;
    return false;
}

static bool read_partitions(const struct request *r, struct partitions *all, struct answer *a)
{
    const json_t *count = json_object_get(r->body, "partitions");
    const char *keys = json_string_value(json_object_get(r->body, "binding-keys"));
    if (!count && !keys) answer_bad(a, "Must specify partitions or binding keys");
    else if (count && keys) answer_bad(a, "Specify partitions or binding keys, not both");
    else return count ? read_count(all, count, a) : read_keys(all, keys, a);
    return false;
}

struct given_arguments {
    const json_t *object;
    char digits[DIGITS_SIZE];
};

/* An argument may be named with or without its "x-". A value of another type becomes an empty text, which is refused. */
static bool find_argument(void *arg, const char *name, struct slice *text)
{
    struct given_arguments *given = arg;
    const json_t *value = json_object_get(given->object, name + strlen("x-"));
    if (!value) value = json_object_get(given->object, name);
    snprintf(given->digits, sizeof given->digits, "%lld", (long long)json_integer_value(value));
    *text = json_is_integer(value) ? slice_str(given->digits) : slice_json(value);
    return value && !json_is_null(value);
}

static void create(struct request *r, const struct partitions *all, struct answer *a)
{
    struct buf arguments = {0};
    struct refusal refusal, ignored;
    arguments_put_stream(&arguments, find_argument,
                         &(struct given_arguments){.object = json_object_get(r->body, "arguments")});
    struct change change = {.kind = CHANGE_CREATE_SUPER_STREAM,
                            .super_stream = {all->super_stream, buf_slice(&arguments), all->items, all->count}};
    struct api_session *s = api_session_open(r, r->captures[0]);
    if (operation_change(s, &change, &refusal)) {
        answer_done(a, false);
    } else {
        /* A limit may stop the creation halfway, and an incomplete super stream is of no use. */
        struct change undo = {.kind = CHANGE_DELETE_SUPER_STREAM, .super_stream.name = all->super_stream};
        if (change.step && refusal.code != REFUSED_OUTCOME_UNKNOWN) operation_change(s, &undo, &ignored);
        answer_refusal(a, &refusal);
    }
    api_session_close(s);
    buf_close(&arguments);
}

void api_super_stream_put(struct request *r, struct answer *a)
{
    struct partitions all = {.super_stream = r->captures[1]};
    if (name_fits(all.super_stream, a) && vhost_answer(r, r->captures[0], a) && read_partitions(r, &all, a))
        create(r, &all, a);
    close_partitions(&all);
}

void api_super_stream_delete(struct request *r, struct answer *a)
{
    struct change change = {.kind = CHANGE_DELETE_SUPER_STREAM, .super_stream.name = r->captures[1]};
    struct refusal refusal;
    if (!vhost_answer(r, r->captures[0], a)) return;
    struct api_session *s = api_session_open(r, r->captures[0]);
    if (operation_change(s, &change, &refusal)) answer_done(a, false);
    else if (refusal.code == REFUSED_NOT_FOUND) answer_not_found(a);
    else answer_refusal(a, &refusal);
    api_session_close(s);
}
