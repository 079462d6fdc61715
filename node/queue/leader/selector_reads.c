/* Reads stored messages for the selectors of consumers (selector_scan.h). A Raft group has one scan at a time, so its
 * memory is bounded. A scan never skips an unreadable message: it ends there, and is repeated. */
#include "node/queue/leader/content_reader.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/selector_scan.h"

enum { POLL_MS = 20, PROPOSAL_TIMEOUT_MS = 1000 };

struct selector_reads {
    struct selector_scan scan; /* It has references to the contents that were in memory. */
    struct content_reader reader;
    bool is_finished;
    uint64_t applied; /* queue_machine_scans_applied() when it was finished */
    uint64_t due_ms;
};

static struct effect record_of(const struct selector_scan *scan, size_t index)
{
    const struct browsed_message *message = &scan->list.items[index];
    return (struct effect){
        .number = index, .queue = scan->queue, .content = message->content, .location = message->location};
}

static struct selector_reads *begin(struct host *h)
{
    struct selector_reads *r = mem_zalloc(sizeof *r);
    queue_machine_begin_scan(h->queues, &r->scan);
    for (size_t i = 0; i < r->scan.list.count; i++) {
        struct effect record = record_of(&r->scan, i);
        if (record.content.blob) blob_ref(record.content.blob);
        else content_reader_request(&r->reader, h, &record); /* If it refuses, the scan ends here. */
    }
    return r;
}

static void finish(struct host *h, struct selector_reads *r)
{
    for (size_t i = 0; i < r->scan.list.count; i++) {
        struct effect record = record_of(&r->scan, i);
        content_reader_get(&r->reader, &record, &r->scan.list.items[i].bytes);
    }
    r->is_finished = true;
    r->applied = queue_machine_scans_applied(h->queues);
    if (queue_machine_finish_scan(h->queues, &r->scan, host_system_writer(h)))
        r->due_ms = h->broker->now_ms + PROPOSAL_TIMEOUT_MS;
}

void selector_reads_stop(struct host *h)
{
    struct selector_reads *r = h->selector_reads;
    if (!r) return;
    for (size_t i = 0; i < r->scan.list.count; i++) blob_unref(r->scan.list.items[i].content.blob);
    content_reader_close(&r->reader);
    mem_free(r->scan.list.items);
    mem_free(r);
    h->selector_reads = NULL;
}

uint64_t selector_reads_deadline_ms(const struct host *h)
{
    const struct selector_reads *r = h->selector_reads;
    if (!r) return h->leads && h->queues && queue_machine_wants_scan(h->queues) ? h->broker->now_ms : UINT64_MAX;
    return r->is_finished && r->applied != queue_machine_scans_applied(h->queues) ? h->broker->now_ms : r->due_ms;
}

void selector_reads_turn(struct host *h)
{
    if (h->selector_reads && h->selector_reads->is_finished) {
        if (selector_reads_deadline_ms(h) > h->broker->now_ms) return;
        selector_reads_stop(h);
    }
    if (!h->selector_reads && queue_machine_wants_scan(h->queues)) h->selector_reads = begin(h);
    struct selector_reads *r = h->selector_reads;
    if (!r) return;
    r->due_ms = h->broker->now_ms + POLL_MS; /* A failed read does not wake the host. */
    if (!content_reader_is_busy(&r->reader)) finish(h, r);
}
