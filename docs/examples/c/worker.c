/* Processes the messages of the queue "orders", and connects again after any failure. */
#include "connect.h"

enum { PREFETCH = 20 };

/* A failover can deliver an order twice, so this function must be idempotent. */
static void process(amqp_bytes_t order)
{
    printf("processed %.*s\n", (int)order.len, (const char *)order.bytes);
    fflush(stdout);
}

/* Returns when the connection fails, or the broker closes the channel or cancels the consumer. */
static void work(amqp_connection_state_t connection)
{
    if (!open_orders(connection) || !amqp_basic_qos(connection, CHANNEL, 0, PREFETCH, false) ||
        !amqp_basic_consume(connection, CHANNEL, amqp_cstring_bytes("orders"), amqp_empty_bytes, false, false, false, amqp_empty_table))
        return;
    for (int status = AMQP_STATUS_OK; status == AMQP_STATUS_OK;) {
        amqp_envelope_t delivery;
        amqp_maybe_release_buffers(connection);
        if (amqp_consume_message(connection, &delivery, NULL, 0).reply_type != AMQP_RESPONSE_NORMAL) return;
        process(delivery.message.body);
        status = amqp_basic_ack(connection, CHANNEL, delivery.delivery_tag, false);
        amqp_destroy_envelope(&delivery);
    }
}

int main(void)
{
    for (;;) {
        amqp_connection_state_t connection = amqp_new_connection();
        work(connection);
        drop(connection);
    }
}
