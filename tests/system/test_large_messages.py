"""Messages of any size that the configuration allows: through every node, over slow lines, with small ones beside them."""

import concurrent.futures
import contextlib
import math
import multiprocessing
import os
import pathlib
import shutil
import statistics
import subprocess
import tempfile
import time

import pytest

import kafka_kit
import kit
import places
from certificates import Authority
from cluster_node import Node
from large_client import LargeClient
from namespaces import Namespaces, ip
from ports import free_base_port
from queue_kit import check_queue, fill
from resource_kit import MIB, peak_memory

SEVERAL_MIB_MAX = 1200  # of a node through which 400 MiB pass at once
ROUNDS = 3              # through each node. The quietest counts, with and without large messages: a disk hangs now and then


def pass_through(node, queue, size, timeout):
    """Publishes a message of this size through a node and fetches it there; gives the seconds until it was confirmed."""
    begin = time.monotonic()
    with contextlib.closing(LargeClient(node.host, node.amqp_port)) as client:
        client.put(queue, size, timeout)
        took = time.monotonic() - begin
        assert client.take(queue, timeout) == size, "bytes that came back"
    return took


class SmallOnes:
    """Small messages at a steady rate through one node, and how long each waited for its confirm. In a process of its own, since
    large messages keep this one busy, too."""

    def __init__(self, node, queue, rate):
        self.node, self.queue, self.rate = node, queue, rate
        self.times = []
        context = multiprocessing.get_context("fork")
        self.ending = context.Event()
        self.here, there = context.Pipe()
        self.process = context.Process(target=self.run, args=(there,), daemon=True)

    def __enter__(self):
        self.process.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        if self.here.poll(60):
            self.times = self.here.recv()
        self.process.join(10)

    def run(self, there):
        times = []
        with kit.connected(self.node, heartbeat=0) as connection:
            publisher, sent, begin = kit.Publisher(connection), {}, time.monotonic()
            while not self.ending.is_set() or publisher.unconfirmed:
                due = int((time.monotonic() - begin) * self.rate)
                while publisher.tags[1] < due and not self.ending.is_set():
                    sent[publisher.tags[1] + 1] = time.monotonic()
                    publisher.send(self.queue, b"small")
                publisher.take(0.0005)
                for tag in [tag for tag in sent if tag not in publisher.unconfirmed]:
                    times.append((time.monotonic(), time.monotonic() - sent.pop(tag)))
        there.send(times)

    def late(self, begin, end, share=0.99):
        """What `share` of the confirms between two moments did not exceed, in seconds. When all have come."""
        times = sorted(took for at, took in self.times if begin <= at < end)
        assert len(times) > 100, f"{len(times)} small messages were confirmed"
        return times[int(len(times) * share)]


class Queues:
    """Two queues of different groups, whose leaders are where they belong: if one changes, something went wrong."""

    def __init__(self, cluster):
        self.cluster = cluster
        with kit.connected(cluster.node(1)) as connection:
            self.large, _ = kit.queue_led_by(cluster, connection, "large", [cluster.node(1)])
            self.small, _ = kit.queue_led_by(cluster, connection, "small", [cluster.node(2)])
        self.groups = [kit.queue_facts(cluster.node(1), queue)["group"] for queue in (self.large, self.small)]
        self.begins = self.count_begins()

    def count_begins(self):
        """How often a node began to lead one of the groups."""
        lines = [line for node in self.cluster.nodes for line in kit.read_log(node).splitlines()]
        return sum(f"group leads group={group} " in line for group in self.groups for line in lines)

    def check_leaders(self):
        assert self.count_begins() == self.begins, "times that a node began to lead"


def beside(nodes, queues, sizes, rate, calm):
    """Small messages of another group all the time, and for each of the nodes in turn `calm` seconds of nothing else, then large
    messages through it. Gives the small ones' 99th percentiles of the calm spans, and those of the others."""
    spans = []
    with SmallOnes(nodes[0], queues.small, rate) as others:
        for node in nodes:
            rested = time.monotonic()
            time.sleep(calm)
            begin = time.monotonic()
            for size in sizes:
                pass_through(node, queues.large, size, 120)
            spans.append((rested, begin, time.monotonic()))
    usual, late = [others.late(*span[:2]) for span in spans], [others.late(*span[1:]) for span in spans]
    for node, before, meanwhile, (_, begin, end) in zip(nodes, usual, late, spans):
        print(f"usual {before * 1000:.1f} ms, {meanwhile * 1000:.1f} ms while {sum(sizes) // MIB} MiB went in and out "
              f"at {node.name} in {end - begin:.1f} s")
    return usual, late


