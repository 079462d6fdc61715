"""Crowds of clients that do little: what they cost a node in memory, and how they come back when theirs dies."""

import pytest

import kit
import crowds

EACH_MAX = 6 << 10      # bytes of a node's memory for a connection with a channel
TRAFFIC_MAX_MIB = 32    # of a node's memory for 500 publishers, their queues and the caches that their messages fill
PROGRAM = kit.load_generator("warren-crowd")


def room_for(clients: int) -> None:
    if not PROGRAM.exists():
        raise kit.Skip("warren-crowd was not built")
    if not crowds.make_room(clients):
        raise kit.Skip(f"too few descriptors for {clients} clients are allowed here (ulimit -Hn)")


def check_memory_and_health(found: crowds.Outcome) -> None:
    print(f"{found.each / 1024:.1f} KiB for a client; {found.checks.answers} health checks, the longest took {found.checks.longest:.2f} s")
    assert kit.is_sanitized() or found.each < EACH_MAX, f"a connection costs {found.each:.0f} bytes"
    assert found.checks.answers > 0 and not found.checks.trouble, f"health checks: {found.checks.trouble}"


def storm(count: int, clients: int) -> None:
    """tests/bench/run measures how long it takes."""
    with kit.cluster(settings=crowds.SETTINGS) as cluster:
        found = crowds.storm(PROGRAM, cluster.nodes, count, clients)
        print(f"{found.count} clients were back after {found.seconds:.1f} s")
        check_memory_and_health(found)


@pytest.mark.heavy
def test_clients_of_a_dead_node_come_back() -> None:
    """6,000 clients with a channel cost less than 6 KiB each; those of a dead node come back, and health checks are answered"""
    room_for(6000)
    storm(1, 6000)


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(300)
def test_storm_of_ten_thousand() -> None:
    """10,000 clients of a dead node get a channel again"""
    room_for(15_000)
    storm(2, 15_000)


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.limit(300)
def test_fifty_thousand_clients() -> None:
    """50,000 clients on three nodes, each hundredth publishes 20 messages a second: memory, confirms, health checks in a second"""
    clients = 16_650
    room_for(clients)
    with kit.cluster(settings=crowds.SETTINGS) as cluster:
        found = crowds.publishing(PROGRAM, cluster.nodes, clients)
        check_memory_and_health(found)
        print(f"the traffic took {found.traffic >> 20} MiB")
        assert found.traffic < kit.mebibytes(TRAFFIC_MAX_MIB) << 20, f"the traffic took {found.traffic} bytes"
        sent = 3 * clients / crowds.PUBLISH_EVERY * crowds.RATE * found.seconds
        assert found.count > sent / 2, f"only {found.count} messages were confirmed"
        assert found.checks.longest < 1, f"a health check took {found.checks.longest:.1f} s"
