/* Inside the group: what its files share. */
#ifndef WARREN_REPLICATION_GROUP_GROUP_INTERNAL_H
#define WARREN_REPLICATION_GROUP_GROUP_INTERNAL_H

#include "base/mem.h"
#include "replication/group/ancestry.h"
#include "replication/group/message.h"
#include "replication/group/raft_core.h"
#include "replication/store/patch.h"
#include "replication/store/run.h"
#include "replication/sys/throttle.h"

enum {
    GROUP_TRAILING_BYTES = 8 << 20, /* log kept behind a checkpoint, so that a brief absence needs no transfer */
    GROUP_TRAILING_ENTRIES = 1024,
    GROUP_CATCH_UP_BYTES = 512 << 20, /* log kept at most for a replica that is on its way back */
    GROUP_CATCH_UP_ENTRIES = 1 << 17,
    GROUP_DEAD_BYTES_MIN = 8 << 20, /* dead bytes in segments worth a checkpoint of their own */
    GROUP_SPARED_MS = 3000, /* a consumer has so long to take a large message before it is written a second time */
    GROUP_DEAD_CHECK_MS = 2000,
    GROUP_REPLAY_WORK_MAX =
        1 << 20, /* since the last checkpoint, as the machine counts it: a start repeats it in half a second */
    GROUP_WORK_PER_TURN = 4000000,        /* on the machine for a checkpoint, in ns by estimate */
    GROUP_APPLY_BYTES_PER_TURN = 1 << 20, /* of entries that had to wait for that; one always goes */
    GROUP_IN_TIME_MS = 10,                /* a turn that comes no later than that: this node is not too busy */
    GROUP_ALONE_MS = 3000,                /* a leader without followers beats so often */
    GROUP_COMING_MS = 5000,           /* parts of messages count as a leader's life so long after its last own word */
    GROUP_CHECKPOINT_AGAIN_MS = 2000, /* pause after a checkpoint that failed */
    GROUP_DEEP_BYTES = 1 << 30,       /* in its segments: a deep backlog */
    GROUP_SEAL_BYTES = 128 << 10,     /* a batch of so much does not wait for the write before it */
};

enum { FORCE_TERM_LEAP = 1000 /* the least by which any release raises the term when it forces a group */ };

/* A write that the log has not made durable yet. */
struct write {
    uint64_t first, last; /* indexes; first > last: nothing is left of it */
    uint64_t lsn;
};

/* A message that must not leave before a vote is durable. */
struct held_message {
    uint64_t lsn;
    uint8_t to;
    struct buf head;
};

/* A leader's entries on their way to a member (flow.c). */
struct flow {
    uint8_t node, version;
    uint64_t term;              /* 0: free */
    uint64_t sent, sent_term;   /* the last entry that was handed to the link */
    uint64_t wanted;            /* the last that the core wants there */
    uint64_t behind_ms;         /* since when it wants more than was sent */
    bool waits;                 /* for no room, but because later is enough */
    uint64_t probed;            /* the member was asked whether it has this one; 0: no */
    uint64_t mark, beyond_mark; /* an entry that was sent, and the bytes that followed it */
    uint64_t commit;
    uint64_t position; /* on the link, behind `sent` */
    uint64_t beat_ms;  /* when it last heard that we lead, whatever else is on its way */
};

/* The fast way to a new leader when the old one's process is known dead. */
struct takeover {
    bool wanted;
    uint8_t leader;
    uint64_t term;
    uint64_t at_ms;
    unsigned tries;
};

/* pieces.c */
struct large {         /* a leader's chunk that goes in pieces */
    struct part chunk; /* blob NULL: none */
    uint32_t sent;
    struct throttle throttle; /* a step is the write of a piece to this node's log */
    uint64_t quickest_ns;     /* of these steps; 0: there was none */
    uint64_t next_ms;         /* not before */
};
struct joined { /* the pieces of a chunk that were applied */
    uint64_t term;
    uint32_t chunk_size; /* 0: none */
    struct part bytes;
    bool copied; /* into a blob of its own */
};

