"""What a second shard brings one node. The nodes that are compared run side by side and are loaded in turn, a short while each, so
that a machine whose speed changes treats them alike; a ratio is the median of the turns' ratios."""

import contextlib
import statistics
import typing

import host
import measures

CLIENTS = 64    # connections, half of them publishers, and as many queues
WINDOW = 1000
TURNS = 6
Found = dict[str, float]
RunNode = typing.Callable[[int], typing.ContextManager[typing.Any]]   # a node of Warren with so many shards; gives its load tool


def start_load(bench: typing.Any, clients: int, seconds: float) -> typing.Any:
    """One client publishes and consumes; of more, half do the one and half the other."""
    half = max(clients // 2, 1)
    return bench.start(bench.system.uris(), f"shards-{clients}-%d", 128, "--queues", clients, "--producers", half, "--consumers", half,
                       "--confirm", WINDOW, "--time", seconds + measures.WARM_UP_S, "--interval", 0.25, "--delete")


def finish_load(bench: typing.Any, started: typing.Any) -> tuple[float, int]:
    """Messages a second, and how many there were."""
    result = bench.finish(started, 180)
    return min(measures.steady(result)), result["confirmed"]


def many_clients(bench: typing.Any, cores: int, seconds: float) -> tuple[float, float]:
    """Messages a second, and the node's processor time for a million. Node and load have so many cores together."""
    usage = measures.Usage(bench.system)
    with host.on_cores(host.cores()[:cores], bench.system.pids()):
        rate, messages = finish_load(bench, start_load(bench, CLIENTS, seconds))
    return rate, usage.figures(messages, "cpu")["cpu"]


def separate_nodes(benches: list[typing.Any], seconds: float) -> float:
    """The same clients at nodes that share nothing, each with its load on a core of its own: all that more cores can give here."""
    cores, started = host.cores(), []
    with contextlib.ExitStack() as confined:
        for at, bench in enumerate(benches):
            confined.enter_context(host.on_cores([cores[at % len(cores)]], bench.system.pids()))
            started.append(start_load(bench, CLIENTS // len(benches), seconds))
        return sum(finish_load(bench, load)[0] for bench, load in zip(benches, started))


def one_client(bench: typing.Any, seconds: float) -> float:
    """Messages a second, with the whole machine."""
    return finish_load(bench, start_load(bench, 1, seconds))[0]


def turn(one: typing.Any, twin: typing.Any, two: typing.Any, seconds: float) -> Found:
    """`one` and `twin` have one shard each."""
    (rate_1, cpu_1), (rate_2, cpu_2) = many_clients(one, 1, seconds), many_clients(two, 2, seconds)
    found = {"shards-1": rate_1, "shards-2": rate_2, "shards-growth": rate_2 / rate_1, "shards-cpu": cpu_2 / cpu_1,
             "shards-separate": separate_nodes([one, twin], seconds) / rate_1}
    found["shards-one-client"] = one_client(two, seconds) / one_client(one, seconds)
    return found


def compare(run_node: RunNode, seconds: float) -> Found:
    """Each load takes so many seconds in all turns together, beside those to warm up."""
    with run_node(1) as one, run_node(1) as twin, run_node(2) as two:
        turns = [turn(one, twin, two, max(seconds / TURNS, 1.0)) for _ in range(TURNS)]
    return {name: statistics.median(found[name] for found in turns) for name in turns[0]}
