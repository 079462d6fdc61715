/* warren-link-sim: runs seeds of the link simulator. */
#include "tests/sim/swarm/hooks.h"

static const char help[] =
    "usage: warren-link-sim [OPTIONS]\n\n"
    "Runs two or three simulated clusters with shovels and federation links between them. Each seed\n"
    "draws its own links and faults, and a model follows every confirmed message.\n\n"
    "  --seeds A-B   seeds to run (default 1-20); the same seed repeats a run exactly\n"
    "  --forever     continue after B until there is a finding\n"
    "  --run MS      duration of the load and the faults, in simulated time (default 20000)\n"
    "  --plan REGEX  skip the seeds whose plan, as -v prints it, does not match\n"
    "  --keep-going  report a finding in one line and continue\n"
    "  -v            trace what happens; -vv adds queue lengths\n\n"
    "Exit code: 0 no finding, 1 a finding, 2 usage.\n";

int main(int argc, char **argv)
{
    return swarm_main("warren-link-sim", help, 20000, argc, argv);
}
