"""Reading a backup without its cluster: verification, exports, and publishing their messages again."""

from __future__ import annotations

import base64
import codecs
import gzip
import json
import pathlib
import struct
import time
import zlib
from typing import Any

import backup_kit
import kit
import stream_client
from amqp_codec import Typed
from backup_kit import back_up, body_of, ctl, exported, messages_of, refused
from ctl_kit import DATA, TEMPORARY, USAGE, warrend
from disk_kit import flip_lowest_bit
from http_api import Api
from ports import free_base_port
from queue_kit import HOUR_MS, STREAM, bind_to_delayed_exchange, depth

DEEP = 12000        # enough for index pages that are paged out
LARGE = b"l" * 3000000
SETTINGS = {"cluster.groups": 2}


def write_index(path: pathlib.Path, index: dict[str, Any]) -> None:
    content = {key: value for key, value in index.items() if key != "checksum"}
    path.write_text(json.dumps({**content, "checksum": zlib.crc32(json.dumps(content, sort_keys=True, separators=(",", ":")).encode())}))


# --- verification ---

def contents_of(folder: pathlib.Path) -> dict[pathlib.Path, tuple[int, int]]:
    return {path: (path.stat().st_mtime_ns, path.stat().st_size) for path in folder.rglob("*")}


def problems_of(folder: pathlib.Path, *words: Any) -> dict[str, str]:
    done = warrend("--verify-backup", folder, *words)
    assert done.returncode == DATA, f"the exit code for a damaged backup ({done.stderr!r})"
    return {problem["path"]: problem["problem"] for problem in json.loads(done.stdout)["problems"]}


def check_damaged_files(folder: pathlib.Path, index: dict[str, Any]) -> None:
    files = [file for group in index["groups"] for file in group["files"]]
    for file in files:
        flip_lowest_bit(folder / file["path"], file["size"] - 20)
    assert set(problems_of(folder)) == {file["path"] for file in files}, "the damaged files"
    for file in files:
        flip_lowest_bit(folder / file["path"], file["size"] - 20)

    other = folder.parent / "other.json"
    for file in (file for file in files if file["file"]):
        path, crc = folder / file["path"], file["crc32"]
        intact = path.read_bytes()
        flip_lowest_bit(path, file["size"] - 20)
        file["crc32"] = zlib.crc32(path.read_bytes())
        write_index(other, index)
        file["crc32"] = crc
        assert "is damaged" in problems_of(folder, "--index", other)[file["path"]], f"{path} was damaged before it was copied"
        path.write_bytes(intact[:-1])
        assert problems_of(folder) == {file["path"]: f"the file has {file['size'] - 1} of {file['size']} bytes"}, "a short file"
        path.unlink()
        assert problems_of(folder) == {file["path"]: "the file is missing"}, "a missing file"
        path.write_bytes(intact + b"what a later run has appended")
    assert warrend("--verify-backup", folder).returncode == 0, "the exit code with files that are longer than the index says"


def check_wrong_indexes(folder: pathlib.Path, index: dict[str, Any]) -> None:
    other = folder.parent / "other.json"
    manifests = [{**group, "files": [file for file in group["files"] if not file["file"]]} for group in index["groups"]]
    write_index(other, {**index, "groups": manifests})
    assert all("the index does not list" in text for text in problems_of(folder, "--index", other).values()), "unlisted files"
    swapped = [{**group, "group": {1: 2, 2: 1}.get(group["group"], group["group"])} for group in index["groups"]]
    write_index(other, {**index, "groups": swapped})
    assert all("belongs to Raft group" in text for text in problems_of(folder, "--index", other).values()), "swapped groups"
    write_index(other, {**index, "spares": 0, "groups": [group for group in index["groups"] if group["group"] < 3]})
    assert all("does not include" in text for text in problems_of(folder, "--index", other).values()), "a missing spare group"
    assert "not a backup" in problems_of(folder / "groups")["backup.json"], "a folder without an index"


