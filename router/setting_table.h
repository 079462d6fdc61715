/* The table of queue settings, with one row for each queue argument and policy key.
 *
 * Validation, decoding, the comparison of a repeated declaration, the merging of arguments with policies, and the tables
 * in docs/reference/arguments.md all loop over it. To add a setting, add its row. If the state machine acts on it, also
 * add a field to queue_settings.h and encode that field.
 *
 * Constant data; any thread. */
#ifndef WARREN_ROUTER_SETTING_TABLE_H
#define WARREN_ROUTER_SETTING_TABLE_H

#include "router/queue_settings.h"

enum setting_type {
    VALUE_ANY,      /* It has no field. */
    VALUE_INTEGER,  /* An int64_t, which is QUEUE_NO_LIMIT if it is not set. */
    VALUE_DURATION, /* The same, in milliseconds. A policy's value above the maximum counts as the maximum. */
    VALUE_AGE,      /* The same, but given as a text such as "7D". */
    VALUE_BYTE,     /* A uint8_t. */
    VALUE_BOOLEAN,  /* A bool. */
    VALUE_CHOICE,   /* One byte, with an index into `choices`. The first choice is the default. */
    VALUE_RATE,     /* An int64_t. This type and the next two are parsed by setting_syntax.h. */
    VALUE_FACTOR,   /* An int64_t. */
    VALUE_DELAYS,   /* A struct retry_delays, which setting_set() can only clear. */
    VALUE_STRING,   /* A slice. The range is that of its size. */
    VALUE_TRIMMED,  /* The same, without white space at either end. */
};

/* Which value applies to a queue that has both the argument and the policy key. A stream follows its policy,
 * except with MERGE_ARGUMENT_FIRST. */
enum setting_merge {
    MERGE_NONE, /* The policy key never sets the field. */
    MERGE_LOWEST,
    MERGE_ARGUMENT_FIRST,
    MERGE_POLICY_FIRST,
    MERGE_MOST_REPLICAS, /* All such rows are one setting, and the highest of their values applies (replicas.h). */
};

/* What the argument must be when a queue is declared again. */
enum setting_equivalence {
    COMPARE_NEVER,
    COMPARE_ALWAYS,
    COMPARE_IF_STRICT, /* It is only a label, so the node's configuration decides. */
    COMPARE_IF_GIVEN,  /* It can be omitted, and must otherwise match the value in force. */
};

/* What the meta group checks again when it applies a declaration. This must never change for a released row, because
 * logs are replayed. A new row uses RECHECK_NOTHING, because older versions have stored any value under its name. */
enum setting_recheck {
    RECHECK_NOTHING, /* A value that cannot be used counts as absent. */
    RECHECK_TYPE,    /* The type, the sign of a number, and the maximum of a duration. */
    RECHECK_RANGE,
};

enum setting_flag {
    FOR_QUEUES = 1 << 0,
    FOR_STREAMS = 1 << 1,
    FOR_EXCHANGES = 1 << 2,
    OTHERS_IGNORE = 1 << 3,      /* Other queue types ignore the argument instead of refusing it. */
    IN_OPERATOR_POLICY = 1 << 4, /* An operator policy can have the key. */
    IN_STREAM_POLICY = 1 << 5,   /* As in RabbitMQ, a stream ignores a policy that has a key without this flag. */
    FROM_ANY_POLICY = 1 << 6,    /* The key applies to a stream even if the rest of its policy is ignored. */
    IN_STOMP = 1 << 7,           /* STOMP passes the header of this name on as an argument. */
    ANY_ARGUMENT = 1 << 8,       /* Only the policy key is validated. */
};

struct setting_row {
    const char *argument, *key; /* One of them can be NULL. */
    unsigned flags;             /* enum setting_flag */
    enum setting_merge merge;
    enum setting_equivalence equivalence;
    enum setting_recheck recheck;
    enum setting_type type;
    uint16_t level;             /* The feature level that introduced it, or 0. */
    uint16_t field;             /* Its offset in struct queue_settings plus one, or 0 if it has no field. */
    int64_t min, max;           /* For policies, `max` binds only strings, streams, and keys from level 13 on. */
    int64_t policy_min;         /* The meta group checks this when it applies a policy, so it must never change. */
    const char *const *choices; /* Ends with NULL. */
    const char *switch_name;    /* A boolean argument without which this one is ignored. */
    const char *noun;           /* For RabbitMQ's refusal of a policy: "5 is not a valid NOUN". */
    const char *reason;         /* For its refusal of an argument: an Erlang atom, or a noun of several words. */
    const char *bound_text;     /* Its whole refusal of a stream's argument that is out of range. */
    const char *meaning;        /* Markdown for the reference page. NULL if the setting has no effect. */
};

enum { SETTINGS_MAX = 80 /* rows */ };

/* In RabbitMQ's order, which decides the argument that a refusal names. A row without flags ends the table. */
extern const struct setting_row setting_table[];

#define FOR_SETTINGS(row) for (const struct setting_row *row = setting_table; (row)->flags; (row)++) // NOLINT

/* Return the row with this argument or policy key, or NULL. */
const struct setting_row *setting_of_argument(struct slice argument);
const struct setting_row *setting_of_key(const char *key);

/* Returns the index of `text` among the row's choices, or -1. */
int setting_find_choice(const struct setting_row *row, struct slice text);

/* Returns true if clients can use the setting in a cluster at this feature level. */
bool setting_is_available(const struct setting_row *row, uint16_t level);

/* Returns the field of a row whose type is not a string. */
int64_t setting_get(const struct setting_row *row, const struct queue_settings *settings);

/* Returns the field of a row whose type is a string. */
struct slice setting_get_text(const struct setting_row *row, const struct queue_settings *settings);

/* Returns true if the row's field has the same value in both. */
bool setting_is_same(const struct setting_row *row, const struct queue_settings *a, const struct queue_settings *b);

/* Sets the row's field, if it has one: a string borrows `text`, and all other types take `number`. */
void setting_set(const struct setting_row *row, struct queue_settings *settings, int64_t number, struct slice text);

static inline bool setting_is_number(const struct setting_row *row)
{
    return row->type == VALUE_INTEGER || row->type == VALUE_DURATION || row->type == VALUE_BYTE;
}

static inline bool setting_is_string(const struct setting_row *row)
{
    return row->type == VALUE_STRING || row->type == VALUE_TRIMMED;
}

static inline bool setting_has_syntax(const struct setting_row *row)
{
    return row->type == VALUE_RATE || row->type == VALUE_FACTOR || row->type == VALUE_DELAYS;
}

static inline bool setting_is_for_streams_only(const struct setting_row *row)
{
    return (row->flags & (FOR_QUEUES | FOR_STREAMS)) == FOR_STREAMS;
}

#endif
