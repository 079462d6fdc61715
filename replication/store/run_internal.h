/* Inside the store: runs. */
#ifndef WARREN_REPLICATION_STORE_RUN_INTERNAL_H
#define WARREN_REPLICATION_STORE_RUN_INTERNAL_H

#include "base/list.h"
#include "base/map.h"
#include "replication/store/loans_internal.h"
#include "replication/store/run.h"
#include "replication/sys/executor.h"
#include "replication/sys/fs.h"

enum {
    RUN_PATH_MAX = 512,
    RUN_OPEN_MAX = 32,             /* runs of a group whose files stay open between two writes */
    RUN_AGAIN_MS = 1000,           /* after a write that found no room */
    RUN_HEAD_SIZE = RUN_LINE_SIZE, /* of the index, before its first line */
    RUN_RETIRED = 1                /* in the head's flags: the run was dropped after the manifest that names it */
};

/* The index begins with this. */
#define RUN_MAGIC "WRUN"
struct run_head {
    char magic[4];
    uint32_t version;
    uint64_t number, queue, first;
    uint8_t flags;
    uint8_t zero[3];
    uint32_t flags_check; /* run_retired_check(); 0 if no flag is set, or if a version up to feature level 4 set it */
    uint8_t unused[24];
};
_Static_assert(sizeof(struct run_head) == RUN_HEAD_SIZE, "lines begin behind it");
enum { RUN_HEAD_FLAGS_AT = offsetof(struct run_head, flags) };

uint32_t run_retired_check(uint64_t number);

/* The mark of a segment or a stream segment (damage.h). */
enum file_damage {
    FILE_INTACT,
    FILE_DAMAGED,
    FILE_PATCHED, /* What is still needed of it is intact again. */
    FILE_SYNCING, /* A checkpoint has begun to sync the patched stream segment. */
};

/* A boundary between two batches. */
struct run_position {
    uint32_t lines, size;
};

/* What was appended and is not in the files. */
struct run_buffer {
    struct part *parts; /* a reference each; without a blob: in `heads` */
    size_t part_count, part_capacity;
    struct run_line *lines;
    uint32_t *line_parts; /* how many parts each of them has */
    size_t line_count, line_capacity, line_parts_capacity;
    uint64_t bytes;
    struct buf heads; /* sizes of messages that came without */
    struct range_list borrowed; /* Each of the parts is covered by these either wholly or not at all. */
};

static inline struct slice run_buffer_part(const struct run_buffer *b, size_t i)
{
    struct part p = b->parts[i];
    return p.blob ? part_slice(p) : slice_of(b->heads.data + p.offset, p.size);
}

struct run {
    struct store *store;
    uint64_t number, queue, first;
    uint64_t next;         /* offset behind its last message */
    uint32_t size, lines;  /* appended */
    uint64_t written_next; /* the same three, as far as they are in the files */
    uint32_t written_size, written_lines;
    uint32_t stored_lines; /* of those that the durable manifest names */
    uint32_t received[2];  /* bytes of the index and of the data that a transfer brought */
    uint64_t entry;        /* runs.entry of its last line */
    bool live;             /* the machine has it */
    bool current;          /* the durable manifest names it */
    bool named;            /* the manifest that is being written does */
    bool pinned;           /* the running checkpoint is one of its users */
    bool retired;          /* its bytes are gone, or about to go */
    bool is_emptied;       /* A transfer or a crash can leave a retired run with bytes in its data file. */
    bool replaced;         /* See run_drop_replaced(). */
    uint32_t sources;      /* transfers that send a manifest which names it */
    uint32_t suspect_lines; /* The scrubber has found damage in so many first lines, which the page cache may hide. */
    enum file_damage damaged;
    uint32_t users;        /* jobs and transfers that are at its files */
    struct run_buffer filling, writing;
    struct borrower borrower;
    struct file *data, *index; /* for writing; NULL: closed */
    struct list dirty_link;    /* runs.dirty, or runs.writing */
    struct list open_link;     /* runs.open, the last used first */
};

struct checkpoint;
struct manifest;
struct manifest_run;
struct runs {
    struct map_u64 by_number;
    uint64_t entry;
    struct list dirty, writing, open;
    size_t open_count;
    size_t departures; /* jobs that remove or empty files */
    struct job job;
    bool busy;
    bool has_replaced; /* See runs_have_replaced(). */
    bool waits_for_log; /* The job has its batches, but the log has yet to sync what they borrow. */
    struct err err; /* of the job */
    uint64_t kept_bytes; /* that the job must leave free; 0: it does not look */
    uint64_t further_kept_bytes; /* if the disk has `kept_bytes` free */
    bool bounds_overdraft;       /* See transfer_bound_streams(). */
    uint64_t unwritten;
    uint64_t now_ms, again_ms;
    uint64_t rounds;         /* jobs that wrote all that they had */
    struct checkpoint *held; /* until what it names is written: so many rounds */
    uint64_t held_until;
    uint64_t burst_until; /* the round that ends it; see runs_note_burst() */
    void (*written)(void *arg);
    void *written_arg;
    bool has_readable; /* See runs_note_readable(). */
};

