/* Kafka's requests and responses in every version, and the bounds of the decoder. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/kafka/layout.h"

#define LITERAL(text) slice_of(text, sizeof(text) - 1)

static struct slice frame_of(const struct buf *bytes)
{
    struct slice frame;
    assert_int_equal(kafka_frame_next(buf_slice(bytes), SIZE_MAX, &frame), KAFKA_FRAME_READY);
    assert_int_equal(frame.size + KAFKA_SIZE_BYTES, bytes->size);
    return frame;
}

static void fill(struct kafka_arena *arena, const struct kafka_layout *layout, uint8_t *to)
{
    for (const struct kafka_field *f = layout->fields; f < layout->fields + layout->count; f++) {
        struct slice text = kafka_arena_printf(arena, "%zu", arena->size);
        if (f->type == FIELD_ARRAY) {
            kafka_any_array array = {kafka_arena_alloc(arena, 2, f->item->size), 2};
            for (size_t i = 0; i < array.count; i++) fill(arena, f->item, array.items + i * f->item->size);
            memcpy(to + f->at, &array, sizeof array);
        } else if (f->type == FIELD_STRING || f->type == FIELD_BYTES) {
            memcpy(to + f->at, &text, sizeof text);
        } else if (f->type != FIELD_UNUSED) {
            to[f->at] = f->type == FIELD_BOOL ? 1 : (uint8_t)(f->at + 1);
        }
    }
}

/* Returns the response with its byte fields left out and then put back. */
static struct buf encode_in_parts(const struct kafka_request_header *header, const void *body)
{
    struct buf around = {0}, omissions = {0}, whole = {0};
    size_t done = 0;
    kafka_response_encode_around(&around, header, body, 0, &omissions);
    for (size_t i = 0; i < omissions.size / sizeof(struct kafka_omission); i++) {
        const struct kafka_omission *omission = (const struct kafka_omission *)omissions.data + i;
        buf_put(&whole, around.data + done, omission->at - done);
        buf_put_slice(&whole, *omission->bytes);
        done = omission->at;
    }
    buf_put(&whole, around.data + done, around.size - done);
    buf_close(&around);
    buf_close(&omissions);
    return whole;
}

static void check_version(const struct kafka_api *api, int16_t version)
{
    struct kafka_arena arena = {0};
    struct kafka_request_header header = {api->key, version, 7, slice_str("client")}, decoded;
    union kafka_request_body request;
    union kafka_response_body response;
    struct buf first = {0}, second = {0};
    fill(&arena, api->request, (uint8_t *)&request);
    kafka_request_encode(&first, &header, &request);
    struct slice frame = frame_of(&first);
    for (size_t size = 0; size < frame.size; size++)
        assert_int_equal(kafka_request_decode(slice_of(frame.data, size), &arena, &decoded, &request),
                         KAFKA_DECODE_MALFORMED);
    assert_int_equal(kafka_request_decode(frame, &arena, &decoded, &request), KAFKA_DECODED);
    kafka_request_encode(&second, &decoded, &request);
    assert_true(slice_equal(frame, frame_of(&second)));

    first.size = second.size = 0;
    fill(&arena, api->response, (uint8_t *)&response);
    kafka_response_encode(&first, &header, &response);
    assert_int_equal(kafka_response_decode(frame_of(&first), &arena, &header, &response), KAFKA_DECODED);
    kafka_response_encode(&second, &header, &response);
    assert_true(slice_equal(frame_of(&first), frame_of(&second)));
    buf_close(&second);
    second = encode_in_parts(&header, &response);
    assert_true(slice_equal(frame_of(&first), frame_of(&second)));
    buf_close(&first);
    buf_close(&second);
    kafka_arena_close(&arena);
}

static void every_version_makes_a_round_trip(void **state)
{
    (void)state;
    for (int key = 0; key < KAFKA_API_KEYS; key++) {
        const struct kafka_api *api = kafka_api_find((int16_t)key);
        if (!api) continue;
        for (int16_t version = api->min_version; version <= api->last_version; version++) check_version(api, version);
    }
}