/* clock.c */
struct group_clock {
    uint64_t last_ms, at_ms; /* the newest entry's time, and when it came */
    bool runs;               /* one has come since the start */
    bool was_frozen;         /* since the last entry that this leader sealed */
    bool marks_rollback;     /* in the next entry, if that is of `rollback_term` */
    uint64_t rollback_term;
    uint64_t wall_ms;        /* at the last turn */
    int64_t offset_ms;       /* wall time minus elapsed time, in the newest entry that had both */
    uint64_t tell_at_ms;     /* when a leader that has written nothing else tells the time; 0: nobody waits for it */
};

/* stall.c */
struct group_stall {
    uint64_t proof_index, proof_term; /* the entry that a stalled leader's successor must have synced */
    bool proof_is_current;            /* it was appended during the present stall */
    uint32_t next_place;              /* in election_line(), of the next follower to hand over to */
    uint64_t report_again_ms;         /* a follower sends no report before this ... */
    uint64_t report_term;             /* ... unless the term has changed */
    uint64_t suspect_until_ms[64];    /* per node: its last report is valid until then */
    uint64_t stalled_until_ms[64];    /* the same, for its last report of a disk that had not recovered */
    uint64_t declined_until_ms[64];   /* the same, for its last report that it had no space for entries (space.h) */
    uint64_t declined_as_needed;      /* bit per node: those entries were marked as needed */
    uint64_t note_declined_at_ms, note_overdraft_at_ms; /* A follower does not log these events again before. */
};

/* damage.c */
struct group_damage {
    bool wants_replay;              /* See rebuild.h. */
    uint64_t blocked_until_ms;      /* a reader's request has failed a moment ago */
    uint64_t rotate_at_ms;          /* from when a blocked leader hands over even to a damaged follower */
    uint64_t log_index;             /* the newest entry that could not be read from the log; 0: none */
    uint64_t reported_until_ms[64]; /* per node: its last report of damage is valid until then */
    uint64_t checkpoint_at_ms;      /* No checkpoint is requested for a repair before. */

    /* repair.c, repair_serve.c */
    struct repair *repair; /* the running pass; NULL: none */
    uint64_t repair_at_ms, retry_ms;
    uint64_t installs; /* of snapshots, since the replica was opened */
    uint64_t passes;   /* that have begun */
    uint64_t requests; /* that it has sent */
    uint64_t serving;  /* bit per node: its request is being read */
    struct group_lost lost;
    struct buf lost_items; /* struct group_lost_item: all of them */
    uint64_t lost_valid_ms, taken_pass;
    struct gap_order {
        uint64_t request, queue, first, end;
        uint64_t pass;      /* the only one that carries it out */
        uint64_t discarded; /* messages */
    } gaps;

    /* rebuild.c */
    bool is_broken;           /* The machine's state is lost. Nothing is applied or stored any more. */
    bool has_diverged;        /* It differs from that of the other replicas. */
    bool has_unreadable_file; /* A page index is damaged, which cannot be patched. */
    uint64_t ask_at_ms, stop_at_ms;
    uint64_t held_until_ms; /* It applies nothing and starts no election before; 0: it is not held. */
    uint8_t source;         /* the peer whose turn it was last */
    uint64_t closed_peers;  /* bit per node: it is being rebuilt, and has not answered a Raft message since */
    uint64_t other_copies;  /* See group_other_copies(). It is 0 once the old copy is deleted. */
    uint64_t permit_ms;     /* No permit is given before. */
};

/* compare.c; the sets have a bit for each node */
struct group_compare {
    uint64_t term, serial, index, began_ms; /* of the latest round; term 0: there was none */
    bool wanted;                            /* This replica's digest at `index` is still to be sent. */
    struct fiber *fiber;                    /* computes it; nothing is applied meanwhile */
    uint64_t computed;
    void (*reader)(struct fiber *f, void *arg); /* group_read_at_entry(); it uses `fiber` first */
    void *reader_arg;
    uint64_t answered, known; /* who has sent a digest, and whose is comparable */
    uint64_t digests[64];
    uint64_t reported; /* whose digest was logged as different */
    bool counted, differs;
    bool is_outvoted; /* A majority has agreed on another state. */
    bool asking;      /* group_compare() has not led to a round yet. */
    uint64_t awaited_until_ms, first_at_ms;
};

