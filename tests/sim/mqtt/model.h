/* The model of MQTT: judges a finished transcript by the standard and the manual. It includes nothing of the broker.
 *
 * Each check returns true if the transcript is acceptable. Otherwise it describes the finding in `v`. */
#ifndef WARREN_TESTS_SIM_MQTT_MODEL_H
#define WARREN_TESTS_SIM_MQTT_MODEL_H

#include "tests/sim/mqtt/transcript.h"

struct verdict {
    char text[200];
    unsigned client_id;
    const struct transcript_message *message, *other; /* Either may be NULL. */
    unsigned owed, wills, retained; /* how many deliveries, wills and retained messages were required */
};

/* Fills `v` and returns false. */
bool verdict_report(struct verdict *v, unsigned client_id, const struct transcript_message *message,
                    const struct transcript_message *other, const char *format, ...)
    __attribute__((format(printf, 5, 6)));

/* --- model_sessions.c --- */

/* Session Present is truthful, and a connection that is taken over is closed. */
bool model_check_sessions(const struct transcript *t, struct verdict *v);

/* No will is published while its connection lasts, before its delay, or after DISCONNECT. */
bool model_check_wills(const struct transcript *t, struct verdict *v);

/* Returns the earliest time at which the client's session of `from_ms` may have ended, or NEVER. */
uint64_t model_session_end_ms(const struct transcript *t, unsigned client_id, uint64_t from_ms);

/* Returns whether the session in which `s` was made had certainly ended when the connection `c` was accepted. */
bool model_session_was_replaced(const struct transcript_subscription *s, const struct transcript_connection *c);

/* Returns whether the connection has a will that the broker must publish. */
bool model_will_is_due(const struct transcript *t, const struct transcript_connection *c);

/* --- model_deliveries.c --- */

/* Subscribers get what was acknowledged, in order, and as often as the QoS says. They get nothing else. */
bool model_check_deliveries(const struct transcript *t, struct verdict *v);

/* Returns whether the delivery can be due to the subscription. */
bool model_subscription_explains(const struct transcript_subscription *s, const struct transcript_delivery *d);

/* Returns whether the broker may have taken the message more than once. */
bool model_may_repeat(const struct transcript *t, const struct transcript_message *m);

/* --- model_order.c --- */

/* Returns whether one client ID has made its last attempt to publish `a` before its first for `b`. */
bool model_precedes(const struct transcript_message *a, const struct transcript_message *b);

/* No message or will reaches a subscriber after one that it precedes. */
bool model_check_publishers(const struct transcript *t, struct verdict *v);

/* --- model_retained.c --- */

/* A new subscription gets the last retained message of each topic, and never an older one after a newer one. */
bool model_check_retained(const struct transcript *t, struct verdict *v);

#endif
