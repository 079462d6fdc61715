/* The plan for a file of definitions: what would change in the cluster, and what would follow from that. Every import
 * begins with one (docs/internals/decisions/0073-definitions-plan.md).
 *
 * The file is rehearsed on a copy of the topology, and the plan is the difference between that copy and its original. So
 * both sides are in the form that the cluster stores, whichever broker or person wrote the file.
 *
 *     import_rehearse() -> prune_rehearse() -> plan_list_changes() -> consequences_list() -> import_carry_out()
 *
 * Thread: the request's. Lifetime: import_plan_open() .. import_plan_close(). */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_PLAN_H
#define WARREN_NODE_HTTP_DEFINITIONS_PLAN_H

#include "node/http/definitions/import_steps.h"
#include "node/http/definitions/rehearsal.h"

struct plan {
    /* The caller sets these, and the plan borrows them. */
    struct request *request;
    const json_t *file;
    struct slice vhost;   /* If its data is not NULL, all of the file belongs there. */
    const json_t *prune;  /* {"vhosts", "kinds"}, or NULL if nothing is to be deleted */
    bool keeps_existing;  /* Queues and exchanges that exist stay as they are, as in RabbitMQ's import. */

    json_t *shown;                /* the lists that the HTTP API returns */
    struct rehearsal *rehearsal;  /* NULL before import_rehearse(), and when it is no longer needed */
    bool changes_settings;        /* Existing queues may get other settings, or be deleted. */
    json_t *new_arguments;        /* the file's entries of the queues whose arguments change */
    json_t *bound;                /* the set of the existing bindings that have arguments, as an export shows them */
    struct definition *deletions; /* in their order; they borrow from rehearsal_before() */
    size_t deletion_count, deletion_capacity;
    bool declares_again; /* The deletions take the last binding from an auto-delete exchange that the file has. */
    json_t *discarding;  /* the set of the definitions that would discard messages */
    struct import_steps steps;

    /* The refusals of the rehearsal, or later those of the import */
    size_t refused;
    struct buf reasons;   /* one per line */
    bool outcome_unknown; /* A change timed out, and may still take effect. */
};

/* --- plan.c --- */

void import_plan_open(struct plan *p);
void import_plan_close(struct plan *p);
/* Returns one of the lists of `shown`, borrowed. */
json_t *plan_list(const struct plan *p, const char *list);
/* Takes over `entry`, and appends it to a list. Adds the member "reason" unless that is NULL. */
void plan_append(struct plan *p, const char *list, json_t *entry, const char *reason);
/* Lists the "changes" that the rehearsal has made. */
void plan_list_changes(struct plan *p);
/* Sets "digest", which differs between plans that have other changes, or discard messages in other places. */
void plan_put_digest(struct plan *p);
/* Returns a new array of the fields in which two values differ, without their secrets. Each value may be NULL. */
json_t *plan_compare(const json_t *from, const json_t *to);

/* --- definitions_import.c --- */

/* Opens the rehearsal unless it is open, and tries the file in it. Lists what is "refused", "left_out" and "kept". */
void import_rehearse(struct plan *p);
/* Fills `steps`, or counts a refusal if no order is safe. */
void import_choose_steps(struct plan *p);
/* Changes the cluster, and lists what has "failed". A failure holds back only deletions, and what could lose messages. */
void import_carry_out(struct plan *p);

/* --- prune.c --- */

/* Returns false and fills `why` unless `prune` is a valid scope. */
bool prune_check_scope(const json_t *prune, struct err *why);
/* Deletes in the rehearsal what the file lacks. Lists what is "spared", and what stays "unmanaged". */
void prune_rehearse(struct plan *p);
/* Carries out the deletions, except those of policies, which take effect with the new policies. */
void prune_carry_out(struct plan *p, lanes_result *result, void *arg);

/* --- consequences.c --- */

/* Lists the "messages" and "policies" of the queues that the rehearsal affects, and fills `discarding`. */
void consequences_list(struct plan *p);

/* --- lost_access.c --- */

/* Lists the connected "clients" that would lose a permission. */
void lost_access_list(struct plan *p);

#endif
