/* Publishes each line of the standard input to the queue "orders", and repeats it until the broker confirms it. */
#include "connect.h"

static amqp_connection_state_t connect_with_confirms(void)
{
    for (;;) {
        amqp_connection_state_t connection = amqp_new_connection();
        if (open_orders(connection) && amqp_confirm_select(connection, CHANNEL)) return connection;
        drop(connection);
    }
}

/* Returns false after a nack, a return or a broken connection. */
static bool publish_once(amqp_connection_state_t connection, const char *order)
{
    amqp_basic_properties_t properties = {._flags = AMQP_BASIC_DELIVERY_MODE_FLAG, .delivery_mode = AMQP_DELIVERY_PERSISTENT};
    amqp_frame_t reply;
    amqp_maybe_release_buffers(connection);
    return amqp_basic_publish(connection, CHANNEL, amqp_empty_bytes, amqp_cstring_bytes("orders"), true, false, &properties,
                              amqp_cstring_bytes(order)) == AMQP_STATUS_OK &&
           amqp_simple_wait_frame(connection, &reply) == AMQP_STATUS_OK && reply.frame_type == AMQP_FRAME_METHOD &&
           reply.payload.method.id == AMQP_BASIC_ACK_METHOD;
}

int main(void)
{
    amqp_connection_state_t connection = connect_with_confirms();
    char *order = NULL;
    size_t capacity = 0;
    while (getline(&order, &capacity, stdin) >= 0) {
        order[strcspn(order, "\r\n")] = 0;
        while (!publish_once(connection, order)) {
            drop(connection);
            connection = connect_with_confirms();
        }
        printf("published %s\n", order);
        fflush(stdout);
    }
    free(order);
    amqp_connection_close(connection, AMQP_REPLY_SUCCESS);
    amqp_destroy_connection(connection);
    return 0;
}
