"""A broker that somebody else runs takes part as a yardstick. All that is known of it are its addresses: it is neither started
nor stopped, and nobody sees its processes, so processor time and memory stay empty."""

import contextlib
import pathlib
import re
import sys
import typing
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent.parent / "ha" / "lib"))
import amqp  # noqa: E402
from cluster_node import Problem  # noqa: E402

PORT = 5672
PATIENCE_S = 5.0
QUEUES_MAX = 20     # of a measure


class Beside:
    """One broker, by the address of each of its nodes."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.addresses: list[str] = []
        self.patterns: set[str] = set()         # of queues that were declared there
        self.product = name

    def look(self) -> None:
        """Raises Problem when one of the addresses cannot be used."""
        for address in self.addresses:
            with connection(self.name, address) as client:
                told = client.server_properties
                self.product = " ".join(str(told.get(key, "")) for key in ("product", "version")).strip() or self.name

    def __enter__(self) -> "Beside":
        self.look()
        return self

    def __exit__(self, *_: object) -> None:
        """What a run that failed has left there goes, too."""
        with contextlib.suppress(Problem, *amqp.LOSSES), connection(self.name, self.addresses[0]) as client:
            client.open_channel(1)
            for pattern in self.patterns:
                for number in range(1, QUEUES_MAX + 1):
                    client.call(1, "queue.delete", queue=pattern.replace("%d", str(number)))
        self.patterns.clear()

    def uris(self) -> list[str]:
        """For the load tool."""
        return self.addresses

    def pids(self) -> list[int]:
        """Nobody here knows them."""
        return []

    def version(self) -> str:
        """In its own words."""
        return self.product


@contextlib.contextmanager
def connection(name: str, address: str) -> typing.Iterator[typing.Any]:
    """Raises Problem with the whole story in one line, without the password."""
    parts = urllib.parse.urlsplit(address)
    host, port, user = parts.hostname, parts.port or PORT, urllib.parse.unquote(parts.username or "guest")
    vhost = urllib.parse.unquote(parts.path[1:]) or "/"
    try:
        client = amqp.Connection(host, port, user, urllib.parse.unquote(parts.password or "guest"), vhost, timeout=PATIENCE_S)
    except amqp.Closed as closed:
        raise Problem(f"{name}: {host}:{port} does not let user '{user}' into vhost '{vhost}': {closed}") from None
    except amqp.TimedOut:
        raise Problem(f"{name}: {host}:{port} does not answer as an AMQP 0-9-1 broker") from None
    except OSError as error:
        raise Problem(f"{name}: {host}:{port} cannot be reached: {error.strerror or error}") from None
    try:
        yield client
    finally:
        client.close()


def parse(text: str) -> tuple[str, str]:
    """NAME=URI. Raises Problem; what was given may have a password in it, so it is not repeated."""
    name, _, address = text.partition("=")
    if not re.fullmatch(r"[\w.-]+", name) or not address:
        raise Problem("--beside wants NAME=URI, as in lavinmq=amqp://guest:guest@127.0.0.1:5672")
    try:
        parts = urllib.parse.urlsplit(address)
        good = parts.scheme == "amqp" and parts.hostname and parts.port != 0 and not parts.query and not parts.fragment
    except ValueError:
        good = False
    if not good:
        raise Problem(f"--beside {name}: the address is not amqp://[USER:PASSWORD@]HOST[:PORT][/VHOST]")
    return name, address


def gather(texts: list[str], taken: list[str]) -> list[Beside]:
    """A name that was given several times is one broker with several nodes. Each of them has been reached."""
    brokers: dict[str, Beside] = {}
    for name, address in map(parse, texts):
        if name in taken:
            raise Problem(f"--beside {name}: the table has a column of that name already; choose another one")
        brokers.setdefault(name, Beside(name)).addresses.append(address)
    for broker in brokers.values():
        broker.look()
    return list(brokers.values())
