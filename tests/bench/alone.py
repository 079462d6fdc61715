"""One node by itself: what its clients see. Another broker with one address is measured the same way, so that one node stands beside
one node."""

import typing

import measures

Found = dict[str, typing.Any]


def under_its_own_name(found: Found) -> Found:
    """The figures of three nodes have the names without this word."""
    return {f"alone-{name}": value for name, value in found.items()}


def ordinary(bench: typing.Any, seconds: float) -> Found:
    """2,000 messages a second."""
    return under_its_own_name(measures.latency(bench, seconds))


def full(bench: typing.Any, size: int, seconds: float) -> Found:
    """As many as go through one queue."""
    return under_its_own_name(measures.throughput(bench, 1, size, seconds))
