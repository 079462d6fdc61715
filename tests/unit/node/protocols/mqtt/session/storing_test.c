/* A retained message that passes the session's group is confirmed only once it is in the retained set. */
#include "node/protocols/mqtt/session/storing.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "router/members.h"

struct fixture {
    struct mqtt_session session;
    struct topology *topology;
    uint64_t check_tag, tolerated;
};

static struct topology *topology_of(void *self)
{
    return ((struct fixture *)self)->topology;
}

static void take_check(void *self, struct backend_channel *c, uint32_t group, const struct command_mqtt *command,
                       uint64_t tag)
{
    struct fixture *f = self;
    (void)c, (void)group;
    f->check_tag = tag;
    f->tolerated = command->number;
}

static uint64_t publish_retained(struct mqtt_session *s, uint8_t qos)
{
    mqtt_storing_note_publish(s, &(struct mqtt_message){.qos = qos, .retain = true}, MQTT_VIA_BOTH);
    uint64_t tag = confirms_add(&s->publisher.confirms, 0, 0, 0, false);
    confirms_expect(&s->publisher.confirms, tag, 1);
    return tag;
}

/* Answers the next check as a group with so many unstored messages does. Returns true if that confirms a publish. */
static bool confirms_with(struct fixture *f, uint64_t unstored)
{
    f->session.conn.now_ms += 1000;
    mqtt_storing_check(&f->session);
    assert_true(mqtt_storing_confirm(&f->session, f->check_tag, unstored <= f->tolerated));
    return confirms_next(&f->session.publisher.confirms, &(struct confirm){0});
}

static void run(uint8_t later_qos, bool is_later_accepted)
{
    struct fixture f = {.topology = topology_create(1)};
    struct backend backend = {.self = &f, .topology = topology_of, .mqtt = take_check};
    struct mqtt_session *s = &f.session;
    s->backend = s->principal.backend = &backend;
    s->conn.phase = CONN_RUNNING;
    confirms_init(&s->publisher.confirms);
    confirms_enable(&s->publisher.confirms);
    uint64_t first = publish_retained(s, 2), later = publish_retained(s, later_qos);
    assert_true(mqtt_storing_confirm(s, first, true));
    mqtt_storing_check(s); /* The outcome of the later publish is not known yet. */
    mqtt_storing_confirm(s, later, is_later_accepted);
    assert_false(confirms_with(&f, 1 + is_later_accepted));
    assert_false(confirms_with(&f, 1 + is_later_accepted));
    assert_true(confirms_with(&f, is_later_accepted));
    mqtt_storing_close(s);
    confirms_close(&s->publisher.confirms);
    topology_destroy(f.topology);
}

static void a_later_message_delays_no_confirm(void **state)
{
    (void)state;
    for (uint8_t qos = 0; qos <= 2; qos++) run(qos, true);
}

static void a_refused_message_hastens_no_confirm(void **state)
{
    (void)state;
    for (uint8_t qos = 0; qos <= 2; qos++) run(qos, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_later_message_delays_no_confirm),
        cmocka_unit_test(a_refused_message_hastens_no_confirm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
