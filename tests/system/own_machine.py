"""A machine as a deployment script sees it: default ports, no WARREN_ variables, and RabbitMQ's commands in PATH.

The test gets its own network namespace, and SYS_PREFIX puts /etc and /var below its temporary folder.
"""

import contextlib
import ctypes
import os
import pathlib
import shutil
import socket
import subprocess
from collections.abc import Iterator
from typing import Any

import kit

BIN = kit.places.ROOT / "ha" / "bin"
CLONE_NEWNET = 0x40000000
CLONE_NEWNS = 0x20000
SMALL_NODE = "shards = 1\ncluster.groups = 1\n"


def listens(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


class Machine:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack, self.root = stack, pathlib.Path(os.environ["TMPDIR"])
        self.etc = self.root / "etc" / "rabbitmq"
        self.etc.mkdir(parents=True)
        self.host = socket.gethostname().partition(".")[0]
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith(("WARREN_", "RABBITMQ_"))}
        self.environment.update(PATH=f"{BIN}:{os.environ['PATH']}", SYS_PREFIX=str(self.root), WARREN_BINARY=str(kit.binary()))

    def run(self, line: str, code: int = 0, **variables: str) -> str:
        """Runs a line of shell and returns both of its outputs."""
        done = subprocess.run(["sh", "-ec", line], env={**self.environment, **variables}, cwd=self.root, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode == code, f"exit code of {line} ({done.stdout[-3000:]})"
        return done.stdout

    def start(self, *command: Any, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a process that is killed at the end of the test."""
        process = self.stack.enter_context(subprocess.Popen(command, env=self.environment, cwd=self.root, **options))
        self.stack.callback(process.kill)
        return process

    def start_node(self, *settings: str, program: Any = None, **options: Any) -> subprocess.Popen[bytes]:
        words = [word for setting in (*SMALL_NODE.splitlines(), *settings) for word in ("--set", setting)]
        return self.start(program or kit.binary(), *words, **options)

    def add_host_names(self, addresses: dict[str, str]) -> None:
        """Gives this test its own /etc/hosts, with these names added."""
        if ctypes.CDLL(None).unshare(CLONE_NEWNS):
            raise kit.Skip("this machine has no mount namespaces")
        hosts = self.root / "hosts"
        hosts.write_text("".join(f"{address} {name}\n" for name, address in addresses.items()) + pathlib.Path("/etc/hosts").read_text())
        self.run(f"mount --make-rprivate /; mount --bind {hosts} /etc/hosts")

    def open_to_all(self) -> pathlib.Path:
        """Lets other users reach the temporary folder, and returns a copy of warrend that they can run."""
        self.root.chmod(0o755)
        return pathlib.Path(shutil.copy(kit.binary(), self.root / "warrend"))


@contextlib.contextmanager
def machine() -> Iterator[Machine]:
    if os.geteuid() != 0 or not shutil.which("ip") or ctypes.CDLL(None).unshare(CLONE_NEWNET):
        raise kit.Skip("a network namespace needs root and iproute2")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with contextlib.ExitStack() as stack:
        yield Machine(stack)
