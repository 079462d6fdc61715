#include "tests/bench/mqtt/client.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/reader.h"

enum { CONNECT = 1, CONNACK = 2, PUBLISH = 3, PUBACK = 4, SUBSCRIBE = 8, SUBACK = 9 };
enum { SESSION_EXPIRY = 17, RECEIVE_MAXIMUM = 33 };
enum { USER_PASSWORD_AND_CLEAN_START = 0xc2, KEEP_ALIVE_S = 3600, FIRST_ERROR = 0x80, QOS_1_FLAG = 2 };
enum { READ_SIZE = 256 << 10, EVENTS_MAX = 1024, CLIENTS_PER_ADDRESS = 5000 };

static void put_text(struct buf *out, const char *text);
static void put_packet(struct buf *out, uint8_t first, struct buf *body);
static void receive(struct client *client, struct clients *all);

void load_fail(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("warren-mqtt-load: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    _exit(1);
}

/* Linux searches ever longer for a local port once half of them are taken, so the clients come from several loopback
 * addresses. */
static int open_socket(uint64_t number)
{
    struct sockaddr_in source = {.sin_family = AF_INET,
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK + (uint32_t)(number / CLIENTS_PER_ADDRESS))};
    int on = 1, fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on) ||
        bind(fd, (struct sockaddr *)&source, sizeof source))
        load_fail("cannot open a socket: %s", strerror(errno));
    return fd;
}

static void put_subscribe(struct buf *out, const char *filter, uint8_t qos)
{
    struct buf body = {0};
    buf_put_be16(&body, 1);
    buf_put_varint(&body, 0);
    put_text(&body, filter);
    buf_put_u8(&body, qos);
    put_packet(out, SUBSCRIBE << 4 | 2, &body);
}

void client_open(struct client *client, struct clients *all, const struct client_plan *plan)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(all->port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
    int on = 1;
    *client = (struct client){.socket = open_socket(all->started), .receive_maximum = UINT16_MAX};
    if (connect(client->socket, (struct sockaddr *)&address, sizeof address) ||
        setsockopt(client->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) ||
        epoll_ctl(all->epoll, EPOLL_CTL_ADD, client->socket, &event))
        load_fail("cannot connect %s to port %u: %s", plan->id, all->port, strerror(errno));
    all->started++;

    struct buf body = {0};
    put_text(&body, "MQTT");
    buf_put_u8(&body, 5);
    buf_put_u8(&body, USER_PASSWORD_AND_CLEAN_START);
    buf_put_be16(&body, KEEP_ALIVE_S);
    buf_put_varint(&body, 1 + sizeof plan->session_expiry_s);
    buf_put_u8(&body, SESSION_EXPIRY);
    buf_put_be32(&body, plan->session_expiry_s);
    put_text(&body, plan->id);
    put_text(&body, "guest");
    put_text(&body, "guest");
    put_packet(&client->output, CONNECT << 4, &body);
    client_flush(client, all);
    if (plan->filter) put_subscribe(&client->subscribe, plan->filter, plan->qos);
}

void client_subscribe(struct client *client, struct clients *all, const char *filter, uint8_t qos)
{
    put_subscribe(&client->output, filter, qos);
    client_flush(client, all);
}

void client_close(struct client *client)
{
    close(client->socket);
    buf_close(&client->subscribe);
    buf_close(&client->input);
    buf_close(&client->output);
}

void client_put_publish(struct client *client, const char *topic, uint8_t qos, bool retain, struct slice payload)
{
    struct buf *out = &client->output;
    buf_put_u8(out, (uint8_t)(PUBLISH << 4 | qos << 1 | retain));
    buf_put_varint(out, 2 + strlen(topic) + (qos ? 2 : 0) + 1 + payload.size);
    put_text(out, topic);
    client->last_id = (uint16_t)(client->last_id % UINT16_MAX + 1);
    if (qos) buf_put_be16(out, client->last_id);
    buf_put_varint(out, 0);
    buf_put_slice(out, payload);
}

void client_publish(struct client *client, struct clients *all, const char *topic, uint8_t qos, struct slice payload,
                    uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) client_put_publish(client, topic, qos, false, payload);
    client_flush(client, all);
}

bool clients_poll(struct clients *all, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(all->epoll, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < count; i++) {
        if (events[i].events & EPOLLOUT) client_flush(events[i].data.ptr, all);
        if (events[i].events != EPOLLOUT) receive(events[i].data.ptr, all);
    }
    return count > 0;
}

static void put_text(struct buf *out, const char *text)
{
    buf_put_be16(out, (uint16_t)strlen(text));
    buf_put_slice(out, slice_str(text));
}

