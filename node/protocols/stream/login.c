/* SaslHandshake and SaslAuthenticate, at the start and with a new secret. node/protocols/rules/access.h decides. */
#include "node/protocols/stream/session_internal.h"

/* The stream listener does not exchange challenges. */
bool stream_sasl_handshake(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_frame answer = {.key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_OK};
    struct buf names = {0};
    struct slice mechanism;
    for (size_t cursor = 0; access_next_mechanism(&s->principal, &cursor, &mechanism);) {
        if (access_mechanism_has_challenge(mechanism)) continue;
        stream_item_put(&names, STREAM_TEXTS, &(struct stream_item){.text = mechanism});
        answer.list.count++;
    }
    answer.list.items = buf_slice(&names);
    stream_send(s, &answer);
    buf_close(&names);
    return true;
}

static void refuse(struct stream_session *s, const struct stream_frame *f, uint16_t code, const char *why)
{
    stream_answer(s, f, code);
    conn_refuse(&s->conn, why, 0);
}

/* The connection stops at once, but the client learns of the failure only after the delay. */
static void fail_login(struct stream_session *s, const struct stream_frame *f, uint32_t delay_ms,
                       const struct refusal *refusal)
{
    struct stream_frame answer = {
        .key = f->key, .answer = true, .correlation = f->correlation, .code = STREAM_AUTHENTICATION_FAILURE};
    stream_frame_put(&s->conn.last_frame, &answer);
    s->backend->refused(s->backend->self, answer.code);
    conn_refuse(&s->conn, refusal_reason(refusal), delay_ms);
}

/* A response has no text, so a Close follows with the reason. */
static void refuse_for_site(struct stream_session *s, const struct stream_frame *f, const char *why)
{
    stream_answer(s, f, STREAM_INTERNAL_ERROR);
    stream_send(s, &(struct stream_frame){
                       .key = STREAM_CLOSE, .correlation = 1, .code = STREAM_INTERNAL_ERROR, .text = slice_str(why)});
    conn_refuse(&s->conn, why, 0);
}

static bool log_in(struct stream_session *s, const struct stream_frame *f, const struct credentials *credentials)
{
    struct refusal refusal;
    uint32_t delay_ms;
    enum rule_result result = access_login(&s->principal, credentials, &delay_ms, &refusal);
    if (result == RULE_WAIT) return stream_wait(s);
    if (result == RULE_REFUSED && refusal.code == REFUSED_BY_SITE) {
        refuse_for_site(s, f, refusal_reason(&refusal));
        return true;
    }
    if (result == RULE_REFUSED) {
        fail_login(s, f, delay_ms, &refusal);
        return true;
    }
    buf_set(&s->mechanism, f->text);
    stream_answer(s, f, STREAM_OK);
    stream_send(s, &(struct stream_frame){.key = STREAM_TUNE,
                                          .frame_max = s->stream->frame_max ? s->stream->frame_max : STREAM_FRAME_MAX,
                                          .heartbeat_s = s->settings->heartbeat_s});
    s->handshake = STREAM_TUNING;
    return true;
}

/* A client that renews its secret learns at once that it has lost a publisher, as from RabbitMQ. Otherwise its next
 * publish tells it. */
static enum rule_result recheck_publishers(struct stream_session *s)
{
    struct refusal refusal;
    for (unsigned id = 0; id < STREAM_IDS; id++) {
        if (!s->publishers[id]) continue;
        struct stream_target *to = &s->publishers[id]->to;
        enum rule_result result = access_check(&s->principal, AUTH_WRITE, RESOURCE_QUEUE, stream_target_name(to), &refusal);
        if (rule_is_denied(result, &refusal)) stream_revoke(s, to);
        else if (result != RULE_DONE) return result;
    }
    return RULE_DONE;
}

/* While the broker owes a reply, the subscription that it concerns cannot be taken away, so the connection closes. */
void stream_list_consumers(void *session, struct access_recheck *recheck)
{
    struct stream_session *s = session;
    for (unsigned id = 0; id < STREAM_IDS; id++) {
        const struct stream_subscription *u = s->subscriptions[id];
        if (!u) continue;
        access_recheck_read(recheck, RESOURCE_QUEUE, stream_target_name(&u->from));
        if (s->question.key == STREAM_SUBSCRIBE || s->question.key == STREAM_CONSUMER_UPDATE) continue;
        if (access_recheck_take_refusal(recheck)) stream_revoke(s, &u->from);
    }
}

static bool renew(struct stream_session *s, const struct stream_frame *f, const struct credentials *credentials)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    uint32_t delay_ms, renewals = p->renewals;
    enum rule_result result = access_renew(p, credentials, &delay_ms, &refusal);
    if (result == RULE_REFUSED) {
        if (refusal.code == REFUSED_NOT_ALLOWED) refuse(s, f, STREAM_USER_CANNOT_CHANGE, refusal_reason(&refusal));
        else fail_login(s, f, delay_ms, &refusal);
        return true;
    }
    bool checks = s->conn.phase == CONN_RUNNING && p->renewals != renewals;
    if (result == RULE_DONE && checks) result = access_recheck(p, s->conn.now_ms, &refusal);
    if (rule_is_denied(result, &refusal)) {
        refuse(s, f, STREAM_VHOST_ACCESS_FAILURE, refusal_reason(&refusal));
        return true;
    }
    if (result == RULE_DONE && checks) result = recheck_publishers(s);
    if (result == RULE_WAIT) return stream_wait(s);
    stream_answer(s, f, STREAM_OK);
    return true;
}

bool stream_sasl_authenticate(struct stream_session *s, const struct stream_frame *f)
{
    struct credentials credentials;
    bool first = s->handshake == STREAM_LOGIN;
    if (!first && !slice_equal(f->text, buf_slice(&s->mechanism))) {
        refuse(s, f, STREAM_MECHANISM_CANNOT_CHANGE, "login failed: the SASL mechanism cannot change");
    } else if (!access_accepts_mechanism(&s->principal, f->text) || access_mechanism_has_challenge(f->text)) {
        refuse(s, f, STREAM_MECHANISM_NOT_SUPPORTED, "login failed: the SASL mechanism is not supported");
    } else if (!access_parse_response(&s->principal, f->text, f->bytes, &credentials)) {
        refuse(s, f, STREAM_SASL_ERROR, "login failed: the SASL response is malformed");
    } else {
        return first ? log_in(s, f, &credentials) : renew(s, f, &credentials);
    }
    return true;
}
