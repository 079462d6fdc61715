/* What the files of the store share about loans (loans.h). */
#ifndef WARREN_REPLICATION_STORE_LOANS_INTERNAL_H
#define WARREN_REPLICATION_STORE_LOANS_INTERNAL_H

#include <stdatomic.h>

#include "base/err.h"
#include "base/map.h"
#include "replication/store/loans.h"
#include "replication/store/mapped_fs.h"

/* A segment, or the data file of a stream segment. */
struct borrowing_file {
    uint64_t number;   /* of the stream segment, or the segment's ID */
    uint64_t identity; /* of the segment */
    bool is_segment;
};

/* One link. */
struct borrower {
    struct borrowing_file file;
    uint32_t at, end; /* of its first and last range in the file */
    uint32_t bytes;
};

struct loan {
    uint64_t id;
    uint64_t sequence; /* of the log's file; 0 if an earlier process began the loan */
    uint64_t file_size;
    unsigned thin_reviews; /* in a row */
    struct borrower *borrowers;
    size_t count, capacity;
};

/* Bytes in memory that the log has too. */
struct origin {
    uint32_t offset, size;
    uint64_t position;
    struct origin *earlier, *later; /* in the same blob */
};

/* Tells whether the large bodies of one queue or stream have recently made up most of the log. */
struct density {
    uint64_t queue;
    uint64_t end_position; /* of its last large body */
    uint64_t credit;       /* in bytes */
    bool was_large;
    uint64_t loan, loan_bytes; /* the latest loan */
    unsigned thin_loans;       /* in a row before it */
    uint64_t paused_until_position;
};

struct loans {
    struct log *log; /* NULL: The store borrows nothing. */
    uint32_t group;
    struct loan_bounds bounds;
    struct loan_figures figures;
    atomic_bool cannot_link;
    struct density streams, queues;
    struct map_u64 origins; /* the ID of a blob -> struct origin */
    uint64_t last_blob_id;  /* Each store counts from a random number. */
    size_t origin_count;
    struct origin *fragments; /* of the chunk that is being joined, the last one first */
    struct map_u64 by_id;     /* struct loan */
    unsigned seconds;         /* since the last review */
    bool has_due_loans, is_copying;
};

/* A range that is about to be written. */
struct loan_request {
    struct borrowing_file file;
    uint64_t queue; /* 0: The file belongs to several queues. */
    uint32_t at;
    struct slice head;
    struct part body;
};

struct range_list {
    struct borrowed_range *items;
    size_t count, capacity;
    uint64_t end_position; /* in the log */
};

/* loans.c */

/* Returns true if the body should be borrowed, and then appends ranges that cover the head and the body. The ranges point
 * into the body's blob, which the caller keeps. */
bool loans_choose(struct store *store, const struct loan_request *request, struct range_list *list);
/* Returns whether the log is about to make the ranges durable. */
bool loans_wait_for_log(const struct store *store, const struct range_list *list);
/* Call this before a job writes the ranges. It has them copied unless they are durable in the log. */
void loans_require_durable(const struct store *store, struct range_list *list);
/* Writes ranges as mapped_append() does. Blocks, and runs on any thread. */
int loans_write(struct store *store, struct file *file, const struct borrowed_range *ranges, size_t count,
                struct err *err);
bool loans_is_thin(const struct loans *loans, uint64_t bytes, uint64_t file_size);
bool loans_lack_space(const struct store *store);
/* Call this when a checkpoint has placed all messages that were only in memory. */
void loans_forget_origins(struct loans *loans);
/* Returns the loan, which is created if it is new. */
struct loan *loans_open(struct loans *loans, uint64_t id);
struct borrower *loan_add_borrower(struct loan *loan, struct borrowing_file file, uint32_t at);
void loan_destroy(struct loan *loan);
void loans_close(struct loans *loans);

/* loan_recovery.c */

/* Deletes the side files and the records that the manifest does not cover, and lists the remaining loans. Blocks. */
int loans_recover(struct store *store, struct err *err);

#endif