def test_verify() -> None:
    """Verification counts every kind of message, changes nothing, and names each damaged, short or missing file."""
    with backup_kit.cluster(1, SETTINGS) as cluster:
        node, folder = cluster.nodes[0], cluster.dir / "backup"
        with kit.connected(node) as connection:
            kit.declare(connection, "deep")
            kit.declare(connection, "large")
            kit.declare(connection, "events", arguments=STREAM)
            bind_to_delayed_exchange(connection, "deep")
            kit.publish(connection, "deep", kit.numbered(DEEP, "x" * 500))
            kit.publish(connection, "large", [LARGE])
            kit.publish(connection, "events", kit.numbered(300))
            kit.publish(connection, "deep", [b"delayed"], "later", headers={"x-delay": HOUR_MS})
            kit.publish(connection, "deep", [b"half"], headers={"x-half-message": "t1"})
        back_up(node, folder)
        kit.terminate(node)
        before = contents_of(folder)
        summary = json.loads(ctl(node, "backup", "verify", folder, "--formatter", "json"))
        assert summary["messages"] == {"total": DEEP + 303, "queued": DEEP + 1, "stream": 300, "delayed": 1, "half": 1, "forwarded": 0}, \
            "the counts"
        assert {queue["name"]: queue["messages"] for queue in summary["queues"]} == {"deep": DEEP, "large": 1, "events": 300}, "the queues"
        assert [body_of(line) for line in messages_of(exported(folder, "--queue", "deep"))] == kit.numbered(DEEP, "x" * 500), "the export"
        assert contents_of(folder) == before, "the folder after verification and export"
        index = json.loads((folder / "backup.json").read_bytes())
        check_wrong_indexes(folder, index)
        check_damaged_files(folder, index)

        segment = max(backup_kit.indexed(folder, ".seg"), key=lambda path: path.stat().st_size)
        flip_lowest_bit(segment, 1000000)
        refused(node, DATA, f"{segment.relative_to(folder)}: the data at offset", "backup", "verify", folder)
        done = warrend("--export-backup", folder)
        assert done.returncode == DATA and b'"type":"end"' not in done.stdout, f"the export of a damaged backup: {done.stderr!r}"
        assert warrend("--verify-backup", folder, "--queue", "deep").returncode == USAGE, "options that do not fit"


# --- one queue ---

def fill_orders(node: Any, connection: Any) -> list[bytes]:
    """Returns the bodies in the order of their priorities. The first waits for a retry, and the second is unacknowledged."""
    kit.declare(connection, "orders", arguments={"x-max-priority": 5, "x-message-deduplication": True, "x-cache-size": 100,
                                                 "x-delayed-retry-type": "all", "x-delayed-retry-min": HOUR_MS})
    kit.declare(connection, "copies")
    connection.call(1, "queue.bind", queue="orders", exchange="amq.direct", routing_key="k\x00é")
    Api(node).put("/users/shop", {"password": "secret", "tags": ""})
    Api(node).put("/permissions/%2F/shop", {"configure": ".*", "write": ".*", "read": ".*"})
    kit.publish(connection, "orders", kit.numbered(5000))
    headers = {"x-deduplication-header": "one", "x-producer-id": "p", "x-producer-sequence": 7, "x-delay": HOUR_MS, "CC": ["copies"],
               "BCC": ["nowhere"], "short": Typed("s", 3), "bytes": Typed("x", b"\xfe"), "none": None}
    with kit.connected(node, user="shop", password="secret") as shop:
        kit.publish(shop, "k\x00é", [b"\x00special"], "amq.direct", priority=2, user_id="shop", expiration=str(HOUR_MS), headers=headers)
    kit.publish(connection, "orders", [b"retry", b"unacked", LARGE], priority=5)
    connection.send(1, "basic.reject", delivery_tag=kit.get(connection, "orders", no_ack=False).fields["delivery_tag"], requeue=True)
    assert kit.get(connection, "orders", no_ack=False).body == b"unacked", "the second message"
    return [b"retry", b"unacked", LARGE, b"\x00special", *kit.numbered(5000)]


