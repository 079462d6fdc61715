"""A primary and its standby cluster on this machine, behind one HAProxy.

    DIR/pair.json          what was asked for: HAProxy, and the round-trip time between the sites
    DIR/standby-secret     what the sites prove to each other
    DIR/haproxy.*, wan.*   the files of HAProxy and of the emulated WAN link
    DIR/site-1/, site-2/   a cluster each, as cluster.py describes it

Site 1 begins as the primary. It has base port P, which HAProxy uses too, and site 2 has P+100. The sites are paired and operated
with warrenctl, as an operator would do it.
"""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any, TypeVar

import amqp
from cluster import Cluster, run_haproxy
from cluster_layout import Layout
from cluster_node import HTTP_OFFSET, LINK_OFFSET, STANDBY_OFFSET, STREAM_OFFSET, Node, Problem
from ports import free_base_port, is_free
from processes import Process
from program import ROOT
from two_sites import PORT_STEP, SITES, other, site_dir

WAN_OFFSET = STANDBY_OFFSET - LINK_OFFSET    # The WAN link to node I of a site listens on its base port + WAN_OFFSET + I.
TIMEOUT = 60.0
Sizes = tuple[int | Layout, int | Layout]   # The node count or the layout of each site.
Status = dict[str, Any]
Answer = TypeVar("Answer")


def is_pair(directory: str | pathlib.Path) -> bool:
    return (pathlib.Path(directory) / "pair.json").exists()


def wait_for(what: str, question: Callable[[], Answer | None], timeout: float = TIMEOUT) -> Answer:
    """Asks until the answer is true, and returns it. Raises Problem after `timeout` seconds."""
    limit = time.monotonic() + timeout
    while not (answer := question()):
        if time.monotonic() > limit:
            raise Problem(f"timed out after {timeout:.0f} s while waiting until {what}")
        time.sleep(0.02)
    return answer


