/* The state behind tokens.h. */
#ifndef WARREN_REPLICATION_LINK_TOKENS_INTERNAL_H
#define WARREN_REPLICATION_LINK_TOKENS_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/random.h"
#include "base/reader.h"
#include "replication/link/link.h"
#include "replication/link/tokens.h"

enum { TOKENS_KEPT = 256 /* A mark that is older than all of them cannot be checked, and is accepted. */ };

/* A token, and how far the WALs got under it. */
struct token_mark {
    uint32_t number; /* counts the tokens of a disk from 1; 0: there is no mark */
    uint64_t holder; /* the hash of the data ID */
    uint64_t value;
    uint8_t shard_count; /* In a node's own list, 0 means that the disk has all that was written under the token. */
    uint64_t positions[LINK_SHARDS_MAX];
};

struct token_peer {
    struct token_mark seen;   /* from the node itself */
    struct token_mark heard;  /* from others. It is kept apart, so that a deceived peer cannot erase `seen`. */
    uint64_t holder, process; /* of the connections */
    unsigned connections;
    bool has_reported; /* on these connections */
    bool was_forced;   /* The upper half of its token values identifies a forced recovery. */
    bool must_renew;   /* A second process has claimed to be this node. */
};

enum token_stage {
    TOKEN_NONE,    /* No peer has accepted this process. */
    TOKEN_UNSAVED, /* The last token of the list is this process's, but is not durable. */
    TOKEN_SAVING,
    TOKEN_SAVED,
};

/* A process only moves forward in this list, and takes over the phase of a peer that is further. */
enum cluster_phase {
    CLUSTER_STARTING,
    CLUSTER_ROLLED_BACK, /* Only this phase is stored. */
    CLUSTER_RUNNING,
};

struct tokens {
    pthread_mutex_t lock;
    atomic_uint events;
    atomic_bool is_outdated;
    atomic_uint phase; /* enum cluster_phase */
    bool was_complete; /* at the last tokens_note_leaders() in this phase */
    struct random random;
    uint64_t holder, process;
    enum token_stage stage;
    struct token_mark current; /* what this process reports */
    bool has_changed;
    bool is_chosen;      /* This process has set `has_resumed` for the next one. */
    uint64_t accepted;   /* node bitmap: the peers that have accepted this process */
    uint64_t readmitted; /* node bitmap; see tokens_readmit() */
    uint64_t members;    /* node bitmap, without this node */
    /* These are stored, as are the marks in `peers`. */
    struct token_mark *list; /* oldest first, with consecutive numbers */
    size_t count, capacity;
    bool is_open;              /* The last token is not sealed. */
    uint8_t shard_count, side; /* of the WALs that its positions refer to */
    struct token_location location;
    uint64_t recovery;  /* The upper half of all token values since the last forced recovery, or 0. */
    uint64_t overruled; /* node bitmap */
    bool has_resumed;
    uint8_t redundant[TOKEN_GROUPS_MAX / 8]; /* group bitmap */
    struct token_peer peers[LINK_NODES_MAX];
};

/* tokens_codec.c */
void token_mark_put(struct buf *bytes, const struct token_mark *mark);
void token_mark_read(struct reader *r, struct token_mark *mark);
void tokens_encode(const struct tokens *t, struct buf *bytes);

#endif