def test_restore_wide_dead_letter() -> None:
    """A message that x-death took above frame_max is restored, but properties far above frame_max are refused."""
    with backup_kit.cluster(1, SETTINGS) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, folder = cluster.nodes[0], cluster.dir / "backup"
        kit.declare(connection, "dead")
        kit.declare(connection, "source", arguments={"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        kit.publish(connection, "source", [b"wide"], headers={"h": "x" * 130950})
        kit.publish(connection, "source", [b"behind"])
        kit.wait_for("both dead letters", lambda: depth(node, "dead") == 2)
        back_up(node, folder)
        assert "Restored 2 messages" in ctl(node, "restore", folder, "--queue", "dead", "--to", "twin"), "the report"
        with backup_kit.cluster(1, {**SETTINGS, "frame_max": 110000}) as narrow:
            refused(narrow.nodes[0], DATA, "frame_too_large", "restore", folder, "--queue", "dead")


def test_restore_queue() -> None:
    """One queue is restored exactly and in order, and never reports success after a refused message."""
    settings = {**SETTINGS, "management.http.max_body_size": len(LARGE) // 10}
    with backup_kit.cluster(3, settings) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, folder, later = cluster.nodes[1], cluster.dir / "backup", cluster.dir / "later"
        bodies = fill_orders(cluster.nodes[0], connection)
        back_up(node, folder)
        lines = exported(folder, "--queue", "orders")
        assert [body_of(line) for line in messages_of(lines)] == bodies, "the exported bodies"
        assert [line["state"] for line in messages_of(lines)[:3]] == ["retry", "unacked", "ready"], "their states"

        refused(node, DATA, f"has {len(bodies)} messages", "restore", folder, "--queue", "orders")
        refused(node, DATA, "has no queue 'order'", "restore", folder, "--queue", "order")
        refused(node, DATA, "has no vhost", "restore", folder, "--queue", "orders", "-p", "other")
        refused(node, USAGE, "--queue", "restore", folder, "--to", "orders")
        assert f"Restored {len(bodies)} messages" in ctl(node, "restore", folder, "--queue", "orders", "--to", "twin"), "the report"
        assert kit.queue_facts(node, "twin")["arguments"] == kit.queue_facts(node, "orders")["arguments"], "the arguments"
        ctl(node, "restore", folder, "--queue", "orders", "--append")
        assert (depth(node, "orders"), depth(node, "copies")) == (2 * len(bodies), 0), "the depths after --append"

        kit.declare(connection, "short", arguments={"x-max-length": 10})
        refused(node, DATA, f"received the first 10 of {len(bodies)}", "restore", folder, "--queue", "orders", "--to", "short")
        kit.declare(connection, "narrow", arguments={"x-max-length-bytes": 1000, "x-overflow": "reject-publish"})
        refused(node, DATA, "received the first 2 of", "restore", folder, "--queue", "orders", "--to", "narrow")
        kit.declare(connection, "brief", arguments={**STREAM, "x-max-length-bytes": 100000})
        refused(node, DATA, "keeps only the last", "restore", folder, "--queue", "orders", "--to", "brief")
        back_up(node, later)
        assert (messages_of(exported(later, "--queue", "twin"), "queue", "state", "redelivered")
                == messages_of(lines, "queue", "state", "redelivered")), "the restored messages differ"
        assert [body_of(line) for line in messages_of(exported(later, "--queue", "short"))] == bodies[:10], "the full queue"

        flip_lowest_bit(backup_kit.indexed(folder, ".seg")[0], 30)
        refused(node, DATA, "is damaged", "restore", folder, "--queue", "orders", "--to", "never")
        assert node.get("/api/queues/%2F/never")[0] == 404, "the target of a damaged backup"


def test_restore_stream() -> None:
    """A stream is restored with the exact entries of every protocol, including compressed sub-batches."""
    settings = {**SETTINGS, "stream.listeners.tcp.default": f"127.0.0.1:{free_base_port()}"}
    with backup_kit.cluster(1, settings) as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, folder, later = cluster.nodes[0], cluster.dir / "backup", cluster.dir / "later"
        kit.declare(connection, "events", arguments={**STREAM, "x-stream-max-segment-size-bytes": 100000})
        kit.publish(connection, "events", kit.numbered(2000, "e" * 200), headers={"x-stream-filter-value": "red"})
        kit.publish(connection, "events", [b"nested"], headers={"table": {"a": [1]}, "x-producer-id": "p", "x-producer-sequence": 1})
        client = stream_client.Client(node.host, node.stream_port)
        client.declare(1, "events")
        client.publish(1, 1, [b"not AMQP", b"\x00\x53\x77\xa1\x05value"])
        plain = b"".join(struct.pack(">I", 1) + body for body in (b"a", b"b", b"c"))
        for number, (kind, data) in enumerate([(0x90, gzip.compress(plain)), (0x80, plain)], 3):
            client.send(stream_client.PUBLISH, struct.pack(">BiQBHII", 1, 1, number, kind, 3, len(plain), len(data)) + data)
            client.wait_for(stream_client.CONFIRM)
        client.close()
        kit.publish(connection, "events", [b"last"])
        back_up(node, folder)
        lines = exported(folder, "--queue", "events")
        assert [line["offset"] for line in messages_of(lines)] == [*range(2004), *range(2006, 2010)], "the offsets"
        assert lines[-1] == {"type": "end", "messages": 2010}, "the last line"

        refused(node, DATA, "has 2010 messages", "restore", folder, "--queue", "events")
        kit.declare(connection, "queue")
        refused(node, DATA, "only a stream can take", "restore", folder, "--queue", "events", "--to", "queue")
        assert depth(node, "queue") == 2003, "the messages before the compressed batch"
        connection.call(1, "queue.delete", queue="events")
        ctl(node, "restore", folder, "--queue", "events")
        back_up(node, later)
        assert messages_of(exported(later, "--queue", "events"), "timestamp_ms") == messages_of(lines, "timestamp_ms"), "the stream"


# --- importing a file ---

def check_bad_files(node: Any, path: pathlib.Path, text: str) -> None:
    for content, reason in [(text[:-5], "is not a line of a message export"), (text[:text.rindex('{"type"')], "is incomplete"),
                            (text.partition("\n")[2], "type 'begin'"), (text.replace('"format":1', '"format":2'), "newer warrenctl"),
                            (text.replace('"body_base64":"', '"body_base64":"?'), "is not a line"), ("", "is incomplete")]:
        path.write_text(content)
        refused(node, DATA, reason, "standby", "import", path)
    good = {"queue": "full", "body_base64": ""}
    for wrong in [{"body_base64": "?"}, {"properties_base64": "gA=="}, {"properties": {"priority": 300}}, {"routing_key": "k" * 256},
                  {"bcc_base64": "Uw=="}, {"entry_base64": "AAAACQ=="}, {"to_exchange": "both"}, {"kind": "delayed"}, {"kind": "half"},
                  {"body_size": 1}, {"body_size": -1}]:
        Api(node).post("/cluster/messages/%2F", {"messages": [good, {**good, **wrong}]}, expect=400)
    assert depth(node, "full") == 0, "the messages from bad files and requests"


def test_import() -> None:
    """Delayed messages, half messages and dead letters continue after an import, and what is refused can be imported later."""
    with backup_kit.cluster(1, SETTINGS) as source, backup_kit.cluster(1, SETTINGS) as cluster:
        node, path = cluster.nodes[0], cluster.dir / "messages.jsonl"
        for one in (source.nodes[0], node):
            Api(one).put("/users/shop", {"password": "secret", "tags": ""})
            Api(one).put("/permissions/%2F/shop", {"configure": ".*", "write": ".*", "read": ".*"})
        with kit.connected(source.nodes[0], user="shop", password="secret") as connection:
            kit.declare(connection, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
            kit.declare(connection, "out")
            bind_to_delayed_exchange(connection, "out")
            kit.publish(connection, "full", [b"first"])
            # With this limit, no parking queue can be declared, so the second dead letter stays without a route.
            Api(source.nodes[0]).put("/vhost-limits/%2F/max-queues", {"value": 4}, expect=204)
            for queue, exchange in (("blocked", ""), ("unrouted", "amq.fanout")):
                kit.declare(connection, queue, arguments={"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": "full",
                                                          "x-dead-letter-strategy": "at-least-once"})
                kit.publish(connection, queue, [queue.encode()])
                connection.send(1, "basic.reject", delivery_tag=kit.get(connection, queue, no_ack=False).fields["delivery_tag"])
            kit.publish(connection, "", [b"soon", b"late"], "later", headers={"x-delay": HOUR_MS})
            kit.publish(connection, "out", [b"half"], headers={"x-half-message": "t1"})
        back_up(source.nodes[0], source.dir / "backup")
        lines = exported(source.dir / "backup")
        by_body = {body_of(line): line for line in messages_of(lines)}
        assert {body: line["kind"] for body, line in by_body.items()} == {
            b"first": "queued", b"blocked": "forwarded", b"unrouted": "forwarded",
            b"soon": "delayed", b"late": "delayed", b"half": "half"}, "kinds"
        assert abs(by_body[b"late"]["due_at_ms"] - time.time() * 1000 - HOUR_MS) < HOUR_MS / 10, "the due time"
        next(line for line in lines if line.get("kind") == "delayed")["due_at_ms"] -= HOUR_MS
        text = "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)

        with kit.connected(node, user="shop", password="secret") as connection:
            kit.declare(connection, "full")
            kit.declare(connection, "out")
            bind_to_delayed_exchange(connection, "out")
            check_bad_files(node, path, text)
            path.write_bytes(codecs.BOM_UTF8 + text.replace("\n", " \r\n\r\n").encode())
            refused(node, DATA, "only 5 of 6 messages were stored:\n  1 in vhost '/': exchange 'amq.fanout'", "standby", "import", path)
            refused(node, DATA, "has been imported before", "standby", "import", path)
            connection.call(1, "queue.bind", queue="full", exchange="amq.fanout")
            assert "Imported 1 message." in ctl(node, "standby", "import", f"{path}.remaining"), "the report"
            got = {event.body: event.properties.get("headers", {}).get("x-first-death-queue")
                   for event in kit.consume(connection, "full", 3)}
            assert got == {b"first": None, b"blocked": "blocked", b"unrouted": "unrouted"}, "the dead letters"
            assert kit.bodies_of(kit.consume(connection, "out", 1)) == [b"soon"], "the overdue message"
            kit.publish(connection, "", [b""], headers={"x-half-commit": "t1"})
            assert kit.bodies_of(kit.consume(connection, "out", 1)) == [b"half"], "the committed message"
            assert node.get_json("/api/exchanges/%2F/later")["messages_delayed"] == 1, "the messages that are still delayed"


def test_import_without_bindings() -> None:
    """Delayed and half messages whose binding is missing stay in the file of remaining messages."""
    with backup_kit.cluster(1, SETTINGS) as source, backup_kit.cluster(1, SETTINGS) as cluster:
        node, path = cluster.nodes[0], cluster.dir / "messages.jsonl"
        with kit.connected(source.nodes[0]) as old, kit.connected(node) as new:
            for connection in (old, new):
                kit.declare(connection, "out")
                bind_to_delayed_exchange(connection, "out")
            new.call(1, "queue.unbind", queue="out", exchange="later")
            kit.declare(old, "checks")
            old.call(1, "queue.bind", queue="out", exchange="amq.fanout")
            kit.publish(old, "", [b"delayed"], "later", headers={"x-delay": HOUR_MS})
            kit.publish(old, "", [b"half"], "amq.fanout", headers={"x-half-message": "t1", "x-half-check-queue": "checks"})
            back_up(source.nodes[0], source.dir / "backup")
            path.write_text("".join(json.dumps({**line, "due_at_ms": 1}) + "\n" for line in exported(source.dir / "backup")))
            refused(node, DATA, "only 0 of 2 messages were stored", "standby", "import", path)
            for exchange in ("later", "amq.fanout"):
                new.call(1, "queue.bind", queue="out", exchange=exchange)
            refused(node, DATA, "the queue 'checks'", "standby", "import", f"{path}.remaining")
            kit.declare(new, "checks")
            ctl(node, "standby", "import", f"{path}.remaining.remaining")
            kit.publish(new, "", [b""], headers={"x-half-commit": "t1"})
            assert sorted(kit.bodies_of(kit.consume(new, "out", 2))) == [b"delayed", b"half"], "the messages"


def test_interrupted_import() -> None:
    """If the node stops during an import, every message is either stored or in the file of the remaining ones."""
    with backup_kit.cluster(1, SETTINGS) as cluster:
        node, path, bodies = cluster.nodes[0], cluster.dir / "messages.jsonl", kit.numbered(3 * 4096)
        place = {"vhost": "/", "queue": "edited"}
        lines = [{"type": "message", **place, "properties": {"delivery_mode": 2}, "body_base64": base64.b64encode(body).decode()}
                 for body in bodies]
        path.write_text("".join(json.dumps(line) + "\n" for line in [{"type": "begin", "format": 1}, {"type": "queue", **place}, *lines,
                                                                     {"type": "end"}]), encoding="utf-16")
        relay = backup_kit.Relay(node, lambda count: count > 450000)     # within the second request
        importing = backup_kit.start(relay.port, "standby", "import", path)
        relay.wait_for_pause()
        kit.kill(node)
        relay.released.set()
        said = backup_kit.finish(importing, TEMPORARY)
        assert "only 4096 of 12288" in said and "Up to 4096 of them" in said, said
        kit.start(cluster, node)
        ctl(node, "standby", "import", f"{path}.remaining")
        with kit.connected(node) as connection:
            assert (depth(node, "edited"), kit.bodies_of(kit.consume(connection, "edited", len(bodies)))) == (len(bodies), bodies), \
                "the queue"
