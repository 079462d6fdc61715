"""The kernel's socket buffers count towards a container's memory, so a node keeps them within its own."""

import contextlib
import re
import signal
import socket
import subprocess
import time

import pytest

import kit
import amqp
import crowds
import stomp_kit
from amqp_codec import encode_message
from http_api import Api
from protocol_clients import Amqp091
from protocol_kit import serving
from resource_kit import MIB, memory_top, peak_memory, set_alarm

SO_BUF_LOCK = 72
SMALL_NODE = {"total_memory_available_override_value": "512MiB", "heartbeat": 0}
SHARE_MIB = 512 * 0.6 * 6 / 64


def kernel_mebibytes(node, field, end="sport"):
    """Returns a field of the node's sockets, or with `dport` of its clients': `r` is unread, `rb` its limit, and `w` unsent."""
    output = subprocess.run(["ss", "-Htmn", f"{end} = :{node.amqp_port}"], capture_output=True, text=True, check=True).stdout
    return [int(value) / MIB for value in re.findall(rf"skmem:\((?:.*?,)??{field}(\d+)", output)]


def metric_mebibytes(node, direction):
    return kit.metric(node, f'warren_socket_buffers_bytes{{direction="{direction}"}}') / MIB


def skip_without_buffer_locks():
    with socket.socket() as probe:
        try:
            probe.getsockopt(socket.SOL_SOCKET, SO_BUF_LOCK)
        except OSError:
            pytest.skip("SO_BUF_LOCK needs Linux 5.14")


def connect(stack, node, count):
    connections = [kit.connect(node, heartbeat=0) for _ in range(count)]
    for connection in connections:
        stack.callback(connection.abort)
    return connections


def message(size):
    return encode_message(1, "basic.publish", {"exchange": "", "routing_key": "nowhere"}, {}, bytes(size), 131072)


def send(connection, data):
    connection._out += data
    connection.flush(kit.PATIENCE)


