/* Checks passwords against PBKDF2 hashes. One check takes about a tenth of a second, so it runs on a thread that exists while
 * checks are waiting. Clients with the same password share a check, and the shards cache its result. */
#include <pthread.h>
#include <stdio.h>

#include "base/list.h"
#include "base/mem.h"
#include "node/runtime/shard/outside_provider.h"

enum {
    CHECKS_MAX = 256,          /* different passwords that wait; further logins are refused as undecided */
    KEEP_FITTING_MS = 3600000, /* The question has the hash, so a cached result cannot outlive a change of the password. */
    KEEP_OTHER_MS = 1000,
};

struct check {
    struct list link;
    struct buf question;
    struct buf requests; /* struct outside_request pointers */
};

struct checker {
    pthread_mutex_t lock;
    struct list checks; /* The first is under way, and the thread ends when there is none. */
    pthread_t thread;
    bool has_thread, closing;
};

static void finish(struct check *check, enum auth_word word)
{
    struct outside_request **requests = (struct outside_request **)(void *)check->requests.data;
    struct outside_result result = {.word = word, .keep_ms = word == AUTH_YES ? KEEP_FITTING_MS : KEEP_OTHER_MS};
    for (size_t i = 0; i < check->requests.size / sizeof(void *); i++) outside_reply(requests[i], &result);
    list_remove(&check->link);
    explicit_bzero(check->question.data, check->question.size);
    buf_close(&check->question);
    buf_close(&check->requests);
    mem_free(check);
}

static void *run(void *self)
{
    struct checker *c = self;
    pthread_setname_np(pthread_self(), "passwords");
    pthread_mutex_lock(&c->lock);
    while (!list_empty(&c->checks)) {
        struct check *check = LIST_ITEM(c->checks.next, struct check, link);
        enum auth_word word = AUTH_FAILED;
        if (!c->closing) {
            pthread_mutex_unlock(&c->lock);
            word = auth_answer_password(buf_slice(&check->question)) ? AUTH_YES : AUTH_NO;
            pthread_mutex_lock(&c->lock);
        }
        finish(check, word);
    }
    pthread_mutex_unlock(&c->lock);
    return NULL;
}

/* Returns NULL if too many checks are waiting. The caller holds the lock. */
static struct check *find_or_start(struct checker *c, struct slice question)
{
    size_t count = 0;
    LIST_FOR(&c->checks, link)
    {
        struct check *check = LIST_ITEM(link, struct check, link);
        if (slice_equal(buf_slice(&check->question), question)) return check;
        count++;
    }
    if (count == CHECKS_MAX) return NULL;
    struct check *check = mem_zalloc(sizeof *check);
    buf_set(&check->question, question);
    list_append(&c->checks, &check->link);
    if (count) return check;
    if (c->has_thread) pthread_join(c->thread, NULL); /* It has left its loop, and needs the lock no more. */
    CHECK(!pthread_create(&c->thread, NULL, run, c));
    c->has_thread = true;
    return check;
}

static void ask(void *self, struct slice question, struct outside_request *request)
{
    struct checker *c = self;
    pthread_mutex_lock(&c->lock);
    struct check *check = find_or_start(c, question);
    if (check) buf_put(&check->requests, (const void *)&request, sizeof(void *));
    pthread_mutex_unlock(&c->lock);
    if (check) return;
    char warning[64];
    snprintf(warning, sizeof warning, "auth password_check_refused waiting=%d", CHECKS_MAX);
    outside_reply(request, &(struct outside_result){.word = AUTH_FAILED, .keep_ms = KEEP_OTHER_MS, .warning = warning});
}

static int open_checker(void **self, const struct config *config, struct node_settings *settings, struct err *err)
{
    (void)config, (void)settings, (void)err;
    struct checker *c = *self = mem_zalloc(sizeof *c);
    pthread_mutex_init(&c->lock, NULL);
    list_init(&c->checks);
    return 0;
}

static void close_checker(void *self)
{
    struct checker *c = self;
    pthread_mutex_lock(&c->lock);
    c->closing = true;
    pthread_mutex_unlock(&c->lock);
    if (c->has_thread) pthread_join(c->thread, NULL);
    pthread_mutex_destroy(&c->lock);
    mem_free(c);
}

const struct outside_provider outside_password = {
    .letters = AUTH_PASSWORD_LETTER,
    .open = open_checker,
    .close = close_checker,
    .ask = ask,
};
