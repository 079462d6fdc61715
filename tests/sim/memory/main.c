/* warren-memory-sim: runs seeds of the memory simulator. */
#include "tests/sim/swarm/hooks.h"

enum { GREED_MS = 25000 };

static const char help[] =
    "usage: warren-memory-sim [OPTIONS]\n\n"
    "Runs a node with a random crowd of greedy clients. Its heap must stay below the memory watermark,\n"
    "nobody may wait while memory is free, and a modest client must keep working.\n\n"
    "  --seeds A-B   seeds to run (default 1-20); the same seed repeats a run\n"
    "  --forever     continue after B until there is a finding\n"
    "  --run MS      how long the crowd is greedy, in simulated time (default 25000)\n"
    "  --plan REGEX  skip the seeds whose plan, as -v prints it, does not match\n"
    "  --keep-going  report a finding in one line and continue\n"
    "  -v            print the node's log and the size of its heap\n\n"
    "Exit code: 0 no finding, 1 a finding, 2 usage.\n";

int main(int argc, char **argv)
{
    static char output[BUFSIZ]; /* On the heap, it would make a run depend on what was printed before. */
    setvbuf(stdout, output, _IOLBF, sizeof output);
    return swarm_main("warren-memory-sim", help, GREED_MS, argc, argv);
}
