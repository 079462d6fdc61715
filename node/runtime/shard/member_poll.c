#include "node/runtime/shard/member_poll.h"

#include <pthread.h>
#include <sys/random.h>
#include <uv.h>

#include "base/check.h"
#include "base/mem.h"
#include "replication/link/tokens.h"

enum { KIND = 0x81 }; /* It follows that of leader_inquiry.c. */
enum { NEEDED_FOR_MS = 10000 };

struct statement_board {
    pthread_mutex_t lock;
    uint64_t needed_until_ms;
    struct statement statement;
};

static uint64_t now_ms(void)
{
    return uv_hrtime() / 1000000;
}

struct statement_board *statement_board_create(enum statement_state state)
{
    struct statement_board *board = mem_zalloc(sizeof *board);
    uint64_t random = 0;
    CHECK(getrandom(&random, sizeof random, 0) == sizeof random);
    pthread_mutex_init(&board->lock, NULL);
    board->statement.state = state;
    board->statement.process = random | 1;
    return board;
}

void statement_board_destroy(struct statement_board *board)
{
    pthread_mutex_destroy(&board->lock);
    mem_free(board);
}

struct statement *statement_board_read(struct statement_board *board)
{
    struct statement *copy = mem_alloc(sizeof *copy);
    pthread_mutex_lock(&board->lock);
    *copy = board->statement;
    pthread_mutex_unlock(&board->lock);
    return copy;
}

void statement_board_publish(struct statement_board *board, const struct statement *statement)
{
    pthread_mutex_lock(&board->lock);
    board->statement = *statement;
    pthread_mutex_unlock(&board->lock);
}

bool statement_board_is_needed(struct statement_board *board)
{
    pthread_mutex_lock(&board->lock);
    bool is_needed = now_ms() < board->needed_until_ms;
    pthread_mutex_unlock(&board->lock);
    return is_needed;
}

bool statement_board_answer(struct statement_board *board, struct tokens *tokens, uint64_t cluster,
                            struct slice request, struct buf *reply)
{
    struct reader r = reader_of(request);
    if (reader_u8(&r) != KIND) return false;
    uint8_t node = reader_u8(&r);
    bool needs_choices = reader_u8(&r);
    if (r.failed || node >= MEMBERS_MAX) return true;
    buf_put_u8(reply, KIND);
    pthread_mutex_lock(&board->lock);
    if (needs_choices) board->needed_until_ms = now_ms() + NEEDED_FOR_MS;
    if (cluster) board->statement.cluster = cluster;
    statement_encode(&board->statement, reply);
    pthread_mutex_unlock(&board->lock);
    if (tokens) tokens_offer(tokens, node, (struct slice){0}, reply);
    return true;
}

const struct member_call *member_poll_add(struct member_poll *poll, const char *address)
{
    if (!address || !*address) return NULL;
    for (unsigned i = 0; i < poll->count; i++)
        if (!strcmp(poll->calls[i].address, address)) return &poll->calls[i];
    CHECK(poll->count < MEMBER_POLL_CALLS_MAX);
    poll->calls[poll->count] = (struct member_call){.poll = poll, .address = mem_strdup(address)};
    return &poll->calls[poll->count++];
}

static void on_reply(void *arg, const struct err *failure, struct slice reply)
{
    struct member_call *call = arg;
    call->poll->open_calls--;
    if (failure || !reply.size) return;
    struct reader r = reader_of(reply);
    if (reader_u8(&r) != KIND) return;
    struct statement *statement = mem_alloc(sizeof *statement);
    statement_decode(statement, &r);
    if (r.failed) {
        mem_free(statement);
        return;
    }
    call->statement = statement;
    if (reader_left(&r)) buf_put_slice(&call->offer, slice_of(r.at, reader_left(&r)));
}

void member_poll_start(struct member_poll *poll, struct inquiries *inquiries)
{
    const uint8_t request[] = {KIND, poll->node, poll->needs_choices};
    CHECK(!poll->open_calls);
    poll->open_calls = poll->count;
    for (unsigned i = 0; i < poll->count; i++)
        inquiry_send(inquiries, poll->calls[i].address, slice_of(request, sizeof request), on_reply, &poll->calls[i]);
}

struct inquiries_params node_inquiry_params(const struct node_settings *s, uv_loop_t *loop)
{
    return (struct inquiries_params){.loop = loop,
                                     .secret = slice_of(s->secret, s->secret_size),
                                     .old_secret = s->old_secret,
                                     .tls_listener = s->link_listener_tls,
                                     .tls_dialler = s->link_dialler_tls,
                                     .encryption = s->link_encryption,
                                     .address = s->cluster_address};
}

void member_poll_run(struct member_poll *poll, const struct node_settings *settings)
{
    uv_loop_t loop;
    if (!poll->count || !settings->cluster_listen || !settings->secret_size || uv_loop_init(&loop)) return;
    struct inquiries_params params = node_inquiry_params(settings, &loop);
    struct inquiries *inquiries = inquiries_open(&params);
    member_poll_start(poll, inquiries);
    while (poll->open_calls) uv_run(&loop, UV_RUN_ONCE);
    inquiries_close(inquiries);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
}

void member_poll_clear(struct member_poll *poll)
{
    CHECK(!poll->open_calls);
    for (unsigned i = 0; i < poll->count; i++) {
        mem_free(poll->calls[i].address);
        mem_free(poll->calls[i].statement);
        buf_close(&poll->calls[i].offer);
    }
    poll->count = 0;
}