/* cut.c */
struct group_cut {
    uint64_t paused_until_ms, large_chunks_from_ms;
    uint64_t keep_index, archive_index;
    bool awaits_checkpoint; /* It must begin before the next entry is applied. */
    void (*checkpoint_done)(void *arg, bool durable);
    void *checkpoint_arg;
};

/* witness.c */
struct group_votes {
    struct core_message request; /* The witness has not answered this vote request yet ... */
    uint64_t request_until_ms;   /* ... and drops it at this time. */
    bool candidate_is_behind;    /* about the request that the witness is answering */
    uint64_t handover_term;      /* in which a leader last asked this server to take over */
};

/* degraded.c; a time is 0 while its condition does not hold */
struct group_degraded {
    bool is_reported;
    bool was_refused; /* The witness has refused this candidate, and that has been logged. */
    uint64_t term;    /* The fields below belong to the leadership of this term. */
    bool uses_witness;
    uint64_t released_index; /* The witness may have the entries up to here, committed or not. */
    uint64_t needed_since_ms, absent_since_ms;
    uint64_t stuck_since_ms, stuck_index; /* The commit index has stood there since then. */
    /* A handover holds commands back, so the last one since that commit counts as time without a commit. */
    uint64_t handover_ms, handover_since_ms;
    uint64_t mark_ms, mark_index; /* The log ended there at that time. */
};

/* history.c */
struct group_history {
    struct ancestry ancestry; /* of the whole log, committed or not */
    struct buf bytes;         /* of the message or barrier that is being built */
    uint64_t record_at_ms;    /* Before this time, a commit gets no write of its own. */
    uint64_t kept_index;      /* group_io.keep_tail() has kept the entries from this one ... */
    struct group_floor kept;  /* ... up to this one. */
    bool has_diverged;        /* The replica was dropped with entries that its group lacks. */
};

/* survey.c */
struct group_survey {
    struct survey *running; /* or NULL */
    uint32_t segment;
    struct content_name cursor;
    uint64_t next_ms;
};

struct group {
    struct group_params params;
    struct raft_core *core;
    uint64_t now_ms;
    struct group_clock clock;
    uint64_t turn_ms, machine_ms; /* at the last turn: our time, and the one that the machine counts by */

    /* submit: what the core's append of our own entry is made of */
    struct part batch[ENTRY_PART_COUNT_MAX];
    uint32_t batch_count;
    uint64_t batch_bytes;
    bool wants_time;        /* See group_propose_time(). */
    struct part *submitted; /* NULL: nothing, or it is taken */
    uint32_t submitted_count;
    uint64_t in_flight_bytes; /* of entries not committed */
    uint64_t seen_index;      /* the last of ours that the machine sees whole */
    struct large large;
    struct joined joined;

    struct write *writes; /* ring */
    size_t write_head, write_count, write_capacity;
    struct held_message *held;
    size_t held_count, held_capacity;
    uint64_t hold_lsn; /* messages wait while this is not durable */