static void api_versions_is_flexible_and_falls_back(void **state)
{
    (void)state;
    struct kafka_arena arena = {0};
    struct kafka_request_header header;
    union kafka_request_body request;
    struct kafka_api_versions_response response = {.apis = {&(struct kafka_api_range){18, 0, 3}, 1}};
    struct buf out = {0};
    struct slice with_tag = LITERAL("\0\22\0\3\0\0\0\1\0\1c\1\5\2xy\4lib\2v\0");
    assert_int_equal(kafka_request_decode(with_tag, &arena, &header, &request), KAFKA_DECODED);
    assert_true(slice_is(request.api_versions.software_name, "lib"));
    kafka_response_encode(&out, &header, &response);
    assert_true(slice_equal(frame_of(&out), LITERAL("\0\0\0\1\0\0\2\0\22\0\0\0\3\0\0\0\0\0\0")));

    assert_int_equal(kafka_request_decode(LITERAL("\0\22\0\77\0\0\0\1\0\0"), &arena, &header, &request),
                     KAFKA_DECODE_UNKNOWN_VERSION);
    buf_clear(&out);
    kafka_response_encode(&out, &header, &response);
    assert_true(slice_equal(frame_of(&out), LITERAL("\0\0\0\1\0\0\0\0\0\1\0\22\0\0\0\3")));
    buf_close(&out);
}

static void only_structs_and_headers_have_tagged_fields(void **state)
{
    (void)state;
    struct kafka_arena arena = {0};
    struct kafka_request_header header;
    union kafka_request_body request;
    struct buf out = {0};
    struct slice metadata_10 = LITERAL("\0\3\0\12\0\0\0\1\0\0\0\2sixteen bytes ID\2t\0\1\0\0\0");
    assert_int_equal(kafka_request_decode(metadata_10, &arena, &header, &request), KAFKA_DECODED);
    assert_true(slice_is(request.metadata.topics.items[0].name, "t"));
    assert_memory_equal(request.metadata.topics.items[0].id.bytes, "sixteen bytes ID", sizeof(struct kafka_topic_id));
    assert_true(request.metadata.allow_auto_create);

    struct slice delete_groups_2 = LITERAL("\0\52\0\2\0\0\0\1\0\0\0\4\1\1\2g\0");
    assert_int_equal(kafka_request_decode(delete_groups_2, &arena, &header, &request), KAFKA_DECODED);
    assert_true(slice_is(request.delete_groups.groups.items[2], "g"));
    kafka_response_encode(&out, &header, &(struct kafka_delete_groups_response){0});
    assert_true(slice_equal(frame_of(&out), LITERAL("\0\0\0\1\0\0\0\0\0\1\0")));
    buf_close(&out);
    kafka_arena_close(&arena);
}

static void null_and_defaults_are_decoded(void **state)
{
    (void)state;
    struct kafka_arena arena = {0};
    struct kafka_request_header header;
    union kafka_request_body request;
    assert_int_equal(
        kafka_request_decode(LITERAL("\0\3\0\1\0\0\0\1\377\377\377\377\377\377"), &arena, &header, &request),
        KAFKA_DECODED);
    assert_null(header.client_id.data);
    assert_true(request.metadata.topics.is_null);
    assert_true(request.metadata.allow_auto_create);
}

static void excessive_sizes_are_refused_before_allocating(void **state)
{
    (void)state;
    struct kafka_arena arena = {0};
    struct kafka_request_header header = {.key = KAFKA_API_METADATA};
    union kafka_request_body request = {.metadata.allow_auto_create = true};
    struct buf out = {0};
    struct slice frame;
    assert_int_equal(kafka_frame_next(LITERAL("\0\0\1"), 255, &frame), KAFKA_FRAME_INCOMPLETE);
    assert_int_equal(kafka_frame_next(LITERAL("\0\0\1\0"), 255, &frame), KAFKA_FRAME_TOO_LARGE);
    KAFKA_ALLOC(&arena, request.metadata.topics, KAFKA_REQUEST_ITEMS_MAX + 1);
    kafka_request_encode(&out, &header, &request);
    kafka_arena_close(&arena);
    frame = frame_of(&out);
    assert_int_equal(kafka_request_decode(frame, &arena, &header, &request), KAFKA_DECODE_TOO_MANY_ITEMS);
    assert_int_equal(kafka_request_decode(slice_of(frame.data, 100), &arena, &header, &request),
                     KAFKA_DECODE_MALFORMED);
    assert_int_equal(arena.size, 0);
    buf_close(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_version_makes_a_round_trip),
        cmocka_unit_test(api_versions_is_flexible_and_falls_back),
        cmocka_unit_test(only_structs_and_headers_have_tagged_fields),
        cmocka_unit_test(null_and_defaults_are_decoded),
        cmocka_unit_test(excessive_sizes_are_refused_before_allocating),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
