#include "node/queue/leader/offset.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/log_command.h"

bool broker_set_offset(struct broker *b, uint32_t group, uint64_t queue, struct slice name, uint64_t offset)
{
    struct host *h = group < b->params.group_count ? b->hosts[group] : NULL;
    struct queue_log_ends ends;
    if (name.size > UINT8_MAX) return false;
    if (!h || !h->leads || !h->queues || !queue_machine_log_ends(h->queues, queue, &ends)) return false;
    struct command_log_name what = {queue, LOG_OFFSET_OF, offset, name};
    command_log_name_encode(host_system_writer(h), COMMAND_STORE_OFFSET, &what);
    host_system_flush(h);
    return true;
}
