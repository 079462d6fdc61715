#include "node/queue/leader/offset.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/log_command.h"

static bool propose(struct broker *b, uint32_t group, struct command_log_name what)
{
    struct host *h = group < b->params.group_count ? b->hosts[group] : NULL;
    struct queue_log_ends ends;
    if (what.name.size > UINT8_MAX) return false;
    if (!h || !h->leads || !h->queues || !queue_machine_log_ends(h->queues, what.queue, &ends)) return false;
    command_log_name_encode(host_system_writer(h), COMMAND_STORE_OFFSET, &what);
    host_system_flush(h);
    return true;
}

bool broker_set_offset(struct broker *b, uint32_t group, uint64_t queue, struct slice name, uint64_t offset)
{
    return propose(b, group, (struct command_log_name){queue, LOG_OFFSET_OF, offset, name});
}

bool broker_delete_log_name(struct broker *b, uint32_t group, uint64_t queue, struct slice name, bool is_offset)
{
    return propose(b, group, (struct command_log_name){queue, is_offset ? LOG_DELETE_OFFSET : LOG_DELETE_PRODUCER, 0, name});
}