    uint64_t commit, applied;
    uint64_t applied_bytes;   /* of entries, in this turn */
    bool apply_waits;         /* there is more: the next turn goes on */
    bool in_time;             /* the last heartbeat was */
    uint64_t idle_term;       /* timer.c: the leader of this term may take longer for its next heartbeat; 0: none may */
    uint64_t idle_members;    /* timer.c, bit per node: has answered the last one, and waits longer for the next */
    uint64_t commit_told[64]; /* per node: the commit index that it has been told of */
    uint64_t commit_rides;    /* the commit index that waits for an entry to take it along; 0: none in this term yet */
    uint64_t commit_rides_to_ms;  /* so long */
    uint64_t commit_moved_ms;     /* when it last came on, or the entry behind it was written */
    uint32_t commit_usual;        /* how long that usually takes, in ms / LATER_PARTS */
    uint64_t checkpoint_again_ms; /* after a failure: not before */
    bool leading;                 /* told to the owner */
    uint8_t lost_data;                 /* a member that came back empty in this term; 0: none */
    uint64_t lead_term, barrier_index; /* index of our barrier in this term; 0: not submitted */
    uint64_t elected_ms;               /* when it won `lead_term` */
    uint64_t answered;       /* bit per node: has taken entries or a heartbeat of this term, in its present life */
    uint64_t sent_at_ms[64]; /* last AppendEntries per node */
    uint64_t reply_due_ms[64]; /* per node: an election timeout after the first request since its last reply; 0: no request */
    struct flow flows[GROUP_MEMBERS_MAX];
    uint8_t hint_leader; /* for status */

    struct group_member members[GROUP_MEMBERS_MAX]; /* committed configuration */
    uint32_t member_count;
    uint64_t conf_index;
    struct buf conf;
    uint64_t heard_ms, heard_term; /* the last leader: when, and its term */
    uint64_t coming_ms;            /* when parts of a message last counted as a sign of it */
    bool dropped;                  /* nobody misses it, or it has met what this program does not know */

    struct takeover takeover;
    uint64_t resume_at_ms, resume_until_ms; /* group_resume_leading(): the next pre-vote (0: none), and the last one */
    struct group_stall stall;
    struct group_damage damage;
    struct group_compare compare;
    struct group_cut cut;
    struct group_votes votes;
    struct group_degraded degraded;
    struct group_figures figures;
    uint64_t proposed_ms[GROUP_ENTRIES_IN_FLIGHT_MAX]; /* by index: when our own entries were */

    bool checkpoint_running, relieving;
    uint32_t spared_bytes;    /* of the newest large chunk, which calls for no checkpoint ... */
    uint64_t spared_until_ms; /* ... for so long */
    bool checkpoint_missed;   /* one was due while a chunk came in pieces: behind its last one */
    struct fiber *fiber;      /* works on the machine, which stands still as long */
    bool settling;            /* it ends the checkpoint; else it takes the state down */
    struct checkpoint *checkpoint;
    bool urgent; /* relieving: others get no more than after any checkpoint */
    uint64_t checkpoint_index;
    uint64_t snapshot_index;
    uint64_t dead_check_at_ms;
    uint64_t checkpoint_bytes; /* that the store should have after the running checkpoint */
    uint64_t small_bytes;    /* of the machine, when the foreground was told last */
    uint64_t replay_work;    /* of the machine when the last checkpoint began */
    uint64_t consumed_bytes; /* likewise */
    struct group_survey survey;
    struct group_history history;
    struct installs *installs; /* snapshot_internal.h */
};

