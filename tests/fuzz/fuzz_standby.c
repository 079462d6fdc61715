// room: node_sites_standby sim_disk
/* What a site reads from the other site or from a manifest. The first byte chooses the decoder. A staged batch is applied
 * to a queue group, which must stay consistent and come out of its own manifest unchanged. */
#include "node/sites/standby/standby_internal.h"
#include "tests/fuzz/queue_bench.h"

static void on_marked(void *self, const struct entry *e, const struct marker *marker)
{
    (void)self, (void)e, (void)marker;
}

static void on_adopts(void *self, const struct entry *e, struct base_id id)
{
    (void)self, (void)e, (void)id;
    UNREACHABLE();
}

static void on_applied(void *self, const struct entry *e)
{
    (void)self, (void)e;
}

static void on_changed(void *self)
{
    (void)self;
}

static const struct site_machine_events events = {NULL, on_marked, on_adopts, on_applied, on_changed};

static void apply(struct queue_bench *b, enum site_entry_kind kind, struct slice start, struct slice rest)
{
    struct buf bytes = {0};
    site_entry_begin(&bytes, kind);
    buf_put_slice(&bytes, start);
    buf_put_slice(&bytes, rest);
    struct part whole = {blob_copy(bytes.data, bytes.size), 0, (uint32_t)bytes.size};
    struct entry *e = entry_create(ENTRY_COMMAND, ++b->index, 1, &whole, 1);
    b->machine.ops->apply(b->machine.self, e, NULL);
    entry_unref(e);
    buf_close(&bytes);
    queue_bench_check(b);
}

static void check_manifest(struct queue_bench *b)
{
    struct store_manifest manifest;
    struct err err;
    queue_bench_checkpoint(b);
    uint64_t digest = b->machine.ops->digest(b->machine.self);
    store_manifest(b->store, &manifest);
    CHECK(!b->machine.ops->restore(b->machine.self, manifest.machine, &err));
    CHECK(b->machine.ops->digest(b->machine.self) == digest);
}

static void follow(struct queue_bench *b, struct slice batch)
{
    static const uint8_t freeze[] = {1, 0, 0}, adopt[14] = {2, ADOPTION_OF_OWN}, step[] = {2};
    static const uint8_t final_cut[] = {255, 255, 255, 255, 255, 255, 255, 255};
    apply(b, SITE_ENTRY_FREEZE, slice_of(freeze, sizeof freeze), (struct slice){0});
    apply(b, SITE_ENTRY_ADOPT, slice_of(adopt, sizeof adopt), (struct slice){0});
    apply(b, SITE_ENTRY_STAGE, slice_of(step, sizeof step), batch);
    check_manifest(b);
    apply(b, SITE_ENTRY_RELEASE, slice_of(step, sizeof step), slice_of(final_cut, sizeof final_cut));
    check_manifest(b);
}

static void fuzz_queue_group(struct slice bytes, bool is_batch)
{
    struct queue_bench b;
    struct site_machine m;
    struct err err;
    queue_bench_open(&b, disk_create());
    site_machine_init_queues(&m, b.queues, events);
    b.machine = site_machine_as_machine(&m);
    if (is_batch) follow(&b, bytes);
    else if (!b.machine.ops->restore(b.machine.self, bytes, &err)) check_manifest(&b);
    site_machine_close(&m);
    queue_bench_close(&b);
}

static void fuzz_site(struct slice bytes)
{
    struct reader r = reader_of(bytes);
    struct buf first = {0}, second = {0};
    struct site site;
    site_decode(&site, &r);
    if (r.failed) return;
    site_encode(&site, &first);
    r = reader_of(buf_slice(&first));
    site_decode(&site, &r);
    site_encode(&site, &second);
    CHECK(!r.failed);
    CHECK(slice_equal(buf_slice(&first), buf_slice(&second)));
    buf_close(&first);
    buf_close(&second);
}

static void fuzz_cut_history(struct slice bytes)
{
    struct reader r = reader_of(bytes);
    struct buf again = {0};
    struct cut_history history;
    cut_history_decode(&history, &r);
    if (r.failed || !history.count) return;
    cut_history_encode(&history, &again);
    CHECK(slice_equal(buf_slice(&again), bytes));
    buf_close(&again);
    struct cut_range middle = history.ranges[history.count / 2];
    cut_history_truncate(&history, middle.timeline, middle.first);
    CHECK(cut_history_contains(&history, middle.timeline, middle.first));
}

static void fuzz_messages(struct slice bytes)
{
    struct part body = {blob_copy(bytes.data, bytes.size), 0, (uint32_t)bytes.size};
    struct standby_peer peer;
    struct standby_request request;
    struct read_request read;
    struct read_reply reply;
    struct fetch_request fetch;
    struct err err;
    if (!standby_probe_decode(bytes, &peer, &err)) CHECK(peer.role < SITE_ROLES);
    if (request_decode(&request, body)) CHECK(strlen(request.peers) <= SITE_PEERS_MAX);
    if (read_request_decode(&read, body)) CHECK(read.size <= STANDBY_READ_MAX);
    if (read_reply_decode(&reply, body)) CHECK(reply.offset + reply.bytes.size <= reply.file_size);
    fetch_request_decode(&fetch, body);
    blob_unref(body.blob);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!size) return 0;
    struct slice bytes = slice_of(data + 1, size - 1);
    if (data[0] % 4 < 2) fuzz_queue_group(bytes, data[0] % 4 == 0);
    else if (data[0] % 4 == 2) fuzz_site(bytes);
    else fuzz_messages(bytes);
    fuzz_cut_history(bytes);
    return 0;
}