@pytest.mark.heavy
def test_pass_through_every_node():
    """Messages of 1 to 32 MiB through each node, with small ones beside them: all are confirmed, and come back whole"""
    with kit.cluster() as cluster:
        queues = Queues(cluster)
        with SmallOnes(cluster.node(1), queues.small, 500) as others:
            for node in cluster.nodes:
                for size in (MIB, 32 * MIB):
                    pass_through(node, queues.large, size, 60)
        print(f"small ones beside: {others.late(0, math.inf) * 1000:.1f} ms")


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(900)
def test_all_sizes_beside_small_ones():
    """Messages of 1 to 128 MiB through each node, and 2,000 small ones a second whose 99th percentile stays under five times the usual"""
    with kit.cluster() as cluster:
        queues = Queues(cluster)
        calm, busy = beside(cluster.nodes * ROUNDS, queues, [MIB, 4 * MIB, 16 * MIB, 64 * MIB, 128 * MIB], 2000, 8)
        queues.check_leaders()
        count = len(cluster.nodes)
        usual = statistics.median(min(calm[at::count]) for at in range(count))
        for at, node in enumerate(cluster.nodes):
            late = min(busy[at::count])
            told = f"p99 of small messages beside large ones through {node.name}: {late * 1000:.1f} ms, usually {usual * 1000:.1f} ms"
            print(told)
            assert late < 5 * usual, told


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(300)
def test_throttle_and_its_switch() -> None:
    """Beside small messages 128 MiB need a second from node to node, over TLS too, and less with throttle_large_messages = false"""
    authority = Authority(pathlib.Path(tempfile.mkdtemp()))
    certificate, key = authority.issue("node")
    tls = {"cluster.ssl.cacertfile": str(authority.file), "cluster.ssl.certfile": str(certificate), "cluster.ssl.keyfile": str(key)}
    took = {}
    for switch in ("true", "false"):
        with kit.cluster(settings={**tls, "throttle_large_messages": switch}) as cluster:
            queues = Queues(cluster)
            with SmallOnes(cluster.node(1), queues.small, 100):
                took[switch] = min(pass_through(cluster.node(3), queues.large, 128 * MIB, 60) for _ in range(2))
    told = f"confirmed after {took['true']:.1f} s, and after {took['false']:.1f} s without the throttle"
    print(told)
    assert took["true"] > max(1, 1.2 * took["false"]), told


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(120)
@pytest.mark.parametrize("partitions", [1, 16])
def test_kafka_consumer_catches_up(partitions):
    """The throttle gives a consumer its rate, also if each Fetch has space for only one of the batches that were read"""
    records = [{"value": bytes(1_200_000), "partition": number % partitions} for number in range(160)]
    with kafka_kit.kafka_cluster() as cluster, kafka_kit.consumer(cluster.kafka) as client:
        kafka_kit.create_topic(cluster.kafka, "events", partitions, {"max.message.bytes": str(2 * MIB)})
        kafka_kit.produce(cluster.kafka, "events", records, message_max_bytes=2 * MIB)
        with kit.connected(cluster.node(1)) as connection:
            kit.declare(connection, "small")
        with SmallOnes(cluster.node(1), "small", 100):
            client.assign([kafka_kit.TopicPartition("events", partition, 0) for partition in range(partitions)])
            kafka_kit.take(client, 10)
            began = time.monotonic()
            kafka_kit.take(client, 150)
            megabytes_per_second = 150 * 1.2 / (time.monotonic() - began)
    assert 20 < megabytes_per_second < 90


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(600)
def test_several_at_once():
    """Four clients of one node publish and fetch 100 MiB each at the same time: no leader changes, no link is cut, memory is bounded"""
    with kit.cluster() as cluster:
        queues = Queues(cluster)
        with kit.connected(cluster.node(2)) as connection:
            names = [queues.large, queues.small] + [f"more.{at}" for at in range(2)]
            for name in names[2:]:
                kit.declare(connection, name)
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            clients = [pool.submit(pass_through, cluster.node(2), name, 100 * MIB, 240) for name in names]
            print("confirmed after", ", ".join(f"{client.result():.1f} s" for client in clients))
        queues.check_leaders()
        for node in cluster.nodes:
            assert "link cut" not in kit.read_log(node), f"{node.name} cut a link"
            peak = peak_memory(node)
            print(f"{node.name}: {peak} MiB at most")
            assert peak < kit.mebibytes(SEVERAL_MIB_MAX), f"{node.name} had {peak} MiB"


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(900)
def test_largest():
    """With max_message_size = 512 MiB, messages of that size pass, through each node"""
    with kit.cluster(settings={"max_message_size": 512 * MIB}) as cluster:
        queues = Queues(cluster)
        for node in cluster.nodes:
            pass_through(node, queues.large, 512 * MIB, 240)
        queues.check_leaders()


