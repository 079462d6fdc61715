"""A Warren cluster on this machine: its directory, its nodes, HAProxy in front.

Everything lives below one directory, so several clusters run side by side:

    cluster.json          what was asked for at the first `up`: nodes, ports, addresses
    secret                what the nodes prove to each other
    haproxy.cfg/.pid/.log
    node-1/               warren.conf, pid, output.log (what the process prints), data/
"""

import fcntl
import json
import pathlib
import secrets
import signal
import socket
import subprocess
import time
import urllib.parse

from cluster_layout import Layout
from cluster_node import HTTP_OFFSET, STREAM_OFFSET, Node, Problem
from ports import is_free
from processes import Process, add_system_folders_to_path
from program import DEFAULT_BINARY, ROOT, knows_key

STOP_TIMEOUT = 20.0

add_system_folders_to_path()    # Every script and test that starts such a program imports this module.


def run_haproxy(process, config, arguments):
    """Starts HAProxy with what ha/haproxy/generate makes of `arguments`, unless it runs with that already; True when it did."""
    text = subprocess.run([str(ROOT / "ha/haproxy/generate"), *arguments], check=True, capture_output=True, text=True).stdout
    if process.pid() is not None:
        if config.exists() and config.read_text() == text:
            return False
        process.stop(5)
    config.write_text(text)
    process.start(["haproxy", "-db", "-f", str(config)])
    return True


