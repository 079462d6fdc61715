"""Searches, exports, imports and the counters cover the messages that are in no queue."""

import base64
import json

import kit
from api_kit import SEARCH, joined, replies
from auth_kit import make_limited_user
from backup_kit import back_up, body_of, exported, messages_of
from ctl_kit import ctl_output
from http_api import Api
from mqtt_kit import check_nothing_more, logged_in, mqtt_cluster, will_for
from queue_kit import fill

STATES = {"21 degrees": "retained", "old": "retained", "gone": "will", "second": "history", "committed": "unrouted"}
USER_PROPERTIES = [("unit", "C"), ("unit", "K")]


def states(api, **request):
    return {message["payload"]: message["state"] for message in joined(replies(api, SEARCH, **request), "messages")}


def ledger(api):
    return api.get("/overview")["ledger"]


def declare_exchanges(connection):
    connection.call(1, "exchange.declare", exchange="news", type="x-recent-history", durable=True, arguments={"x-recent-history-length": 1})
    connection.call(1, "exchange.declare", exchange="orders", type="fanout", durable=True)
    kit.declare(connection, "out")
    for exchange in "news", "orders":
        connection.call(1, "queue.bind", queue="out", exchange=exchange)


def store_messages(node):
    """Returns the client whose will is stored."""
    client = logged_in(node, "sensor", will=will_for("status"))
    client.publish("room/1.2", b"21 degrees", retain=True, user_properties=USER_PROPERTIES)
    client.publish("door", b"old", retain=True)
    with kit.connected(node) as connection:
        declare_exchanges(connection)
        kit.publish(connection, "", [b"first", b"second"], "news")
        kit.publish(connection, "", [b"committed"], "orders", headers={"x-half-message": "t1"})
        connection.call(1, "queue.delete", queue="out")
        connection.call(1, "exchange.delete", exchange="orders")
        Api(node).put("/vhost-limits/%2F/max-queues", {"value": 0}, expect=204)     # Otherwise the message would be parked in a queue.
        kit.publish(connection, "", [b""], headers={"x-half-commit": "t1"})
    kit.wait_for("a search shows every message", lambda: states(Api(node)) == STATES)
    return client


def test_search_and_counters():
    """Each message is counted, and only users who may read its exchange see it."""
    with mqtt_cluster(nodes=3) as cluster:
        node = cluster.nodes[0]
        api, client = Api(node), store_messages(node)
        for other in cluster.nodes:
            assert states(Api(other), states=["will", "history"]) == {"gone": "will", "second": "history"}
        kit.wait_for("all are counted", lambda: ledger(api)["stored"] == len(STATES))

        reader = make_limited_user(node, "reader", "management", "^news$", "")
        assert states(reader) == {"second": "history"}
        assert {(row["exchange"], row["reason"]) for row in joined(replies(reader, SEARCH), "skipped")} == {
            ("amq.topic", "not_permitted"), ("orders", "not_permitted")}
        subscriber = make_limited_user(node, "subscriber", "management", "^amq.topic$", "")
        assert set(states(subscriber)) == {"21 degrees", "old", "gone"}
        api.put("/topic-permissions/%2F/subscriber", {"exchange": "amq.topic", "read": "^door$", "write": ""})
        assert states(subscriber) == {}
        api.put("/vhosts/other", {})
        assert joined(replies(api, "/messages/other/search"), "messages") == []

        client.publish("door", b"", retain=True)
        client.close()
        kit.wait_for("the removals are counted", lambda: ledger(api)["removed_by_reason"]["superseded"] == 3)
        assert "superseded" not in ledger(api)["discarded_by_reason"]


