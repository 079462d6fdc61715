/* The acks that a transaction sends in one chunk with its messages. */
#include "node/queue/machine/port_table.h"
#include "node/queue/machine/transaction_command.h"
#include "tests/unit/node/queue/machine/bench.h"

/* Command 1 is a get. Of the publishes that follow, the queue has room for one. */
static void check_unacked(unsigned publishes, unsigned receipts, uint64_t confirmed, uint64_t unacked)
{
    struct bench *b = bench_create();
    struct queue_settings settings = plain_settings();
    settings.max_length = 1;
    settings.overflow = OVERFLOW_REJECT_PUBLISH;
    configure(b, 1, settings);
    publish(b, 1, "input");
    get(b, 1, 1);
    while (publishes--) publish_message(b, 1, 1, (struct message){.body = "output"});
    struct chunk_writer *w = begin(b, 1);
    while (receipts--) command_empty_encode(w, COMMAND_RECEIPT);
    end(b, 1);
    command_conditional_settle_encode(begin(b, 1), &(struct command_conditional_settle){{SETTLE_ACK, 1, 1}, confirmed});
    end(b, 1);
    counts(b, 1, 1, unacked);
    bench_destroy(b);
}

static void only_an_unconfirmed_refusal_cancels_the_ack(void **state)
{
    (void)state;
    check_unacked(1, 1, 1, 0);
    check_unacked(2, 1, 2, 1);
    check_unacked(2, 1, 3, 0);
}

static void a_forgotten_refusal_cancels_the_ack(void **state)
{
    (void)state;
    check_unacked(2, PORT_REFUSED_KEPT, 2, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_unconfirmed_refusal_cancels_the_ack),
        cmocka_unit_test(a_forgotten_refusal_cancels_the_ack),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
