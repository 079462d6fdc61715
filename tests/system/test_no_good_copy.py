"""An operator lists the messages that are damaged on every replica, and discards exactly those."""

import contextlib
import struct
import time

import pytest

import kit
import stomp_kit
import witness_kit
from auth_kit import make_user
from cluster_kit import check_nobody_stopped
from ctl_kit import Tools
from disk_kit import (FILES, LONG_QUEUE, SMALL_SEGMENTS, checkpoint, containing, damage, damage_page_indexes, damaged_files, flip_bit,
                      integrity, pass_through)
from http_api import Api
from queue_kit import HOUR_MS, STREAM, check_queue_has, fill, messages
from recovery_kit import DAMAGED_MESSAGES, FIVE_BODIES, INTACT, LOST, discard, listed_damage
from stomp_kit import browse
from stream_client import Client
from stream_kit import read, stream_settings


@contextlib.contextmanager
def started(nodes, more=None):
    with kit.cluster(nodes=nodes, settings={**SMALL_SEGMENTS, **(more or {})}) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "traffic")
            yield cluster, connection
        check_nobody_stopped(cluster)


def damage_everywhere(cluster, connection, *texts, files="queue"):
    checkpoint(cluster, connection)
    for node in cluster.nodes:
        for text in texts:
            damage(node, FILES[files], text)


def check_item(item, **wanted):
    assert {name: item[name] for name in wanted} == wanted, "the listed item"


def check_damage_ends(cluster, discarded):
    kit.wait_for("the damage marks end", lambda: all(damaged_files(node) == 0 for node in cluster.nodes), 60)
    api = Api(cluster.nodes[0])
    assert api.get(DAMAGED_MESSAGES)["messages"] == [], "the list"
    kit.wait_for("the ledger counts the discards",
                 lambda: api.get("/overview")["ledger"]["discarded_by_reason"].get("damaged", 0) == discarded)


def receive(connection, count):
    events = [connection.poll(60) for _ in range(count)]
    assert all(events), "a message did not arrive"
    return kit.bodies_of(events)


def discard_unread(cluster, connection, kind):
    """No client reads a message of this kind, so scrubbing finds the damage. Returns the item that was discarded."""
    damage_everywhere(cluster, connection, LOST)
    Tools(cluster).run("warrenctl", "scrub", "--all-nodes", "--no-wait")
    item, = listed_damage(cluster, kind)
    discard(cluster, item)
    return item


@pytest.mark.parametrize("nodes", [1, 3])
def test_queued(nodes):
    """A consumer gets past damaged messages, which stay in the queue until each is discarded"""
    with started(nodes) as (cluster, connection), kit.connected(cluster.nodes[-1]) as blocked:
        fill(connection, "orders", FIVE_BODIES)
        damage_everywhere(cluster, connection, LOST, b"message 00004")
        blocked.call(1, "basic.qos", prefetch_count=2)
        blocked.call(1, "basic.consume", queue="orders")
        assert receive(blocked, 2) == INTACT[:2], "the messages around the one that is set aside"
        held, ready = listed_damage(cluster, "queued", "queued")
        check_item(held, vhost="/", queue="orders", position=1, messages=1, discards=1)
        blocked.ack(1, 2, multiple=True)
        assert receive(blocked, 1) == FIVE_BODIES[3:4], "the last intact message"
        kit.wait_for("the damaged messages are kept", lambda: Api(cluster.nodes[0]).get("/queues/%2F/orders")["messages"] == 3)
        discard(cluster, held)
        check_item(listed_damage(cluster, "queued")[0], id=ready["id"], position=4)
        discard(cluster, ready)
        check_damage_ends(cluster, 2)
        assert Api(cluster.nodes[0]).get("/queues/%2F/orders")["messages"] == 1, "messages in the queue"


