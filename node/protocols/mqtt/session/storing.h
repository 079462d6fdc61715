/* Delays the acknowledgement of a retained message that passes the session's Raft group until it is in the retained set.
 * It could otherwise replace a message that another client has published after that acknowledgement.
 *
 * The group forwards these messages in order. One has therefore arrived when no more are pending than the connection has
 * sent after it, which MQTT_OP_STORED checks. Its confirm stays outstanding meanwhile, and can time out like any other.
 *
 * Thread: the session's. A connection has this state only while an acknowledgement is delayed. */
#ifndef WARREN_NODE_MQTT_SESSION_STORING_H
#define WARREN_NODE_MQTT_SESSION_STORING_H

#include "node/protocols/mqtt/session/session_internal.h"

/* Call it just before the message is published on `path`, an enum mqtt_path. */
void mqtt_storing_note_publish(struct mqtt_session *s, const struct mqtt_message *m, uint8_t path);
/* Answers a repeated retained publish once the original is stored. */
void mqtt_storing_answer_repeat(struct mqtt_session *s, struct mqtt_answer answer);
/* Takes a confirm. Returns false if the caller is to pass it on to the publisher. */
bool mqtt_storing_confirm(struct mqtt_session *s, uint64_t tag, bool ok);
/* Sends the next check if one is due. Call it at the end of a turn, and at mqtt_storing_due_ms(). */
void mqtt_storing_check(struct mqtt_session *s);
/* Returns when a refused check is repeated, or 0. */
uint64_t mqtt_storing_due_ms(const struct mqtt_session *s);
/* Frees the state. */
void mqtt_storing_close(struct mqtt_session *s);

#endif
