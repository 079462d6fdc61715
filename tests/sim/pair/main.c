/* warren-pair-sim: runs seeds of the pair simulator. */
#include "tests/sim/swarm/hooks.h"

static const char help[] =
    "usage: warren-pair-sim [OPTIONS]\n\n"
    "Runs a simulated primary and its standby through switchovers, failovers, backups and restores.\n"
    "Each seed draws its own clusters, clients and faults, and a model follows every confirmed message.\n\n"
    "  --seeds A-B   seeds to run (default 1-20); the same seed repeats a run exactly\n"
    "  --forever     continue after B until there is a finding\n"
    "  --run MS      duration of the load and the faults, in simulated time (default 25000)\n"
    "  --queue-moves every seed moves queues between Raft groups\n"
    "  --amqp10      the publishers and most consumers speak AMQP 1.0\n"
    "  --mqtt        there are MQTT clients too, with their own model\n"
    "  --kafka       there are Kafka clients too, with their own model\n"
    "  --transactions  like --kafka, with Kafka's transactions\n"
    "  --plan REGEX  skip the seeds whose plan, as -v prints it, does not match\n"
    "  --keep-going  report a finding in one line and continue\n"
    "  -v            trace what happens; -vv adds queue lengths\n\n"
    "Exit code: 0 no finding, 1 a finding, 2 usage.\n";

int main(int argc, char **argv)
{
    return swarm_main("warren-pair-sim", help, 25000, argc, argv);
}
