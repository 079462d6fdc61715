/* What the service manager that started us wants to hear (systemd's notify protocol, sd_notify(3)). Without one,
 * nothing happens.
 *
 * Thread: the main thread. */
#ifndef WARREN_NODE_START_SERVICE_H
#define WARREN_NODE_START_SERVICE_H

#include "node/runtime/shard/node.h"

bool service_listens(void);   /* systemd has started us, and hears what we say */
void service_opening(void); /* the data is read, and perhaps copied: that may take longer than starts usually may */
void service_ready(void);     /* listeners accept; whether there is a majority is another question (/health/ready) */
/* The node waits for an ID; call it at least every second. With `is_long`, the start counts as finished, so that a
 * script which starts the nodes one after another can go on to the next. */
void service_waiting(bool is_long);
void service_reloading(void); /* followed by service_ready() */
void service_stopping(void);
/* How often service_alive() is wanted; 0: never. */
unsigned service_alive_ms(void);
/* Says that we live, after each shard's loop has answered: a loop that hangs lets the watchdog bite. */
void service_alive(struct node *n);

#endif
