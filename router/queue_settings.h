/* The settings of a queue, as the router derives them from arguments and policies (setting_table.h) and as the queue's
 * state machine stores them. Slices are borrowed, unless the settings come from queue_settings_copy(). */
#ifndef WARREN_ROUTER_QUEUE_SETTINGS_H
#define WARREN_ROUTER_QUEUE_SETTINGS_H

#include "base/slice.h"

#define QUEUE_TIME_MS_MAX INT64_C(315360000000) /* ten years, as in RabbitMQ */
#define STREAM_SEGMENT_BYTES_MAX INT64_C(3000000000)

enum { QUEUE_NO_LIMIT = -1 /* the value of an int64_t setting that is not set */ };

enum queue_overflow { OVERFLOW_DROP_HEAD = 0, OVERFLOW_REJECT_PUBLISH = 1, OVERFLOW_REJECT_PUBLISH_DLX = 2 };

enum delayed_retry {
    DELAYED_RETRY_DISABLED = 0,
    DELAYED_RETRY_ALL = 1,
    DELAYED_RETRY_FAILED = 2,
    DELAYED_RETRY_RETURNED = 3,
    /* Like DELAYED_RETRY_FAILED, but a queue with one consumer delivers nothing else meanwhile, so that its order is kept.
     * It is the default of JMS queues, from feature level 15 on. No argument selects it. */
    DELAYED_RETRY_IN_ORDER = 4,
};

/* Behaviour that no single argument selects, mostly that of RabbitMQ 4's quorum queues (queue_defaults.h). */
enum queue_rule {
    RULE_TWO_PRIORITIES = 1,            /* Priorities above 4 are high, and get two of three deliveries. */
    RULE_ABSENT_PRIORITY_IS_NORMAL = 2, /* A message without a priority has priority 4. */
    RULE_ONLY_FAILURES_COUNT = 4,       /* basic.nack does not raise the delivery count. */
    RULE_JMS_FAILURES = 8,              /* The default of dead_letter_queue.h applies; from feature level 14 on. */
    /* Only stored settings have these two, from the auto-delete queues of a migration bridge. */
    RULE_LINGERS = 16,  /* It outlives its last consumer until it is released. */
    RULE_RELEASED = 32, /* The settings that add this rule release a queue that is lingering. */
    /* Without RULE_LINGERS, the same bit stops the expiry of the messages that the queue has; from feature level 16 on. */
    RULE_NO_EXPIRY = RULE_RELEASED,
    RULE_REUSES_OFFSETS = 64, /* Offsets do not jump after a fork. Only version 1.2 has stored this rule. */
    QUEUE_RULES = 127,
};

enum {
    RATE_PERIOD_MS = 24 * 3600 * 1000, /* A rate is stored as deliveries per day. */
    DELIVERY_BURST_MAX = 1000000000,
    FACTOR_ONE = 1000, /* A factor is stored in thousandths. */
    FACTOR_MAX = 1000 * FACTOR_ONE,
    RETRY_JITTER_MAX = 100,
    RETRY_DELAYS_MAX = 20,
};
#define DELIVERY_RATE_MAX (INT64_C(1000) * RATE_PERIOD_MS) /* a million per second */
#define RETRY_LISTED_MS_MAX (INT64_C(30) * RATE_PERIOD_MS)

struct retry_delays {
    uint32_t count; /* The last delay repeats. */
    uint32_t ms[RETRY_DELAYS_MAX];
};

enum compaction_mode {
    COMPACTION_OFF,
    COMPACTION_ONLY,          /* The stream's age and size limits do not apply. */
    COMPACTION_AND_RETENTION, /* They apply too. */
};

/* The defaults of a compacted stream. All replicas must agree on them. */
enum {
    COMPACTION_TOMBSTONE_MS = 24 * 3600 * 1000,
    COMPACTION_DIRTY_RATIO = FACTOR_ONE / 2,
    COMPACTION_SEGMENT_MS = 7 * 24 * 3600 * 1000,
    COMPACTION_SEGMENT_BYTES = 64 << 20,
};

