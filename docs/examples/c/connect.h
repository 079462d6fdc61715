/* Connects to the broker for publisher.c and worker.c. */
#ifndef EXAMPLE_CONNECT_H
#define EXAMPLE_CONNECT_H

#include <amqp.h>
#include <amqp_tcp_socket.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

enum { CHANNEL = 1, HEARTBEAT_S = 10, FRAME_MAX = 131072 };

/* Without the capability, the broker would not tell a worker that its queue has been deleted. */
static inline bool log_in(amqp_connection_state_t connection, const struct amqp_connection_info *to)
{
    amqp_table_entry_t notify = {amqp_cstring_bytes("consumer_cancel_notify"), {AMQP_FIELD_KIND_BOOLEAN, {.boolean = true}}};
    amqp_table_entry_t capabilities = {amqp_cstring_bytes("capabilities"), {AMQP_FIELD_KIND_TABLE, {.table = {1, &notify}}}};
    amqp_table_t properties = {1, &capabilities};
    amqp_rpc_reply_t reply = amqp_login_with_properties(connection, to->vhost, 0, FRAME_MAX, HEARTBEAT_S, &properties,
                                                        AMQP_SASL_METHOD_PLAIN, to->user, to->password);
    return reply.reply_type == AMQP_RESPONSE_NORMAL;
}

/* Logs in, opens CHANNEL and declares the queue "orders". Returns false after any failure. */
static inline bool open_orders(amqp_connection_state_t connection)
{
    const char *setting = getenv("AMQP_URL");
    char *url = strdup(setting ? setting : "amqp://guest:guest@127.0.0.1:5672/%2F");
    struct amqp_connection_info to;
    struct timeval timeout = {.tv_sec = HEARTBEAT_S};
    amqp_default_connection_info(&to);
    if (!url || amqp_parse_url(url, &to) != AMQP_STATUS_OK || to.ssl) {
        fputs("AMQP_URL must be an amqp:// address\n", stderr);
        exit(1);
    }
    amqp_socket_t *socket = amqp_tcp_socket_new(connection);
    bool is_open = socket && amqp_socket_open_noblock(socket, to.host, to.port, &timeout) == AMQP_STATUS_OK && log_in(connection, &to);
    free(url);
    return is_open && amqp_channel_open(connection, CHANNEL) &&
           amqp_queue_declare(connection, CHANNEL, amqp_cstring_bytes("orders"), false, true, false, false, amqp_empty_table);
}

/* Gives up a connection, and waits before the next attempt. */
static inline void drop(amqp_connection_state_t connection)
{
    fputs("connecting again\n", stderr);
    amqp_destroy_connection(connection);
    sleep(1);
}

#endif
