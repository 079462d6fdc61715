/* Requests against a server on a thread of the test, which answers from a table and remembers what it was sent. */
#include "node/system/fetch/fetch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { ANSWERS_MAX = 4, HEAD_SIZE = 2048 };

struct server {
    int listener;
    unsigned port;
    pthread_t thread;
    const char *answers[ANSWERS_MAX]; /* one a connection; %u is our port */
    char heads[ANSWERS_MAX][HEAD_SIZE];
    size_t served;
};

/* Up to the end of the head; a form as small as the test's comes with it, or follows at once. */
static void read_request(int fd, char *to)
{
    size_t size = 0;
    ssize_t got;
    while (size < HEAD_SIZE - 1 && (got = read(fd, to + size, HEAD_SIZE - 1 - size)) > 0) {
        size += (size_t)got;
        to[size] = '\0';
        const char *end = strstr(to, "\r\n\r\n");
        if (end && (!strstr(to, "Content-Length: 3") || strlen(end) >= 7)) return;
    }
}

static void *serve(void *arg)
{
    struct server *s = arg;
    for (; s->served < ANSWERS_MAX && s->answers[s->served]; s->served++) {
        char answer[512];
        int fd = accept(s->listener, NULL, NULL);
        if (fd < 0) break;
        read_request(fd, s->heads[s->served]);
        int size = snprintf(answer, sizeof answer, s->answers[s->served], s->port); /* NOLINT: a table of the test */
        if (write(fd, answer, (size_t)size) != size) abort();
        close(fd);
    }
    return NULL;
}

static void start(struct server *s)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    s->listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(s->listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(s->listener, ANSWERS_MAX), 0);
    assert_int_equal(getsockname(s->listener, (struct sockaddr *)&address, &size), 0);
    s->port = ntohs(address.sin_port);
    assert_int_equal(pthread_create(&s->thread, NULL, serve, s), 0);
}

static void stop(struct server *s)
{
    shutdown(s->listener, SHUT_RDWR);
    pthread_join(s->thread, NULL);
    close(s->listener);
}

/* What came, as text; the code of fetch_once(). */
static int ask(const struct server *s, const char *form, char body[64])
{
    char url[64];
    struct buf got = {0};
    struct err err;
    snprintf(url, sizeof url, "http://127.0.0.1:%u/user", s->port);
    const struct fetch_request request = {url, form, NULL, 5000, 5000, NULL};
    int code = fetch_once(&request, &got, &err);
    snprintf(body, 64, "%.*s", (int)got.size, got.data ? (const char *)got.data : "");
    buf_close(&got);
    return code;
}

#define SAYS(status, text) "HTTP/1.1 " status "\r\nConnection: close\r\nContent-Length: 5\r\n\r\n" text
#define GO_ON(status) \
    "HTTP/1.1 " status "\r\nConnection: close\r\nContent-Length: 0\r\nLocation: http://127.0.0.1:%u/other\r\n\r\n"

static void two_hundred_and_one_is_an_answer(void **state)
{
    (void)state;
    char body[64];
    struct server s = {.answers = {SAYS("201 Created", "allow"), SAYS("202 Accepted", "allow")}};
    start(&s);
    assert_int_equal(ask(&s, NULL, body), 0);
    assert_string_equal(body, "allow");
    assert_int_equal(ask(&s, NULL, body), ERR_REFUSED);
    stop(&s);
}

static void redirects_are_followed(void **state)
{
    (void)state;
    char body[64];
    struct server s = {.answers = {GO_ON("302 Found"), SAYS("200 OK", "first"), GO_ON("307 Temporary Redirect"),
                                   SAYS("200 OK", "again")}};
    start(&s);
    assert_int_equal(ask(&s, "a=b", body), 0);
    assert_string_equal(body, "first");
    assert_memory_equal(s.heads[1], "GET /other ", 11);
    assert_int_equal(ask(&s, "a=b", body), 0);
    assert_string_equal(body, "again");
    assert_memory_equal(s.heads[3], "POST /other ", 12);
    assert_non_null(strstr(s.heads[3], "a=b"));
    stop(&s);
}

static void a_proxy_of_the_environment_sees_nothing(void **state)
{
    (void)state;
    char body[64], name[64];
    struct server s = {.answers = {SAYS("200 OK", "allow")}}, proxy = {.answers = {SAYS("200 OK", "proxy")}};
    start(&s);
    start(&proxy);
    snprintf(name, sizeof name, "http://127.0.0.1:%u", proxy.port);
    setenv("http_proxy", name, 1);
    setenv("ALL_PROXY", name, 1);
    assert_int_equal(ask(&s, "a=b", body), 0);
    unsetenv("http_proxy");
    unsetenv("ALL_PROXY");
    stop(&s);
    stop(&proxy);
    assert_string_equal(body, "allow");
    assert_int_equal(proxy.served, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_hundred_and_one_is_an_answer),
        cmocka_unit_test(redirects_are_followed),
        cmocka_unit_test(a_proxy_of_the_environment_sees_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
