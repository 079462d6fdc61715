"""The faults damage-disk and wipe-disk. The drill only breaks things and watches: the cluster has to repair itself.

Consumed messages are soon deleted, and their damage with them. So each round first stores a backlog in the Raft group of the
drill's first queue. The drill looks for that backlog in the nodes' files, and finally consumes it.
"""

import contextlib
import functools
import itertools
import pathlib
import random
import secrets
import shutil
import time
import typing
from collections.abc import Callable, Iterator

from cluster import Cluster
from cluster_node import Node, Problem, kill
from drill_outside import CannotBreak
from drill_traffic import connected

FAULTS = ("damage-disk", "wipe-disk")
# The defaults of the temporary cluster. Messages reach segment files soon, and a scrub pass takes seconds instead of a week.
SETTINGS = {"checkpoint.log_bytes": "256KiB", "scrub.interval_ms": "2000"}
PAUSE_LIMIT_MS = 1000.0
BACKLOG_MESSAGES, BACKLOG_BODY_BYTES = 300, 4096
FLIPS, DAMAGE_ATTEMPTS = 3, 5
TIMEOUT, POLL_INTERVAL = 120.0, 0.2     # seconds
SEGMENTS = "groups/*/*.seg"


def wait_until(what: str, obstacle: Callable[[], str]) -> None:
    """Waits until `obstacle` returns an empty text. Raises Problem, which fails the drill, after TIMEOUT."""
    end = time.monotonic() + TIMEOUT
    while True:
        try:
            reason = obstacle()
        except (Problem, OSError) as error:
            reason = str(error)
        if not reason:
            return
        if time.monotonic() > end:
            raise Problem(f"{what} within {TIMEOUT:.0f} s: {reason}")
        time.sleep(POLL_INTERVAL)


def segment_files(node: Node) -> Iterator[tuple[pathlib.Path, bytes]]:
    """Yields the node's segment files with their contents."""
    for path in (node.dir / "data").glob(SEGMENTS):
        with contextlib.suppress(FileNotFoundError):     # Checkpoints delete files at any time.
            yield path, path.read_bytes()


def missing_on(node: Node, labels: list[bytes]) -> list[bytes]:
    """Returns those of `labels` that are in none of the node's segment files."""
    for _, content in segment_files(node):
        labels = [label for label in labels if label not in content]
    return labels


class Backlog:
    """A queue with messages that can be recognised on disk."""

    def __init__(self, cluster: Cluster, beside: str) -> None:
        self.cluster, self.queue = cluster, ""
        token = secrets.token_hex(8).encode()
        self.labels = [b"stored-%s-%05d" % (token, number) for number in range(BACKLOG_MESSAGES)]
        self.bodies = [label.ljust(BACKLOG_BODY_BYTES, b".") for label in self.labels]
        with self.connection() as connection:
            self.declare(connection, beside)
            connection.call(1, "confirm.select")
            for body in self.bodies:
                connection.publish(1, "", self.queue, body, delivery_mode=2)
            self.await_confirms(connection)

    def connection(self) -> typing.Any:
        return connected([(node.host, node.amqp_port) for node in self.cluster.servers if node.process.pid()])

    def group_of(self, queue: str) -> int:
        return int(self.cluster.helper(0).get_json(f"/api/queues/%2F/{queue}")["group"])

    def declare(self, connection: typing.Any, beside: str) -> None:
        """A new queue goes to the emptiest Raft group, so the wanted group has its turn after a few declarations."""
        wanted, others = self.group_of(beside), []
        for number in itertools.count():
            self.queue = f"{beside}.stored.{number}"
            connection.call(1, "queue.declare", queue=self.queue, durable=True)
            if self.group_of(self.queue) == wanted:
                break
            others.append(self.queue)
        for queue in others:
            connection.call(1, "queue.delete", queue=queue)

    def await_confirms(self, connection: typing.Any) -> None:
        unconfirmed = set(range(1, len(self.bodies) + 1))
        while unconfirmed:
            event = connection.poll(TIMEOUT)
            if not event or event.name != "basic.ack":
                raise CannotBreak("the cluster did not confirm the messages that the drill stores before the fault")
            tag = event.fields["delivery_tag"]
            unconfirmed -= set(range(tag + 1)) if event.fields["multiple"] else {tag}

    def consume(self) -> None:
        """Raises Problem unless the messages arrive unchanged and in order."""
        with self.connection() as connection:
            for number, body in enumerate(self.bodies):
                event = connection.call(1, "basic.get", "basic.get-ok", "basic.get-empty", queue=self.queue, no_ack=True)
                if event.name != "basic.get-ok" or event.body != body:
                    raise Problem(f"message {number} of the stored backlog was lost or changed")
            connection.call(1, "queue.delete", queue=self.queue)


def flip_bits(node: Node, labels: list[bytes]) -> dict[bytes, bytes]:
    """Flips a bit in some messages in the node's segment files. Returns their labels with what the files have instead."""
    places = [(path, content.index(label), label) for path, content in segment_files(node) for label in labels if label in content]
    flipped = {}
    for path, offset, label in random.sample(places, min(FLIPS, len(places))):
        damaged = bytes([label[0] ^ 1]) + label[1:]
        with contextlib.suppress(FileNotFoundError), open(path, "r+b", buffering=0) as file:
            file.seek(offset)
            file.write(damaged[:1])
            flipped[label] = damaged
    return flipped


