/* The temporary files of one node's links, on a simulated disk of their own. While a run applies its load, the files are
 * damaged, cannot be read or written, and keep a disk alarm on. */
#ifndef WARREN_TESTS_SIM_LINKS_FILES_H
#define WARREN_TESTS_SIM_LINKS_FILES_H

#include "node/queue/port/temporary_file.h"

struct link_files;
struct site;

struct link_files *link_files_create(struct site *s);
/* Call it when the node's links are closed. The run fails if they have left a file behind. */
void link_files_destroy(struct link_files *f);
struct temporary_space link_files_space(struct link_files *f);
/* Starts and ends the faults. Call it each millisecond. */
void link_files_tick(struct link_files *f);

#endif