@pytest.mark.parametrize("nodes", [1, 3])
def test_dead_letter(nodes):
    """The dead letters behind a damaged one reach their target"""
    with started(nodes) as (cluster, connection):
        kit.declare(connection, "target")
        fill(connection, "source", FIVE_BODIES, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
        damage_everywhere(cluster, connection, LOST)
        Api(cluster.nodes[0]).put("/policies/%2F/empty", {"pattern": "^source$", "definition": {"max-length": 0}})
        check_queue_has(cluster, "target", INTACT)
        item, = listed_damage(cluster, "delayed")
        check_item(item, vhost="/", queue="source", messages=1)
        discard(cluster, item)
        check_damage_ends(cluster, 1)


def test_routed_message():
    """A message is discarded from the middle of those that wait for a full queue"""
    with started(3) as (cluster, connection):
        fill(connection, "target", [b"in the way"], arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        declare_delayed(connection)
        kit.publish(connection, "", FIVE_BODIES, "later", headers={"x-delay": 1})
        check_item(discard_unread(cluster, connection, "forwarded"), vhost="/", exchange="later", messages=1)
        check_queue_has(cluster, "target", [b"in the way"] + INTACT)
        check_damage_ends(cluster, 1)


def test_routed_message_is_set_aside():
    """A message that is damaged while it waits for a full queue does not hold up the later ones"""
    with started(1) as (cluster, connection):
        api = Api(cluster.nodes[0])
        api.put("/policies/%2F/full", {"pattern": "^target$", "definition": {"max-length": 0, "overflow": "reject-publish"}})
        kit.declare(connection, "target")
        kit.declare(connection, "source", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target",
                                                     "x-dead-letter-strategy": "at-least-once", "x-message-ttl": 0})
        kit.publish(connection, "source", FIVE_BODIES)
        damage_everywhere(cluster, connection, LOST)
        connection.close()
        kit.terminate(cluster.nodes[0])     # The node has the message in its cache.
        kit.start(cluster, cluster.nodes[0])
        Api(cluster.nodes[0]).delete("/policies/%2F/full")
        check_queue_has(cluster, "target", INTACT)
        discard(cluster, listed_damage(cluster, "delayed")[0])
        check_damage_ends(cluster, 1)


def declare_delayed(connection):
    connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    connection.call(1, "queue.bind", queue="target", exchange="later")


@pytest.mark.parametrize("nodes", [1, 3])
def test_delayed(nodes):
    """A delayed message is named by its exchange and discarded, and the others stay"""
    with started(nodes) as (cluster, connection):
        kit.declare(connection, "target")
        declare_delayed(connection)
        kit.publish(connection, "", FIVE_BODIES, "later", headers={"x-delay": HOUR_MS})
        check_item(discard_unread(cluster, connection, "delayed"), vhost="/", queue=None, exchange="later", messages=1)
        check_damage_ends(cluster, 1)
        assert Api(cluster.nodes[0]).get("/overview")["ledger"]["stored"] == len(INTACT), "delayed messages"


@pytest.mark.long
def test_due_message_is_set_aside():
    """A damaged message that has become due does not hold up the later ones"""
    with started(1) as (cluster, connection):
        kit.declare(connection, "target")
        declare_delayed(connection)
        kit.publish(connection, "", FIVE_BODIES, "later", headers={"x-delay": int(min(kit.seconds(8) * kit.busyness(), 40) * 1000)})
        damage_everywhere(cluster, connection, LOST)
        check_queue_has(cluster, "target", INTACT)
        discard(cluster, listed_damage(cluster, "delayed")[0])
        check_damage_ends(cluster, 1)


@pytest.mark.parametrize("nodes", [1, 3])
def test_half(nodes):
    """The commit of a discarded half message is refused, and the other transactions commit"""
    with started(nodes) as (cluster, connection):
        kit.declare(connection, "target")
        for number, body in enumerate(FIVE_BODIES):
            kit.publish(connection, "target", [body], headers={"x-half-message": f"t{number}", "x-half-check-after": HOUR_MS})
        check_item(discard_unread(cluster, connection, "half"), vhost="/", exchange="", messages=1)
        publisher = kit.Publisher(connection)
        for number in range(len(FIVE_BODIES)):
            publisher.send("", b"t%d" % number, headers={"x-half-commit": f"t{number}"})
            publisher.settle()
        assert publisher.nacked == [b"t1"], "the commits that were refused"
        check_queue_has(cluster, "target", INTACT)
        check_damage_ends(cluster, 1)


@pytest.mark.parametrize("nodes", [1, 3])
def test_history(nodes):
    """A new binding receives the rest of a history"""
    with started(nodes) as (cluster, connection):
        connection.call(1, "exchange.declare", exchange="news", type="x-recent-history", durable=True)
        connection.call(1, "queue.bind", queue="traffic", exchange="news")
        kit.publish(connection, "", FIVE_BODIES, "news")
        connection.call(1, "queue.purge", queue="traffic")
        check_item(discard_unread(cluster, connection, "history"), vhost="/", exchange="news", position=1, messages=1)
        kit.declare(connection, "late")
        connection.call(1, "queue.bind", queue="late", exchange="news")
        check_queue_has(cluster, "late", INTACT)
        check_damage_ends(cluster, 1)


def test_copy_from_a_history_is_set_aside():
    """A new binding gets the intact messages of a history without a discard, and the damaged copy outlasts a restart"""
    with started(1) as (cluster, connection):
        connection.call(1, "exchange.declare", exchange="news", type="x-recent-history", durable=True)
        connection.call(1, "queue.bind", queue="traffic", exchange="news")
        kit.publish(connection, "", FIVE_BODIES, "news")
        connection.call(1, "queue.purge", queue="traffic")
        damage_everywhere(cluster, connection, LOST)
        kit.declare(connection, "late")
        connection.call(1, "queue.bind", queue="late", exchange="news")
        check_queue_has(cluster, "late", INTACT)
        checkpoint(cluster, connection)
        connection.close()
        kit.restart(cluster, cluster.nodes[0])
        Tools(cluster).run("warrenctl", "scrub", "--no-wait")
        for item in listed_damage(cluster, "history", "delayed"):
            discard(cluster, item)
        check_damage_ends(cluster, 2)


def subscribe(connection, offset="first"):
    connection.call(1, "basic.qos", prefetch_count=100)
    connection.call(1, "basic.consume", queue="events", arguments={"x-stream-offset": offset})


@pytest.mark.parametrize("nodes", [1, 3])
def test_stream(nodes):
    """The readers of both protocols wait at a damaged batch, and a discard removes only that batch"""
    bodies, (base, listeners) = messages(9), stream_settings()  # A stream segment holds three of them.
    intact = bodies[:4] + bodies[5:]
    with started(nodes, listeners) as (cluster, connection):
        fill(connection, "events", bodies, window=0, arguments={**STREAM, "x-stream-max-segment-size-bytes": 65536})
        damage_everywhere(cluster, connection, b"message 00004", files="stream")
        with kit.connected(cluster.nodes[0]) as blocked, contextlib.closing(Client("127.0.0.1", base + nodes, timeout=60)) as client:
            subscribe(blocked)
            client.subscribe(1, "events", 0)
            assert receive(blocked, 4) == intact[:4], "the messages before the damage"
            item, = listed_damage(cluster, "stream")
            check_item(item, queue="events", position=4, messages=1, discards=1)
            warning = Tools(cluster).run("warrenctl", "discard_damaged_messages", item["id"], code=69)
            assert "1 damaged" in warning and "INTACT" not in warning, f"the warning: {warning}"
            assert blocked.poll(1) is None, "the consumer has skipped a batch"
            discard(cluster, item)
            assert receive(blocked, 4) == intact[4:], "the messages behind the gap"
            assert [message.offset for message in read(client, 8)] == [0, 1, 2, 3, 5, 6, 7, 8], "offsets in the stream protocol"
        check_damage_ends(cluster, 0)
        node = cluster.nodes[-1]
        if nodes > 1:  # It returns by a snapshot transfer.
            kit.terminate(node)
            pass_through(connection, 600)
            kit.start(cluster, node)
            kit.wait_for_log(node, "transfer_installed", 60)
        else:
            connection.close()
            kit.restart(cluster, node)
        with kit.connected(node) as reader:
            subscribe(reader)
            assert receive(reader, 8) == intact, "the stream after a restart"


def test_replay_names_the_damage():
    """A replay fails at a batch without a good copy, and continues after the discard"""
    with started(1) as (cluster, connection):
        api, request = Api(cluster.nodes[0]), ("POST", "/queues/%2F/events/actions", {"action": "replay", "to": "copy", "id": "r"})
        kit.declare(connection, "events", arguments=STREAM)
        kit.declare(connection, "copy")
        kit.publish(connection, "events", FIVE_BODIES, window=0)
        damage_everywhere(cluster, connection, LOST, files="stream")
        kit.wait_for("the replay fails", lambda: "stopped at offset 1," in str(api(*request).body))
        discard(cluster, listed_damage(cluster, "stream")[0])
        kit.wait_for("the replay ends", lambda: api(*request).json.get("next", 0) is None)
        check_queue_has(cluster, "copy", INTACT)


def read_stream(node, count, offset="first"):
    with kit.connected(node) as reader:
        subscribe(reader, offset)
        return receive(reader, count)


def test_stream_index_of_a_single_node():
    """The node starts with a damaged header and index records, and loses only their batches, also in a backup"""
    with started(1) as (cluster, connection):
        node, tools = cluster.nodes[0], Tools(cluster)
        fill(connection, "events", FIVE_BODIES, window=0, arguments=STREAM)
        tools.run("warrenctl", "backup", str(cluster.dir / "backup"))     # This takes a checkpoint of the stream's Raft group.
        connection.close()
        kit.terminate(node)
        index, = (node.dir / "data").glob("groups/*/run-*.index")
        content = index.read_bytes()
        index.write_bytes(bytes(3 * 64) + content[3 * 64:-64])     # the header, the first two records and the last one
        kit.start(cluster, node)
        assert read_stream(node, 2, offset=2) == FIVE_BODIES[2:4], "the messages whose index records are intact"
        items = listed_damage(cluster, "stream", "stream")
        assert [(item["position"], item["discards"]) for item in items] == [(0, 2), (4, 1)], "the list"
        for item in items:
            discard(cluster, item)
        check_damage_ends(cluster, 0)
        tools.run("warrenctl", "backup", str(cluster.dir / "backup"))
        assert "Restored 2 messages" in tools.run("warrenctl", "restore", str(cluster.dir / "backup"), "--queue", "events", "--to", "copy")
        with kit.connected(node) as publisher:
            kit.publish(publisher, "events", [b"newer"])
        assert read_stream(node, 3) == [*FIVE_BODIES[2:4], b"newer"], "the stream after the discards"


def test_index_with_a_gap_is_repaired():
    """A replica that loses the index around a gap takes the gap's extent from its peers, and its readers skip nothing else"""
    bodies = messages(80, size=100)
    with started(3) as (cluster, connection):
        fill(connection, "events", bodies[:70], window=70, arguments=STREAM)
        kit.publish(connection, "events", bodies[70:], window=0)
        damage_everywhere(cluster, connection, b"message 00070", files="stream")
        Tools(cluster).run("warrenctl", "scrub", "--all-nodes", "--no-wait")
        discard(cluster, listed_damage(cluster, "stream")[0])
        check_damage_ends(cluster, 0)
        node = cluster.nodes[2]
        kit.wait_for("the first pass ends, so that it cannot find the next damage", lambda: not integrity(node)["scrub"]["request_running"])
        index, = (node.dir / "data").glob("groups/*/run-*.index")
        content = index.read_bytes()
        with open(index, "r+b") as file:
            file.seek(64)
            file.write(bytes(len(content) - 64))
        Tools(cluster).run("warrenctl", "scrub", "--all-nodes", code=65)
        kit.wait_for("the index is as before", lambda: index.read_bytes() == content)
        assert read_stream(node, 79) == bodies[:70] + bodies[71:], "the stream after the repair"


@contextlib.contextmanager
def unreadable(paths):
    """A read of a directory fails as one of a disk that is briefly out of reach. The name must never be missing,
    because that counts as a lost file."""
    for path in paths:
        path.with_name(f"{path.name}.away").hardlink_to(path)
        link = path.with_name(f"{path.name}.link")
        link.symlink_to(".")
        link.rename(path)
    yield
    for path in paths:
        path.with_name(f"{path.name}.away").rename(path)


def test_read_error_skips_no_batch():
    """A stream consumer of a single node waits while the disk fails, and then gets every message"""
    with started(1) as (cluster, connection), kit.connected(cluster.nodes[0]) as reader:
        node, bodies = cluster.nodes[0], messages(9)
        fill(connection, "events", bodies, window=0, arguments={**STREAM, "x-stream-max-segment-size-bytes": 65536})
        checkpoint(cluster, connection)
        with unreadable(containing(node, FILES["stream"], LOST)):
            subscribe(reader)
            listed_damage(cluster, "stream")
            assert reader.poll(2) is None, "the consumer has skipped messages"
        assert receive(reader, 9) == bodies, "the messages"


def test_read_error_of_a_peer_skips_no_batch():
    """A stream consumer waits while the only good copy is on a disk that fails, and then gets every message"""
    with started(3) as (cluster, connection), kit.connected(cluster.nodes[0]) as reader:
        bodies = messages(9)
        fill(connection, "events", bodies, window=0, arguments={**STREAM, "x-stream-max-segment-size-bytes": 65536})
        checkpoint(cluster, connection)
        good = next(node for node in cluster.nodes[1:] if node.number != cluster.leader("events").number)
        with unreadable(containing(good, FILES["stream"], LOST)):
            for node in cluster.nodes:
                if node is not good:
                    damage(node, FILES["stream"], b"message 00000")
            subscribe(reader)
            listed_damage(cluster, "stream")
            assert reader.poll(4) is None, "the consumer has skipped messages"
        assert receive(reader, 9) == bodies, "the messages"


def test_read_error_salvages_nothing():
    """A single node that cannot read the index of a long queue stops, and has every message once it can"""
    with kit.cluster(nodes=1, settings=SMALL_SEGMENTS) as cluster:
        node, bodies = cluster.nodes[0], kit.numbered(LONG_QUEUE)
        with kit.connected(node) as connection:
            for queue in "orders", "target", "traffic":
                kit.declare(connection, queue)
            kit.publish(connection, "orders", bodies)
            checkpoint(cluster, connection)
        damage_page_indexes(node)
        paths = {path for path, _ in damage_page_indexes(node)}     # This flips the bits back.
        kit.restart(cluster, node)
        policy = {"max-length": 0, "dead-letter-exchange": "", "dead-letter-routing-key": "target"}
        with unreadable(paths):
            with contextlib.suppress(OSError):
                Api(node)("PUT", "/policies/%2F/empty", {"pattern": "^orders$", "definition": policy})
            assert node.process.wait_gone(kit.PATIENCE), "the node has given up the messages of the index"
        kit.start(cluster, node)
        with kit.connected(node) as consumer:
            assert kit.bodies_of(kit.consume(consumer, "target", LONG_QUEUE, timeout=60, prefetch=100)) == bodies, "the messages"


@pytest.mark.extended
def test_browser_gets_past_damage():
    """A browser gets past a damaged index, and past a damaged message that no consumer has set aside"""
    with stomp_kit.stomp_cluster(settings=SMALL_SEGMENTS) as cluster:
        node, bodies = cluster.nodes[0], kit.numbered(LONG_QUEUE)
        with kit.connected(node) as connection:
            for queue in "traffic", "long":
                kit.declare(connection, queue)
            kit.declare(connection, "grouped", arguments={"x-message-group": "order"})
            kit.publish(connection, "long", bodies)
            kit.publish(connection, "grouped", [b"first", b"the damaged one", b"last"])
            damage_everywhere(cluster, connection, b"the damaged one")
        damage_page_indexes(node)
        client = stomp_kit.logged_in(node)
        assert browse(client, "grouped") == [b"first", b"last"]
        assert browse(client, "long") == bodies


@pytest.mark.extended
@pytest.mark.parametrize("first, size", [pytest.param(160, 320, id="middle"), pytest.param(-12, 16396, id="whole")])
def test_lost_index_entries(first, size):
    """A single node finds the messages whose entries in a long queue's index are lost, and keeps their order"""
    with started(1, {"checkpoint.log_bytes": "64MiB"}) as (cluster, connection):
        node, bodies = cluster.nodes[0], {queue: messages(LONG_QUEUE, size=20, prefix=queue.encode()) for queue in ("one", "two")}
        for queue in bodies:
            kit.declare(connection, queue)
            kit.publish(connection, queue, bodies[queue])
        Tools(cluster).run("warrenctl", "backup", str(cluster.dir / "backup"))     # This takes a checkpoint.
        connection.close()
        kit.terminate(node)
        indexes = damage_page_indexes(node)
        path, offset = max((path, offset) for path, offset in indexes  # a page that one checkpoint has written, behind another
                           if (path, struct.unpack_from("<I", path.read_bytes(), offset + 4)[0] - 16396) in indexes)
        with open(path, "r+b") as file:
            file.seek(offset + first)
            file.write(bytes(size))
        kit.start(cluster, node)
        for queue in bodies:
            check_queue_has(cluster, queue, bodies[queue])


def lose_entries_and_messages(node):
    """Zeroes 20 entries of an index and damages their messages. One more entry has a flipped bit. Returns the index's file."""
    path, offset = damage_page_indexes(node)[-1]
    with open(path, "r+b") as file:
        file.seek(offset + 10 * 16)
        entries = file.read(20 * 16)
        file.seek(offset + 10 * 16)
        file.write(bytes(len(entries)))
    for segment, at, _, _ in struct.iter_unpack("<4I", entries):
        flip_bit(next(path.parent.glob(f"seg-*-{segment:08x}.seg")), at)
    return path


def test_queue_index_of_a_single_node():
    """Messages that are damaged together with their entries in a long queue's index are listed, and all others arrive"""
    with started(1) as (cluster, connection):
        node, bodies = cluster.nodes[0], kit.numbered(LONG_QUEUE)
        fill(connection, "orders", bodies)
        checkpoint(cluster, connection)
        connection.close()
        kit.terminate(node)
        lose_entries_and_messages(node)
        kit.start(cluster, node)
        with kit.connected(node) as consumer:
            got = kit.bodies_of(kit.consume(consumer, "orders", LONG_QUEUE - 20, timeout=60, prefetch=100))
        kit.kill_and_start(cluster, node)
        Tools(cluster).run("warrenctl", "scrub", "--no-wait")
        with kit.connected(node) as consumer:
            consumer.call(1, "basic.consume", queue="orders")
            items = kit.wait_for("the messages are listed", lambda: Api(node).get(DAMAGED_MESSAGES)["messages"], 60)
        lost = [number for item in items for number in range(item["position"], item["position"] + item["messages"])]
        assert len(lost) == 20, "the damaged messages"
        assert got == [body for number, body in enumerate(bodies) if number not in lost], "the other messages"
        for item in items:
            discard(cluster, item)
        check_damage_ends(cluster, 20)


@pytest.mark.long
@pytest.mark.limit(240)
def test_salvaged_node_gets_peers():
    """New replicas that are filled from the log have the messages whose index entries were lost, and all of them arrive"""
    with kit.cluster(nodes=1, settings=SMALL_SEGMENTS) as cluster:
        node, bodies = cluster.nodes[0], [b"%05d" % number for number in range(LONG_QUEUE)]
        fill(node, "orders", bodies)
        Tools(cluster).run("warrenctl", "backup", str(cluster.dir / "backup"))     # This takes a checkpoint.
        kit.terminate(node)
        path = lose_entries_and_messages(node)
        kit.start(cluster, node)
        with kit.connected(node) as consumer:
            kit.consume(consumer, "orders", LONG_QUEUE - 20, timeout=60, ack=False)
        with open(path, "rb") as file:
            before = file.read()
            for _ in range(2):
                kit.start(cluster, cluster.add_node())
            cluster.wait_settled(60)
            assert "group=1 transfer_installed" not in kit.read_log(cluster.nodes[1]), "the replica was not filled from the log"
            kit.wait_for("a repair has found the copies", lambda: not Api(node).get(DAMAGED_MESSAGES)["messages"], 60)
            file.seek(0)
            assert file.read(len(before)) == before, "the repair has overwritten other records"
        with kit.connected(node) as consumer:
            assert sorted(kit.bodies_of(kit.consume(consumer, "orders", LONG_QUEUE, timeout=90))) == bodies, "the messages"


@contextlib.contextmanager
def blocked_consumer(nodes):
    with started(nodes) as (cluster, connection), kit.connected(cluster.nodes[0]) as blocked:
        fill(connection, "orders", FIVE_BODIES)
        damage_everywhere(cluster, connection, LOST)
        blocked.call(1, "basic.consume", queue="orders")
        assert receive(blocked, 4) == INTACT, "the intact messages"
        yield cluster, blocked, listed_damage(cluster, "queued")[0]


def check_refused(api, item):
    """The status depends on whether a repair pass has updated the list meanwhile."""
    reply = api("DELETE", f"{DAMAGED_MESSAGES}/{item['id']}")
    assert reply.status in (404, 409), f"the reply: {reply.status} {reply.body}"


def test_a_possible_good_copy_is_kept():
    """An outdated list discards nothing while a replica is down, or once one has a good copy again"""
    with blocked_consumer(3) as (cluster, blocked, item):
        api, node = Api(cluster.nodes[0]), cluster.nodes[2]
        kit.terminate(node)
        damage(node, FILES["queue"], b"}essage 00001")  # This flips the bit back.
        check_refused(api, item)
        kit.start(cluster, node)
        check_refused(api, item)
        assert receive(blocked, 1) == FIVE_BODIES[1:2], "the repaired message"
        check_damage_ends(cluster, 0)


@pytest.mark.limit(240)
def test_damage_that_holds_up_a_leaving_node():
    """A new replica that the damage keeps empty does not prevent the discard, and is filled afterwards"""
    bodies = messages(60)   # They fill their first segments, so no checkpoint moves the damaged one.
    with started(4) as (cluster, connection):
        cluster.wait_settled(60)
        fill(connection, "orders", bodies)
        pass_through(connection, 600)  # The log no longer begins with the first entry.
        placement = cluster.nodes[0].get_json("/api/cluster/groups")[1]["placement"]
        for number in placement:
            damage(cluster.node(number), FILES["queue"], LOST)
        leaving = next(number for number in placement if number in (2, 3))
        cluster.nodes[0].change("POST", f"/api/cluster/members/{leaving}/leave")
        kit.wait_for("the transfer fails", lambda: any("transfer_write_failed" in kit.read_log(node) for node in cluster.nodes), 60)
        Tools(cluster).run("warrenctl", "scrub", "--all-nodes", "--no-wait")
        discard(cluster, listed_damage(cluster, "queued")[0])
        assert cluster.node(leaving).process.wait_gone(kit.seconds(90)), "the node has not left"
        cluster.remove_node(leaving)
        check_queue_has(cluster, "orders", bodies[:1] + bodies[2:])


@pytest.mark.limit(240)
def test_a_transfer_may_have_the_good_copy():
    """The discard is refused if a new replica has received the message before the damage occurred"""
    bodies, alone = messages(200), {"x-queue-type": "quorum", "x-quorum-initial-group-size": 1}
    with kit.cluster(nodes=2, settings={**SMALL_SEGMENTS, "cluster.transfer_rate": "20000"}) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            for queue in ("orders", "traffic"):
                kit.declare(connection, queue, arguments=alone)
            cluster.wait_settled(60)
            kit.publish(connection, "orders", bodies)
            pass_through(connection, 600)  # The log no longer begins with the first entry.
        old = cluster.leader("orders")
        new = next(node for node in cluster.nodes if node.number != old.number)
        new.change("POST", f"/api/cluster/members/{old.number}/leave")
        kit.wait_for("the message is copied", lambda: containing(new, FILES["queue"], b"message 00002"), 60)
        damage(old, FILES["queue"], LOST)
        Tools(cluster).run("warrenctl", "scrub", "--all-nodes", "--no-wait")
        Api(new).delete(f"{DAMAGED_MESSAGES}/{listed_damage(cluster, 'queued')[0]['id']}", expect=409)


def test_restored_file_is_verified_again():
    """The discard does not trust the list: it verifies the message again"""
    with blocked_consumer(1) as (cluster, blocked, item):
        damage(cluster.nodes[0], FILES["queue"], b"}essage 00001")
        check_refused(Api(cluster.nodes[0]), item)
        assert receive(blocked, 1) == FIVE_BODIES[1:2], "the restored message"


def test_command_permissions_and_audit():
    """Monitoring may list, only an administrator may discard, warrenctl needs --force, and the audit trail names the queue"""
    with blocked_consumer(1) as (cluster, blocked, item):
        node, tools = cluster.nodes[0], Tools(cluster)
        make_user(node, "bob", "management")("GET", DAMAGED_MESSAGES, expect=401)
        watcher = make_user(node, "ann", "monitoring,policymaker")
        assert watcher.get(DAMAGED_MESSAGES)["messages"] == [item], "what a monitoring user sees"
        watcher.delete(f"{DAMAGED_MESSAGES}/{item['id']}", expect=401)
        for wrong in ("x", "1-queued", item["id"] + "0", item["id"].removesuffix("-1-1") + "-0-1", "%00"):
            assert Api(node)("DELETE", f"{DAMAGED_MESSAGES}/{wrong}").status in (400, 404), f"the ID {wrong} is accepted"
        row, = tools.rows("list_damaged_messages", name="warrenctl")
        check_item(row, id=item["id"], vhost="/", queue="orders", kind="queued", position=1, messages=1)
        tools.run("warrenctl", "discard_damaged_messages", "1-queued-1-0-9", "--force", code=65)
        warning = tools.run("warrenctl", "discard_damaged_messages", item["id"], code=69)
        assert "queue 'orders'" in warning and "--force" in warning, f"the warning: {warning}"
        tools.run("warrenctl", "discard_damaged_messages", item["id"], "--force", "--dry-run")
        assert Api(node).get("/queues/%2F/orders")["messages"] == len(FIVE_BODIES), "messages before the confirmation"
        tools.run("warrenctl", "discard_damaged_messages", item["id"], "--force")
        kit.wait_for("the message is gone", lambda: Api(node).get("/queues/%2F/orders")["messages"] == len(INTACT))
        entry, = kit.wait_for("the audit entry", lambda: Api(node).get("/cluster/audit?action=damaged.messages.discarded"))
        assert "orders" in str(entry) and item["id"] in str(entry), f"the audit entry: {entry}"


def test_only_replica_has_a_damaged_index():
    """A single node reports that it has no good copy instead of a running repair, and recovers when the file is restored"""
    with started(1) as (cluster, connection):
        node, bodies = cluster.nodes[0], kit.numbered(LONG_QUEUE)
        fill(connection, "orders", bodies)
        checkpoint(cluster, connection)
        damage_page_indexes(node)
        Tools(cluster).run("warrenctl", "scrub", code=65)
        kit.wait_for("the replica is listed",
                     lambda: [item["state"] for item in Api(node).get(DAMAGED_MESSAGES)["replicas"]] == ["no_good_copy"])
        kit.wait_for("the metric", lambda: kit.metric(node, "warren_repairs_without_good_copy") == 1)
        assert kit.metric(node, "warren_repairs_running") == 0, "running repairs"
        damage_page_indexes(node)  # This flips the bits back.
        check_damage_ends(cluster, 0)
        check_queue_has(cluster, "orders", bodies)


@pytest.mark.limit(180)
def test_replica_without_a_source():
    """The queues of a replica that cannot be rebuilt are named"""
    with kit.cluster(settings=SMALL_SEGMENTS) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "traffic")
            checkpoint(cluster, connection)
        kit.terminate(*cluster.nodes)
        for node in cluster.nodes:
            flip_bit(node.dir / "data/groups/1/manifest", 30)
            node.start()

        def states():
            with contextlib.suppress(OSError):
                reply = Api(cluster.nodes[0])("GET", DAMAGED_MESSAGES)
                return reply.status == 200 and [replica["state"] for replica in reply.json["replicas"]] == ["no_good_copy"] * 3
        kit.wait_for("the replicas are listed", states, 120, 0.5)
        rows = Tools(cluster).rows("list_damaged_replicas", name="warrenctl")
        assert [(row["group"], row["vhost"], row["queue"]) for row in rows] == [(1, "/", "traffic")] * 3, "the rows"
        assert "no damage" not in Tools(cluster).run("warrenctl", "scrub", code=65), "scrub overlooks the closed replica"