def why_unhealthy(cluster: Cluster, queue: str) -> str:
    """Returns an empty text if all nodes are ready and undamaged, and every replica is in place, votes and is up to date."""
    found = cluster.members()
    if sorted(member["name"] for member in found["members"]) != sorted(node.name for node in cluster.nodes):
        return f"the members are {', '.join(member['name'] for member in found['members'])}"
    if not found["settled"] or found["moves_open"]:
        return "replicas are still being moved"
    if cluster.is_degraded():
        return "the cluster is in degraded mode"
    for node in cluster.servers:
        ready, reason = node.health()
        if not ready:
            return f"{node.name} is not ready: {reason}"
        status, body = node.get("/api/health/checks/data-integrity")
        if status != 200:
            return f"{node.name} reports damage: {body[:300].decode(errors='replace')}"
        if node.get("/api/health/checks/node-is-quorum-critical")[0] != 200:
            return f"some Raft group has no up-to-date majority without {node.name}"
    rows = cluster.nodes[0].get_json(f"/api/queues/quorum/%2F/{queue}/status")
    voters = [row for row in rows if row["Membership"] == "voter" and row["Raft State"] in ("leader", "follower")]
    return "" if len(voters) >= min(3, len(cluster.servers)) else f"the queue has {len(voters)} working replicas"


class DiskFaults:
    """Each fault returns when the cluster is whole again, and raises Problem if that does not happen."""

    def __init__(self, cluster: Cluster, say: Callable[[str], None], record: dict[str, typing.Any]) -> None:
        self.cluster, self.say, self.record = cluster, say, record

    def prepare(self, queue: str) -> tuple[Backlog, Node]:
        wait_until("the cluster did not become healthy before the fault", lambda: why_unhealthy(self.cluster, queue))
        backlog = Backlog(self.cluster, queue)
        first = backlog.labels[:1]
        wait_until("the nodes did not write segment files (is checkpoint.log_bytes too large?)",
                   lambda: ", ".join(node.name for node in self.cluster.servers if missing_on(node, first)))
        node = self.cluster.leader(queue)
        self.record["node"] = node.name
        return backlog, node

    def finish(self, backlog: Backlog, began: float, effect: str) -> None:
        wait_until("the cluster did not repair itself", lambda: why_unhealthy(self.cluster, backlog.queue))
        self.record["effects"] = [effect, f"all replicas were healthy after {time.monotonic() - began:.1f} s"]
        self.say(", and ".join(self.record["effects"]))
        backlog.consume()

    def damage_disk(self, queue: str) -> None:
        backlog, node = self.prepare(queue)
        pid = node.process.pid()
        for _ in range(DAMAGE_ATTEMPTS):    # A checkpoint may replace the file from memory before anything reads it.
            began, reports = time.monotonic(), self.damage_reports(node)
            flipped = flip_bits(node, backlog.labels)
            self.say(f"flipped {len(flipped)} bits in the stored messages of {node.name}, the leader of {queue}")
            wait_until("the damage was not repaired", functools.partial(self.why_unrepaired, node, flipped))
            if self.damage_reports(node) > reports:
                break
        else:
            raise CannotBreak(f"checkpoints replaced the damaged files of {node.name} before it had read them")
        if node.process.pid() != pid:
            raise Problem(f"{node.name} exited because of the damage")
        self.finish(backlog, began, "the node found and repaired the damage")

    @staticmethod
    def damage_reports(node: Node) -> int:
        return int(node.process.output_file.read_text(errors="replace").count("file_damaged"))

    @staticmethod
    def why_unrepaired(node: Node, flipped: dict[bytes, bytes]) -> str:
        if len(missing_on(node, list(flipped.values()))) < len(flipped):
            return f"the flipped bits are still in the files of {node.name}"
        return f"{node.name} lacks the messages" if missing_on(node, list(flipped)) else ""

    def wipe_disk(self, queue: str) -> None:
        backlog, node = self.prepare(queue)
        self.say(f"killing {node.name}, the leader of {queue}, deleting its data directory, and starting it again")
        began, former_id = time.monotonic(), self.cluster.member_id(node)
        kill([node])
        shutil.rmtree(node.dir / "data")
        node.start()
        self.cluster.wait_ready(TIMEOUT)
        wait_until("the cluster did not repair itself", lambda: why_unhealthy(self.cluster, backlog.queue))
        holders = [row["Node Name"] for row in node.get_json(f"/api/queues/quorum/%2F/{backlog.queue}/status")]
        if node.name in holders:    # In a larger cluster, another node may have taken the replica.
            wait_until("the wiped node did not receive the stored messages",
                       lambda: "they are not in its segment files" if missing_on(node, backlog.labels[:1]) else "")
        self.finish(backlog, began, f"node ID {self.cluster.member_id(node)} replaced node ID {former_id}")
