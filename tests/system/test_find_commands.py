"""The commands that browse, search, act on, export and trace messages."""

import base64
import csv
import http.server
import json
import random
import threading

import kit
from ctl_kit import Ctl
from http_api import Api
from queue_kit import fill

LIMITED = ("--username", "limited", "--password", "secret")


def reject(connection, queue):
    connection.send(1, "basic.reject", delivery_tag=kit.get(connection, queue, no_ack=False).fields["delivery_tag"], requeue=False)
    connection.flush()


def lines_of(path):
    return [json.loads(text) for text in path.read_text().splitlines()]


def test_search():
    """Every filter and formatter, several pages, warnings and mistakes; nothing is redelivered"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        ctl = Ctl(cluster.nodes[0].http_port)
        kit.declare(connection, "orders", arguments={"x-queue-type": "quorum", "x-delivery-limit": 1})
        kit.declare(connection, "events", arguments={"x-queue-type": "stream"})
        kit.publish(connection, "orders", kit.numbered(1100))
        kit.publish(connection, "events", kit.numbered(3, "e"))
        odd = "=Grüße\t\x1b[2J\n"
        kit.publish(connection, "orders", [odd.encode()], message_id="i", correlation_id="c", headers={"n": 7, "s": "a=b", "b": True})
        kit.get(connection, "orders", no_ack=False)
        for words in (("--message-id", "i"), ("--correlation-id", "c"), ("--text", "üß"), ("--header", "n=7", "--header", "s = a=b"),
                      ("--headers", '{"b": true}')):
            assert ctl.column("payload", *words) == [odd], f"the matches of {words}"
        ctl("search_messages", "--header", "n=8", "--header", "s=a=b", says="No messages")
        assert ctl.column("payload", "--routing-key", "events") == ["e0", "e1", "e2"], "by routing key"
        assert ctl.column("payload", "--queue", "events", "--offset", 2) == ["e2"], "from an offset"
        assert ctl.column("payload", "--state", "Ready, retry") == [f"m{n}" for n in range(1, 1100)] + [odd], "all pages"
        ctl("browse_messages", "orders", "--state", "unacked", says="user=guest")
        assert len(ctl("browse_messages", "orders", "-s", says="more messages may match").stdout.splitlines()) == 20, "rows"
        for formatter in ("table", "pretty_table", "erlang", "csv"):
            text = ctl("browse_messages", "orders", "--message-id", "i", "--formatter", formatter, says="Grüße").stdout
            assert "\x1b" not in text, f"a control character in {formatter}"
        assert next(csv.DictReader(text.splitlines()))["payload"].startswith("'="), "a formula in CSV"
        for queue, position, body in (("orders", 1, "m1"), ("orders", 1050, "m1050"), ("events", 2, "e1")):
            assert ctl.json("peek", queue, position)[0] == {"keys": "payload", "values": body}, "peek"
        ctl("peek", "events", 4, code=69, says="does not have a message")
        kit.declare(connection, "private", exclusive=True)
        ctl("peek", "private", 1, code=69, says="exclusive")
        ctl("browse_messages", "none", code=65, says="queue 'none' was not found")
        ctl("search_messages", "-p", "none", code=65, says="vhost 'none' was not found")
        for option, value in (("--state", "lost"), ("--limit", -1), ("--header", "n"), ("--offset", 1), ("--truncate", 1 << 30)):
            ctl("search_messages", option, value, code=64, says=f": {option}")
        ctl.add_limited_user("^events$")
        ctl("search_messages", *LIMITED, says="skipped 1101 messages of queue 'orders': you have no read permission")
        first = kit.get(connection, "orders")
        assert (first.body, first.fields["redelivered"]) == (b"m1", False), "the next delivery"


def test_actions_and_trace():
    """Messages are returned, moved and deleted by ID, and the trace shows one timeline"""
    with kit.cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        ctl = Ctl(cluster.nodes[1].http_port)
        ctl("trace", "4711", says="add trace-key")
        ctl("set_policy", "trace", "^(orders|dead)$", '{"trace-key": "message_id"}')
        kit.declare(connection, "orders", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        for queue in ("dead", "parked"):
            kit.declare(connection, queue)
        kit.publish(connection, "orders", [b"order"], message_id="4711")
        reject(connection, "orders")
        ctl.wait_for(["order"], "--queue", "dead")
        ctl("browse_messages", "dead", says="dead_lettered_from=orders, reason=rejected")
        found, = ctl.column("id", "--queue", "dead")
        ctl("return_messages", "dead", "--id", found, says="Returned 1 of 1 message to 'orders'")
        ctl("return_messages", "dead", "--id", found, code=65, says="not in the queue")
        ctl.wait_for(["order"], "--queue", "orders", "--state", "ready")
        assert [f"{event['queue']} {event['event']}" for event in ctl.json("trace", "4711")["events"]
                if event["event"] != "forwarded"] == \
            ["orders published", "orders delivered", "orders rejected", "orders dead_lettered", "dead arrived", "dead moved",
             "orders arrived"], "the timeline"
        ctl("trace", "4712", says="No events")
        rows = list(csv.DictReader(ctl("trace", "4711", "--formatter", "csv", says="not traced (1): parked").stdout.splitlines()))
        assert "guest" in rows[0]["description"] and all(row["event"] for row in rows), f"the timeline as CSV: {rows}"

        kit.publish(connection, "parked", kit.numbered(150))
        ids = ctl.column("id", "--queue", "parked")
        ctl("move_messages", "parked", "dead", "--id", "", code=64)     # An empty search result must not move everything.
        ctl("delete_messages", "parked", code=64)
        ctl("delete_messages", "parked", "--id", ids[0], "--dry-run", code=64, says="has no dry run")
        ctl("return_messages", "parked", "--id", ids[0], code=65, says="no x-death")
        ctl("move_messages", "parked", "dead", "--id", ids[1], "--id", ids[2], says="Moved 2 of 2")
        ctl("delete_messages", "parked", "--id", "\r\n".join(ids[3:]), says="Deleted 147 of 147")
        ctl.wait_for(["m1", "m2"], "--queue", "dead")
        ctl.wait_for(["m0"], "--queue", "parked")


def test_export_and_import():
    """Large bodies and exact properties survive an export and an import, and an incomplete export fails"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        ctl = Ctl(cluster.nodes[0].http_port)
        first, second, saved, partial = (cluster.dir / name for name in ("first", "second", "saved", "partial"))
        bodies = [b"", random.Random(1).randbytes((4 << 20) + 5), b"text"]
        for queue, kind in (("orders", "quorum"), ("events", "stream")):
            kit.declare(connection, queue, arguments={"x-queue-type": kind})
            kit.publish(connection, queue, bodies, headers={"raw": b"\xff\x00"}, message_id="i")
            ctl("download_message", ctl.column("id", "--queue", queue)[1], saved)
            assert saved.read_bytes() == bodies[1], f"the body from {queue}"
            saved.unlink()
        ctl("export_messages", first, says="Exported 6 messages")
        ctl("export_messages", first, code=65, says="already exists")
        assert first.stat().st_mode & 0o077 == 0, "access for others"
        ctl("add_vhost", "copy")
        ctl("set_permissions", "-p", "copy", "guest", ".*", ".*", ".*")
        ctl("import_messages", first, "-p", "copy", says="Imported 6 messages")
        ctl("export_messages", second, "-p", "copy")
        for kind in ("queued", "stream"):
            before, after = ([(base64.b64decode(line["body_base64"]), line["properties_base64"], line["queue"])
                              for line in lines_of(path) if line.get("kind") == kind] for path in (first, second))
            assert before == after and [item[0] for item in after] == bodies, f"the copies of kind {kind}"
        ctl("import_messages", first, "--queue", "none", code=65, says="nothing was published")
        ctl("export_messages", partial, "--queue", "none", code=65)
        assert not partial.exists(), "a failed export has left a file"
        ctl.add_limited_user("^orders$")
        ctl("export_messages", partial, "--text", "text", *LIMITED, code=69, says="3 messages of queue 'events'")
        assert lines_of(partial)[-1]["messages"] == 1, "the messages that could be read"
        consumed = ctl.column("id", "--queue", "orders")[0]
        kit.get(connection, "orders")
        kit.wait_for("the automatic ack is stored", lambda: consumed not in ctl.column("id", "--queue", "orders"))
        ctl("download_message", consumed, saved, code=65, says="was not found")


