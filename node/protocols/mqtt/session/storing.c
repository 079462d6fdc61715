#include "node/protocols/mqtt/session/storing.h"


/* No publisher's tag comes near this value. */
#define CHECK_TAG (UINT64_C(1) << 62)

enum { RETRY_FIRST_MS = 4, RETRY_MAX_MS = 500 };

struct delayed_confirm {
    uint64_t tag;  /* 0: the message was refused. */
    uint64_t sent; /* mqtt_storing.sent after its message */
};

struct mqtt_storing {
    struct fifo delayed; /* struct delayed_confirm */
    size_t confirmed;    /* The session's group has confirmed so many of them, ... */
    size_t checked;      /* ... and the current check covers so many. */
    uint64_t sent;       /* Counts the messages that go to the group of the retained messages. */
    uint64_t due_ms, retry_ms;
    bool awaits_check;
    /* A refused message counts in `sent` but may not be pending, so checks must then wait for all messages. */
    bool has_refusal;
    uint64_t later; /* The pending messages that the current check tolerates. */
};

/* Returns NULL beyond the end. */
static struct delayed_confirm *delayed_at(const struct mqtt_storing *st, size_t index)
{
    size_t at = st->delayed.taken + index * sizeof(struct delayed_confirm);
    return at < st->delayed.bytes.size ? (struct delayed_confirm *)(void *)(st->delayed.bytes.data + at) : NULL;
}

static void delay_next_confirm(struct mqtt_session *s)
{
    if (!s->inbound.storing) s->inbound.storing = mem_zalloc(sizeof *s->inbound.storing);
    struct delayed_confirm delayed = {s->publisher.confirms.next, s->inbound.storing->sent};
    buf_put(&s->inbound.storing->delayed.bytes, &delayed, sizeof delayed);
}

void mqtt_storing_note_publish(struct mqtt_session *s, const struct mqtt_message *m, uint8_t path)
{
    if (!(path & MQTT_VIA_SESSION)) return;
    if (s->inbound.storing) s->inbound.storing->sent += m->retain || path == MQTT_VIA_BOTH;
    if (m->retain && m->qos) delay_next_confirm(s);
}

void mqtt_storing_answer_repeat(struct mqtt_session *s, struct mqtt_answer answer)
{
    delay_next_confirm(s);
    mqtt_expect_answer(s, answer);
    uint64_t tag = confirms_add(&s->publisher.confirms, s->conn.now_ms, 0, 0, false);
    confirms_expect(&s->publisher.confirms, tag, 1);
    /* This check always passes. It stands in for the publish, so that the confirms arrive in order. */
    mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_STORED, .number = UINT64_MAX}, tag);
}

static void release_checked(struct mqtt_session *s, struct mqtt_storing *st)
{
    for (size_t i = 0; i < st->checked; i++)
        if (delayed_at(st, i)->tag) confirms_reply(&s->publisher.confirms, delayed_at(st, i)->tag, true);
    st->delayed.taken += st->checked * sizeof(struct delayed_confirm);
    st->confirmed -= st->checked;
    st->checked = st->retry_ms = 0;
    fifo_compact(&st->delayed);
    if (!delayed_at(st, 0)) mqtt_storing_close(s);
}

static void retry_later(struct mqtt_storing *st, uint64_t now_ms)
{
    st->retry_ms = st->retry_ms ? 2 * st->retry_ms : RETRY_FIRST_MS;
    if (st->retry_ms > RETRY_MAX_MS) st->retry_ms = RETRY_MAX_MS;
    st->due_ms = now_ms + st->retry_ms;
}

bool mqtt_storing_confirm(struct mqtt_session *s, uint64_t tag, bool ok)
{
    struct mqtt_storing *st = s->inbound.storing;
    if (!st) return false;
    if (tag == CHECK_TAG) {
        st->awaits_check = false;
        if (ok && !(st->has_refusal && st->later)) release_checked(s, st);
        else retry_later(st, s->conn.now_ms);
        return true;
    }
    st->has_refusal |= !ok;
    struct delayed_confirm *next = delayed_at(st, st->confirmed);
    if (!next || next->tag != tag) return false;
    st->confirmed++;
    if (!ok) next->tag = 0;
    return ok;
}

void mqtt_storing_check(struct mqtt_session *s)
{
    struct mqtt_storing *st = s->inbound.storing;
    if (!st || !st->confirmed || st->awaits_check || s->conn.now_ms < st->due_ms) return;
    st->due_ms = 0;
    if (s->conn.phase != CONN_RUNNING) return;
    if (!st->checked) st->checked = st->confirmed; /* A retry covers no more, or a busy client could wait for ever. */
    st->awaits_check = true;
    st->later = st->has_refusal ? 0 : st->sent - delayed_at(st, st->checked - 1)->sent;
    mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_STORED, .number = st->later}, CHECK_TAG);
}

uint64_t mqtt_storing_due_ms(const struct mqtt_session *s)
{
    return s->inbound.storing ? s->inbound.storing->due_ms : 0;
}

void mqtt_storing_close(struct mqtt_session *s)
{
    if (!s->inbound.storing) return;
    buf_close(&s->inbound.storing->delayed.bytes);
    mem_free(s->inbound.storing);
    s->inbound.storing = NULL;
}
