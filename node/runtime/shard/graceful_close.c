#include "node/runtime/shard/graceful_close.h"

#include "base/mem.h"
#include "base/u64.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/kafka/session/session.h"

/* pika and kafka-python report a publish as failed if they read its confirm together with the close. That confirm may
 * also have been written just before the close began. */
enum { CONFIRMS_LEAD_MS = 100 };

/* Other clients cause no duplicates if they miss a reply. They are often asleep, and would only delay the close. */
static bool has_published(struct session *session)
{
    struct session_info info;
    session_info(session, &info);
    return info.stats.publish > 0;
}

void graceful_close_begin(struct graceful_close *g, struct net_socket *socket, struct session *session,
                          const char *reason, uint64_t now_ms, uint64_t until_ms)
{
    const struct conn *conn = conn_of(session);
    if (g->until_ms) return;
    size_t unread = conn->phase == CONN_RUNNING && !conn->blocked ? net_socket_unread_bytes(socket) : 0;
    bool has_output = conn_output_size(conn) > 0;
    /* What is read last needs time for its commit. */
    uint64_t reading_ms = until_ms > now_ms ? (until_ms - now_ms) / 2 : 0;
    *g = (struct graceful_close){.reason = mem_strdup(reason),
                                 .input_end = net_socket_bytes_in(socket) + unread,
                                 .reads_until_ms = now_ms + reading_ms,
                                 .until_ms = until_ms,
                                 .quiet_end = has_output ? UINT64_MAX : conn_output_end(conn),
                                 .has_requests = unread || conn_owes_replies(conn) || (has_output && has_published(session))};
    if (!kafka_session_prepare_close(session)) return;
    /* It is read until the end, because a request that arrived in a pause would fail. An idle client is not awaited. */
    g->input_end = UINT64_MAX;
    g->reads_until_ms = (g->has_requests ? now_ms : conn->received_ms) + reading_ms;
    g->closes_at_ms = now_ms;
    g->has_requests = g->awaits_silence = true;
}

static bool is_in_dialogue(const struct conn *conn, uint64_t now_ms)
{
    return conn_owes_replies(conn) || now_ms < u64_max(conn->received_ms, conn->sent_ms) + CONFIRMS_LEAD_MS;
}

/* A close discards the deliveries that have not been written, and the replies behind them. */
static bool has_replied(struct graceful_close *g, struct session *session)
{
    const struct conn *conn = conn_of(session);
    if (!g->pauses_input || conn_owes_replies(conn)) {
        g->replies_end = 0;
        return false;
    }
    if (!g->replies_end) g->replies_end = conn_output_end(conn);
    return conn->front_end >= g->replies_end + conn->front.size || !has_published(session);
}

enum graceful_close_result graceful_close_continue(struct graceful_close *g, struct net_socket *socket,
                                                   struct session *session, uint64_t now_ms)
{
    const struct conn *conn = conn_of(session);
    CHECK(g->reason);
    bool reads_on = now_ms < g->reads_until_ms ||
                    (g->awaits_silence && is_in_dialogue(conn, now_ms) && now_ms + CONFIRMS_LEAD_MS < g->until_ms);
    g->pauses_input |= net_socket_bytes_in(socket) >= g->input_end || conn->blocked || !reads_on;
    if (conn->phase == CONN_RUNNING) session_turn_end(session, now_ms); /* It may hold back confirms. */
    bool is_done = conn->phase != CONN_RUNNING || !g->has_requests || has_replied(g, session);
    if (!is_done && now_ms < g->until_ms) return GRACEFUL_CLOSE_WAITS;
    /* A publisher that is still writing a message may not have read its earlier confirms. */
    bool may_have_replies = conn_output_end(conn) != g->quiet_end || conn_unfinished_bytes(conn);
    g->has_confirms = g->has_requests && may_have_replies && has_published(session);
    if (!g->closes_at_ms) g->closes_at_ms = now_ms + CONFIRMS_LEAD_MS;
    if (conn->phase == CONN_RUNNING && now_ms < g->closes_at_ms && now_ms < g->until_ms && has_published(session))
        return GRACEFUL_CLOSE_WAITS;
    conn_of(session)->planned_close.begin = NULL;
    if (g->lacks_access) session_registry_changed(session, now_ms);
    session_close(session, 320, g->reason, now_ms);
    graceful_close_end(g);
    return is_done ? GRACEFUL_CLOSE_DONE : GRACEFUL_CLOSE_TIMED_OUT;
}

bool graceful_close_is_awaited(const struct graceful_close *g, const struct session *session)
{
    return g->reason || g->has_confirms || (g->has_requests && conn_of(session)->phase <= CONN_LEAVING);
}

void graceful_close_end(struct graceful_close *g)
{
    mem_free(g->reason);
    g->reason = NULL;
    g->pauses_input = false;
}
