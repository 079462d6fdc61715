/* Everything that the state machine does differently for old data.
 *
 * A Raft group has a replicated state version, which is also the first byte of its manifests. An entry raises it, so all
 * replicas change their behaviour at the same entry, and older entries replay as they did when they were written.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CORE_COMPAT_H
#define WARREN_NODE_QUEUE_CORE_COMPAT_H

#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"

struct queue_machine;

enum machine_version {
    MACHINE_VERSION_FIRST = 1,
    MACHINE_VERSION_ACCOUNTING = 2, /* feature level 5 */
    MACHINE_VERSION_LINKS = 3,      /* feature level 6 */
    MACHINE_VERSION_REPAIR = 4,     /* feature levels 7 to 12 */
    MACHINE_VERSION_1_0 = 5,        /* feature level 13 */
    MACHINE_VERSION_1_1 = 6,        /* feature level 14 */
    MACHINE_VERSION_1_2 = 7,        /* feature level 15 */
    MACHINE_VERSION_1_3 = 8,        /* feature level 16 */
    MACHINE_VERSION_NEWEST = MACHINE_VERSION_1_3,
};

/* The version that has introduced each change. The parts ask with machine_has(), and never compare versions. */
enum machine_change {
    /* Manifests have the accounting section, and the owners of messages. */
    SINCE_ACCOUNTING = MACHINE_VERSION_ACCOUNTING,
    /* Entries carry the wall time, which dates stream segments and numbers pending messages. */
    SINCE_WALL_CLOCK = MACHINE_VERSION_ACCOUNTING,
    /* The deletion of a queue cannot be called off, and leaves a tombstone. */
    SINCE_TOMBSTONES = MACHINE_VERSION_ACCOUNTING,
    /* A new leader suspends the queues, and a pause of the group extends x-expires. */
    SINCE_SUSPENSION = MACHINE_VERSION_ACCOUNTING,
    /* A stream with messages is not deleted as empty. */
    SINCE_STREAMS_NOT_EMPTY = MACHINE_VERSION_ACCOUNTING,
    /* A forwarded or delayed message is deduplicated only once. */
    SINCE_FORWARDED_KEYS = MACHINE_VERSION_ACCOUNTING,

    /* Manifests have the links of ports, and mark the messages that are older than this change. */
    SINCE_LINKS = MACHINE_VERSION_LINKS,
    /* A queue is not empty while a move from it is pending. */
    SINCE_MOVES_KEEP_SOURCE = MACHINE_VERSION_LINKS,
    /* The stored offset LOG_BEFORE_FIRST means the beginning of a stream. */
    SINCE_OFFSET_BEFORE_FIRST = MACHINE_VERSION_LINKS,

    /* Deduplication windows and x-expires allow for downtime that is not confirmed yet. */
    SINCE_PENDING_DOWNTIME = MACHINE_VERSION_REPAIR,
    /* The last status check of a half message is repeated, and pending checks are bounded. */
    SINCE_REPEATED_CHECKS = MACHINE_VERSION_REPAIR,

    /* The ledger also counts histories, retained messages, wills and the copies for replay. */
    SINCE_COMPLETE_LEDGER = MACHINE_VERSION_1_0,
    /* A due delayed message can be scheduled again, which sets a damaged one aside. */
    SINCE_REPEATED_DELAYS = MACHINE_VERSION_1_0,
    /* When a link takes over a queue, the other consumers of its previous port gain the prefetch that is freed. */
    SINCE_TAKEOVER_DELIVERS = MACHINE_VERSION_1_0,
    /* An orderly close does not count as a failed delivery of the prefetched messages. */
    SINCE_ORDERLY_CLOSE = MACHINE_VERSION_1_0,
    /* A port learns that the disconnected timeout has requeued its gets and the deliveries of its former consumers. */
    SINCE_REQUEUE_NOTICES = MACHINE_VERSION_1_0,
    /* An MQTT session that ends leaves its shared subscriptions. */
    SINCE_SHARE_DEPARTURES = MACHINE_VERSION_1_0,
    /* A fork notes which retained messages are older. */
    SINCE_RETAINED_MARK = MACHINE_VERSION_1_0,
    /* MQTT clients are fenced, wills follow their messages, and a full queue refuses only its own messages. */
    SINCE_MQTT_ORDER = MACHINE_VERSION_1_0,
    /* A refused sequence number is no duplicate, and stream publishers share no sequence with producer IDs. */
    SINCE_EXACT_SEQUENCES = MACHINE_VERSION_1_0,
    /* An expired message that has not been removed yet holds no deduplication key. */
    SINCE_EXPIRED_KEYS = MACHINE_VERSION_1_0,
    /* A status check counts only when a consumer has received it. */
    SINCE_DELIVERED_CHECKS = MACHINE_VERSION_1_0,
    /* A stream keeps a segment without which it would be far below its size limit. */
    SINCE_RETENTION_FLOOR = MACHINE_VERSION_1_0,
    /* A moved message or a replayed copy waits while its drop-head target is full. */
    SINCE_MOVES_DROP_NOTHING = MACHINE_VERSION_1_0,
    /* A delete can count unacknowledged messages against if-empty. */
    SINCE_UNACKED_NOT_EMPTY = MACHINE_VERSION_1_0,
    /* A link learns of messages that are neither ready nor with a consumer. */
    SINCE_LINKS_SEE_HELD = MACHINE_VERSION_1_0,
    /* A forced recovery is a fork, and streams remember where they continued after an outage. */
    SINCE_TIMELINES = MACHINE_VERSION_1_0,
    /* The group-id of AMQP 1.0 can name a message group. */
    SINCE_JMS_GROUPS = MACHINE_VERSION_1_0,
    /* A consumer can have a selector. */
    SINCE_SELECTORS = MACHINE_VERSION_1_0,
    /* The reply to a delete says whether the queue has left no messages to forward. */
    SINCE_DELETE_REPORTS_PENDING = MACHINE_VERSION_1_0,
    /* A page that has lost messages can be paged out, so the digest omits its slots. */
    SINCE_PAGE_HOLES = MACHINE_VERSION_1_0,

