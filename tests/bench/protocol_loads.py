"""The loads of tests/bench/protocols. The functions in PUBLISHERS return acknowledged publishes per second."""

import array
import contextlib
import json
import multiprocessing
import pathlib
import subprocess
import sys
import time

import brokers
import amqp
import amqp10_codec
import stomp_client
from amqp10_client import Sender, queue_address

PLACEHOLDER = b"\xff\xfe\xfd\xfc"


@contextlib.contextmanager
def quorum_queues(broker, options):
    """Gives each publisher a node and a queue, as (index, name). The MQTT topic with the queue's name leads to it."""
    places = [(at % len(broker.ports["amqp"]), f"bench-{at + 1}") for at in range(options.publishers)]
    for node, queue in places:
        with amqp.connected("127.0.0.1", broker.ports["amqp"][node]) as connection:
            connection.call(1, "queue.declare", queue=queue, durable=True, arguments={"x-queue-type": "quorum"})
            connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key=queue)
    yield places
    with amqp.connected("127.0.0.1", broker.ports["amqp"][0]) as connection:
        for _, queue in places:
            connection.call(1, "queue.delete", queue=queue)


def amqp091_rate(broker, places, options):
    command = [options.build / "warren-bench", *(f"--uri={uri}" for uri in broker.uris()), f"--producers={len(places)}",
               f"--queues={len(places)}", "--consumers=0", f"--size={options.size}", f"--confirm={options.window}",
               f"--time={options.seconds}", "--flag=persistent", "--predeclared", "--quiet", "--json=-"]
    return float(json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)["confirmed_rate"])


def in_processes(publish, protocol):
    def rate(broker, places, options):
        with multiprocessing.Pool(len(places)) as pool:
            return sum(pool.starmap(publish, [(broker.ports[protocol][node], queue, options) for node, queue in places], chunksize=1))
    return rate


def publish_stomp(port, queue, options):
    """All frames are equal, so that Python is not the bottleneck."""
    connection = stomp_client.Connection("127.0.0.1", port)
    connection.log_in()
    frame = stomp_client.encode("SEND", {"destination": f"/amq/queue/{queue}", "persistent": "true", "receipt": "1234567"},
                                b"x" * options.size)
    start, acknowledged, free, replies = time.monotonic(), 0, options.window, b""
    while time.monotonic() < start + options.seconds:
        connection.write(frame * free)
        data = connection.read()
        replies = replies[-len("ERROR"):] + data
        if not data or b"ERROR" in replies:
            raise brokers.Problem(f"the broker refused a message or closed the connection: {replies[-300:]}")
        free = data.count(b"\0")
        acknowledged += free
    return acknowledged / (time.monotonic() - start)


def numbered(frame, first, count):
    """Returns copies of a transfer with consecutive delivery IDs and tags. Slices do the work, so Python is not the bottleneck."""
    frames, numbers = bytearray(frame * count), array.array("I", range(first, first + count))
    if sys.byteorder == "little":
        numbers.byteswap()
    digits = numbers.tobytes()
    for offset in frame.index(PLACEHOLDER), frame.rindex(PLACEHOLDER):
        for at in range(len(PLACEHOLDER)):
            frames[offset + at::len(frame)] = digits[at::len(PLACEHOLDER)]
    return bytes(frames)


def publish_amqp10(port, queue, options):
    sender = Sender("127.0.0.1", port, queue_address(queue))
    frame = amqp10_codec.frame(amqp10_codec.TRANSFER, [0, int.from_bytes(PLACEHOLDER, "big"), PLACEHOLDER, 0],
                               amqp10_codec.durable_message(b"x" * options.size))
    start, acknowledged = time.monotonic(), 0
    while time.monotonic() < start + options.seconds:
        if count := min(sender.credit, sender.window, options.window - sender.delivery_count + acknowledged):
            sender.write_transfers(numbered(frame, sender.delivery_count, count), count, count)
        sender.poll(1)
        while sender.outcomes:
            first, last, outcome = sender.outcomes.popleft()
            if outcome != amqp10_codec.ACCEPTED:
                raise brokers.Problem(f"the broker did not accept a message: outcome {outcome:#x}")
            acknowledged += last - first + 1
    return acknowledged / (time.monotonic() - start)


class MqttLoad:
    """Processes of warren-mqtt-load, one for each list of arguments. Their clients are connected inside the `with`."""

    def __init__(self, options, *argument_lists):
        self.commands = [[options.build / "warren-mqtt-load", *map(str, arguments)] for arguments in argument_lists]
        self.processes = []

    def __enter__(self):
        try:
            for command in self.commands:
                self.processes.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            self.read_lines()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
            process.communicate()

    def pids(self):
        return [process.pid for process in self.processes]

    def read_lines(self):
        lines = [process.stdout.readline() for process in self.processes]
        if not all(lines):
            raise brokers.Problem("warren-mqtt-load failed; its message is above")
        return lines

    def run(self):
        """Returns the result of each process."""
        for process in self.processes:
            print(file=process.stdin, flush=True)
        return [json.loads(line) for line in self.read_lines()]


def mqtt_rate(broker, places, options):
    with MqttLoad(options, *([broker.ports["mqtt"][node], "publish", queue, options.size, options.window, options.seconds]
                             for node, queue in places)) as load:
        return sum(result["acknowledged"] / result["seconds"] for result in load.run())


PUBLISHERS = {"AMQP 0-9-1": amqp091_rate, "STOMP": in_processes(publish_stomp, "stomp"), "AMQP 1.0": in_processes(publish_amqp10, "amqp"),
              "MQTT QoS 1": mqtt_rate}


def fan_out(broker, window, options):
    """Returns received deliveries per second, the number of dropped ones, and the CPU shares of the broker and the load generator."""
    with MqttLoad(options, [broker.ports["mqtt"][0], "fan-out", options.subscribers, options.size, window, options.seconds]) as load:
        before = [brokers.cpu_seconds(side.pids()) for side in (broker, load)]
        result, = load.run()
        broker_cpu, load_cpu = ((brokers.cpu_seconds(side.pids()) - used) / result["seconds"] for side, used in zip((broker, load), before))
    return {"rate": result["delivered"] / result["seconds"], "dropped": result["expected"] - result["delivered"],
            "broker_cpu": broker_cpu, "load_cpu": load_cpu}


def anonymous_bytes(pid):
    """The process's own resident memory. Cached files and the kernel's memory for sockets do not count."""
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) << 10


def idle_growth(broker, subscribe, options):
    """Spreads persistent, connected sessions over the nodes. Returns each node's growth in bytes, divided by all sessions."""
    ports = broker.ports["mqtt"]
    before = [anonymous_bytes(pid) for pid in broker.pids()]
    shares = [len(range(at, options.sessions, len(ports))) for at in range(len(ports))]
    with MqttLoad(options, *([port, "idle", share, int(subscribe)] for port, share in zip(ports, shares))) as load:
        time.sleep(options.seconds)     # A silent connection releases its buffers after a few seconds.
        after = [anonymous_bytes(pid) for pid in broker.pids()]
        load.run()
    return [(new - old) / options.sessions for old, new in zip(before, after)]
