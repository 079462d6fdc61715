/* What the system says of this process and its disk. Any thread. */
#ifndef WARREN_NODE_HTTP_STATS_PROCESS_H
#define WARREN_NODE_HTTP_STATS_PROCESS_H

#include <stdint.h>

uint64_t process_open_files(void);
uint64_t disk_free_bytes(const char *path);

#endif