/* Leaves `body` empty. */
static void put_packet(struct buf *out, uint8_t first, struct buf *body)
{
    buf_put_u8(out, first);
    buf_put_counted(out, buf_slice(body));
    buf_close(body);
}

void client_flush(struct client *client, struct clients *all)
{
    if (!client->output.size) return;
    ssize_t sent = send(client->socket, client->output.data, client->output.size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN) load_fail("cannot send: %s", strerror(errno));
    if (sent > 0) buf_consume(&client->output, (size_t)sent);
    if (client->awaits_writable == (client->output.size > 0)) return;
    client->awaits_writable = !client->awaits_writable;
    struct epoll_event event = {.events = client->awaits_writable ? EPOLLIN | EPOLLOUT : EPOLLIN, .data.ptr = client};
    if (epoll_ctl(all->epoll, EPOLL_CTL_MOD, client->socket, &event)) load_fail("epoll_ctl: %s", strerror(errno));
}

/* Skips the value of a property of CONNACK. */
static void skip_value(struct reader *properties, uint8_t property)
{
    switch (property) {
    case 36: /* Maximum QoS, and the flags of available features. */
    case 37:
    case 40:
    case 41:
    case 42:
        reader_u8(properties);
        break;
    case 19: /* Server Keep Alive and Topic Alias Maximum. */
    case 34:
        reader_be16(properties);
        break;
    case SESSION_EXPIRY:
    case 39: /* Maximum Packet Size. */
        reader_be32(properties);
        break;
    case 38: /* A User Property has two strings. */
        reader_bytes(properties, reader_be16(properties));
        reader_bytes(properties, reader_be16(properties));
        break;
    default:
        reader_bytes(properties, reader_be16(properties));
    }
}

static void take_connack(struct client *client, struct clients *all, struct reader *body)
{
    reader_u8(body);
    uint8_t code = reader_u8(body);
    if (code) load_fail("the broker refused CONNECT with reason code 0x%02x", code);
    for (struct reader properties = reader_of(reader_counted(body)); reader_left(&properties);) {
        uint8_t property = reader_u8(&properties);
        if (property == RECEIVE_MAXIMUM) client->receive_maximum = reader_be16(&properties);
        else skip_value(&properties, property);
    }
    all->accepted++;
    if (!client->subscribe.size) {
        all->ready++;
        return;
    }
    buf_put_slice(&client->output, buf_slice(&client->subscribe));
    buf_close(&client->subscribe);
    client_flush(client, all);
}

static void take_packet(struct client *client, struct clients *all, uint8_t first, struct slice bytes)
{
    struct reader body = reader_of(bytes);
    uint8_t code, type = first >> 4;
    switch (type) {
    case PUBLISH:
        all->delivered++;
        if (!(first & QOS_1_FLAG)) break;
        reader_bytes(&body, reader_be16(&body));
        buf_put_u8(&client->output, PUBACK << 4);
        buf_put_counted(&client->output, reader_bytes(&body, 2));
        break;
    case PUBACK:
        reader_be16(&body);
        /* "No matching subscribers" is a failure here too, because such a message is not stored. */
        code = reader_left(&body) ? reader_u8(&body) : 0;
        if (code >= (all->needs_no_subscribers ? FIRST_ERROR : 1)) load_fail("PUBACK has reason code 0x%02x", code);
        all->acknowledged++;
        break;
    case CONNACK:
        take_connack(client, all, &body);
        break;
    case SUBACK:
        reader_be16(&body);
        reader_counted(&body);
        if ((code = reader_u8(&body)) >= FIRST_ERROR) load_fail("SUBACK has reason code 0x%02x", code);
        all->ready++;
        break;
    default:
        load_fail("the broker sent a packet of type %u that begins with 0x%02x", type, reader_u8(&body));
    }
}

static void receive(struct client *client, struct clients *all)
{
    uint8_t bytes[READ_SIZE];
    ssize_t size = recv(client->socket, bytes, sizeof bytes, MSG_DONTWAIT);
    if (size < 0 && errno == EAGAIN) return;
    if (size <= 0) load_fail("the broker closed a connection");
    struct slice rest = slice_of(bytes, (size_t)size);
    bool continues = client->input.size > 0;
    if (continues) {
        buf_put_slice(&client->input, rest);
        rest = buf_slice(&client->input);
    }
    for (struct reader in = reader_of(rest); rest.size;) {
        uint8_t first = reader_u8(&in);
        struct slice body = reader_counted(&in);
        if (in.failed) break;
        take_packet(client, all, first, body);
        rest = slice_of(rest.data + (rest.size - reader_left(&in)), reader_left(&in));
    }
    if (continues) buf_consume(&client->input, client->input.size - rest.size);
    else if (rest.size) buf_put_slice(&client->input, rest);
    client_flush(client, all);
}