    /* The older keys of large deduplication sets are in segments. */
    SINCE_PAGED_KEYS = MACHINE_VERSION_1_1,
    /* A damaged pending message of any kind can be set aside. */
    SINCE_ALL_SET_ASIDE = MACHINE_VERSION_1_1,
    /* New settings can suspend and restore the auto-delete flag of a queue. */
    SINCE_KEPT_QUEUES = MACHINE_VERSION_1_1,
    /* A pending will names its owner. */
    SINCE_WILL_OWNERS = MACHINE_VERSION_1_1,
    /* After a fork, stream offsets jump ahead, and MQTT generations get a new tag. */
    SINCE_OFFSET_GAPS = MACHINE_VERSION_1_1,
    SINCE_GENERATION_TAGS = MACHINE_VERSION_1_1,
    /* The ID of a restart point has a hash of the previous one. */
    SINCE_CHAINED_RESTARTS = MACHINE_VERSION_1_1,
    /* A port keeps the notices of all timeouts until it has heard them. */
    SINCE_COMPLETE_NOTICES = MACHINE_VERSION_1_1,
    /* Length limits and expiry work in steps, and pause while many dead letters are pending. */
    SINCE_PACED_REMOVALS = MACHINE_VERSION_1_1,
    /* Message groups, fair keys and selectors look into a backlog in steps. */
    SINCE_PACED_SKIPS = MACHINE_VERSION_1_1,
    /* Delayed messages, and pending ones whose targets are stuck, are sorted into runs. */
    SINCE_DELAYED_RUNS = MACHINE_VERSION_1_1,
    /* A message that pending downtime would expire is not delivered. */
    SINCE_DOWNTIME_HOLDS = MACHINE_VERSION_1_1,
    /* A selector can name IDs in the forms of the AMQP JMS mapping. */
    SINCE_JMS_IDS = MACHINE_VERSION_1_1,
    /* Manifests can have wide pages, and list messages by their differences. */
    SINCE_COMPACT_PAGES = MACHINE_VERSION_1_1,
    /* A port can hold commands for a transaction, and groups have control lanes. */
    SINCE_TRANSACTIONS = MACHINE_VERSION_1_1,
    /* The segments of a stream can have offsets without a message, and can be replaced. */
    SINCE_COMPACTION = MACHINE_VERSION_1_1,

    /* A delivery with automatic acknowledgement frees its message's deduplication key. */
    SINCE_AUTO_ACKS_FREE_KEYS = MACHINE_VERSION_1_2,
    /* The bounds of open half messages apply to each vhost. */
    SINCE_VHOST_HALVES = MACHINE_VERSION_1_2,
    /* A group coordinates Kafka's transactions, and has shares of them. */
    SINCE_KAFKA_TRANSACTIONS = MACHINE_VERSION_1_2,
    /* Messages keep the ID of their history through further forks. */
    SINCE_FORMER_HISTORIES = MACHINE_VERSION_1_2,
    /* A queue can move to another group. */
    SINCE_HANDOVERS = MACHINE_VERSION_1_2,

    /* The offsets of a Kafka group do not expire after seven days. */
    SINCE_LASTING_OFFSETS = MACHINE_VERSION_1_3,
    /* Kafka groups can use the consumer protocol (KIP-848). */
    SINCE_CONSUMER_PROTOCOL = MACHINE_VERSION_1_3,
    /* A schedule of the default exchange knows the queues for which it has messages. */
    SINCE_SCHEDULED_TARGETS = MACHINE_VERSION_1_3,
    /* A half message is parked after the default number of status checks. */
    SINCE_PARKED_HALVES = MACHINE_VERSION_1_3,
    /* ATTACH_SINGLE_ACTIVE and ENQUEUE_TTL_EXPIRED */
    SINCE_ACTIVE_ON_REQUEST = MACHINE_VERSION_1_3,
    SINCE_EXPIRED_ARRIVALS = MACHINE_VERSION_1_3,
    /* The pending messages of a move do not pause the deliveries and removals of their source. */
    SINCE_MOVES_PAUSE_NOTHING = MACHINE_VERSION_1_3,
    /* A limit on annotations slows or cancels consumers instead of omitting annotations. */
    SINCE_KEPT_ANNOTATIONS = MACHINE_VERSION_1_3,
    /* A stream refuses new offset names and publisher references at their bound, instead of forgetting old ones. */
    SINCE_KEPT_NAMES = MACHINE_VERSION_1_3,
    /* Manifests and handovers say when queued messages arrived. */
    SINCE_ARRIVAL_TIMES = MACHINE_VERSION_1_3,
    /* A delayed message can have a key, and can be cancelled. */
    SINCE_SCHEDULE_KEYS = MACHINE_VERSION_1_3,
};

/* Converts the state to `version`, unless it is that new already. A command that needs a version calls this first. */
void machine_upgrade(struct queue_machine *m, enum machine_version version);
/* Applies a system command that only old logs contain. Returns false for any other command. */
bool compat_apply(struct queue_machine *m, const struct command *command, struct effects *effects);

#endif