class Pair:
    """The two sites in a directory."""

    def __init__(self, directory: str | pathlib.Path) -> None:
        self.dir = pathlib.Path(directory).resolve()
        state = json.loads((self.dir / "pair.json").read_text())
        self.with_haproxy: bool = state["haproxy"]
        self.wan_ms: float = state["wan_ms"]
        self.sites = {site: Cluster(site_dir(self.dir, site)) for site in SITES}
        self.base_port: int = self.sites[1].base_port
        self.haproxy = Process("haproxy", self.dir / "haproxy.pid", self.dir / "haproxy.log")
        self.wan = Process("WAN link", self.dir / "wan.pid", self.dir / "wan.log")

    @classmethod
    def create(cls, directory: str | pathlib.Path, nodes: Sizes, base_port: int, binary: str | pathlib.Path | None,
               settings: Mapping[str, str], wan_ms: float = 0, haproxy: bool = True, mode: str = "balance") -> "Pair":
        """Describes a pair, or checks that the one there has these sizes and ports. With `wan_ms` 0, the sites connect directly."""
        for site, count in zip(SITES, nodes):
            own = {"standby.listen": "{host}:{standby_port}", **settings}
            if haproxy:
                own = {"stream.advertised_host": "127.0.0.1", "stream.advertised_port": str(base_port + STREAM_OFFSET), **own}
            Cluster.create(site_dir(directory, site), nodes=count, base_port=base_port + (site - 1) * PORT_STEP, haproxy=False,
                           mode=mode, binary=binary, settings=own)
        (pathlib.Path(directory) / "pair.json").write_text(json.dumps({"haproxy": haproxy, "wan_ms": wan_ms}, indent=1) + "\n")
        return cls(directory)

    def nodes(self) -> list[Node]:
        return [node for cluster in self.sites.values() for node in cluster.nodes]

    def address(self) -> tuple[str, int]:
        """Returns the address for AMQP clients. Without HAProxy, it is only valid until the roles change."""
        if self.with_haproxy:
            return "127.0.0.1", self.base_port
        node = self.sites[self.wait_primary()].helper(0)
        return node.host, node.amqp_port

    # --- roles ---

    def status(self, site: int) -> Status:
        """Returns GET /api/standby of the first node that answers, or {"role": "down"}."""
        for node in self.sites[site].servers:
            if node.process.state() == "up":
                with contextlib.suppress(OSError, Problem):
                    return dict(node.get_json("/api/standby", timeout=2.0))
        return {"role": "down"}

    def primary(self) -> int | None:
        """Returns the site that serves clients. If both do, it is the one that was promoted last."""
        serving = {found["timeline"]: site for site in reversed(SITES) if (found := self.status(site)).get("serving")}
        return serving[max(serving)] if serving else None

    def wait_primary(self) -> int:
        return wait_for("one site serves clients", self.primary)

    def wait_role(self, site: int, role: str) -> None:
        wait_for(f"site {site} has the role {role}", lambda: bool(self.status(site)["role"] == role))

    def wait_following(self, site: int, rpo_ms: float = 2000) -> None:
        """Waits until both sites know that `site` is the standby, and that it is at most `rpo_ms` behind."""
        def is_close(found: Status) -> bool:
            return found.get("rpo_ms") is not None and found["rpo_ms"] <= rpo_ms and not found["copying"]
        self.wait_role(site, "standby")
        wait_for(f"site {site} has caught up with the primary", lambda: all(is_close(self.status(one)) for one in SITES))

    def ctl(self, site: int, *words: str) -> str:
        """Runs warrenctl on a site and returns its output. Raises Problem if it fails."""
        done = subprocess.run([str(ROOT / "ha/warrenctl"), "--dir", str(self.sites[site].dir), *words],
                              env={**os.environ, "WARREN_BINARY": self.sites[site].binary},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Problem(f"warrenctl {' '.join(words[:2])} failed on site {site}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    # --- the connection between the sites ---

    def routes(self, site: int) -> dict[int, int]:
        """Maps the port at which the other site reaches each node of `site` to the port on which that node listens."""
        base = self.sites[site].base_port
        return {base + (WAN_OFFSET if self.wan_ms else STANDBY_OFFSET) + node.number: node.standby_port
                for node in self.sites[site].servers}

    def start_wan(self) -> None:
        """Makes the emulated WAN link match the sites and the round-trip time."""
        routes = {port: target for site in SITES for port, target in self.routes(site).items()}
        words = [f"{self.wan_ms:g}", *(f"{port}:{target}" for port, target in routes.items())]
        started_with = self.dir / "wan.arguments"
        if self.wan.state() == "up" and started_with.read_text().split() == words:
            return
        self.wan.stop(5)
        if not self.wan_ms:
            return
        for port in routes:
            if not is_free(port):
                raise Problem(f"the WAN link cannot listen on port {port}; stop the process that uses it, or choose another --base-port")
        started_with.write_text(" ".join(words) + "\n")
        self.wan.start([sys.executable, str(ROOT / "ha/lib/wan.py"), *words])
        wait_for(f"the WAN link listens; see {self.wan.output_file}", lambda: not is_free(list(routes)[-1]))

    def _connect(self, site: int, action: str, *words: str) -> None:
        peers = ",".join(f"127.0.0.1:{port}" for port in self.routes(other(site)))
        self.ctl(site, "standby", action, "--peer", peers, *words)

    def update_addresses(self) -> None:
        """Tells each paired site that is running where the nodes of the other site are, if that has changed."""
        for site in SITES:
            found = self.status(site)
            known = {int(port) for port in re.findall(r":(\d+)", str(found.get("peers")))}
            if found["role"] in ("primary", "standby") and known != set(self.routes(other(site))):
                self._connect(site, "enable")

    def connect(self) -> bool:
        """Makes site 2 the standby of site 1, unless that has been done before. Returns whether it did."""
        self.update_addresses()
        done = self.dir / "paired"
        if done.exists():
            return False
        for site, action in zip(SITES, ("enable", "follow")):
            self._connect(site, action, "--secret-file", str(self.dir / "standby-secret"))
        self.wait_following(2)
        done.touch()
        return True

    # --- processes ---

    def start_nodes(self, sites: tuple[int, ...] = SITES) -> list[str]:
        """Starts the nodes that are not running, and waits until all have joined their cluster. Returns what it started."""
        started = []
        for site in sites:
            self.sites[site].serve_streams()
            self.sites[site].check_ports()
            started += [f"{node.name} of site {site}" for node in self.sites[site].nodes if node.start()]
            for node in self.sites[site].nodes:
                node.process.send(signal.SIGCONT)
        for site in sites:
            self.sites[site].wait_ready(TIMEOUT)
            if self.sites[site].witness or self.sites[site].zones:
                self.sites[site].wait_redundant(TIMEOUT)
        return started

    def start_haproxy(self) -> bool:
        """Starts HAProxy unless it is running with the same configuration. Returns whether it did."""
        if not self.with_haproxy:
            self.haproxy.stop(5)
            return False
        words = ["--mode", self.sites[1].mode, "--listen", f"127.0.0.1:{self.base_port}",
                 "--listen-http", f"127.0.0.1:{self.base_port + HTTP_OFFSET}"]
        for site, option in zip(SITES, ("--node", "--standby-node")):
            for node in self.sites[site].servers:
                words += [option, f"site{site}-node{node.number}={node.host}:{node.amqp_port}:{node.http_port}"]
        ports = [node.stream_port for node in self.nodes() if not node.is_witness]
        if all(ports) and self.sites[1].streams and self.base_port + STREAM_OFFSET not in ports:
            words += ["--listen-stream", f"127.0.0.1:{self.base_port + STREAM_OFFSET}"]
            words += [word for port in ports for word in ("--stream-port", str(port))]
        return bool(run_haproxy(self.haproxy, self.dir / "haproxy.cfg", words))

    def wait_serving(self) -> None:
        """Waits until a client that connects to address() can log in."""
        def logs_in() -> bool:
            if self.with_haproxy and self.haproxy.pid() is None:
                raise Problem(f"HAProxy has exited; its last output was:\n{self.haproxy.last_output()}")
            with contextlib.suppress(*amqp.LOSSES), amqp.connected(*self.address()):
                return True
            return False
        self.sites[self.wait_primary()].wait_ready(TIMEOUT, check="ready")
        # A new HAProxy takes the nodes of both sites in turn until it has checked them.
        wait_for("clients can log in", lambda: all(logs_in() for _ in self.nodes()))

    def stop(self) -> None:
        self.haproxy.stop(5)
        for cluster in self.sites.values():
            cluster.stop()
        self.wan.stop(5)


def free_pair_port() -> int:
    """Returns a base port for which all ports of a pair are free."""
    return int(free_base_port((0, WAN_OFFSET, PORT_STEP, PORT_STEP + WAN_OFFSET, PORT_STEP + STREAM_OFFSET)))


@contextlib.contextmanager
def temporary_pair(nodes: Sizes, binary: str | pathlib.Path, settings: Mapping[str, str], wan_ms: float,
                   second_dir: pathlib.Path | None = None) -> Iterator[Pair]:
    """A pair on free ports that serves clients through HAProxy. It is removed at the end. If the caller provides and removes
    `second_dir`, the files of site 2 are kept there."""
    directory = pathlib.Path(tempfile.mkdtemp(prefix="warren-pair-"))
    if second_dir:
        site_dir(directory, 2).symlink_to(second_dir)
    pair = Pair.create(directory, nodes, free_pair_port(), binary, settings, wan_ms)
    try:
        pair.start_nodes()
        pair.start_wan()
        pair.connect()
        pair.start_haproxy()
        pair.wait_serving()
        yield pair
    finally:
        pair.stop()
        shutil.rmtree(directory, ignore_errors=True)