def test_export_and_import():
    """Both exports have every message, and an import stores each one where it was, without delivering it again."""
    with mqtt_cluster() as source, mqtt_cluster() as target:
        node, path = target.nodes[0], source.dir / "messages.jsonl"
        client = store_messages(source.nodes[0])
        back_up(source.nodes[0], source.dir / "backup")
        ctl_output(source.nodes[0], "export_messages", path)
        client.close()
        lines = messages_of([json.loads(line) for line in path.read_text().splitlines()])
        for export in lines, messages_of(exported(source.dir / "backup")):
            assert {body_of(line).decode(): line["kind"] for line in export} == {**STATES, "committed": "forwarded"}

        watcher = logged_in(node)
        watcher.publish("door", b"new", retain=True)
        watcher.subscribe("#")
        assert watcher.receive().payload == b"new"
        with kit.connected(node) as connection:
            declare_exchanges(connection)
        assert "Left out 1 MQTT will" in ctl_output(node, "import_messages", path)
        check_nothing_more(watcher)
        found = joined(replies(Api(node), SEARCH, states=["ready", "history", "retained", "will"]), "messages")
        assert sorted((message["payload"], message["state"]) for message in found) == [
            ("21 degrees", "retained"), ("committed", "ready"), ("new", "retained"), ("second", "history")]
        watcher.subscribe("room/+")
        message = watcher.receive()
        assert (message.topic, message.retain, message.properties["user_properties"]) == ("room/1.2", True, USER_PROPERTIES)

        line = next(line for line in lines if body_of(line) == b"21 degrees")
        details = base64.b64decode(line["mqtt_base64"])
        malformed = b"", b"\xff", details[:-1], details + b"\x7f", details.replace(b"room", b"+/#/")
        refused = [{**line, "kind": "will"}, {**line, "kind": "history"},
                   *({**line, "mqtt_base64": base64.b64encode(value).decode()} for value in malformed)]
        assert Api(node).post("/cluster/messages/%2F", {"messages": refused}).json["stored"] == 0

        in_transit = {**next(line for line in lines if body_of(line) == b"old"), "kind": "forwarded"}
        assert Api(node).post("/cluster/messages/%2F", {"messages": [in_transit]}).json["stored"] == 1
        assert watcher.receive().payload == b"old"
        assert set(states(Api(node), states=["retained"])) == {"21 degrees", "old"}

        importer = make_limited_user(node, "importer", "administrator", "", ".*")
        Api(node).put("/topic-permissions/%2F/importer", {"exchange": "amq.topic", "read": "", "write": "^door$"})
        edits = {}, {"routing_key": "door"}, {"exchange": "orders", "to_exchange": "orders"}
        forbidden = [{**line, **edit, "kind": kind} for edit in edits for kind in ("retained", "forwarded")]
        forbidden.append({**in_transit, "bcc_base64": base64.b64encode(b"S\0\0\0\4room").decode()})
        failed = importer.post("/cluster/messages/%2F", {"messages": [*forbidden, in_transit]}).json["failed"]
        assert [(row["index"], "topic 'room" in row["reason"]) for row in failed] == [(n, True) for n in range(len(forbidden))]


def test_replay_copies():
    """The copies that a queue keeps for replay are counted, and are searched and exported on request."""
    with mqtt_cluster() as cluster, kit.connected(cluster.nodes[0]) as connection:
        node, path = cluster.nodes[0], cluster.dir / "copies.jsonl"
        api = Api(node)
        api.put("/policies/%2F/keep", {"pattern": "^kept$", "definition": {"replay-age": "1h"}})
        fill(connection, "kept", [b"first"])
        connection.call(1, "queue.purge", queue="kept")
        kit.publish(connection, "kept", [b"second"])
        kit.wait_for("the copies are found", lambda: states(api, states=["replay"]) == {"first": "replay", "second": "replay"})
        kit.wait_for("the copies are counted", lambda: ledger(api)["stored"] == 3)
        assert states(api) == {"second": "ready"}
        found = joined(replies(api, "/queues/%2F/kept/peek", states=["replay"], count=1), "messages")
        assert [(message["queue"], message["offset"]) for message in found] == [("kept", 0), ("kept", 1)]
        assert states(api, id=found[0]["id"]) == {"first": "replay"}
        outsider = make_limited_user(node, "outsider", "management", "^other$", "")
        assert states(outsider, states=["replay"]) == states(outsider, id=found[0]["id"]) == {}

        back_up(node, cluster.dir / "backup")
        assert "Messages: 1 (1 queued)\nReplay:   2 copies" in ctl_output(node, "backup", "verify", cluster.dir / "backup")
        ctl_output(node, "export_messages", path, "--state", "replay")
        for export in map(json.loads, path.read_text().splitlines()), exported(cluster.dir / "backup", "--queue=kept", "--replay-copies"):
            assert [(line["kind"], body_of(line)) for line in messages_of(export)] == [("replay", b"first"), ("replay", b"second")]
        assert len(messages_of(exported(cluster.dir / "backup"))) == 1

        connection.call(1, "queue.delete", queue="kept")
        kit.wait_for("their end is no discard", lambda: ledger(api)["removed_by_reason"].get("superseded") == 2)
        ctl_output(node, "import_messages", path)
        assert states(api) == {"first": "ready", "second": "ready"}