/* From feature level 14 on (docs/internals/decisions/0060-compaction.md). Without a mode, the rest has no meaning. */
struct compaction_settings {
    uint8_t mode;         /* enum compaction_mode */
    int64_t tombstone_ms; /* how long a tombstone stays after its first cleaning; below 0: the default */
    int64_t min_lag_ms;   /* Younger messages are not cleaned. It is set only if it is above 0, as is the next. */
    int64_t max_lag_ms;   /* A message that is this old is cleaned whatever the dirty ratio is. */
    int64_t dirty_ratio;  /* FACTOR_ONE stands for 1. Below 0: the default. */
    struct slice header;  /* The name of the header that has the key, up to 255 bytes. Empty: Kafka's record key. */
};

struct queue_settings {
    bool auto_delete;
    bool single_active_consumer;
    bool has_dead_letter_exchange; /* The exchange can be "". */
    bool parks_at_delivery_limit;  /* Nobody has set that limit or the exchange (parking.h); from feature level 16 on. */
    uint8_t max_priority;          /* 0: no priorities */
    uint8_t overflow;              /* enum queue_overflow */
    uint8_t delayed_retry;         /* enum delayed_retry */
    uint8_t rules;                 /* enum queue_rule */
    uint8_t defaults;              /* enum queue_defaults; the state machine gets only what follows from it */
    bool deduplicates;
    bool deliveries_paused;
    bool publishes_paused; /* Clients' messages are refused, but forwarded messages are accepted. */
    bool is_log;           /* It is a stream. Of a queue's limits, only max_length_bytes applies. */
    bool keeps;            /* The queue keeps copies for replay. */
    int64_t message_ttl_ms;
    int64_t expires_ms;
    int64_t max_length;
    int64_t max_length_bytes;
    int64_t delivery_limit;
    int64_t delayed_retry_min_ms; /* The n-th retry waits n times as long. */
    int64_t delayed_retry_max_ms;
    int64_t consumer_timeout_ms; /* 0: no limit. If it is not set, the consumer's timeout applies. */
    int64_t disconnected_timeout_ms;
    int64_t window_size; /* of the deduplication window */
    int64_t window_ttl_ms;
    int64_t log_age_ms;    /* the retention of a stream or of those copies */
    int64_t log_bytes;     /* the maximum size of those copies */
    int64_t log_run_bytes; /* the size of a stream segment */
    int64_t log_run_ms;    /* the age at which a stream segment ends, if it is above 0; from feature level 14 on */
    struct compaction_settings compaction; /* of a stream */
    /* In data of older versions, these three names can have any size. */
    struct slice dead_letter_exchange;
    struct slice dead_letter_routing_key; /* If its data is NULL, the message keeps its routing key. */
    struct slice message_group;           /* The name of a header. Its data is NULL if there are no message groups. */
    /* What dead letters need after the queue is deleted. It is stored only with a dead-letter exchange. */
    struct queue_origin {
        struct slice vhost, queue; /* queue.data is NULL if there is no origin. */
        uint64_t vhost_id;
        bool at_least_once;
    } origin;
    /* The names let a trace be found after its queue is deleted. */
    struct trace_settings {
        struct slice key; /* as for message_key_find(); empty if the queue is not traced */
        struct slice vhost, queue;
        uint64_t vhost_id, age_ms, bytes;
    } trace;
    /* Delivery control. Each of these numbers is set only if it is above 0. */
    int64_t delivery_rate; /* per RATE_PERIOD_MS */
    int64_t delivery_burst;
    int64_t max_unacked;
    int64_t retry_multiplier; /* FACTOR_ONE stands for 1. */
    int64_t retry_jitter;     /* in percent */
    struct retry_delays retry_delays;
    struct slice fair_key; /* The name of a header. Its data is NULL if keys do not take turns. */
};

#endif
