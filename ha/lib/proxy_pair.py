"""Two HAProxy instances with keepalived and a floating address, in front of a cluster whose nodes run in network namespaces.

    with ProxyPair(cluster, namespaces) as pair:    # Clients connect to pair.address.
        holder = pair.wait_for_holder()
        holder.kill()                               # or hang(), or vanish()
        pair.wait_for_holder(other_than=holder)
        holder.start()

Each proxy has a network namespace on a switch in the hub of namespaces.py. The hub is the clients' router, so they reach the
new holder only when keepalived has updated the hub's ARP cache. This needs root.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

from cluster import Cluster
from cluster_node import HTTP_OFFSET, Problem
from namespaces import Namespaces, ip
from processes import Process, descendants
from program import ROOT

INTERFACE = "lan"
SWITCH_SUBNET = 224     # The last byte of a /27 that namespaces.py leaves unused.
STOP_TIMEOUT_S = 5.0


def missing() -> list[str]:
    """Returns what this machine lacks to run a pair of proxies."""
    return ["root"] * (os.geteuid() != 0) + [name for name in ("ip", "haproxy", "keepalived", "socat") if not shutil.which(name)]


class Switch:
    """An Ethernet segment in the hub of open Namespaces. It is deleted with the hub."""

    def __init__(self, network: Namespaces) -> None:
        self.hub, self.base = network.hub, network.base
        self.router, self.floating_address = f"{self.base}{SWITCH_SUBNET + 1}", f"{self.base}{SWITCH_SUBNET + 30}"
        ip("-n", self.hub, "link", "add", "switch", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        ip("-n", self.hub, "addr", "add", f"{self.router}/27", "dev", "switch")

    def attach(self, port: int, netns: str) -> str:
        """Connects a namespace to a port from 1 to 28, routes its traffic that way, and returns its address."""
        address = f"{self.base}{SWITCH_SUBNET + 1 + port}"
        ip("-n", self.hub, "link", "add", f"port{port}", "up", "type", "veth", "peer", "name", INTERFACE, "netns", netns)
        self.set_forwarding(port, True)
        ip("-n", netns, "addr", "add", f"{address}/27", "dev", INTERFACE)
        ip("-n", netns, "link", "set", INTERFACE, "up")
        ip("-n", netns, "route", "replace", "default", "via", self.router)
        return address

    def set_forwarding(self, port: int, enabled: bool) -> None:
        """A port that does not forward drops all frames, although its link stays up."""
        ip("-n", self.hub, "link", "set", f"port{port}", *(["master", "switch"] if enabled else ["nomaster"]))

    def remove_floating_address(self, netns: str) -> None:
        """A namespace keeps its addresses when its processes are killed, unlike a machine that loses power."""
        ip("-n", netns, "addr", "flush", "to", self.floating_address)

    def is_holder(self, netns: str) -> bool:
        """Returns whether the namespace has the floating address."""
        return bool(output_of("ip", "-n", netns, "-o", "addr", "show", "to", self.floating_address))


class Proxy:
    """One machine with HAProxy and keepalived."""

    def __init__(self, number: int, directory: pathlib.Path, netns: str, switch: Switch) -> None:
        self.number, self.name, self.dir, self.netns, self.switch = number, f"proxy {number}", directory, netns, switch
        self.host = switch.attach(number, netns)
        self.haproxy = Process("haproxy", directory / "haproxy.pid", directory / "haproxy.log")
        self.keepalived = Process("keepalived", directory / "keepalived.pid", directory / "keepalived.log")
        directory.mkdir(exist_ok=True)

    def start(self) -> None:
        """Starts the proxy, or ends any of the faults below."""
        self.switch.set_forwarding(self.number, True)
        if not self.haproxy.send(signal.SIGCONT):
            self.haproxy.start(["haproxy", "-db", "-f", str(self.dir / "haproxy.cfg")], self.netns)
        if self.keepalived.pid() is None:
            for name in ("parent.pid", "vrrp.pid", "keepalived.log"):
                (self.dir / name).unlink(missing_ok=True)
            self.keepalived.start(["keepalived", "--dont-fork", "--vrrp", "--log-console", "--no-syslog",
                                   f"--use-file={self.dir}/keepalived.conf", f"--pid={self.dir}/parent.pid",
                                   f"--vrrp_pid={self.dir}/vrrp.pid"], self.netns)

    def kill(self) -> None:
        """Kills HAProxy."""
        self.haproxy.send(signal.SIGKILL)
        self.haproxy.wait_gone(STOP_TIMEOUT_S)

    def hang(self) -> None:
        """Freezes HAProxy. The kernel still accepts connections for it."""
        self.haproxy.send(signal.SIGSTOP)

    def isolate(self) -> None:
        """Drops all traffic of the machine, which keeps running."""
        self.switch.set_forwarding(self.number, False)

    def vanish(self) -> None:
        """Acts like a power failure: neither the clients nor the other proxy are notified."""
        self.isolate()
        self.kill()
        parent = self.keepalived.pid()
        for pid in [parent, *descendants(parent)] if parent else []:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.keepalived.wait_gone(STOP_TIMEOUT_S)
        self.switch.remove_floating_address(self.netns)

    def stop(self) -> None:
        """Stops both processes gracefully, which hands the address over."""
        self.keepalived.stop(STOP_TIMEOUT_S)
        self.haproxy.stop(STOP_TIMEOUT_S)

    def holds_address(self) -> bool:
        return self.switch.is_holder(self.netns)

    def states(self) -> list[str]:
        """Returns the VRRP states (FAULT, BACKUP, MASTER) that keepalived has entered since its start."""
        lines = self.keepalived.output_file.read_text(errors="replace").upper().splitlines()
        return [line.partition(" ENTERING ")[2].split()[0] for line in lines if " ENTERING " in line]


class ProxyPair:
    """A context manager that runs both proxies. `options` are further arguments for ha/haproxy/generate."""

    def __init__(self, cluster: Cluster, network: Namespaces, *options: str) -> None:
        self.cluster, self.network, self.options = cluster, network, options
        self.proxies: list[Proxy] = []

    def __enter__(self) -> "ProxyPair":
        if missing():
            raise Problem(f"a pair of proxies requires {', '.join(missing())}; run ha/setup test, and then try again as root")
        with contextlib.ExitStack() as cleanup:
            sockets = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="warren-", dir="/tmp"))   # Their paths must be short.
            switch = Switch(self.network)
            self.address = (switch.floating_address, self.cluster.base_port)
            for number in (1, 2):
                netns = f"{self.network.prefix}-proxy{number}"
                ip("netns", "add", netns)
                cleanup.callback(ip, "netns", "del", netns)
                self.proxies.append(Proxy(number, self.cluster.dir / f"proxy-{number}", netns, switch))
            for proxy in self.proxies:
                self._configure(proxy, f"{sockets}/{proxy.number}")
                cleanup.callback(proxy.stop)
                proxy.start()
            self.wait_until_redundant()
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._cleanup.close()

    def wait_for_holder(self, other_than: Proxy | None = None, timeout: float = 30.0) -> Proxy:
        """Returns the proxy that has the floating address, once it is the only one. Raises Problem after the timeout."""
        limit = time.monotonic() + timeout
        while len(holders := [proxy for proxy in self.proxies if proxy.holds_address()]) != 1 or other_than in holders:
            self._pause(limit, f"the floating address is on {' and '.join(proxy.name for proxy in holders) or 'no proxy'}")
        return holders[0]

    def wait_until_redundant(self, timeout: float = 30.0) -> None:
        """Waits until one proxy has the address and the other could take it over. Raises Problem after the timeout."""
        limit = time.monotonic() + timeout
        while sorted(proxy.states()[-1:] for proxy in self.proxies) != [["BACKUP"], ["MASTER"]]:
            self._pause(limit, "the proxies have not become master and backup")

    def _pause(self, limit: float, problem: str) -> None:
        if time.monotonic() > limit:
            raise Problem(problem + "".join(f"\n{proxy.name}:\n{proxy.haproxy.last_output()}\n{proxy.keepalived.last_output()}"
                                            for proxy in self.proxies))
        time.sleep(0.05)

    def _configure(self, proxy: Proxy, socket: str) -> None:
        host, port = self.address
        nodes = [f"--node=node{node.number}={node.host}:{node.amqp_port}:{node.http_port}"
                 for node in self.cluster.nodes if not node.is_witness]
        (proxy.dir / "haproxy.cfg").write_text(output_of(
            f"{ROOT}/ha/haproxy/generate", f"--mode={self.cluster.mode}", f"--listen=*:{port}", f"--listen-http=*:{port + HTTP_OFFSET}",
            f"--stats-socket={socket}", *nodes, *self.options))
        (proxy.dir / "keepalived.conf").write_text(output_of(
            f"{ROOT}/ha/haproxy/keepalived", f"--floating-address={host}", f"--address={proxy.host}", f"--interface={INTERFACE}",
            f"--stats-socket={socket}", *(f"--proxy={each.host}" for each in self.proxies)))


def output_of(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
