/* The content of a message, and how a checkpoint moves it from memory to a segment.
 *
 * A checkpoint writes a new location only into its manifest. The message learns the location when the checkpoint is
 * durable, so a checkpoint that fails leaves nothing to undo.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CORE_STORED_H
#define WARREN_NODE_QUEUE_CORE_STORED_H

#include "base/blob.h"
#include "base/buf.h"
#include "base/reader.h"
#include "replication/store/store.h"

struct fiber;
struct queue_machine;

/* The bytes of memory that a message needs besides its content. */
enum { MESSAGE_OVERHEAD = 128 };

/* A message's content: in memory, in a segment, or both. */
struct stored {
    struct blob *blob; /* a reference; NULL: only in the segment */
    uint32_t offset;
    uint32_t size;
    uint32_t body;         /* bytes of the message's body: what length limits and listings count */
    struct location where; /* segment 0: nowhere yet */
};

/* Borrows the bytes. The blob is NULL if they are not in memory. */
struct part stored_part(const struct stored *s);
/* Returns a second reference to the content. */
struct stored stored_copy(struct queue_machine *m, const struct stored *s);
/* Releases one reference. */
void stored_drop(struct stored *s, struct store *store);
/* Sets the location that the manifest has to name. Returns true if it is a new one, which needs stored_settle().
 * `is_shared` says that other messages may refer to the same bytes in memory. */
bool stored_place(struct queue_machine *m, struct checkpoint *c, const struct stored *s, bool is_shared,
                  struct location *where);
/* Ends a checkpoint for one content. `s` is NULL if the message has been removed since. */
void stored_settle(struct queue_machine *m, struct stored *s, struct location after, bool durable);
/* Reads a location from a manifest, and takes a reference to it. Fails `r` if the store does not have it. */
struct location restore_location(struct queue_machine *m, struct reader *r);

/* The content of a message outside a queue. It is the first member of the message's allocation, which a running
 * checkpoint keeps alive. */
struct kept_message {
    struct stored content;
    bool is_pinned;   /* The running checkpoint has given it a new location. */
    bool is_released; /* Only that checkpoint still refers to it. */
};

/* Appends the content's location to the manifest. The checkpoint stores the content first if it has to. */
void kept_message_encode(struct queue_machine *m, struct checkpoint *c, struct kept_message *kept);
/* Reads what kept_message_encode() has written. */
void kept_message_restore(struct queue_machine *m, struct reader *r, struct kept_message *kept);
/* Drops the content, and frees the allocation as soon as no checkpoint needs it. */
void kept_message_release(struct queue_machine *m, struct kept_message *kept);
/* Ends the running checkpoint for all kept messages. */
void kept_messages_settle(struct queue_machine *m, bool durable, struct fiber *f);

static inline void location_encode(struct buf *b, struct location l)
{
    buf_put_le32(b, l.segment);
    buf_put_le32(b, l.offset);
    buf_put_le32(b, l.size);
}

static inline struct location location_decode(struct reader *r)
{
    struct location l;
    l.segment = reader_le32(r);
    l.offset = reader_le32(r);
    l.size = reader_le32(r);
    return l;
}

#endif
