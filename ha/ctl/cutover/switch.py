"""Sends the clients to one broker or the other, through HAProxy's runtime API or the operator's command."""

import csv
import fnmatch
import os
import re
import socket
import subprocess
import sys
import time
import urllib.parse

from ..cli.call import Call
from ..cli.outcome import Failure
from ..migrate.migrate_brokers import Broker, Item, Rabbit
from ..migrate.migrate_findings import CONFLICT, Finding, about
from .journal import Stopped

TARGET_VARIABLE = "WARREN_SWITCH_TO"
API_TIMEOUT_S = 10.0
DEFAULT_PORTS = {"amqp": 5672, "amqps": 5671, "http": 80, "https": 443}
ACCEPT_S = 0.2  # for HAProxy to accept a connection


def settings_of(call: Call) -> Item | None:
    """Returns what the journal keeps of the options. It lacks the command, because others can write to it."""
    if not call.option("haproxy") and not call.option("switch-command"):
        return None
    return {"haproxy": call.option("haproxy", []), "has_command": bool(call.option("switch-command")),
            "servers": {title: call.option(f"{title.lower()}-servers", []) for title in ("RabbitMQ", "Warren")}}


class Haproxy:
    """The runtime API at `address`, which is a socket's path or HOST:PORT. Its failures name the address."""

    def __init__(self, address: str) -> None:
        self.address = address

    def ask(self, request: str) -> str:
        host, _, port = self.address.rpartition(":")
        try:
            if "/" not in self.address and port.isdigit():
                connection = socket.create_connection((host.strip("[]"), int(port)), API_TIMEOUT_S)
            else:
                connection = socket.socket(socket.AF_UNIX)
            with connection:
                if connection.family == socket.AF_UNIX:
                    connection.settimeout(API_TIMEOUT_S)
                    connection.connect(self.address)
                connection.sendall(f"{request}\n".encode())
                return b"".join(iter(lambda: connection.recv(1 << 16), b"")).decode(errors="replace").strip()
        except OSError as error:
            raise Failure(f"cannot use HAProxy's runtime API at {self.address}: {error}") from None

    def run(self, request: str) -> None:
        if reply := self.ask(request):
            raise Stopped(f"HAProxy at {self.address} refuses '{request}': {reply}")

    def servers(self, patterns: list[str]) -> list[str]:
        """Returns the matching servers as BACKEND/SERVER."""
        rows = csv.reader(self.ask("show stat -1 4 -1").splitlines()[1:])
        return [name for name in ("/".join(row[:2]) for row in rows) if any(fnmatch.fnmatchcase(name, one) for one in patterns)]

    def idle_servers(self, patterns: list[str]) -> dict[str, str]:
        """Returns the state of those that an operator has taken out of service."""
        rows = csv.DictReader(self.ask("show stat -1 4 -1").removeprefix("# ").splitlines())
        states = {f"{row['pxname']}/{row['svname']}": row["status"].lower() for row in rows}
        return {name: states[name] for name in self.servers(patterns) if states.get(name) in ("maint", "drain")}

    def carries(self, url: str) -> bool:
        """Returns True if a connection from this machine to `url` passes through this HAProxy."""
        parts = urllib.parse.urlsplit(url)
        port = parts.port or DEFAULT_PORTS[parts.scheme]
        try:
            with socket.create_connection((parts.hostname, port), API_TIMEOUT_S) as probe:
                time.sleep(ACCEPT_S)
                host, own_port = probe.getsockname()[:2]    # A socket for both protocols shows an IPv4 address as a mapped one.
                return bool(re.search(rf" src=\[?(::ffff:)?{re.escape(host)}\]?:{own_port} ", self.ask("show sess")))
        except OSError:
            return False


class Switch:
    """`settings` are from settings_of()."""

    def __init__(self, call: Call, settings: Item | None) -> None:
        settings = settings or {"haproxy": [], "servers": {}}
        self.proxies, self.patterns = list(map(Haproxy, settings["haproxy"])), settings["servers"]
        self.command = call.option("switch-command")

    def conflicts(self, rabbit: Rabbit) -> list[Finding]:
        """Finds what would make the switch fail in the pause."""
        found = []
        for proxy in self.proxies:
            where = f"HAProxy at {proxy.address}"
            old, new = (set(proxy.servers(self.patterns[title])) for title in ("RabbitMQ", "Warren"))
            found += [
                *about(CONFLICT, "these runtime APIs lack the level admin; add it to their stats socket",
                       [] if proxy.ask("show cli level") == "admin" else [proxy.address]),
                *about(CONFLICT, f"{where} has no server that matches; give BACKEND/SERVER, which can have a *",
                       (one for patterns in self.patterns.values() for one in patterns if not proxy.servers([one]))),
                *about(CONFLICT, "these servers match both --rabbitmq-servers and --warren-servers", old & new),
                *about(CONFLICT, f"the switch would cut off the cut-over itself, because these addresses lead through {where}; give a "
                                 "node's own management URL and --amqp-url",
                       (url.partition("?")[0] for url in (rabbit.api.url, *rabbit.addresses) if proxy.carries(url)))]
        return found

    def close(self, broker: Broker) -> None:
        """Makes HAProxy end the broker's connections, and send it no new ones."""
        for proxy in self.proxies:
            servers = proxy.servers(self.patterns[broker.title])
            for request in ("set server {} state maint", "shutdown sessions server {}"):
                for server in servers:
                    proxy.run(request.format(server))

    def idle_servers(self, broker: Broker) -> Item:
        return {proxy.address: proxy.idle_servers(self.patterns[broker.title]) for proxy in self.proxies}

    def enable(self, broker: Broker, idle: Item) -> None:
        """Lets HAProxy send connections to the broker. The `idle` servers, from idle_servers(), get their former state."""
        for proxy in self.proxies:
            for server in proxy.servers(self.patterns[broker.title]):
                proxy.run(f"set server {server} state {idle.get(proxy.address, {}).get(server, 'ready')}")

    def lead_to(self, broker: Broker, timeout: float) -> None:
        """Also runs the operator's command, whose output must not mix with the report."""
        self.enable(broker, {})
        if not self.command:
            return
        try:
            code = subprocess.run(self.command, shell=True, stdin=subprocess.DEVNULL, stdout=sys.stderr, timeout=timeout, check=False,
                                  env={**os.environ, TARGET_VARIABLE: broker.title.lower()}).returncode
        except subprocess.TimeoutExpired:
            raise Stopped(f"the --switch-command has not ended within {timeout:g} s") from None
        if code:
            raise Stopped(f"the --switch-command has exited with {code}")
