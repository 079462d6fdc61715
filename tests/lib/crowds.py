"""Crowds of clients that do little, on three nodes: what they cost in memory, and how they come back when their node dies.
System tests judge the outcome, and tests/bench/run shows it."""

import contextlib
import dataclasses
import pathlib
import resource
import signal
import statistics
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

# For the nodes. warren-crowd sends no heartbeats, and on a slow machine it answers late while it opens its other connections.
SETTINGS = {"heartbeat": "0", "handshake_timeout": "300000"}
SPARE_FILES = 2500      # that a node has open besides, or keeps in reserve
PIONEERS = 1800         # they take what there is once: samples of the past are kept for the first 1,000 things of a node
PUBLISH_EVERY = 100     # each hundredth client publishes ...
RATE = 20               # ... so many messages a second
SETTLED = 7.0           # seconds after which a silent connection has given back what its beginning took
SPAN = 10.0             # seconds of publishing


def make_room(clients: int) -> bool:
    """Before nodes are started: lets a process have so many connections, if the machine allows it."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard >= clients + SPARE_FILES


def memory(node: Any) -> int:
    """Bytes that the process has written to itself."""
    for line in pathlib.Path(f"/proc/{node.process.pid()}/status").read_text(encoding="ascii").splitlines():
        if line.startswith("RssAnon:"):
            return int(line.split()[1]) << 10
    raise AssertionError("no RssAnon")


class Crowd:
    """A build/warren-crowd: clients spread over nodes, or all at one address."""

    def __init__(self, program: pathlib.Path, clients: int, addresses: Sequence[str], *options: str) -> None:
        self.process = subprocess.Popen([program, "--clients", str(clients), *options, *addresses], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def hears(self, word: str) -> tuple[int, float]:
        """The two figures of the next line, which must begin so."""
        assert self.process.stdout
        line = self.process.stdout.readline().split()
        assert len(line) == 3 and line[0] == word, f"warren-crowd says {line} instead of {word}"
        return int(line[1]), float(line[2])

    def are_back(self, count: int) -> None:
        """So many have lost their connection, and have one again. Some may be back before others have noticed."""
        while count > 0:
            count -= self.hears("back")[0]
        assert count == 0, f"{-count} more clients have lost their connection than should"


@contextlib.contextmanager
def crowd(program: pathlib.Path, clients: int, addresses: Sequence[str], *options: str) -> Iterator[Crowd]:
    made = Crowd(program, clients, addresses, *options)
    try:
        yield made
    finally:
        made.process.terminate()
        made.process.wait()


class HealthChecks(threading.Thread):
    """Asks nodes for their health all the time, as a load balancer does."""

    def __init__(self, nodes: Sequence[Any]) -> None:
        super().__init__(daemon=True)
        self.nodes, self.over = nodes, threading.Event()
        self.answers, self.longest, self.trouble = 0, 0.0, ""

    def run(self) -> None:
        while not self.over.wait(0.1):
            for node in self.nodes:
                began = time.monotonic()
                try:
                    status = node.get("/health/live")[0]
                except OSError as error:
                    status = str(error)
                self.longest = max(self.longest, time.monotonic() - began)
                self.answers += 1
                if status != 200:
                    self.trouble = f"{node.name}: {status}"

    def __enter__(self) -> "HealthChecks":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.over.set()
        self.join()


def addresses_of(nodes: Sequence[Any]) -> list[str]:
    return [f"{node.host}:{node.amqp_port}" for node in nodes]


def settled_memory(nodes: Sequence[Any], crowds: Sequence[Crowd]) -> list[int]:
    """Of each node, once all are in, and those that are silent have given back what their beginning took."""
    for one in crowds:
        one.hears("open")
    time.sleep(SETTLED)  # no fact tells of it
    return [memory(node) for node in nodes]


def each_costs(before: Sequence[int], after: Sequence[int], clients: int) -> float:
    """Bytes of memory for a connection, on the median node, because one node can grow for other reasons, such as an election."""
    return statistics.median(now - was for was, now in zip(before, after)) * len(before) / clients


@dataclasses.dataclass
class Outcome:
    each: float             # bytes for a connection
    checks: HealthChecks
    count: int              # of clients that came back, or of messages that were confirmed ...
    seconds: float = SPAN   # ... in this time
    traffic: int = 0        # the most bytes that the publishers, their queues and their messages added to a node's memory


def storm(program: pathlib.Path, nodes: Sequence[Any], crowds: int, clients: int) -> Outcome:
    """So many crowds of `clients` each. A third of them lose the first node, and come back all at once."""
    with contextlib.ExitStack() as stack:
        pioneers = stack.enter_context(crowd(program, PIONEERS, addresses_of(nodes)))
        before = settled_memory(nodes, [pioneers])
        many = [stack.enter_context(crowd(program, clients, addresses_of(nodes))) for _ in range(crowds)]
        each = each_costs(before, settled_memory(nodes, many), crowds * clients)
        with HealthChecks(nodes[1:]) as checks:
            nodes[0].process.send(signal.SIGKILL)
            began = time.monotonic()
            pioneers.are_back(PIONEERS // 3)
            for one in many:
                one.are_back(clients // 3)
            return Outcome(each, checks, (PIONEERS + crowds * clients) // 3, time.monotonic() - began)


def publishing(program: pathlib.Path, nodes: Sequence[Any], clients: int) -> Outcome:
    """So many clients at each node, of which some publish. Those come last, because their traffic fills the Raft groups' caches."""
    with contextlib.ExitStack() as stack:
        before = settled_memory(nodes, [stack.enter_context(crowd(program, PIONEERS, addresses_of(nodes)))])
        refused = nodes[0].change("PUT", "/api/policies/%2F/short", body={"pattern": "^crowd", "definition": {"max-length": 10}})
        assert not refused, f"the policy is refused: {refused}"  # connections are weighed here, not what waits
        publishers = clients // PUBLISH_EVERY
        silent = [stack.enter_context(crowd(program, clients - publishers, [address], "--at-once", "1000"))
                  for address in addresses_of(nodes)]
        connected = settled_memory(nodes, silent)
        each = each_costs(before, connected, len(nodes) * (clients - publishers))
        options = ("--every", "1", "--rate", str(RATE), "--declare", "1", "--prefix")
        many = [stack.enter_context(crowd(program, publishers, [address], *options, f"crowd{at}"))
                for at, address in enumerate(addresses_of(nodes))]
        for one in many:
            one.hears("open")
        with HealthChecks(nodes) as checks:
            time.sleep(SPAN)
        traffic = max(memory(node) - was for node, was in zip(nodes, connected))
        confirmed = 0
        for one in many:
            assert one.process.stdin
            one.process.stdin.close()
            confirmed += int(one.hears("end")[1])
        return Outcome(each, checks, confirmed, traffic=traffic)
