/* What a log keeps by name, and who reads it together, for sessions. */
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "router/members.h"

void backend_recall(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, uint8_t memory,
                    struct slice name)
{
    (void)self;
    struct port *p = channel_port(c, group);
    struct command_log_name what = {.queue = queue, .memory = memory, .name = name};
    command_log_name_encode(port_write(p), COMMAND_RECALL, &what);
    question_ask(c, p, QUESTION_RECALL);
}

void backend_stream_end(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, bool last_batch)
{
    (void)self;
    struct port *p = channel_port(c, group);
    command_seek_encode(port_write(p),
                        &(struct command_seek){.queue = queue, .from = last_batch ? LOG_LAST : LOG_NEXT});
    question_ask(c, p, QUESTION_RECALL);
}

void backend_store_offset(void *self, struct backend_channel *c, uint32_t group, uint64_t queue, struct slice name,
                          uint64_t offset)
{
    (void)self;
    struct port *p = channel_port(c, group);
    struct command_log_name what = {queue, LOG_OFFSET_OF, offset, name};
    p->share.is_awaited |= c->commit.holds;
    command_log_name_encode(port_write(p), COMMAND_STORE_OFFSET, &what);
    p->last_settlement = p->last_number;
    port_written(p);
}

void backend_join(void *self, struct backend_channel *c, uint32_t group, const struct command_join *member)
{
    (void)self;
    struct port *p = channel_port(c, group);
    command_join_encode(port_write(p), member);
    question_ask(c, p, QUESTION_JOIN);
}

void backend_part(void *self, struct backend_channel *c, uint32_t group, uint32_t reader, bool stays)
{
    (void)self;
    struct port *p = channel_port(c, group);
    command_leave_encode(port_write(p), &(struct command_leave){reader, stays});
    port_written(p);
}

void backend_partition(void *self, struct backend_channel *c, uint32_t group, const struct command_partition *command,
                       uint64_t tag)
{
    (void)self;
    struct port *p = channel_port(c, group);
    struct command_partition sent = *command;
    sent.acknowledged = p->applied;
    const struct topology *t = p->broker->params.topology;
    sent.tenant = topology_vhost_id(t, buf_slice(&c->connection->vhost)) + 1;
    command_partition_encode(port_write(p), &sent);
    if (command->batch.size) {
        p->admission.cost += QUEUED_INDEX_BYTES;
        quota_charge(c->connection, 1, command->batch.size);
    }
    port_tag(p, tag);
    port_written(p);
}

void port_appended(struct port *p, const struct effect *e)
{
    for (size_t low = 0, high = p->channel ? p->tag_count : 0; low < high;) {
        size_t middle = low + (high - low) / 2;
        const struct port_tag *t = &p->tags[(p->tag_head + middle) & (p->tag_capacity - 1)];
        if (t->number == e->number) {
            struct partition_result result = {e->code, e->appended.offset, e->appended.first, e->append_ms, e->consumer};
            session_appended(p->channel->connection->session, t->tag, &result);
            return;
        }
        if (t->number < e->number) low = middle + 1;
        else high = middle;
    }
}
