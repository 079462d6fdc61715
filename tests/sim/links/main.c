/* warren-link-sim: runs seeds of the link simulator. */
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/swarm/hooks.h"

static const char help[] =
    "usage: warren-link-sim [OPTIONS]\n\n"
    "Runs two or three simulated clusters with shovels and federation links between them. Each seed\n"
    "draws its own links and faults, and a model follows every confirmed message.\n\n"
    "  --seeds A-B   seeds to run (default 1-20); the same seed repeats a run exactly\n"
    "  --forever     continue after B until there is a finding\n"
    "  --run MS      duration of the load and the faults, in simulated time (default 20000)\n"
    "  --keep-going  report a finding in one line and continue\n"
    "  -v            trace what happens; -vv adds queue lengths\n\n"
    "Exit code: 0 no finding, 1 a finding, 2 usage.\n";

static int usage(const char *problem)
{
    fprintf(stderr, "warren-link-sim: %s\nTry: warren-link-sim --help\n", problem);
    return 2;
}

/* Reads a positive number that is followed by `end`. Returns what follows that character, or NULL. */
static const char *read_number(const char *text, char end, uint64_t *number)
{
    char *rest;
    if (!text || *text < '1' || *text > '9') return NULL;
    *number = strtoull(text, &rest, 10);
    return *rest == end ? rest + 1 : NULL;
}

int main(int argc, char **argv)
{
    static const struct option names[] = {
        {"seeds", required_argument, NULL, 's'}, {"forever", no_argument, NULL, 'f'},
        {"run", required_argument, NULL, 'r'},   {"keep-going", no_argument, NULL, 'k'},
        {"help", no_argument, NULL, 'h'},        {0}};
    struct sim_options options = {.swarm = true, .run_ms = 20000};
    uint64_t first = 1, last = 20;
    bool forever = false, keep_going = false;
    for (int option; (option = getopt_long(argc, argv, "vh", names, NULL)) != -1;) {
        if (option == 's' && (!read_number(read_number(optarg, '-', &first), 0, &last) || last < first))
            return usage("--seeds needs a range such as 1-20");
        if (option == 'r' && !read_number(optarg, 0, &options.run_ms)) return usage("--run needs a positive number");
        if (option == '?') return usage("unknown option");
        if (option == 'h') return fputs(help, stdout) < 0;
        forever |= option == 'f';
        keep_going |= option == 'k';
        options.verbose += option == 'v';
    }
    if (optind < argc) return usage("unexpected argument");
    group_library_init();
    return swarm_command("warren-link-sim", &options, first, forever ? UINT64_MAX : last, keep_going);
}