/* run.c */
void runs_init(struct runs *runs);
void runs_close(struct store *store);
void runs_forget_live(struct store *store);
void runs_drop_unused(struct store *store);
void run_release(struct run *r);                           /* one user less */
/* These count a transfer that sends the manifest as a source of the runs that it names. */
void runs_add_source(struct store *store, const struct manifest *m);
void runs_remove_source(struct store *store, const struct manifest *m);
struct run *run_add(struct store *store, uint64_t number); /* or the one that is there */
void run_paths(const struct store *store, uint64_t number, char data[static RUN_PATH_MAX],
               char index[static RUN_PATH_MAX]);
bool run_number_of(const char *name, uint64_t *number); /* of a file in the store's folder */
/* At start: are the files as long as the manifest says? */
int run_check_files(struct run *r, struct err *err);

/* run_transfer.c: the files of runs among those of a transfer. Their numbers there: RUN_FILE and twice the place in the
 * manifest; one more for the data. */
enum { RUN_FILE_INDEX, RUN_FILE_DATA };
#define RUN_FILE UINT32_C(0x80000000)
bool run_of_file(const struct manifest *m, uint32_t file, struct manifest_run *run); /* false: there is none */
uint32_t run_file_size(const struct manifest *m, uint32_t file); /* 0: there is none */
void run_file_path(const struct store *store, const struct manifest *m, uint32_t file, char path[static RUN_PATH_MAX]);
/* The run's data: it was dropped, and after a crash its file may be as long as ever, with anything in it. */
bool run_file_is_gone(const struct store *store, const struct manifest *m, uint32_t file);
/* The sender has dropped the run. First, on an executor, its head says so here too; then the store is told.
 * *lost: as of run_sync(). */
int run_file_mark_dropped(const struct store *store, const struct manifest *m, uint32_t file, bool *lost, struct err *err);
void run_file_dropped(struct store *store, const struct manifest *m, uint32_t file);
/* The run is kept for the transfer. Returns how much of the file is here already. */
uint32_t run_file_begin(struct store *store, const struct manifest *m, uint32_t file);
/* What came stays for the next transfer, if this one came to nothing. `named`: the manifest may be found at a restart. */
void run_file_end(struct store *store, const struct manifest *m, uint32_t file, uint32_t written, bool named);
/* Returns true if this replica has written more of the run than the manifest names. */
bool run_file_is_ahead(const struct store *store, const struct manifest *m, uint32_t file);
/* Returns how much of the run this replica has written itself, up to what the manifest names. */
struct run_position run_file_own_part(const struct store *store, const struct manifest *m, uint32_t file);

/* verify.c; any thread. The first two return ERR_CORRUPT if the run, or its part behind `from`, fails a checksum. */
int run_verify(const struct store *store, const struct manifest_run *run, struct err *err);
int run_verify_from(const struct store *store, const struct manifest_run *run, struct run_position from,
                    struct err *err);
bool run_head_is_intact(const struct run_head *head, uint64_t number);
bool run_line_is_intact(const struct run_line *line);
bool run_line_matches(const struct run_line *line, const uint8_t *data); /* `data` is the line's whole batch */

/* run_write.c */
void run_buffer_close(struct run_buffer *b);
void run_close_files(struct run *r);
/* If the last write has found no space, forgets all that is unwritten. The machine must be restored next. */
void runs_discard_unwritten(struct store *store);
/* What the next manifest says of them, and into `unsynced` the numbers of those that must be synced before. */
uint32_t runs_name(struct store *store, struct buf *named, struct buf *unsynced);
void runs_unname(struct store *store);                          /* that manifest is durable, or will never be */
void runs_unpin(struct store *store);                           /* its checkpoint is over: what was dropped may go */
void runs_adopt(struct store *store, const struct manifest *m); /* it is the durable one */
/* Any thread. *lost is set when a sync failed: the kernel may have dropped what the next one would call durable, and only
 * the log can bring it again. */
int run_sync(const struct store *store, uint64_t number, bool *lost, struct err *err);
/* True: the checkpoint has to wait: store_checkpoint_go() comes when what it names is written, or store_checkpoint_fail()
 * when there is no room for it. */
bool runs_hold(struct store *store, struct checkpoint *c);

#endif
