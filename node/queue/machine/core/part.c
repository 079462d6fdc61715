/* The operations that are plain loops over the parts. */
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/queues/queues.h"

bool part_has_no_commands(struct queue_machine *m, struct machine_port *port, const struct command *command,
                          struct part chunk, struct effects *effects)
{
    (void)m, (void)port, (void)command, (void)chunk, (void)effects;
    return false;
}

uint64_t part_has_no_deadline(const struct queue_machine *m)
{
    (void)m;
    return UINT64_MAX;
}

void part_has_no_timers(struct queue_machine *m, struct effects *effects)
{
    (void)m, (void)effects;
}

void part_has_no_messages(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    (void)m, (void)visit, (void)arg;
}

uint64_t part_discards_nothing(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    (void)m, (void)c, (void)effects;
    return 0;
}

void part_ignores_promotion(struct queue_machine *m, const struct promotion *p)
{
    (void)m, (void)p;
}

static void check_is_complete(const struct machine_part *part)
{
    CHECK(part->open);
    CHECK(part->close);
    CHECK(part->is_pristine);
    CHECK(part->apply);
    CHECK(part->next_deadline_ms);
    CHECK(part->run_timers);
    CHECK(part->check);
    CHECK(part->visit_messages);
    CHECK(part->discard);
    CHECK(part->promote);
    CHECK(!part->list_owners == !part->forget);
}

void parts_open(struct queue_machine *m)
{
    FOR_PARTS(part) {
        check_is_complete(part);
        part->open(m);
    }
}

void parts_close(struct queue_machine *m)
{
    FOR_PARTS(part) part->close(m);
    CHECK(!m->queue_count);
}

void parts_visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    FOR_PARTS(part) part->visit_messages(m, visit, arg);
}

bool parts_check(struct queue_machine *m, struct err *err)
{
    FOR_PARTS(part) {
        if (!part->check(m, err)) return false;
    }
    return true;
}

bool machine_check(void *self, struct err *err)
{
    return parts_check(self, err) && queues_check_progress(self, err);
}

void queue_machine_promote(struct queue_machine *m, const struct promotion *p)
{
    struct mem_owner *outside = owners_enter(m);
    FOR_PARTS(part) part->promote(m, p);
    mem_owner_switch(outside);
    CHECK(!p->is_fork || m->fork.id == p->fork_id);
}

bool queue_machine_is_pristine(const struct queue_machine *m)
{
    FOR_PARTS(part) {
        if (!part->is_pristine(m)) return false;
    }
    return true;
}

void queue_machine_reset(struct queue_machine *m, bool is_restore)
{
    CHECK(is_restore || queue_machine_is_pristine(m));
    parts_close(m);
    if (is_restore) store_forget_counts(m->store);
    parts_open(m);
    CHECK(queue_machine_is_pristine(m));
}

void queue_machine_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    FOR_PARTS(part) {
        if (part->list_owners) part->list_owners(m, each, arg);
    }
}

void queue_machine_figures(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    *figures = m->figures;
    FOR_PARTS(part) {
        if (part->add_metrics) part->add_metrics(m, figures);
    }
}
