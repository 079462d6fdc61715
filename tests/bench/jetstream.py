"""NATS JetStream with three replicas, with and without a sync for each write."""

import json
import pathlib
import re
import shutil
import subprocess
import time
import typing
import urllib.request

import brokers
import measures

SYNCS = {"nats": False, "nats-always": True}    # by the name for --systems
SERVER = brokers.ROOT / "build" / "nats" / "nats-server"    # `ha/setup bench` unpacks it here.
OLDEST_VERSION = (2, 10)    # It has added sync_interval.
HTTP_OFFSET = 10000


class JetStream(brokers.Started):
    """Three servers on this machine."""

    def __init__(self, name: str, directory: pathlib.Path, base_port: int, server: pathlib.Path) -> None:
        self.name, self.dir, self.server = name, directory / name, server
        self.ports = [base_port + number for number in range(1, brokers.NODES + 1)]
        self.processes: list[subprocess.Popen[bytes]] = []

    def version(self) -> str:
        """Raises a Problem if the server is missing or too old."""
        text = subprocess.check_output([self.server, "--version"], text=True) if shutil.which(self.server) else ""
        found = re.search(r"(\d+)\.(\d+)\.\d+", text)
        if not found or tuple(map(int, found.groups())) < OLDEST_VERSION:
            raise brokers.Problem(f"{self.server} is missing or older than 2.10; run ha/setup bench, or name another with --nats")
        return f"nats-server {found[0]}"

    def _configuration(self, port: int) -> dict[str, typing.Any]:
        return {"server_name": f"node-{port}", "listen": f"127.0.0.1:{port}", "http": f"127.0.0.1:{port + HTTP_OFFSET}",
                "log_file": str(self.dir / f"{port}.log"),
                "jetstream": {"store_dir": str(self.dir / str(port)), **({"sync_interval": "always"} if SYNCS[self.name] else {})},
                "cluster": {"name": "bench", "listen": f"127.0.0.1:{port + brokers.LINK_OFFSET}",
                            "routes": [f"nats://127.0.0.1:{peer + brokers.LINK_OFFSET}" for peer in self.ports]}}

    def _is_ready(self, port: int) -> bool:
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    f"http://127.0.0.1:{port + HTTP_OFFSET}/healthz", timeout=1):
                return True
        except OSError:
            return False

    def start(self) -> None:
        """Returns when JetStream has a leader."""
        self.version()
        self.dir.mkdir(parents=True)
        for port in self.ports:
            path = self.dir / f"{port}.conf"
            path.write_text(json.dumps(self._configuration(port), indent=1))
            self.processes.append(subprocess.Popen([self.server, "--config", path]))
        limit = time.monotonic() + brokers.START_TIMEOUT
        while not all(map(self._is_ready, self.ports)):
            if time.monotonic() > limit or any(process.poll() is not None for process in self.processes):
                raise brokers.Problem("NATS does not start")
            time.sleep(0.2)

    def stop(self) -> None:
        """Kills the servers, and deletes their data."""
        for process in self.processes:
            process.kill()
            process.wait()
        self.processes.clear()
        shutil.rmtree(self.dir, ignore_errors=True)


def throughput(bench: typing.Any, queues: int, size: int, seconds: float) -> dict[str, float]:
    """Measures the load of measures.throughput()."""
    numbers = (queues, size, measures.window_for(queues, size), 1000 * measures.WARM_UP_S, 1000 * seconds)
    done = subprocess.run([bench.binary.with_name("warren-nats-load"), *(str(round(number)) for number in numbers),
                           *(f"nats://127.0.0.1:{port}" for port in bench.system.ports)], capture_output=True, text=True, check=False)
    if done.returncode:
        raise measures.Failed(f"{bench.system.name}: {done.stderr.strip()}")
    return {f"throughput-{queues}q-{size}": min(map(float, done.stdout.split()))}
