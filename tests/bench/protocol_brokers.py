"""The brokers of tests/bench/protocols. Each has `ports`, which lists its nodes' ports for each protocol."""

import pathlib
import socket
import subprocess
import time

import brokers
from ports import free_base_port
from processes import Process

# Mosquitto gets the settings that favour it: it drops nothing, logs nothing for each client, and keeps nothing on disk.
MOSQUITTO_SETTINGS = """\
allow_anonymous true
persistence false
max_queued_messages 0
max_queued_bytes 0
connection_messages false
"""


def listener_ports(base_port, nodes):
    bases = {"amqp": base_port, "stomp": free_base_port(), "mqtt": free_base_port()}
    return {protocol: [base + number for number in range(1, nodes + 1)] for protocol, base in bases.items()}


class Warren(brokers.Warren):
    title = "Warren"

    def __init__(self, directory, build, nodes=brokers.NODES, extra_settings=None):
        base_port = free_base_port()
        self.ports = listener_ports(base_port, nodes)
        settings = {f"{name}.listeners.tcp.1": f"127.0.0.1:{self.ports[name][0] // 10}{{node}}" for name in ("stomp", "mqtt")}
        super().__init__(directory, base_port, build / "warrend", settings | (extra_settings or {}), nodes)

    def ready(self):
        """A new cluster offers the newer protocols once its nodes have agreed on the feature level."""
        super().ready()
        self.cluster.wait_redundant(brokers.START_TIMEOUT)


class RabbitNode(brokers.RabbitNode):
    def write_config(self):
        super().write_config()
        with open(self.dir / "rabbitmq.conf", "a") as file:
            for name in "stomp", "mqtt":
                file.write(f"{name}.listeners.tcp.1 = 127.0.0.1:{self.owner.ports[name][self.number - 1]}\n")
        (self.dir / "enabled_plugins").write_text("[rabbitmq_stomp,rabbitmq_mqtt].\n")


class Rabbit(brokers.Rabbit):
    title = "RabbitMQ"

    def __init__(self, directory, prefix):
        super().__init__(directory, free_base_port())
        self.ports = listener_ports(self.base_port, len(self.nodes))
        self.nodes = [RabbitNode(self, node.number, prefix) for node in self.nodes]

    def ready(self):
        super().ready()
        for node in self.nodes:
            node.control("await_startup")


class Mosquitto(brokers.Started):
    """Nagle's algorithm lets the kernel join Mosquitto's many small writes, but can also delay them, so both settings are measured."""

    def __init__(self, directory, program, nodelay):
        self.program = program
        self.title = f"Mosquitto, set_tcp_nodelay {str(nodelay).lower()}"
        self.dir, self.nodelay, self.ports = pathlib.Path(directory), nodelay, {"mqtt": [free_base_port()]}
        self.process = Process("mosquitto", self.dir / "mosquitto.pid", self.dir / "mosquitto.log")

    def start(self):
        config, port = self.dir / "mosquitto.conf", self.ports["mqtt"][0]
        config.write_text(f"listener {port} 127.0.0.1\nset_tcp_nodelay {str(self.nodelay).lower()}\n{MOSQUITTO_SETTINGS}")
        self.process.start([self.program, "-c", str(config)])
        limit = time.monotonic() + brokers.START_TIMEOUT
        while self.process.pid() and time.monotonic() < limit:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    return
            time.sleep(0.05)
        raise brokers.Problem(f"Mosquitto did not start:\n{self.process.last_output()}")

    def stop(self):
        self.process.stop(5)

    def pids(self):
        return [self.process.pid()]

    def version(self):
        return subprocess.run([self.program, "-h"], capture_output=True, text=True, check=False).stdout.splitlines()[0]
