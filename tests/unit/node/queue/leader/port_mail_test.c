/* Which answers of a leader a port accepts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/port_internal.h"

enum { GROUP = 1, SHARD = 3 };

static int set_up(void **state)
{
    struct broker *b = mem_zalloc(sizeof *b);
    b->params = (struct broker_params){
        .node = 1, .shard = SHARD, .shard_count = 4, .group_count = 2, .topology = topology_create(2)};
    b->leaders = mem_zalloc(2 * sizeof *b->leaders);
    static struct broker_io io;
    b->io = &io;
    ports_open(b);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct broker *b = *state;
    ports_close(b);
    topology_destroy(b->params.topology);
    mem_free(b->leaders);
    mem_free(b);
    return 0;
}

static void note_confirm(void *arg, uint32_t group, uint64_t tag, bool ok)
{
    (void)group;
    ((char *)arg)[tag - 1] = ok ? 'a' : 'n';
}

static void receive(struct port *p, enum mail_type type, uint64_t refused, uint64_t applied)
{
    struct mail *m = mail_create(type);
    m->group = GROUP;
    m->port = p->id;
    if (refused) mail_add_effect(m, &(struct effect){.type = EFFECT_REFUSED, .port = p->id, .number = refused});
    mail_add_effect(m, &(struct effect){.type = EFFECT_APPLIED, .port = p->id, .number = applied});
    broker_port_mail(p->broker, m);
}

static void a_late_answer_does_not_confirm_a_command_whose_refusal_was_lost(void **state)
{
    char answers[] = "--";
    struct port *p = port_open(*state, GROUP, PORT_OF_CHANNEL);
    p->confirmed = note_confirm;
    p->confirmed_arg = answers;
    for (uint64_t tag = 1; tag <= 2; tag++) {
        command_empty_encode(port_write(p), COMMAND_RECEIPT);
        port_tag(p, tag);
    }
    port_hello_soon(p); /* The connection to the leader has broken. */
    receive(p, MAIL_EFFECTS, 0, 2);
    assert_string_equal(answers, "--");
    receive(p, MAIL_WELCOME, 2, 2);
    assert_string_equal(answers, "an");
}

static void note_effects(void *self, uint16_t shard, struct mail *m)
{
    (void)shard;
    char *sent = self;
    for (size_t i = 0; i < m->effects.count; i++)
        sent[strlen(sent)] = m->effects.items[i].type == EFFECT_APPLIED ? 'a' : 'r';
    mail_destroy(m);
}

/* The source's port stays synchronised if only the target's node has lost sight of the source's leader. */
static void a_forwarding_group_gets_no_confirm_after_a_dropped_refusal(void **state)
{
    enum { SOURCE = 1 };
    char sent[8] = "";
    struct broker *b = *state;
    struct broker_io io = {.self = sent, .post = note_effects};
    struct mail *outboxes[4] = {0};
    struct host h = {.broker = b, .outbox_shards = outboxes};
    uint64_t port = port_id_of_group(SOURCE);
    struct effect answers[] = {{.type = EFFECT_REFUSED, .port = port, .number = 1},
                               {.type = EFFECT_APPLIED, .port = port, .number = 2}};
    b->io = &io;
    carry_effect(&h, &answers[0]);
    b->leaders[SOURCE].node = b->params.node;
    carry_effect(&h, &answers[1]);
    carry_flush(&h);
    assert_string_equal(sent, "");
    carry_welcome(&h, port, &(struct effects){.items = answers, .count = 2});
    carry_effect(&h, &answers[1]);
    carry_flush(&h);
    assert_string_equal(sent, "raa");
    map_u64_close(&h.missed_refusals);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_late_answer_does_not_confirm_a_command_whose_refusal_was_lost, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_forwarding_group_gets_no_confirm_after_a_dropped_refusal, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
