#include "node/runtime/link_runner/block_file.h"

#include "base/mem.h"
#include "base/u64.h"
#include "node/queue/port/temporary_file.h"
#include "node/runtime/shard/node.h"
#include "node/runtime/shard/spill_files.h"
#include "node/runtime/shard/thread_memory.h"
#include "node/system/logger/logger.h"

enum { RETRY_MS = 10000, MESSAGE_BYTES_MIN = 32 << 20, MESSAGE_DIVISOR = 4 };

struct block_files {
    struct block_store store;
    struct node *node;
    struct temporary_space space;
    uint64_t retry_ms;
};

static struct temporary_file *create_file(struct block_files *files, struct slice bytes, struct err *err)
{
    struct temporary_file *f = temporary_file_create(&files->space, bytes.size);
    if (!f) err_set(err, ERR_REFUSED, "too little free disk space");
    if (!f || !temporary_file_write(f, bytes, false, err)) return f;
    temporary_file_destroy(f);
    return NULL;
}

static struct temporary_file *write_block(struct block_store *store, struct slice bytes)
{
    struct block_files *files = (struct block_files *)store;
    struct err err;
    struct temporary_file *f = create_file(files, bytes, &err);
    if (f) return f;
    store->can_write = false;
    files->retry_ms = node_uptime_ms(files->node) + RETRY_MS;
    logger_printf(node_settings(files->node)->logger, LOG_WARN, -1,
                  "node spill_failed error=\"%s\" action=\"shovels and federation links take one large message at a "
                  "time; free disk space\"",
                  err.text);
    return NULL;
}

static bool read_block(struct block_store *store, const struct temporary_file *f, uint8_t *to, size_t size)
{
    const struct block_files *files = (struct block_files *)store;
    struct err err;
    if (!temporary_file_read(f, 0, to, size, &err)) return true;
    logger_printf(node_settings(files->node)->logger, LOG_WARN, -1,
                  "node spill_unreadable error=\"%s\" action=\"the shovel or federation link that held this message "
                  "restarts; check the disk\"",
                  err.text);
    return false;
}

static bool has_space(const struct block_store *store, uint64_t bytes)
{
    return store->can_write && temporary_space_fits(&((const struct block_files *)store)->space, bytes);
}

struct block_store *block_file_open(struct node *node)
{
    struct block_files *files = mem_alloc(sizeof *files);
    *files = (struct block_files){
        .store = {.can_write = true, .write = write_block, .read = read_block, .remove = temporary_file_destroy},
        .node = node,
        .space = spill_files_space(node)};
    files->store.has_space = has_space;
    return &files->store;
}

void block_file_close(struct block_store *store)
{
    mem_free(store);
}

/* A link that has stopped for lack of files must not take its message again in vain, so a write is tried first. */
static void retry_writing(struct block_files *files, uint64_t now_ms)
{
    struct slice probe = slice_str("?");
    struct err err;
    if (!temporary_space_fits(&files->space, LINK_BLOCK_BYTES)) return;
    struct temporary_file *f = create_file(files, probe, &err);
    files->retry_ms = now_ms + RETRY_MS;
    files->store.can_write = f != NULL;
    if (f) temporary_file_destroy(f);
}

void block_file_tick(struct block_store *store)
{
    struct block_files *files = (struct block_files *)store;
    uint64_t now_ms = node_uptime_ms(files->node);
    uint64_t watermark = node_settings(files->node)->memory_limit;
    struct memory_account account = {0};
    thread_memory_follow(files->node, &account);
    /* A block cannot move to a file later, when others need its memory. A file holds up no link. */
    store->bytes_max = store->can_write && watermark ? account.assured_bytes : memory_account_state_allowance(&account, now_ms);
    /* A larger message stops its link, so this must not depend on what is free at the moment. */
    store->message_max = watermark ? u64_max(watermark / MESSAGE_DIVISOR, MESSAGE_BYTES_MIN) : MEMORY_UNLIMITED;
    uint64_t alarm_ms = atomic_load(&files->space.totals->alarm_ms);
    store->wants_files_back = alarm_ms >= UNREAD_ALARM_MS;
    store->needs_files_back = alarm_ms >= UNREAD_ALARM_NO_ACK_MS;
    if (!store->can_write && now_ms >= files->retry_ms) retry_writing(files, now_ms);
}
