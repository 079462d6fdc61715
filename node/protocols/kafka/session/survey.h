/* Asks the leaders of Raft groups what only they know: the sizes of streams, and which replicas are in sync.
 *
 * Thread: the session's. A survey lives in its request's arena, and a session has one at a time. */
#ifndef WARREN_NODE_KAFKA_SESSION_SURVEY_H
#define WARREN_NODE_KAFKA_SESSION_SURVEY_H

#include "base/map.h"
#include "node/protocols/kafka/session/session_internal.h"

/* A zeroed struct is an empty survey. */
struct kafka_survey {
    struct kafka_session *session;
    struct map_u64 groups; /* struct surveyed_group, by number */
    struct buf sizes;      /* An int64_t for each added stream. */
    uint32_t open_queries;
    uint64_t until_ms;
};

/* Adds a stream before the survey is run. Streams are numbered from 0, in the order of these calls. */
void kafka_survey_add(struct kafka_survey *survey, const struct queue_record *stream);

/* Returns true if a stream of the Raft group has been added. */
bool kafka_survey_has_group(const struct kafka_survey *survey, uint32_t group);

/* Call this until it returns KAFKA_DONE instead of KAFKA_WAITS. It gives up on silent leaders after `timeout_ms`. */
enum kafka_progress kafka_survey_run(struct kafka_survey *survey, struct kafka_session *s, struct kafka_request *r,
                                     uint32_t timeout_ms);

/* Returns the size of the stream with this number, or -1 if it is unknown. */
int64_t kafka_survey_size_bytes(const struct kafka_survey *survey, uint32_t number);

/* Returns one bit for the ID of each node whose replica is in sync, or 0 if the group's leader has not replied. */
uint64_t kafka_survey_in_sync_nodes(const struct kafka_survey *survey, uint32_t group);

/* Frees the survey's memory. */
void kafka_survey_close(struct kafka_survey *survey);

#endif
