"""Which measures a broker takes part in, and in which order."""

import time
import typing

import alone
import conditions
import delays
import host
import jetstream
import many_queues
import measures
import ratios
import scale
import shards
import work_queues

Figures = typing.Iterator[dict[str, typing.Any]]
STOLEN_MAX = 3.0    # percent of the processors' time


def attempt(bench: typing.Any, measure: typing.Callable[..., dict[str, typing.Any]], *arguments: typing.Any) -> Figures:
    """Twice at most: a broker that closes a connection for reasons of its own must not cost the other figures. A promise that was
    broken is said aloud and leaves the figure out."""
    for last in (False, True):
        try:
            yield measure(*arguments)
            return
        except measures.Failed as failure:
            bench.say(f"FAILED{'' if last else ', once more'}: {failure}")
            time.sleep(measures.SETTLE_S)


class Plan:
    """What was asked for."""

    def __init__(self, only: list[str], seconds: float, kills: int, tries: int) -> None:
        self.only, self.seconds, self.kills, self.tries = only, seconds, kills, tries
        self.follower_sync_ms = conditions.FOLLOWER_SYNC_MS
        self.network: delays.Network | None = None
        self.stolen: list[float] = []   # percent, for each measure of speed that counts

    def speed(self, bench: typing.Any, measure: typing.Callable[..., dict[str, typing.Any]], *arguments: typing.Any) -> Figures:
        """A measure is repeated while the machine's host disturbs it. The one that it disturbed least counts, whatever it says."""
        tried: list[tuple[float, list[dict[str, typing.Any]]]] = []
        while len(tried) < self.tries and all(stolen > STOLEN_MAX for stolen, _ in tried):
            theft = host.Theft()
            found = list(attempt(bench, measure, *arguments))
            if not found:
                return
            tried.append((theft.percent(), found))
        stolen, found = min(tried, key=lambda one: one[0])
        self.stolen.append(stolen)
        yield from found

    def wants(self, *names: str) -> bool:
        """One of these figures."""
        return not self.only or any(name.startswith(word) for word in self.only for name in names)

    def alone_sizes(self) -> list[int]:
        """Of the messages with which a single node is to be loaded."""
        sizes = [size for size in measures.SIZES if self.wants(f"alone-throughput-1q-{size}", f"alone-consumed-1q-{size}")]
        return sorted({*sizes, *self.large_sizes("alone-")})

    def large_sizes(self, prefix: str = "") -> list[int]:
        """Returns the requested sizes of large messages. The prefix is "alone-" for a single node."""
        return [size for size in ratios.LARGE_SIZES if self.wants(f"{prefix}large-{size}")]

    def worker_cases(self, prefix: str = "") -> list[str]:
        """Returns the requested measurements of work queues. The prefix is "alone-" for a single node."""
        return [name for name in work_queues.CASES if prefix + name in ratios.WORKERS and self.wants(prefix + name)]

    def of_workers(self, bench: typing.Any, prefix: str = "", version: str = "") -> Figures:
        """Measures work queues. Their rate is steady, so half of the time is enough."""
        for name in self.worker_cases(prefix):
            for found in self.speed(bench, work_queues.measure, bench, name, self.seconds / 2):
                yield {version + prefix + name: found[name]}

    def throughput_cases(self) -> list[tuple[int, int]]:
        """Returns the number of queues and the message size of each requested measurement of a cluster's throughput."""
        return [(queues, size) for queues, size in measures.THROUGHPUTS
                if self.wants(*(f"{figure}-{queues}q-{size}" for figure in ("throughput", "cpu", "consumed")))
                or (queues == 1 and size in self.large_sizes())]

    def of_throughput(self, bench: typing.Any, version: str = "") -> Figures:
        """Measures a cluster's throughput. `version` is the prefix of the figures' names."""
        for queues, size in self.throughput_cases():
            for found in self.speed(bench, measures.throughput, bench, queues, size, self.seconds):
                yield {version + name: value for name, value in found.items()}

    def of_conditions(self, bench: typing.Any) -> Figures:
        """Measures a cluster that was started here, and whose listeners, disks and network can therefore be changed."""
        if self.network:
            yield from self.speed(bench, conditions.slow_cluster, bench, self.seconds, self.network)
        for name, measure in (("tls", conditions.tls), ("haproxy", conditions.haproxy)):
            if self.wants(name):
                yield from self.speed(bench, measure, bench, self.seconds)

    def of_machine(self, bench: typing.Any) -> Figures:
        """What no broker can do without."""
        for copies, compared in ((1, ["alone-floor"]), (2, ["latency", "slow-follower"])):
            if self.wants("floor", *compared):
                yield from self.speed(bench, measures.floor, bench, self.seconds / 2, copies)

    def of_many_queues(self, bench: typing.Any, run_nodes: scale.RunNodes) -> Figures:
        """Of Warren, and last, since the queues stay."""
        if self.wants("queues-declare"):
            yield from self.speed(bench, many_queues.declares, run_nodes)
        if self.wants("queues-idle"):
            with run_nodes(1, shards="1") as one:
                yield many_queues.idle(bench.system, one.system)

    def of_scale(self, bench: typing.Any, run_nodes: scale.RunNodes) -> Figures:
        """Of Warren; twenty minutes together."""
        for name, measure in (("scale-clients", scale.clients), ("scale-queues", scale.queues), ("scale-depth", scale.deep_queue_alone),
                              ("mirrored-depth", scale.deep_queue_mirrored)):
            if self.wants(name):
                yield from attempt(bench, measure, run_nodes)

    def of_cluster(self, bench: typing.Any) -> Figures:
        """Everything that three nodes can show, in the order in which it disturbs the rest least."""
        ours = bool(bench.system.pids())
        if ours and self.wants("memory-idle"):
            yield from attempt(bench, measures.idle_memory, bench)
        if self.wants("latency", "scattered", "slow-follower", "slow-cluster"):
            # The first messages make RabbitMQ load its code, which would set the p99 of a short run.
            list(attempt(bench, measures.latency, bench, measures.WARM_UP_S / 2))
        if self.wants("latency"):
            yield from self.speed(bench, measures.latency, bench, self.seconds)
            if ours:
                yield from self.speed(bench, conditions.at_leader, bench, self.seconds)
        if self.wants("scattered"):
            yield from self.speed(bench, measures.scattered, bench, self.seconds)
        if ours and self.wants("slow-follower"):
            yield from self.speed(bench, conditions.slow_follower, bench, self.seconds, self.follower_sync_ms)
        yield from self.of_workers(bench)
        if self.wants("connections"):
            yield from self.speed(bench, conditions.connections, bench, self.seconds)
        yield from self.of_throughput(bench)
        if self.wants("stream"):
            yield from self.speed(bench, measures.stream_over_amqp, bench, self.seconds)
        if self.wants("memory-backlog", "drain"):
            yield from attempt(bench, measures.backlog_memory, bench)
        if ours:
            yield from self.of_conditions(bench)

    def of_spread(self, bench: typing.Any) -> Figures:
        """Measures only Warren, because RabbitMQ needs minutes to declare 5,000 quorum queues."""
        for shape in ratios.SPREAD_SHAPES:
            if self.wants(f"{shape}-1"):
                yield from self.speed(bench, many_queues.spread, bench, shape, self.seconds)

    def of_jetstream(self, bench: typing.Any) -> Figures:
        """Measures the throughput of NATS."""
        for queues, size in measures.THROUGHPUTS:
            if self.wants(f"throughput-{queues}q-{size}"):
                yield from self.speed(bench, jetstream.throughput, bench, queues, size, self.seconds)

    def of_large_messages(self, bench: typing.Any) -> Figures:
        """Measures the sizes that of_cluster() leaves out, because they would inflate the figures for memory."""
        for size in self.large_sizes():
            if size not in measures.SIZES:
                yield from self.speed(bench, measures.throughput, bench, 1, size, self.seconds)

    def of_other_cluster(self, bench: typing.Any) -> Figures:
        """Measures a cluster that runs elsewhere."""
        yield from self.of_cluster(bench)
        yield from self.of_large_messages(bench)

    def of_load_and_kills(self, bench: typing.Any, meanwhile: Figures | None = None) -> Figures:
        """Last, since a cluster that heals is no quiet one. With something to measure elsewhere meanwhile, it has a minute of rest
        after the load."""
        if self.wants("memory-load", "memory-rest"):
            yield from attempt(bench, measures.loaded_memory, bench, self.seconds)
        if meanwhile is not None:
            loaded = time.monotonic()
            yield from meanwhile
            if self.wants("memory-rest"):
                yield from attempt(bench, measures.rested_memory, bench, loaded)
        if self.kills and self.wants("pause"):
            yield from attempt(bench, measures.pauses, bench, self.kills)
        yield from self.of_large_messages(bench)

    def of_one(self, bench: typing.Any) -> Figures:
        """What one node shows; a shorter time does, as there is nobody else."""
        if self.wants("alone-latency"):
            yield from self.speed(bench, alone.ordinary, bench, self.seconds / 2)
        yield from self.of_workers(bench, "alone-")
        yield from self.of_one_at_full_load(bench)

    def of_one_at_full_load(self, bench: typing.Any) -> Figures:
        """It leaves the disk gigabytes to remove."""
        for size in self.alone_sizes():
            yield from self.speed(bench, alone.full, bench, size, self.seconds if size in ratios.LARGE_SIZES else self.seconds / 2)

    def of_quiet_node(self, run_nodes: scale.RunNodes) -> Figures:
        """A single node of Warren, before any full load."""
        if self.wants("alone-latency") or self.worker_cases("alone-"):
            with run_nodes(1) as one:
                if self.wants("alone-latency"):
                    yield from self.speed(one, alone.ordinary, one, self.seconds / 2)
                yield from self.of_workers(one, "alone-")

    def of_busy_nodes(self, bench: typing.Any, run_nodes: scale.RunNodes) -> Figures:
        """Single nodes of Warren. Those with one shard and with two take turns, so the host disturbs both alike."""
        if self.large_sizes() or self.large_sizes("alone-"):
            yield from self.speed(bench, measures.write_speed, bench)
        if self.alone_sizes():
            with run_nodes(1) as one:
                yield from self.of_one_at_full_load(one)
        if self.wants("shards"):
            yield from attempt(bench, shards.compare, lambda count: run_nodes(1, shards=str(count)), self.seconds)

    def of_streams(self, bench: typing.Any) -> Figures:
        """The protocol that RabbitMQ has in a plugin, which Debian's package does not start."""
        if self.wants("stream"):
            yield from attempt(bench, measures.stream_readers, bench, self.seconds)    # before there are gigabytes to remove
            yield from self.speed(bench, measures.stream_publishing, bench, self.seconds)
