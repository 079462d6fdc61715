"""Describes the brokers' clients."""

import collections
import typing

from .migrate_brokers import Item


def describe(client: Item) -> str:
    properties = client.get("client_properties") or {}
    what = properties.get("connection_name") or properties.get("product") or client.get("protocol") or "a client"
    return f"{what} of user '{client.get('user')}' from {client.get('peer_host') or client['name']} in vhost '{client['vhost']}'"


def grouped(clients: typing.Iterable[str]) -> list[str]:
    """Returns one line for all clients with the same description."""
    return [f"{count} x {text}" for text, count in collections.Counter(clients).items()]
