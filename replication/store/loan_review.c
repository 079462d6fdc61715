/* Ends the loans that keep a file of the log for a small part of it. A loan can be thin from the start, because other
 * traffic has filled the file, or become so when some of its segments are deleted. */
#include "replication/log/scrub.h"
#include "replication/store/store_internal.h"

enum {
    REVIEW_SECONDS = 30,
    THIN_REVIEWS = 2, /* By then, consumers or retention have often deleted the rest. */
};

struct copy {
    struct job job;
    struct store *store;
    struct run *run;
    struct segment *segment;
    struct link_name link;
    uint64_t needed_bytes;
    char path[STORE_PATH_MAX];
    int code;
};

static struct segment *segment_of(const struct store *store, struct borrowing_file file)
{
    struct segment *segment = file.is_segment ? segment_find(store, (uint32_t)file.number) : NULL;
    return segment && segment->identity == file.identity ? segment : NULL;
}

static struct run *run_of(const struct store *store, struct borrowing_file file)
{
    struct run *run = file.is_segment ? NULL : map_u64_get(&store->runs.by_number, file.number);
    return run && run->live && !run->retired ? run : NULL;
}

/* Forgets the files that have been deleted, and returns the bytes of the others. */
static uint64_t count_bytes(const struct store *store, struct loan *loan)
{
    uint64_t bytes = 0;
    size_t kept = 0;
    for (size_t i = 0; i < loan->count; i++) {
        struct borrower borrower = loan->borrowers[i];
        if (!segment_of(store, borrower.file) && !run_of(store, borrower.file)) continue;
        bytes += borrower.bytes;
        loan->borrowers[kept++] = borrower;
    }
    loan->count = kept;
    return bytes;
}

/* While the log has the file, the loan costs no space and can still grow. */
static void review(struct store *store)
{
    struct loans *loans = &store->loans;
    struct buf ended = {0};
    struct loan *loan;
    for (size_t at = 0; (loan = map_u64_next(&loans->by_id, &at, NULL));) {
        if (loan->sequence && log_holds_file(loans->log, loan->sequence)) continue;
        loan->thin_reviews = loans_is_thin(loans, count_bytes(store, loan), loan->file_size) ? loan->thin_reviews + 1 : 0;
        if (!loan->count) buf_put_le64(&ended, loan->id);
        else if (loan->thin_reviews >= THIN_REVIEWS) loans->has_due_loans = true;
    }
    for (struct reader r = reader_of(buf_slice(&ended)); reader_left(&r);)
        loan_destroy(map_u64_remove(&loans->by_id, reader_le64(&r)));
    buf_close(&ended);
}

/* A copy that stops halfway would take the last free space, and free none. */
static void run_copy(struct job *job)
{
    struct copy *copy = LIST_ITEM(job, struct copy, job);
    struct fs *fs = copy->store->params.fs;
    uint64_t free_bytes = 0;
    copy->code = fs->free_bytes(fs, copy->store->directory, &free_bytes, NULL);
    if (!copy->code && free_bytes < copy->needed_bytes) copy->code = ERR_NO_SPACE;
    if (!copy->code) copy->code = mapped_copy_back(&copy->store->mapped, copy->path, copy->link, NULL);
}

static void start_copy(struct store *store, struct loan *loan);

/* After a failure, the link still has the bytes, and a later review tries again. */
static void on_copied(struct job *job)
{
    struct copy *copy = LIST_ITEM(job, struct copy, job);
    struct store *store = copy->store;
    struct loan *loan = map_u64_get(&store->loans.by_id, copy->link.loan);
    CHECK(loan);
    CHECK(loan->borrowers[loan->count - 1].at == copy->link.at);
    store->reads--;
    store->loans.is_copying = false;
    if (copy->run) run_release(copy->run);
    if (copy->segment) copy->segment->users--;
    if (copy->segment) segment_drop_if_unused(store, copy->segment);
    if (copy->code) {
        loan->thin_reviews = 0;
    } else {
        loan->count--;
        store->loans.figures.copied_links++;
        start_copy(store, loan);
    }
    mem_free(copy);
}

/* Copies the loan's last link. The job shares its thread with the checkpoints, which sync the same files. */
static void start_copy(struct store *store, struct loan *loan)
{
    char index_path[RUN_PATH_MAX];
    uint64_t bytes = count_bytes(store, loan);
    loan->thin_reviews = 0;
    if (!loan->count || store->counts_closed) return;
    const struct borrower *borrower = &loan->borrowers[loan->count - 1];
    struct run *run = run_of(store, borrower->file);
    struct segment *segment = segment_of(store, borrower->file);
    if (run ? run->written_size < borrower->end : segment->writing) return;
    struct copy *copy = mem_alloc(sizeof *copy);
    *copy = (struct copy){.job = {.run = run_copy, .done = on_copied, .bytes = borrower->bytes},
                          .store = store,
                          .run = run,
                          .segment = segment,
                          .link = {loan->id, borrower->at},
                          .needed_bytes = 2 * bytes};
    if (run) {
        run_paths(store, run->number, copy->path, index_path);
        run->users++;
    } else {
        segment_path(store, segment, copy->path);
        segment->users++;
    }
    store->reads++;
    store->loans.is_copying = true;
    executor_submit(store->params.executor, &copy->job);
}

void store_review_loans(struct store *store)
{
    struct loans *loans = &store->loans;
    struct loan *loan;
    if (!loans->by_id.count || loans->is_copying) return;
    uint32_t interval = loans->bounds.review_seconds ? loans->bounds.review_seconds : REVIEW_SECONDS;
    if (++loans->seconds >= interval || loans_lack_space(store)) {
        loans->seconds = 0;
        review(store);
    }
    for (size_t at = 0; loans->has_due_loans && !loans->is_copying;) {
        loan = map_u64_next(&loans->by_id, &at, NULL);
        if (!loan) loans->has_due_loans = false;
        else if (loan->thin_reviews >= THIN_REVIEWS) start_copy(store, loan);
    }
}
