/* The command line of warrend: what to do, and the configuration that it names. */
#ifndef WARREN_NODE_START_OPTIONS_H
#define WARREN_NODE_START_OPTIONS_H

#include "config/config.h"

enum { EXIT_USAGE = 64, EXIT_UNAVAILABLE = 69, EXIT_SOFTWARE = 70, EXIT_CONFIG = 78 }; /* sysexits.h */
/* Told to systemd by a node that has left its cluster: another start would be refused. Its unit takes that for a success. */
enum { EXIT_LEFT = 80 };

struct options {
    bool check_only, examine, reset, reset_only;
    const char *force, *force_groups;
    const char *salvage; /* "plan", "apply" or NULL */
    struct config config;
};

/* `o` is zeroed. Returns -1 to go on, else the exit code: all was said, or what is wrong is told on standard error. */
int options_read(int argc, char **argv, struct options *o);

#endif
