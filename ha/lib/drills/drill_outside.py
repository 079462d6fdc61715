"""Faults that need no process of this machine: a command of the user's for each node, and HAProxy that takes a node out. Each breaks,
sees the fault take effect, undoes it, and waits until the cluster is healthy."""

from __future__ import annotations

import random
import re
import shlex
import socket
import subprocess
import time
import typing

import drill_effects
from cluster_node import Problem
from drill_elsewhere import Elsewhere, seen_from_outside
from drill_plan import OUTSIDE, Step

COMMAND_TIMEOUT = 120.0
READY_TIMEOUT = 180.0       # a server may have to boot
ANSWER_TIMEOUT = 10.0
DEFAULT_HOLD = 3.0
# What stands before a password in a command: the user of a URL or of curl's -u, an option, or a variable.
PASSWORD = re.compile(r"""(?i)(://[^\s:/@]*:)\S+(?=@)|((?:--password[= ]|sshpass -p ?|\w*(?:pass|password|token|secret)="""
                      r"""|(?<!\S)(?:-u|--user)[= ]?['"]?[^\s:]+:))"""
                      r"""(?:'[^']*'|"[^"]*"|\S+)""")
Record = dict[str, typing.Any]


class CannotBreak(Exception):
    """The fault could not be caused, or not be mended: that says nothing of the cluster's promises."""


def without_passwords(command: str) -> str:
    """Reports are kept and shared."""
    return PASSWORD.sub(lambda found: f"{found[1] or found[2]}***", command)


def filled_in(command: str, node: typing.Any, queue: str) -> str:
    """Names of the cluster stand in the command as one word each, whatever is in them."""
    words = {"host": node.host, "node": node.name, "name": node.name.rpartition("@")[2], "queue": queue}
    return re.sub(r"\{(host|node|name|queue)\}", lambda found: shlex.quote(words[found[1]]), command)


def run_shell(command: str) -> subprocess.CompletedProcess[str]:
    """Raises Problem if the command does not end."""
    try:
        return subprocess.run(command, shell=True, capture_output=True, text=True, timeout=COMMAND_TIMEOUT, check=False)
    except subprocess.TimeoutExpired:
        raise Problem(f"the command timed out after {COMMAND_TIMEOUT:.0f} s: {without_passwords(command)}") from None