@contextlib.contextmanager
def slow_lines(rate, nodes=3):
    """A cluster whose nodes send to the outside at `rate`, as tc spells it."""
    if os.getuid() != 0 or not shutil.which("tc"):
        raise kit.Skip("slow lines need root, iproute2 and tc")
    directory = pathlib.Path(tempfile.mkdtemp(prefix="warren-slow-"))
    namespaces, cluster = Namespaces(nodes), None
    try:
        try:
            namespaces.open()
            for at, name in enumerate(namespaces.names):
                ip("netns", "exec", name, "tc", "qdisc", "add", "dev", f"{namespaces.prefix}n{at + 1}x", "root", "tbf", "rate",
                   rate, "burst", "64k", "latency", "50ms")
        except OSError as error:
            raise kit.Skip(f"no namespaces with slow lines here: {error}") from None
        cluster = places.Cluster.create(directory, nodes=nodes, base_port=free_base_port(), haproxy=False, binary=kit.binary(),
                                        settings={"loopback_users.guest": "false"}, hosts=namespaces.hosts,
                                        netns=namespaces.names)
        for node in cluster.nodes:
            node.start()
        cluster.wait_ready(kit.READY_TIMEOUT)
        with kit.explained(cluster):
            yield cluster
    finally:
        if cluster:
            cluster.stop()
        namespaces.close()
        subprocess.run(["rm", "-rf", str(directory)], check=False)


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(240)
def test_slow_line():
    """12 MiB over lines of 100 Mbit/s: confirmed at the lines' speed, and no leader changes meanwhile"""
    with slow_lines("100mbit") as cluster:
        queues = Queues(cluster)
        with SmallOnes(cluster.node(1), queues.small, 100) as others:
            begin, slowest = time.monotonic(), 0.0
            for node in cluster.nodes:
                took = pass_through(node, queues.large, 12 * MIB, 60)
                slowest = max(slowest, took)
                # To the leader, then to two followers at once: three times a second at most, with room for a busy machine.
                assert took < 12, f"12 MiB took {took:.1f} s"
                print(f"12 MiB through {node.name}: {took:.1f} s")
        late = others.late(begin, math.inf)
        print(f"small ones beside: {late * 1000:.0f} ms")
        # A small message that queued behind a large one would wait for a whole hop, which is a third of the large one's time
        # or more. A busy machine slows both down, so the limit is relative.
        assert late < slowest / 5, f"p99 of small messages beside: {late * 1000:.0f} ms; a large one took {slowest:.1f} s"
        queues.check_leaders()


def queue_of_group(node: Node, group: int) -> str:
    """Declares queues until one is in this group."""
    with kit.connected(node) as connection:
        for at in range(200):
            kit.declare(connection, f"neighbour.{at}")
            if kit.queue_facts(node, f"neighbour.{at}")["group"] == group:
                return f"neighbour.{at}"
    raise AssertionError(f"no new queue comes to group {group}")


@pytest.mark.limit(240)
def test_small_ones_pass_a_large_delivery() -> None:
    """While 32 MiB are on a slow line to a consumer, small messages of the same group are confirmed and delivered at its node"""
    with slow_lines("100mbit") as cluster:
        queues, leader, node = Queues(cluster), cluster.node(1), cluster.node(2)
        neighbour = queue_of_group(leader, queues.groups[0])
        with contextlib.closing(LargeClient(leader.host, leader.amqp_port)) as publisher:
            publisher.put(queues.large, 32 * MIB, 60)
        with contextlib.closing(LargeClient(node.host, node.amqp_port)) as large, \
                contextlib.closing(LargeClient(node.host, node.amqp_port)) as small, concurrent.futures.ThreadPoolExecutor(1) as pool:
            taken, moments = pool.submit(large.take, queues.large, 60), [time.monotonic()]
            while not taken.done():
                small.put(neighbour, 100, 60)
                small.take(neighbour, 60)
                moments.append(time.monotonic())
            assert taken.result() == 32 * MIB, "bytes that came"
        longest, whole = max(end - begin for begin, end in zip(moments, moments[1:])), moments[-1] - moments[0]
        told = f"{len(moments) - 1} small ones went in and out in {whole:.1f} s, the slowest in {longest:.2f} s"
        print(told)
        assert longest < whole / 2, told


def test_message_of_half_the_memory():
    """A message that fits below the watermark is carried, and the node stays within its memory"""
    body = bytes(120 * MIB)
    with kit.cluster(nodes=1, settings={"total_memory_available_override_value": 256 * MIB}) as cluster:
        fill(cluster.nodes[0], "files", [body])
        check_queue(cluster.nodes[0], "files", [body])
        assert peak_memory(cluster.nodes[0]) < kit.mebibytes(256)