class Cluster:
    def __init__(self, directory):
        """Reads an existing cluster; raises Problem when there is none."""
        self.dir = pathlib.Path(directory).resolve()
        try:
            state = json.loads((self.dir / "cluster.json").read_text())
        except OSError:
            raise Problem(f"there is no cluster in {self.dir}; start one with: ha/cluster up") from None
        self.base_port = state["base_port"]
        self.hosts, self.netns = state["hosts"], state["netns"]
        self.with_haproxy, self.mode = state["haproxy"], state["mode"]
        self.binary, self.settings = state["binary"], state["settings"]
        self.streams = state.get("streams")     # whether the stream ports are served; None: not decided yet
        self.stomp_port = state.get("stomp_port")               # HAProxy's; None: STOMP is not served
        self.web_amqp_port = state.get("web_amqp_port")         # the same for AMQP 1.0 over WebSocket
        self.mqtt_port = state.get("mqtt_port")                 # the same for MQTT
        self.web_mqtt_port = state.get("web_mqtt_port")         # the same for MQTT over WebSocket
        self.kafka_port = state.get("kafka_port")               # the same for Kafka
        self.founders = state.get("founders", len(self.hosts))  # the others joined later
        self.gone = state.get("gone", [])                       # numbers that left; they are not used again
        self.witness = state.get("witness")                     # the number of the witness, or None
        self.zones = state.get("zones", [])                     # the zone number of each node; empty without zones
        self.server_zones = state.get("server_zones", 0)        # how many of the zones are for servers
        self.all_nodes = [Node(self, at + 1) for at in range(len(self.hosts))]
        self.nodes = [node for node in self.all_nodes if node.number not in self.gone]
        self.haproxy = Process("haproxy", self.dir / "haproxy.pid", self.dir / "haproxy.log")

    @property
    def servers(self) -> list[Node]:
        """The nodes that serve clients, in HAProxy's order."""
        return [node for node in self.nodes if not node.is_witness]

    @classmethod
    def create(cls, directory, nodes=3, base_port=5672, haproxy=True, mode="balance", binary=None, settings=None,
               hosts=None, netns=None):
        """Writes the description of a cluster, or checks that the one there is the one asked for. `nodes` is a count or a Layout."""
        layout = nodes if isinstance(nodes, Layout) else Layout(nodes)
        directory = pathlib.Path(directory).resolve()
        directory.mkdir(parents=True, exist_ok=True)
        state = {"base_port": base_port, "hosts": hosts or ["127.0.0.1"] * layout.nodes, "netns": netns, "haproxy": haproxy,
                 "mode": mode, "binary": str(binary or DEFAULT_BINARY), "settings": settings or {}}
        path = directory / "cluster.json"
        if path.exists():
            there = json.loads(path.read_text())
            for key, words in (("base_port", "base port"), ("hosts", "number of nodes")):
                if there[key] != state[key]:
                    raise Problem(f"the cluster in {directory} has a different {words}; remove it with ha/cluster down --wipe, "
                                  "or choose another --dir and --base-port")
            state = {**there, **state, "settings": {**there["settings"], **state["settings"]}}
        else:
            state.update(witness=layout.witness, zones=layout.zones, server_zones=layout.server_zones())
            if layout.replicas:
                state["settings"] = {"cluster.replicas": layout.replicas, **state["settings"]}
        path.touch(mode=0o600)      # The settings may have passwords.
        path.write_text(json.dumps(state, indent=1) + "\n")
        secret = directory / "secret"
        if not secret.exists():
            secret.touch(mode=0o600)
            secret.write_text(secrets.token_hex(32) + "\n")
        return cls(directory)

    def preferred_leaders(self) -> str:
        """Returns the value of cluster.preferred_leaders that makes the leaders follow HAProxy's master, or "" if none applies."""
        if self.mode != "warren" or not knows_key(self.binary, "cluster.preferred_leaders"):
            return ""
        return ", ".join(node.name for node in self.servers)

    # --- the stream protocol ---

    def serve_streams(self):
        """Decides once whether the cluster serves the stream protocol, and returns it. It does if those ports are free."""
        if self.streams is None:
            first = self.base_port + STREAM_OFFSET
            self._remember(streams=first > 0 and all(is_free(first + number) for number in range(len(self.hosts) + 1)))
        return self.streams

    def node_settings(self):
        """The settings of every node. Stream listeners in --set replace the default one and its advertised address."""
        if not self.streams or any(key.startswith("stream.listeners.tcp") for key in self.settings):
            return self.settings
        advertised = {"stream.advertised_host": "127.0.0.1", "stream.advertised_port": self.base_port + STREAM_OFFSET}
        return {"stream.listeners.tcp.default": "{host}:{stream_port}", **(advertised if self.with_haproxy else {}), **self.settings}

    def haproxy_stream_port(self):
        """The port on which HAProxy serves the stream protocol, or None."""
        port = self.base_port + STREAM_OFFSET
        ports = [node.stream_port for node in self.servers]
        return port if self.streams and self.with_haproxy and all(ports) and port not in ports else None

    # --- STOMP ---

    def serve_stomp(self, port: int) -> None:
        """Makes HAProxy serve STOMP on `port`, and each node on `port` plus its number, from their next start."""
        self._remember(stomp_port=port)

    def stomp_addresses(self, direct: bool = False) -> list[tuple[str, int]]:
        """Where STOMP clients connect."""
        if not self.stomp_port:
            raise Problem("this cluster does not serve STOMP; stop it, and start it with ha/cluster up --stomp")
        if self.with_haproxy and not direct:
            return [("127.0.0.1", self.stomp_port)]
        return [(node.host, node.stomp_port) for node in self.servers]

    # --- AMQP 1.0 over WebSocket ---

    def serve_web_amqp(self, port: int) -> None:
        """Makes HAProxy serve AMQP 1.0 over WebSocket on `port`, and each node on `port` plus its number, from their next start."""
        self._remember(web_amqp_port=port)

    def web_amqp_urls(self) -> list[str]:
        """Where WebSocket clients of AMQP 1.0 connect."""
        if self.with_haproxy:
            return [f"ws://127.0.0.1:{self.web_amqp_port}/ws"]
        return [f"ws://{node.host}:{node.web_amqp_port}/ws" for node in self.servers]

    # --- Kafka ---

    def serve_kafka(self, port: int) -> None:
        """Makes HAProxy serve Kafka clients on `port`, and each node on `port` plus its number, from their next start."""
        self._remember(kafka_port=port)

    def kafka_addresses(self, direct: bool = False) -> list[tuple[str, int]]:
        """Where Kafka clients connect first."""
        if not self.kafka_port:
            raise Problem("this cluster does not serve Kafka clients; stop it, and start it with ha/cluster up --kafka")
        if self.with_haproxy and not direct:
            return [("127.0.0.1", self.kafka_port)]
        return [(node.host, node.kafka_port) for node in self.servers]

    # --- MQTT ---

    def serve_mqtt(self, port: int) -> None:
        """Makes HAProxy serve MQTT on `port`, and each node on `port` plus its number, from their next start."""
        self._remember(mqtt_port=port)

    def mqtt_addresses(self, direct: bool = False) -> list[tuple[str, int]]:
        """Where MQTT clients connect."""
        if not self.mqtt_port:
            raise Problem("this cluster does not serve MQTT; stop it, and start it with ha/cluster up --mqtt")
        if self.with_haproxy and not direct:
            return [("127.0.0.1", self.mqtt_port)]
        return [(node.host, node.mqtt_port) for node in self.servers]

    def serve_web_mqtt(self, port: int) -> None:
        """Makes HAProxy serve MQTT over WebSocket on `port`, and each node on `port` plus its number, from their next start."""
        self._remember(web_mqtt_port=port)

    def web_mqtt_urls(self) -> list[str]:
        """Where WebSocket clients of MQTT connect."""
        if self.with_haproxy:
            return [f"ws://127.0.0.1:{self.web_mqtt_port}/ws"]
        return [f"ws://{node.host}:{node.web_mqtt_port}/ws" for node in self.servers]

    # --- members that come and go ---

    def _remember(self, **changes):
        path = self.dir / "cluster.json"
        state = {"founders": self.founders, **json.loads(path.read_text()), **changes}
        path.write_text(json.dumps(state, indent=1) + "\n")
        self.__init__(self.dir)

    def add_node(self, witness=False):
        """Makes room for one more node; it joins when it is started."""
        if witness and self.witness:
            raise Problem(f"node {self.witness} is already the witness, and a cluster can have only one; "
                          "remove it first with ha/cluster leave or forget")
        if self.zones:
            self._remember(zones=self.zones + [self._zone_for_new_node(witness)])
        self._remember(hosts=self.hosts + ["127.0.0.1"], **({"netns": self.netns + [None]} if self.netns else {}))
        if witness:
            self.set_witness(len(self.hosts))
        return self.all_nodes[-1]

    def _zone_for_new_node(self, witness: bool) -> int:
        """A server goes to the zone with the fewest servers, so it takes the place of one that was removed."""
        if witness:
            return self.server_zones + 1
        taken = [self.zones[node.number - 1] for node in self.servers]
        return min(range(1, self.server_zones + 1), key=taken.count)

    def set_witness(self, number: int) -> None:
        """Makes a node the witness. Call it before that node's first start."""
        self._remember(witness=number)

    def remove_node(self, number):
        self._remember(gone=self.gone + [number], witness=None if number == self.witness else self.witness)

    def members(self, but=0, timeout=10.0):
        """What the leader of the meta group says: it alone knows what has still to move."""
        limit = time.monotonic() + timeout
        while True:
            for node in self.nodes:
                try:
                    found = node.get_json("/api/cluster/members", timeout=2.0) if node.number != but else {}
                except (OSError, Problem):
                    continue
                if found.get("moves_open") is not None:
                    return found
            if time.monotonic() > limit:
                raise Problem("no node reports that it leads the meta group; check with ha/cluster status that a majority is running")
            time.sleep(0.1)

    def wait_settled(self, timeout, wanted=None, progress=None):
        """Waits until the members are the `wanted` numbers, and replicas are where they belong."""
        wanted = sorted(wanted or [node.number for node in self.nodes])
        numbers = {node.name: node.number for node in self.all_nodes}
        limit, calm, told = time.monotonic() + timeout, 0, None
        while calm < 6:
            found = self.members(timeout=max(1.0, limit - time.monotonic()))
            present = sorted(numbers.get(member["name"], member["id"]) for member in found["members"] if member["state"] != "leaving")
            calm = calm + 1 if present == wanted and not found["moves_open"] else 0
            if progress and found["moves_open"] != told:
                told = found["moves_open"]
                progress(f"Raft groups with replicas to move: {told}")
            if time.monotonic() > limit:
                raise Problem(f"the membership change did not finish within {timeout:.0f} s: the members are {present}, "
                              f"and {found['moves_open']} Raft groups still have replicas to move")
            time.sleep(0.25)

    def is_degraded(self) -> bool:
        """Returns whether any running node reports degraded mode."""
        return bool(self.witness) and any(node.is_degraded() for node in self.nodes)

    def wait_redundant(self, timeout: float) -> None:
        """Waits until the replicas are in place and degraded mode has ended. Only then may a server or a zone fail."""
        limit = time.monotonic() + timeout
        while (degraded := self.is_degraded()) or not self.members(timeout=timeout)["settled"]:
            if time.monotonic() > limit:
                raise Problem(f"the cluster is still {'in degraded mode' if degraded else 'moving replicas'} after {timeout:.0f} s")
            time.sleep(0.1)

    def member_id(self, node):
        """Returns the node's ID in the cluster, which differs from its number once the node has replaced its former self."""
        members = self.members()["members"]
        return next((member["id"] for member in members if member["name"] == node.name), node.number)

    def helper(self, number):
        """A node other than this one that can be asked."""
        for node in sorted(self.nodes, key=lambda node: node.is_witness):
            if node.number != number and node.process.state() == "up":
                return node
        raise Problem("no other node is running; start one with ha/cluster start")

    def lock(self):
        """Keeps a second command that changes the cluster out until this one has ended."""
        self._lock = open(self.dir / "lock", "w")
        fcntl.flock(self._lock, fcntl.LOCK_EX)

    def node(self, number):
        if not 1 <= number <= len(self.all_nodes):
            raise Problem(f"there is no node {number}; the cluster has nodes {', '.join(str(node.number) for node in self.nodes)}")
        return self.all_nodes[number - 1]

    def check_ports(self):
        """Says which port is taken before a node has to die of it."""
        wanted = [(node.host, port, node.name) for node in self.nodes
                  if node.process.pid() is None and not node.netns
                  for port in (node.amqp_port, node.http_port, node.link_port, node.stream_port, node.stomp_port, node.web_amqp_port,
                               node.mqtt_port, node.web_mqtt_port, node.kafka_port)
                  if port]
        if self.with_haproxy and self.haproxy.pid() is None:
            wanted += [("127.0.0.1", port, "HAProxy")
                       for port in (self.base_port, self.base_port + HTTP_OFFSET, self.haproxy_stream_port(), self.stomp_port,
                                    self.web_amqp_port, self.mqtt_port, self.web_mqtt_port, self.kafka_port) if port]
        for host, port, who in wanted:
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((host, port))
                except OSError as error:
                    raise Problem(f"{who} cannot listen on {host}:{port}: {error.strerror}; "
                                  "stop the process that uses the port, or choose another --base-port") from None

    def wait_ready(self, timeout, numbers=None, progress=None, check=None):
        """Waits until the named nodes (all by default) serve. A node whose process ended raises Problem at once. In a site of a
        pair, which may be the standby, they only have to be working members, unless `check` names another health check."""
        check = check or ("member" if "standby.listen" in self.settings else "ready")
        waiting = {number: "" for number in numbers or [node.number for node in self.nodes]}
        limit = time.monotonic() + timeout
        while waiting:
            is_late = time.monotonic() > limit
            for number in list(waiting):
                node = self.node(number)
                if node.process.pid() is None:
                    raise Problem(f"{node.name} has exited; its last output was:\n{node.process.last_output()}")
                if number != next(iter(waiting)) and not is_late:
                    continue    # Polling one node is enough to wait, and only the error needs the reasons of all.
                ready, waiting[number] = node.health(timeout=1.0, check="member" if node.is_witness else check)
                if ready:
                    del waiting[number]
                    if progress:
                        progress(f"{node.name} is ready")
            if waiting and is_late:
                reasons = "; ".join(f"{self.node(number).name}: {why}" for number, why in waiting.items())
                raise Problem(f"nodes not ready after {timeout:.0f} s: {reasons}")
            if waiting:
                time.sleep(0.05)

    def start_haproxy(self):
        """Starts HAProxy unless it runs with the same configuration; True when it did."""
        argv = ["--mode", self.mode, "--listen", f"127.0.0.1:{self.base_port}",
                "--listen-http", f"127.0.0.1:{self.base_port + HTTP_OFFSET}"]
        for node in self.servers:
            argv += ["--node", f"node{node.number}={node.host}:{node.amqp_port}:{node.http_port}"]
        if self.haproxy_stream_port():
            argv += ["--listen-stream", f"127.0.0.1:{self.haproxy_stream_port()}"]
            argv += [word for node in self.servers for word in ("--stream-port", str(node.stream_port))]
        for name, port in (("stomp", self.stomp_port), ("web-amqp", self.web_amqp_port), ("mqtt", self.mqtt_port),
                           ("web-mqtt", self.web_mqtt_port), ("kafka", self.kafka_port)):
            if port:
                argv += [f"--listen-{name}=127.0.0.1:{port}", *(f"--{name}-port={port + node.number}" for node in self.servers)]
        if self.kafka_port:
            argv.append("--kafka-proxy")
        return run_haproxy(self.haproxy, self.dir / "haproxy.cfg", argv)

    def wait_haproxy(self, timeout):
        """Waits until a client gets through to a node; a broker greets after the protocol header."""
        limit = time.monotonic() + timeout
        while True:
            if self.haproxy.pid() is None:
                raise Problem(f"HAProxy has exited; its last output was:\n{self.haproxy.last_output()}")
            try:
                with socket.create_connection(("127.0.0.1", self.base_port), timeout=2) as probe:
                    probe.sendall(b"AMQP\x00\x00\x09\x01")
                    if probe.recv(1):
                        return
            except OSError:
                pass
            if time.monotonic() > limit:
                raise Problem(f"no node responds through HAProxy on port {self.base_port}; see {self.haproxy.output_file}")
            time.sleep(0.05)

    def wait_serving(self, timeout):
        """Waits until the nodes serve; then HAProxy, if the cluster has it, is started and must serve, too."""
        self.wait_ready(timeout)
        if self.with_haproxy:
            self.start_haproxy()
            self.wait_haproxy(timeout)

    def stop(self):
        """Stops what this directory's pid files name, HAProxy first, all nodes at the same time."""
        self.haproxy.stop(5)
        for node in self.nodes:
            if node.process.send(signal.SIGTERM):
                node.process.send(signal.SIGCONT)
        for node in self.nodes:
            node.process.stop(STOP_TIMEOUT)

    def leader(self, queue, vhost="/", timeout=20.0):
        """The Node that leads a queue. A leader that does not run is not believed in: a new one is waited for. That there is
        no such queue is believed when all nodes say so: one that was just started may not know it yet."""
        path = f"/api/queues/{urllib.parse.quote(vhost, safe='')}/{urllib.parse.quote(queue, safe='')}"
        names = {node.name: node for node in self.nodes}
        limit, reason = time.monotonic() + timeout, "no node is running"
        while True:
            told = set()
            for node in self.servers:
                if node.process.state() != "up":
                    continue
                status = 0
                try:
                    status, body = node.get(path, timeout=2.0)
                except OSError as error:
                    reason = str(error)
                    continue
                finally:
                    told.add(status)
                if status == 404:
                    reason = f"there is no queue '{queue}' in vhost '{vhost}'"
                    continue
                if status != 200:
                    reason = f"{node.name} returned HTTP {status} {body[:200]!r}"
                    continue
                leader = names.get(json.loads(body).get("leader"))
                if leader and leader.process.state() == "up":
                    return leader
                reason = f"queue '{queue}' currently has no leader"
            if time.monotonic() > limit or told == {404}:
                raise Problem(reason)
            time.sleep(0.02)

    def addresses(self):
        """Where clients connect: HAProxy when it is part of the cluster, else the nodes."""
        if self.with_haproxy:
            return [("127.0.0.1", self.base_port)]
        return [(node.host, node.amqp_port) for node in self.servers]
