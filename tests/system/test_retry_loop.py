"""A retry loop through a queue with a TTL continues during a disk alarm."""

import shutil
import time

import pytest

import kit
from disk_kit import DISK_FREE_LIMIT, SMALL_BUDGET, small_disks


def dead_letters_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def has_alarm(node):
    return node.get_json(f"/api/nodes/{node.name}")["disk_free_alarm"]


@pytest.mark.timed
def test_rejections_do_not_use_up_the_disk():
    """A backlog of twice the free space is rejected twice, and the alarm ends soon after the consumer works again"""
    bodies = [b"%*d" % (100000, number) for number in range(150)]
    with kit.cluster(nodes=1, settings={**SMALL_BUDGET, "checkpoint.log_bytes": "12MiB"}) as cluster:
        node, = cluster.nodes
        data = node.dir / "data"
        with small_disks(cluster, {node: "128m"}), kit.connected(node) as worker:
            kit.declare(worker, "work", arguments=dead_letters_to("retry"))
            kit.declare(worker, "retry", arguments={"x-message-ttl": 200, **dead_letters_to("work")})
            kit.publish(worker, "work", bodies, window=5)
            for free in 2 * DISK_FREE_LIMIT, DISK_FREE_LIMIT * 7 // 8:
                with open(data / "other.log", "ab") as other:
                    other.write(bytes(shutil.disk_usage(data).free - free))
                kit.wait_for("a short log", lambda: len(list(data.glob("shard-*/log/*.wal"))) <= 3)
            kit.wait_for("the alarm", lambda: has_alarm(node))
            worker.call(1, "basic.qos", prefetch_count=10)
            worker.call(1, "basic.consume", queue="work")
            rejected, received = [], []

            def settle(settled, count, method, **fields):
                while len(settled) < count and (event := worker.poll(0.1)):
                    assert shutil.disk_usage(data).free >= DISK_FREE_LIMIT // 8
                    worker.send(1, method, delivery_tag=event.fields["delivery_tag"], **fields)
                    settled.append(event.body)
                return len(settled) == count

            kit.wait_for("two rounds", lambda: settle(rejected, 2 * len(bodies), "basic.reject", requeue=False),
                         timeout=kit.seconds(60), interval=0)
            began = time.monotonic()
            kit.wait_for("all messages", lambda: settle(received, len(bodies), "basic.ack") and not has_alarm(node),
                         timeout=kit.seconds(60))
            kit.check_duration("the end of the alarm", time.monotonic() - began, 15)
            assert sorted(received) == bodies
