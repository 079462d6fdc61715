/* Each field of a mail takes the place that docs/internals/formats/mail.md gives it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/reader.h"
#include "node/queue/mail/mail.h"

static void fields_keep_their_places(void **state)
{
    static const struct {
        struct mail mail;
        uint64_t numbers[4];
    } cases[] = {
        {{.type = MAIL_CHUNK, .term = 5, .port = 6, .chunk.policy_index = 8}, {5, 6, 0, 8}},
        {{.type = MAIL_HELLO, .term = 5, .port = 6, .hello = {UINT64_MAX / 2, true}}, {5, 6, UINT64_MAX / 2, 1}},
        {{.type = MAIL_WELCOME, .term = 5, .port = 6, .batch = {7, true}}, {5, 6, 7, 1}},
        {{.type = MAIL_LEADER, .term = 5, .leader.node = 7}, {5, 0, 7}},
        {{.type = MAIL_GROUP_REPORT, .term = 5, .report = {7, 6, true}}, {5, 6, 7, 1}},
        {{.type = MAIL_GROUP_ORDER, .term = 5, .order = {6, 7, 8}}, {5, 6, 7, 8}},
        {{.type = MAIL_OWNER, .port = 6, .owner.token = 7}, {0, 6, 7}},
        {{.type = MAIL_READ, .port = 6, .serial = 8, .read.offset = 7, .avoids_own_disk = true}, {0, 6, 7, 8}},
        {{.type = MAIL_PIECE, .port = 6, .serial = 8, .piece = {7, 5}}, {5, 6, 7, 8}},
        {{.type = MAIL_PLACE, .port = 6, .serial = 8, .place = {7, 5}}, {5, 6, 7, 8}},
        {{.type = MAIL_STANDBY, .standby = {6, 8, UINT32_MAX, 5}}, {5, 6, UINT32_MAX, 8}},
        {{.type = MAIL_QUORUM_REPLY, .quorum = {6, 5, 7}}, {5, 6, 7}},
        {{.type = MAIL_BROWSE, .port = 6, .browse = {7, 8}}, {0, 6, 7, 8}},
        {{.type = MAIL_STREAM_QUERY, .port = 6, .serial = 8, .query.min_term = 7}, {0, 6, 7, 8}},
        {{.type = MAIL_DISK_GRANT, .disk.to_shard = 6}, {0, 6}},
        {{.type = UINT8_MAX}, {0}},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buf head = {0}, again = {0};
        mail_encode(&cases[i].mail, &head);
        struct reader r = reader_of(buf_slice(&head));
        reader_bytes(&r, MAIL_GROUP_AT + sizeof(uint32_t));
        for (size_t n = 0; n < 4; n++) assert_int_equal(reader_le64(&r), cases[i].numbers[n]);
        struct blob *frame = blob_copy(head.data, head.size);
        struct mail *decoded = mail_decode(frame, 0, frame->size);
        mail_encode(decoded, &again);
        assert_true(slice_equal(buf_slice(&again), buf_slice(&head)));
        mail_destroy(decoded);
        blob_unref(frame);
        buf_close(&head);
        buf_close(&again);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(fields_keep_their_places)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
