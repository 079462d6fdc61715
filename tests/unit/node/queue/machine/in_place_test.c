/* A large message becomes a chunk where its body lies. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/machine/command.h"

enum { BODY = 100000, PORT = 7, PREVIOUS = 41, RECEIVED = 5 };

static struct blob *space_with_body(void)
{
    struct blob *space = blob_create(CHUNK_SPACE + BODY);
    for (size_t i = 0; i < BODY; i++) space->data[CHUNK_SPACE + i] = (uint8_t)(i * 3);
    return space;
}

static struct content content_in(const struct blob *space, struct slice properties)
{
    return (struct content){.exchange = slice_str("x"),
                            .routing_key = slice_str("key"),
                            .properties = properties,
                            .body = slice_of(space->data + CHUNK_SPACE, BODY)};
}

static bool put(struct blob *space, const struct content *content)
{
    struct chunk_writer w = {0}, head = {0};
    const uint64_t queue = 9;
    command_enqueue_head_encode(&head, 0, 1, 2, 3, &queue, 1, NULL, content);
    chunk_writer_begin(&w, PORT, PREVIOUS, 0);
    bool done = chunk_writer_enqueue_in_place(&w, RECEIVED, buf_slice(&head.bytes), space);
    assert_true(chunk_writer_empty(&w));
    chunk_writer_close(&w);
    chunk_writer_close(&head);
    return done;
}

static void the_chunk_has_the_message_where_it_was(void **state)
{
    (void)state;
    struct blob *space = space_with_body();
    struct content content = content_in(space, slice_str("properties")), read;
    assert_true(put(space, &content));
    struct chunk chunk;
    struct chunk_cursor cursor;
    struct command command;
    struct command_enqueue enqueue;
    assert_true(chunk_decode(slice_of(space->data, space->size), &chunk));
    assert_int_equal(chunk.port, PORT);
    assert_int_equal(chunk.previous, PREVIOUS);
    assert_int_equal(chunk.received, RECEIVED);
    chunk_cursor_init(&cursor, &chunk);
    assert_true(chunk_cursor_next(&cursor, &command));
    assert_int_equal(command.type, COMMAND_RECEIPT);
    assert_true(chunk_cursor_next(&cursor, &command));
    assert_int_equal(command.number, PREVIOUS + 2);
    assert_int_equal(command.type, COMMAND_ENQUEUE);
    assert_true(command_enqueue_decode(command.payload, &enqueue));
    assert_true(content_decode(enqueue.content, &read));
    assert_ptr_equal(read.body.data, space->data + CHUNK_SPACE);
    assert_int_equal(read.body.size, BODY);
    assert_true(slice_equal(read.properties, content.properties));
    assert_false(chunk_cursor_next(&cursor, &command));
    assert_false(cursor.failed);
    blob_unref(space);
}

static void a_head_that_is_too_long_is_refused(void **state)
{
    (void)state;
    struct blob *space = space_with_body();
    for (size_t size = CHUNK_SPACE - 400; size < CHUNK_SPACE; size++) {
        struct content content = content_in(space, slice_of(space->data + CHUNK_SPACE, size));
        struct chunk chunk;
        if (!put(space, &content)) {
            assert_true(size > CHUNK_SPACE - 300);
            continue;
        }
        assert_true(chunk_decode(slice_of(space->data, space->size), &chunk));
        assert_true(size < CHUNK_SPACE - 100);
    }
    blob_unref(space);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_chunk_has_the_message_where_it_was),
        cmocka_unit_test(a_head_that_is_too_long_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