class OutsideFaults:
    """`cluster` is any with nodes, leader() and wait_ready()."""

    def __init__(self, cluster: typing.Any, traffic: typing.Any, haproxy: str, say: typing.Callable[[str], None]) -> None:
        self.cluster, self.traffic, self.haproxy, self.say = cluster, traffic, haproxy, say
        self.turn = 0
        self.emptied: set[str] = set()      # nodes from which HAProxy has already moved the drill's clients

    def validate(self, steps: list[Step]) -> None:
        """Raises Problem if any step names a node, or needs a server of HAProxy, that does not exist."""
        for step in (step for step in steps if step.fault in OUTSIDE):
            if step.target == "leader" and isinstance(self.cluster, Elsewhere) and not self.cluster.apis:
                raise Problem("the target 'leader' requires the management API; specify --url or choose another --target")
            nodes = self.cluster.servers if step.target in ("leader", "random", "each") else [self.choose(step, "")]
            for node in nodes if step.fault == "haproxy" else []:
                self.servers_of(node)

    def inject(self, step: Step, queue: str, record: Record) -> None:
        """Adds the node, the commands and their effects to `record`. Refuses to break a cluster of which a node is missing
        already: that could cost its majority."""
        try:
            self.cluster.wait_ready(0)
            node = self.choose(step, queue)
            record["node"] = node.name
            if step.fault == "haproxy":
                self.take_out(node, step.hold_or(DEFAULT_HOLD), record)
            else:
                self.run_command(step, node, queue, record)
            self.cluster.wait_ready(READY_TIMEOUT)
        except Problem as problem:
            raise CannotBreak(str(problem)) from None
        if not record["effects"]:
            expected = ("none of the drill's clients was connected to it through HAProxy" if step.fault == "haproxy" else
                        "the check command failed" if step.check else
                        "no node stopped serving, no leader changed and no connection was lost. If the drill cannot detect this kind "
                        "of fault, add a --check-command")
            raise CannotBreak(f"the fault had no effect on {node.name} ({record['command']}): {expected}")

    def choose(self, step: Step, queue: str) -> typing.Any:
        """The node that is meant: who leads the first queue, any, each in turn, or a name."""
        target, nodes = step.target, self.cluster.servers if step.fault == "haproxy" else self.cluster.nodes
        if target == "leader":
            return self.cluster.leader(queue)
        if target == "random":
            return random.choice(nodes)
        if target == "each":
            self.turn += 1
            return nodes[(self.turn - 1) % len(nodes)]
        for node in nodes:
            if target in (node.name, node.host, node.name.rpartition("@")[2]):
                return node
        raise Problem(f"there is no node {target}; the cluster's nodes are {', '.join(node.name for node in nodes)}")

    def run_command(self, step: Step, node: typing.Any, queue: str, record: Record) -> None:
        """The heal command runs whatever happens in between. What it causes itself is no effect of the fault."""
        command, heal, check = (filled_in(text, node, queue) for text in (step.command, step.heal, step.check))
        record.update({key: without_passwords(text) for key, text in (("command", command), ("heal", heal)) if text})
        if check and run_shell(check).returncode == 0:
            raise Problem(f"the check command must fail before the fault, but it succeeded: {without_passwords(check)}")
        checks = [] if check else drill_effects.checks_for(seen_from_outside(self.cluster), self.traffic, node.name, queue)
        try:
            with drill_effects.Watch(checks) as watch:
                self.shell(command)
                time.sleep(step.hold_or(DEFAULT_HOLD))
                record["effects"] = ["the check command succeeded"] * (run_shell(check).returncode == 0) if check else watch.wait()
        finally:
            if heal:
                self.shell(heal)

    def shell(self, command: str) -> None:
        """Raises Problem unless the command exits with 0."""
        self.say(f"$ {without_passwords(command)}")
        done = run_shell(command)
        if done.returncode:
            raise Problem(f"command exited with {done.returncode}: {without_passwords(command)}\n{(done.stderr or done.stdout).strip()}")

    # HAProxy

    def take_out(self, node: typing.Any, hold: float, record: Record) -> None:
        """Maintenance for this node's servers, and their sessions cut: its clients have to go elsewhere."""
        servers = self.servers_of(node)
        commands = [text for server in servers for text in (f"set server {server} state maint", f"shutdown sessions server {server}")]
        record["command"] = "; ".join(commands)
        self.say(f"putting {', '.join(servers)} into maintenance in HAProxy for {hold:g} s")
        try:
            with drill_effects.Watch([drill_effects.lost_connections(self.traffic)]) as watch:
                for command in commands:
                    self.tell_haproxy(command)
                time.sleep(hold)
                # Clients do not move back by themselves, so a later round may find none on the same node.
                record["effects"] = watch.wait(node.name not in self.emptied)
                if node.name in self.emptied and not record["effects"]:
                    record["effects"] = ["maintenance only: an earlier round had moved the drill's clients away"]
                self.emptied.add(node.name)
        finally:
            for server in servers:
                self.tell_haproxy(f"set server {server} state ready")

    def servers_of(self, node: typing.Any) -> list[str]:
        """backend/server of each that has the node's name."""
        lines = self.tell_haproxy("show stat").lstrip("# ").splitlines()
        rows = [line.split(",") for line in lines if line.count(",") > 1]
        name = node.name.rpartition("@")[2]
        found = [f"{row[0]}/{row[1]}" for row in rows if row[1] == name]
        if not found:
            known = sorted({row[1] for row in rows[1:] if row[1] not in ("FRONTEND", "BACKEND")})
            raise Problem(f"HAProxy has no server named {name}; its servers are {', '.join(known)}")
        return found

    def tell_haproxy(self, command: str) -> str:
        """One command over its stats socket: a path, or host:port."""
        if not self.haproxy:
            raise Problem("the fault 'haproxy' requires --haproxy with the path or host:port of HAProxy's stats socket")
        host, _, port = self.haproxy.rpartition(":")
        try:
            with socket.socket(socket.AF_INET if host else socket.AF_UNIX) as link:
                link.settimeout(ANSWER_TIMEOUT)
                link.connect((host, int(port)) if host else self.haproxy)
                link.sendall(command.encode() + b"\n")
                answer = b"".join(iter(lambda: link.recv(65536), b"")).decode(errors="replace").strip()
        except (OSError, ValueError) as error:
            raise Problem(f"cannot use HAProxy's stats socket {self.haproxy}: {error}") from None
        if answer and not command.startswith("show"):
            raise Problem(f"HAProxy rejected the command '{command}': {answer}")
        return answer