void note(const struct group *g, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

extern const struct core_out group_core_out; /* group.c: what the core wants done; arg: the group */

/* send.c */
bool send_reaches(const struct group *g, uint8_t node); /* Raft messages may go there now. */
void send_core_message(struct group *g, const struct core_message *m);
void send_plain(struct group *g, const struct core_message *m);   /* at once; without entries */
void send_entries(struct group *g, const struct core_message *m); /* with them */
void send_held(struct group *g);
void push_commit(struct group *g);

/* flow.c */
void flow_send(struct group *g, const struct core_message *m); /* entries that the core wants at a member */
void flow_heartbeat(struct group *g, const struct core_message *m);
void flow_refused(struct group *g, uint8_t node, uint64_t index);       /* it has not got this entry */
void flow_forget(struct group *g, uint8_t node);                        /* what was on its way there is lost */
bool flow_is_long(struct group *g, uint8_t node);                       /* entries on their way there take a while */
bool flow_has_delivered(struct group *g, uint8_t node, uint64_t index); /* this entry has left the link to that node */
void flow_announce(struct group *g);                                    /* Sends every member a heartbeat now. */
void flow_send_last_commit(struct group *g);                            /* The leader sends nothing after this. */
void flow_turn(struct group *g);
uint64_t flow_deadline_ms(const struct group *g);

/* witness.c */
bool witness_is(const struct group *g, uint8_t node);
bool witness_lacks_state(const struct group *g, uint8_t node); /* It is a witness, and this is a queue group. */
/* Returns true for a witness whose vote this server must not use now, and to which it therefore sends nothing. */
bool witness_is_excluded(const struct group *g, uint8_t node);
/* Returns true for a witness with which this leader's group could continue, if degraded mode is allowed. */
bool witness_can_help(const struct group *g, const struct group_member *member);
uint64_t witness_send_limit(const struct group *g, const struct flow *f); /* the last entry to send it now */
uint64_t witness_reported_match(const struct group *g, uint8_t node);     /* See group_status.witness. */
/* What a witness gets of a queue group. They fail like log_entry() and transfer_source_open(). */
struct entry *witness_entry(const struct group *g, uint64_t index, struct err *err);
struct transfer_source *witness_checkpoint(const struct group *g);
void witness_mark_vote(const struct group *g, struct core_message *m);  /* Call it for each outgoing message. */
bool witness_intercepts(struct group *g, const struct core_message *m); /* True: the library must not get it. */
void witness_turn(struct group *g);
uint64_t witness_deadline_ms(const struct group *g); /* in place of the election timer */

/* degraded.c */
/* A group with one server among its `voters` is exempt, because it could not even add a second one. */
bool degraded_is_forbidden(const struct group *g, uint64_t voters);
/* Returns true while an elected leader must not serve, because it cannot tell whether it has to report degraded mode. */
bool degraded_is_unknown(const struct group *g);
void degraded_turn(struct group *g);
uint64_t degraded_deadline_ms(const struct group *g);
void degraded_hear(struct group *g, const struct core_message *m); /* after the library has */
uint64_t degraded_witness_limit(const struct group *g);            /* the last entry that the witness may have */

/* later.c */
enum {
    LATER_ENTRIES_MAX = 32,
    LATER_BYTES_MAX = 4 << 10, /* of an entry; at full load they are larger */
};
void later_commit_moved(struct group *g);
bool later_is_enough(const struct group *g, const struct flow *f);       /* what is wanted there may wait for more */
uint64_t later_deadline_ms(const struct group *g, const struct flow *f); /* so long */
bool later_may_ride(const struct group *g,
                    const struct flow *f); /* or until others go there, if it has waited a little */

/* apply.c */
void apply_committed(struct group *g);

/* timer.c */
uint64_t timer_deadline_ms(const struct group *g);
bool timer_is_held(const struct group *g); /* the replica must not start an election now */
void timer_turn(struct group *g);
bool timer_says_idle(const struct group *g, const struct core_message *m); /* the mark of a message without entries */
void timer_hears(struct group *g, const struct core_message *m);           /* before the core does */

/* stall.c */
bool stall_is_stalled(const struct group *g);                    /* as in struct group_disk */
bool stall_is_aside(const struct group *g, uint8_t node);        /* See group_io.aside_nodes. */
bool stall_peer_is_suspect(const struct group *g, uint8_t node); /* It is aside, or has reported a stall a moment ago. */
void stall_report(struct group *g, uint8_t leader);              /* Call it for each message of a leader. */
void stall_report_declined(struct group *g, uint8_t leader, bool was_needed); /* See space.h. */
void stall_receive(struct group *g, uint8_t from, struct slice bytes);
void stall_hand_over(struct group *g); /* Call it in each turn. */

/* damage.c */
void damage_open(struct group *g);
void damage_close(struct group *g);
bool damage_is_here(const struct group *g);                    /* This replica has a damaged file or state. */
bool damage_needs_member(const struct group *g, uint8_t node); /* Every other voter is known to have damaged files. */
/* An entry could not be read for a follower. The next checkpoint trims it, and the follower gets a snapshot instead. */
void damage_in_log(struct group *g, uint64_t index, const struct err *err);
bool damage_wants_checkpoint(const struct group *g);
void damage_turn(struct group *g); /* Hands over, repairs and rebuilds. The replica may be stopped afterwards. */

/* repair.c */
void repair_turn(struct group *g);
uint64_t repair_deadline_ms(const struct group *g); /* UINT64_MAX: nothing to do by time */
void repair_close(struct group *g);                 /* The store must be idle. */

/* rebuild.c */
void rebuild_break(struct group *g, const struct err *err);
void rebuild_replace(struct group *g); /* A snapshot fits only in place of the files. Stops the replica if that is safe. */
bool rebuild_is_wanted(const struct group *g);
void rebuild_turn(struct group *g);
void rebuild_note_closed(struct group *g, uint8_t node);
void rebuild_hold(struct group *g); /* See group_params.awaits_source. */
/* For the stand-in. */
void rebuild_open(struct group *g);
void rebuild_hear(struct group *g, const struct core_message *m);
bool rebuild_hears_leader(const struct group *g);
void rebuild_fetch_turn(struct group *g);

/* group.c: the parts of group_transfer() */
bool group_may_succeed(const struct group *g,
                       const struct group_member *member);           /* whether or not it has damaged files */
bool group_peer_avoids_leading(const struct group *g, uint8_t node); /* It has damaged files, or its node drains. */
uint8_t group_best_successor(const struct group *g);                 /* 0: none */
int group_transfer_to(struct group *g, uint8_t node);
int group_transfer_even_if_suspect(struct group *g,
                                   uint8_t node); /* The same, for a leader whose own disk is stalled. */

/* compare.c */
void compare_receive(struct group *g, uint8_t from, struct slice bytes);
/* Call it before each entry is applied, and after the last. True: a digest is being computed; call it again next turn. */
bool compare_holds_machine(struct group *g);
void compare_release_machine(struct group *g); /* Call it before the machine is restored or closed. */

/* cut.c */
bool cut_holds_machine(struct group *g); /* Call it before each entry is applied, and after the last. */
void cut_checkpoint_ended(struct group *g, bool durable);

/* rest.c */
void rest_begin(struct group *g); /* at the end of a turn, if there is nothing left to do */

/* clock.c */
void clock_entry(struct group *g, const struct entry *e); /* one is appended, whoever leads */
void clock_turn(struct group *g, uint64_t wall_ms);       /* sets g->machine_ms */
uint64_t clock_deadline_ms(const struct group *g);        /* when a leader must write the time; UINT64_MAX: no need */
struct part clock_entry_header(struct group *g);          /* for an entry that is sealed in this turn */
void clock_member_answers(struct group *g);               /* for the first time in its life */

/* figures.c */
void figures_proposed(struct group *g);                /* the newest entry is ours */
void figures_applied(struct group *g, const struct entry *e); /* one of ours is */
void figures_leading(struct group *g);

/* history.c. The slices that these functions return are valid until the next call. */
void history_load(struct group *g); /* from the checkpoint and the log */
void history_unload(struct group *g);
bool history_is_named(const struct group *g); /* The cluster has reached feature level 15. */
void history_append(struct group *g, const struct entry *e); /* Call it when the entry is in the log. */
void history_turn(struct group *g);
uint64_t history_deadline_ms(const struct group *g);
/* Returns the bytes for a barrier that this replica appends as the leader of `term`: those that name it, or `plain`. */
struct slice history_barrier(struct group *g, uint64_t term, struct slice plain);
struct slice history_encode(struct group *g, uint64_t index); /* as ancestry_encode(); empty unless it is named */
void history_mark(struct group *g, struct core_message *m);   /* Call it for each outgoing message. */
void history_judge_candidate(const struct group *g, struct core_message *m);
/* Compares this replica with the leader of `term`, who has sent the ancestry `theirs`. */
enum ancestry_verdict history_compare(const struct group *g, uint64_t term, struct slice theirs);
/* Returns true if the history of a usable leader, who has sent this ancestry, began after all of this replica's. */
bool history_is_superseded(const struct group *g, struct slice leaders);
/* Drops the replica so that its owner keeps the data. */
void history_yield(struct group *g, uint8_t leader, struct group_floor floor);
/* Call it before a leader with the ancestry `theirs` replaces or removes entries. Returns false if it must not do that now. */
bool history_keep_tail(struct group *g, uint8_t leader, struct slice theirs, struct group_floor floor);
bool history_intercepts(struct group *g, const struct core_message *m); /* True: the message must be ignored. */

/* change.c */
struct entry *change_newest(const struct group *g,
                            uint64_t above); /* the newest configuration in the log; NULL: none behind `above` */
void change_applied(struct group *g, const struct group_member *before, uint32_t before_count);
/* Returns true if `m` comes from the other side of a forced recovery, and must not reach the Raft core. */
bool change_intercepts(struct group *g, const struct core_message *m);
bool change_is_below(uint64_t term, uint64_t index, struct group_floor floor);
bool change_below_floor(const struct group *g); /* see struct group_floor */
void change_receive(struct group *g, uint8_t from, struct slice bytes);

/* batch.c */
void batch_seal(struct group *g);
bool batch_submit(struct group *g, struct part *parts, uint32_t count);
uint64_t batch_deadline_ms(const struct group *g); /* when the machine's time is to be sealed; UINT64_MAX: not now */
void batch_drop(struct group *g);
void writes_push(struct group *g, uint64_t first, uint64_t last, uint64_t lsn);
void writes_durable(struct group *g);
void writes_clear(struct group *g);

/* pieces.c */
bool pieces_wanted(const struct group *g, struct part chunk); /* it is too large for one entry */
int pieces_begin(struct group *g, struct part chunk);         /* takes over the reference, unless ERR_BUSY */
void pieces_seal(struct group *g);
void pieces_drop(struct group *g);
uint64_t pieces_deadline_ms(const struct group *g);
/* What the machine gets to see of a committed entry: itself, or the chunk whose last piece it is. NULL: more is to come.
 * A new reference. */
struct entry *pieces_join(struct group *g, struct entry *e);
bool pieces_open(const struct group *g); /* of a chunk some is applied: no checkpoint could say so */
void pieces_forget(struct group *g);

/* election.c */
void election_turn(struct group *g);
const struct group_member *election_line(const struct group *g,
                                         uint32_t place); /* when a leader is dead, 0 stands first */

/* checkpoint.c */
/* Asked before each entry is applied. True, once: it begins another large chunk, and a checkpoint is due before that. */
bool checkpoint_goes_first(struct group *g, const struct entry *e);
void checkpoint_barrier(struct group *g); /* an idle leader proposes an empty entry: each checkpoint needs a new one */
void checkpoint_policy(struct group *g);
void checkpoint_turn(struct group *g); /* goes on with what a checkpoint does to the machine */
/* Log kept at most for replicas on their way back; urgent: the disk is short of room. */
uint64_t catch_up_bytes(const struct group *g, bool urgent);

/* snapshot.c */
void snapshot_offer(struct group *g, uint8_t node);
void snapshot_ask_for_barrier(struct group *g, uint8_t leader);
void snapshot_receive(struct group *g, uint8_t from, struct slice bytes);
void snapshot_turn(struct group *g);
void snapshot_close(struct group *g);
bool snapshot_idle(const struct group *g);
uint64_t snapshot_wanted_from(
    const struct group *g); /* the last entry in the oldest checkpoint on its way out; UINT64_MAX: none */
void snapshot_logged(struct group *g,
                     uint64_t lsn); /* the log has the record "replaced by a snapshot" at this position */
uint64_t snapshot_deadline_ms(const struct group *g); /* UINT64_MAX: nothing to do by time */
bool snapshot_installing(
    const struct group *g); /* the new checkpoint is durable or becoming so: entries are refused until it is applied */

/* survey.c */
void group_survey_turn(struct group *g);
void group_survey_cancel(struct group *g);

#endif