def test_messages_outside_queues():
    """Delayed and half messages return to their exchange, and a forwarded one never returns to the queue that it has left"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        ctl, api, path = Ctl(cluster.nodes[0].http_port), Api(cluster.nodes[0]), cluster.dir / "export"
        api.put("/vhosts/copy")
        ctl("set_permissions", "-p", "copy", "guest", ".*", ".*", ".*")
        for vhost in ("%2F", "copy"):
            api.put(f"/queues/{vhost}/orders", {"durable": True})
            api.put(f"/exchanges/{vhost}/later", {"type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}})
            api.post(f"/bindings/{vhost}/e/later/q/orders", {}, expect=201)
        fill(connection, "full", [b"ready"], arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.publish(connection, "orders", [b"forwarding"])
        ctl("move_messages", "orders", "full", "--id", *ctl.column("id", "--queue", "orders"))
        kit.publish(connection, "orders", [b"delayed"], exchange="later", headers={"x-delay": 3_600_000})
        kit.publish(connection, "orders", [b"half"], headers={"x-half-message": "t", "x-half-check-after": 3_600_000,
                                                              "x-half-check-queue": "orders"})
        ctl("browse_messages", "orders", says="to_exchange=later, due=")
        for message in ctl.json("search_messages"):
            ctl("download_message", message["id"], cluster.dir / message["state"])
            assert (cluster.dir / message["state"]).read_text() == message["state"], "the body"
        ctl("export_messages", path, "--queue", "orders", says="Exported 3 messages")
        ctl("import_messages", path, "-p", "copy", "--queue", "orders", code=65, says="before they are due")
        ctl("import_messages", path, "-p", "copy", code=65, says="only 2 of 3")
        assert sorted(ctl.column("state", "-p", "copy")) == ["delayed", "half"], "the imported messages"
        ctl("import_messages", f"{path}.remaining", "--queue", "orders", says="Imported 1 message")
        ctl.wait_for(["forwarding"], "-p", "copy", "--state", "ready")


def test_full_drop_head_target():
    """Moves, returns and replays wait instead of making their target drop messages"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        ctl = Ctl(cluster.nodes[0].http_port)
        kit.declare(connection, "dead")
        kit.declare(connection, "log", arguments={"x-queue-type": "stream"})
        kit.declare(connection, "short", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-max-length": 2})
        kit.publish(connection, "short", [b"a", b"b", b"c"])
        ctl.wait_for(["a"], "--queue", "dead")
        kit.publish(connection, "dead", [b"d"])
        kit.publish(connection, "log", [b"e"])
        ctl("return_messages", "dead", "--id", ctl.column("id", "--queue", "dead")[0], says="Returned 1 of 1")
        ctl("move_messages", "dead", "short", says="Messages are waiting for queue 'short'")
        ctl("replay_messages", "log", "short", says="Messages are waiting for queue 'short'")
        assert ctl.column("payload", "--queue", "short", "--state", "ready") == ["b", "c"], "the full target"
        assert sorted(kit.bodies_of(kit.consume(connection, "short", 5))) == [b"a", b"b", b"c", b"d", b"e"]


def test_move_through_a_queue_without_space() -> None:
    """A queue with a max-length of 0 passes moved messages on to its dead-letter exchange"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "in")
        kit.declare(connection, "out")
        kit.declare(connection, "relay", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "out", "x-max-length": 0})
        kit.publish(connection, "in", [b"a", b"b"])
        Ctl(cluster.nodes[0].http_port)("move_messages", "in", "relay")
        assert kit.bodies_of(kit.consume(connection, "out", 2)) == [b"a", b"b"]


def test_elections_and_older_nodes():
    """peek continues after status 503 and an empty reply, and never fetches messages from a node that cannot browse"""
    page = {"messages": [], "skipped": [], "scanned": 1, "total": 2, "next": "c"}
    message = {"payload": "found", "exchange": "", "routing_key": "q", "redelivered": False}
    replies = [(200, page), (503, {}), (200, {**page, "messages": [message], "next": None}), (404, {"error": "Object Not Found"})]
    requests = []

    class Node(http.server.BaseHTTPRequestHandler):
        def reply(self, status, body):
            data = json.dumps(body).encode()
            self.send_response_only(status)
            self.send_header("Content-Length", len(data))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(data)

        def do_GET(self):
            self.reply(200, {"name": "q"})

        def do_POST(self):
            requests.append((self.path, json.loads(self.rfile.read(int(self.headers["Content-Length"]))).get("cursor")))
            self.reply(*replies.pop(0))

    with http.server.HTTPServer(("127.0.0.1", 0), Node) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        Ctl(server.server_port)("peek", "q", 1, "-q", says="found")
        Ctl(server.server_port)("peek", "q", 1, "-q", code=69, says="too old")
        server.shutdown()
    assert requests == [("/api/queues/%2F/q/peek", cursor) for cursor in (None, "c", "c", None)], "the requests"
