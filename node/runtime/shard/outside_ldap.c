/* Hands the questions of the LDAP backend to node/access/ldap. */
#include "node/access/auth/ldap_question.h"
#include "node/access/ldap/directory.h"
#include "node/runtime/shard/outside_provider.h"

static void on_reply(void *request, const struct directory_reply *reply)
{
    enum auth_word refusal = reply->undecided ? AUTH_FAILED : AUTH_NO;
    outside_reply(request, &(struct outside_result){.word = reply->allowed ? AUTH_YES : refusal,
                                                    .data = reply->data,
                                                    .keep_ms = reply->keep_ms,
                                                    .warning = reply->warning});
}

static int open_provider(void **self, const struct config *c, struct node_settings *settings, struct err *err)
{
    (void)settings;
    *self = directory_open(c, on_reply, err);
    return *self ? 0 : ERR_INVALID;
}

static void close_provider(void *self)
{
    directory_close(self);
}

static void ask(void *self, struct slice question, struct outside_request *request)
{
    directory_ask(self, question, request);
}

const struct outside_provider outside_ldap = {
    .letters = AUTH_LDAP_LETTER,
    .open = open_provider,
    .close = close_provider,
    .ask = ask,
};