@pytest.mark.long
def test_half_message_outlasts_blocked_status_checks():
    """A half message is not abandoned while its status checks wait behind a damaged dead letter"""
    with started(3) as (cluster, connection):
        for queue in ("target", "checks", "orders"):
            kit.declare(connection, queue)
        fill(connection, "source", FIVE_BODIES, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "target"})
        damage_everywhere(cluster, connection, LOST)
        kit.terminate(cluster.nodes[2])     # It may have a good copy, so the dead letter is not set aside.
        Api(cluster.nodes[0]).put("/policies/%2F/empty", {"pattern": "^source$", "definition": {"max-length": 0}})
        kit.wait_for("the forwarding is blocked", lambda: any("content_unreadable" in kit.read_log(node) for node in cluster.nodes))
        kit.publish(connection, "orders", [b"half"], headers={
            "x-half-message": "t", "x-half-check-after": 4000, "x-half-checks": 1, "x-half-check-queue": "checks"})
        time.sleep(14)  # The checks would have run out after 8 s.
        kit.publish(connection, "", [b""], headers={"x-half-commit": "t"})
        kit.start(cluster, cluster.nodes[2])
        check_queue_has(cluster, "orders", [b"half"])


@pytest.mark.long
@pytest.mark.limit(240)
def test_server_that_is_far_behind():
    """It supplies a message that it knows by an older name, and does not prevent the discard of one that it never had"""
    with witness_kit.cluster(settings=SMALL_SEGMENTS) as cluster:
        complete, lagging, _ = cluster.nodes
        with kit.connected(complete) as connection:
            for queue in "traffic", "q":
                kit.declare(connection, queue)
            kit.declare(connection, "source", arguments={
                "x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once",
                "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "missing"})
            Api(complete).put("/vhost-limits/%2F/max-queues", {"value": 3}, expect=204)     # The dead letter cannot be parked.
            kit.publish(connection, "source", [b"renamed message"])
            kit.wait_for("both have it", lambda: pass_through(connection, 20) or containing(lagging, FILES["queue"], b"renamed message"))
            kit.terminate(lagging)
            kit.wait_for("degraded mode", lambda: witness_kit.logs_degraded(complete))
            tag = kit.get(connection, "source", no_ack=False).fields["delivery_tag"]
            connection.send(1, "basic.reject", delivery_tag=tag, requeue=False)
            kit.publish(connection, "q", FIVE_BODIES)
            for _ in range(60):     # The log must no longer have what the other server lacks.
                pass_through(connection, 20)
        kit.terminate(complete)
        for text in LOST, b"renamed message":
            damage(complete, FILES["queue"], text)
        kit.start(cluster, complete)
        lagging.start()
        kit.wait_for("the repair", lambda: containing(complete, FILES["queue"], b"renamed message"), 90)

        def has_caught_up():
            for item in Api(complete).get(DAMAGED_MESSAGES)["messages"]:
                check_item(item, queue="q", position=1)
                Api(complete)("DELETE", f"{DAMAGED_MESSAGES}/{item['id']}")
            return kit.has_all(lagging, "q")
        kit.wait_for("the other server catches up", has_caught_up, 120, 0.5)
        check_queue_has(cluster, "q", INTACT)


@pytest.mark.long
def test_shovel_waits_at_a_damaged_batch():
    """A shovel skips nothing that may still be repaired"""
    with started(1) as (cluster, connection):
        node = cluster.nodes[0]
        kit.declare(connection, "events", arguments=STREAM)
        kit.declare(connection, "copy")
        kit.publish(connection, "events", FIVE_BODIES, window=0)
        damage(node, FILES["stream"], LOST)
        assert read_stream(node, 1) == FIVE_BODIES[:1], "the message before the damage"
        listed_damage(cluster, "stream")
        Api(node).put("/parameters/shovel/%2F/s", {"value": {
            "src-uri": "amqp://", "src-queue": "events", "src-predeclared": True, "src-consumer-args": {"x-stream-offset": "first"},
            "dest-uri": "amqp://", "dest-queue": "copy"}})
        kit.wait_for("the first message", lambda: kit.queue_facts(node, "copy")["messages"])
        time.sleep(1)  # for a shovel that would skip
        damage(node, FILES["stream"], b"}essage 00001")  # This flips the bit back.
        check_queue_has(cluster, "copy", FIVE_BODIES)