def test_workers_that_do_not_read():
    """Forty busy workers would get 4 MiB each from the kernel. They get every message when they read again"""
    count = 2000
    with serving(Amqp091, **SMALL_NODE) as (_, node), contextlib.ExitStack() as stack:
        kit.publish(connect(stack, node, 1)[0], "target", [bytes(60000)] * count, window=50)
        workers = connect(stack, node, 40)
        for worker in workers:
            worker.call(1, "basic.qos", prefetch_count=count // len(workers))
        for worker in workers:
            worker.send(1, "basic.consume", queue="target")
            worker.flush(kit.PATIENCE)
        kit.wait_for("all sockets are full", lambda: sum(size > 0 for size in kernel_mebibytes(node, "w")) == len(workers))
        kit.wait_for("the node has measured them",
                     lambda: metric_mebibytes(node, "output") == sum(kernel_mebibytes(node, "w")) and memory_top(node)["socket_bytes"])
        assert metric_mebibytes(node, "output") < 2 * SHARE_MIB
        assert memory_top(node)["connections"][0]["socket_bytes"]
        received = []

        def receive():
            for worker in workers:
                while event := worker.poll(0):
                    received.extend([event] if event.name == "basic.deliver" else [])
            return len(received) == count

        kit.wait_for("all messages have arrived", receive)
        kit.wait_for("the buffers are empty", lambda: not memory_top(node)["socket_bytes"])


def test_fast_publishers():
    """Their receive buffers grow only within the share, because a pause would fill them"""
    skip_without_buffer_locks()
    with serving(Amqp091, **SMALL_NODE) as (_, node), contextlib.ExitStack() as stack:
        publishers, burst = connect(stack, node, 60), message(100000) * 60
        before = sum(kernel_mebibytes(node, "rb"))
        for publisher in publishers:
            send(publisher, burst)
            publisher.call(1, "basic.qos")
        sizes = kernel_mebibytes(node, "rb")
        assert 0 < sum(sizes) - before < SHARE_MIB + max(sizes)     # The kernel chooses the size of the last step.


def test_a_blocked_crowd():
    """Its buffers would exceed the node's memory, so some of its connections are closed. The others continue after the alarm"""
    count, total_mib = 500, 64
    if kit.is_sanitized():
        pytest.skip("a sanitizer keeps freed memory")
    settings = {**SMALL_NODE, "total_memory_available_override_value": f"{total_mib}MiB"}
    with serving(Amqp091, **settings) as (_, node), contextlib.ExitStack() as stack:
        bystander, *publishers = connect(stack, node, count + 1)
        set_alarm(node, True)
        for publisher in publishers:
            send(publisher, message(1000) * 200)
        kit.wait_for_log(node, "node socket_buffers_full")
        kit.wait_for("the node fits", lambda: crowds.memory(node) / MIB + sum(kernel_mebibytes(node, "r")) < total_mib)
        bystander.call(1, "basic.qos")
        set_alarm(node, False)
        reasons = []
        for publisher in publishers:
            try:
                publisher.call(1, "basic.qos")
            except amqp.Closed as error:
                reasons.append(str(error))
        assert 0 < len(reasons) < count * 3 // 4
        assert any("the socket buffers of waiting connections fill the node's memory" in reason for reason in reasons)


@pytest.mark.long
@pytest.mark.parametrize("length", [b"content-length:240000\n", b""], ids=["announced", "unannounced"])
def test_a_crowd_of_slow_uploads(length):
    """Their messages together exceed the watermark. Another client publishes meanwhile, and no alarm blocks it"""
    count, step = 1500, 40000
    if not crowds.make_room(count):
        pytest.skip("too few descriptors are allowed")
    frame = b"SEND\ndestination:/topic/nowhere\nreceipt:r\n" + length + b"\n" + b"." * 240000 + b"\0"
    with serving(Amqp091, **SMALL_NODE) as (_, node), contextlib.ExitStack() as stack:
        bystander = Amqp091(node)
        uploaders = [stack.enter_context(contextlib.closing(stomp_kit.logged_in(node))) for _ in range(count)]
        for at in range(0, len(frame), step):
            for uploader in uploaders:
                uploader.write(frame[at:at + step])
            bystander.publish(bytes(20000))
            time.sleep(1)
        for uploader in uploaders:
            assert uploader.next().command == "RECEIPT"
        assert "alarm set" not in kit.read_log(node)


@pytest.mark.parametrize("count, bodies, closes_first", [
    pytest.param(30, [bytes(4000)] * 200, False, id="small"),
    pytest.param(200, [bytes(100000)] * 10, False, id="shared", marks=pytest.mark.long),
    pytest.param(200, [bytes(100000)] * 10, True, id="closed_first", marks=pytest.mark.long)])
def test_graceful_stop(count, bodies, closes_first):
    """Workers without acks read only after the node has stopped. What the kernel has not taken for them is requeued"""
    with serving(Amqp091, **SMALL_NODE) as (cluster, node), contextlib.ExitStack() as stack:
        publisher, *workers = connect(stack, node, count + 1)
        for number in range(count):
            kit.declare(publisher, f"jobs{number}")
            publisher.call(1, "queue.bind", queue=f"jobs{number}", exchange="amq.fanout")
        kit.publish(publisher, "", bodies, exchange="amq.fanout")
        for number, worker in enumerate(workers):
            worker.send(1, "basic.consume", queue=f"jobs{number}", no_ack=True)
            worker.flush(kit.PATIENCE)
        kit.wait_for("the node holds deliveries", lambda: memory_top(node)["purposes"]["deliveries"] > 2 * MIB)
        if closes_first:
            Api(node).delete("/connections/username/guest")
        kit.terminate(node)
        received = 0
        for worker in workers:
            with pytest.raises(amqp.Closed):
                while event := worker.poll(kit.PATIENCE):
                    received += event.name == "basic.deliver"
        node.start()
        cluster.wait_ready(kit.PATIENCE)
        with kit.connected(node) as connection:
            queued = sum(kit.declare(connection, f"jobs{number}").fields["message_count"] for number in range(count))
        assert received + queued >= count * len(bodies)


def test_shovels_that_pull():
    """Their receive buffers grow only within a share, and the node counts what they hold while it is blocked"""
    skip_without_buffer_locks()
    count, settings = 12, {**SMALL_NODE, "total_memory_available_override_value": "128MiB"}
    with serving(Amqp091) as (_, source), serving(Amqp091, **settings) as (_, node), kit.connected(source) as publisher:
        for number in range(count):
            kit.declare(publisher, f"jobs{number}")
            publisher.call(1, "queue.bind", queue=f"jobs{number}", exchange="amq.fanout")
        kit.publish(publisher, "", [bytes(16000)] * 400, exchange="amq.fanout")
        for number in range(count):
            Api(node).put(f"/parameters/shovel/%2F/s{number}", {"value": {
                "src-uri": f"amqp://127.0.0.1:{source.amqp_port}", "src-queue": f"jobs{number}", "src-prefetch-count": 1000,
                "dest-uri": "amqp://", "dest-exchange": "amq.fanout", "dest-discard-unroutable": True}})
        kit.wait_for("all is moved", lambda: not any(queue["messages"] for queue in source.get_json("/api/queues")))
        # The kernel chooses the size of each step, so the last one can pass the share.
        sizes = sorted(kernel_mebibytes(source, "rb", "dport"))
        assert sum(sizes[:-1]) < SHARE_MIB / 4 + count / 8
        set_alarm(node, True)
        kit.publish(publisher, "", [bytes(16000)] * 400, exchange="amq.fanout")
        kit.wait_for("the node counts them", lambda: 0 < metric_mebibytes(node, "input") == sum(kernel_mebibytes(source, "r", "dport")))


@pytest.mark.parametrize("count, mib", [(12, 256), pytest.param(160, 512, marks=pytest.mark.long)])
def test_shovels_that_push(count, mib):
    """Their destination stops reading. They wait for no confirm, so only the budgets keep them from filling 7 MiB each"""
    settings = {**SMALL_NODE, "total_memory_available_override_value": f"{mib}MiB"}
    with serving(Amqp091) as (_, target), serving(Amqp091, **settings) as (_, node), kit.connected(node) as publisher:
        for number in range(count):
            kit.declare(publisher, f"jobs{number}")
            publisher.call(1, "queue.bind", queue=f"jobs{number}", exchange="amq.fanout")
            Api(node).put(f"/parameters/shovel/%2F/s{number}", {"value": {
                "src-uri": "amqp://", "src-queue": f"jobs{number}", "ack-mode": "on-publish",
                "dest-uri": f"amqp://127.0.0.1:{target.amqp_port}?heartbeat=0", "dest-exchange": "amq.fanout"}})
        kit.wait_for("the shovels run", lambda: [link["state"] for link in Api(node).get("/shovels")] == ["running"] * count)
        target.process.send(signal.SIGSTOP)
        try:
            kit.publish(publisher, "", [bytes(16000)] * 300, exchange="amq.fanout", window=20)
            kit.wait_for("the node counts them",
                         lambda: 1 < metric_mebibytes(node, "output") == sum(kernel_mebibytes(target, "w", "dport")))
            assert metric_mebibytes(node, "output") < 2 * SHARE_MIB * mib / 512
            assert peak_memory(node) < kit.mebibytes(mib * 0.7)
        finally:
            target.process.send(signal.SIGCONT)
