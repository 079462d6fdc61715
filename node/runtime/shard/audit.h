/* Where a node's events (node/access/audit/event.h) end: in the log, in the audit trail and in the event exchange. */
#ifndef WARREN_NODE_SHARD_AUDIT_H
#define WARREN_NODE_SHARD_AUDIT_H

#include "node/access/audit/trail.h"
#include "node/runtime/shard/node.h"

/* Makes the shard's broker report its events. Call once, before the shard's thread starts. */
void shard_audit_start(struct shard *s);

/* Reports each of this node's alarms (bits of enum alarm) that was set or cleared. The shard's thread. */
void shard_report_alarms(struct shard *s, uint8_t before, uint8_t now);

/* Reports an event from a thread that is no shard's, and frees it. Waits for one call on shard 0. */
void node_report_event(struct node *n, struct audit_event *e);

/* Logs an audited event and keeps it in the trail, but does not publish it. `line` is its log line. Any thread. */
void node_record_event(const struct node_settings *settings, const struct audit_event *e, const char *line);

#endif
