/* The folder of the data before a node uses it: whose it is; and a node that begins anew keeps its old data for who wants
 * to look at it. Before threads start, or after they ended. */
#ifndef WARREN_NODE_START_ASIDE_H
#define WARREN_NODE_START_ASIDE_H

#include <stdbool.h>

#include "base/err.h"

/* Moves what is in the folder to FOLDER.aside-1 (-2 ...); where the folder itself cannot be moved (a volume, a symbolic
 * link, a service manager's sandbox), to FOLDER/aside-1. Tells standard error where it is. Nothing there is no error.
 * After a failure, the data is where it was. */
int data_move_aside(const char *folder, struct err *err);

/* Completes a data_move_aside() that a crash has interrupted, if there is one. */
int data_finish_move(const char *folder, struct err *err);
/* Returns whether there is such a move to finish. */
bool data_is_being_moved(const char *folder);

/* Refuses a folder that a node of RabbitMQ keeps its data in. Changes nothing. */
int data_check_owner(const char *folder, struct err *err);

#endif
