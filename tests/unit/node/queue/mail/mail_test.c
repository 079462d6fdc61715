/* Mail on its way to another node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "node/queue/mail/mail.h"

enum { LARGE = 3 << 20, SMALL = 100 };

static struct effect delivery(struct blob *blob, uint64_t dseq)
{
    return (struct effect){.type = EFFECT_DELIVER, .port = 5, .dseq = dseq, .content = {blob, 0, blob->size}};
}

static void a_large_content_goes_behind_the_head_without_a_copy(void **state)
{
    (void)state;
    struct blob *small = blob_create(SMALL), *large = blob_create(LARGE);
    memset(small->data, 's', SMALL);
    for (size_t i = 0; i < LARGE; i++) large->data[i] = (uint8_t)(i * 5 + i / 256);
    struct mail *m = mail_create(MAIL_EFFECTS);
    struct effect first = delivery(small, 1), second = delivery(large, 2);
    mail_add_effect(m, &first);
    mail_add_effect(m, &second);
    struct buf bytes = {0};
    struct part rest = mail_encode(m, &bytes);
    assert_true(bytes.size < 1000);
    assert_ptr_equal(rest.blob, large);
    buf_put_slice(&bytes, part_slice(rest));
    struct blob *frame = blob_copy(bytes.data, bytes.size);
    struct mail *got = mail_decode(frame, 0, frame->size);
    assert_non_null(got);
    assert_int_equal(got->effects.count, 2);
    assert_true(slice_equal(part_slice(got->effects.items[0].content), slice_of(small->data, SMALL)));
    assert_int_equal(got->effects.items[1].dseq, 2);
    assert_true(slice_equal(part_slice(got->effects.items[1].content), slice_of(large->data, LARGE)));
    assert_null(got->part.blob);
    mail_destroy(got);
    mail_destroy(m);
    blob_unref(frame);
    blob_unref(small);
    blob_unref(large);
    buf_close(&bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_large_content_goes_behind_the_head_without_a_copy)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
