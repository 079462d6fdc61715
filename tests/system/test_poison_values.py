"""No name or value may stop a node, whether a user sends it or an older version has stored it. tests/sim/values draws many more."""

import base64
import contextlib
import http.client
import json
import struct
import sys

import pytest

import kit
import amqp
import amqp10_kit
import places
import stream_client
from amqp10_codec import APPLICATION_PROPERTIES, Encoded
from amqp10_kit import VALUE, receive, sections, send
from api_kit import GET, publish_text, take
from http_api import Api, name as quoted
from queue_kit import fill
from stream_kit import create, stream_settings

sys.path[:0] = [str(places.ROOT / "tests" / "releases")]
import last_release  # noqa: E402

NAME_KEYS = ("dead-letter-exchange", "dead-letter-routing-key", "alternate-exchange", "half-check-queue", "half-dead-letter-exchange",
             "message-group", "trace-key", "federation-upstream", "federation-upstream-set")


def test_long_names_are_refused(node):
    api = Api(node)
    for name, statuses in ("é" * 128, (400,)), ("x" * 255, (201, 204)):
        for key in NAME_KEYS:
            policy = {"name": "p", "pattern": "^none$", "definition": {key: name}}
            assert api("POST", "/definitions/%2F", {"policies": [policy]}).status in statuses, key
            assert api("POST", "/definitions/%2F?skip_refused=true", {"policies": [policy]}).status in statuses, key
            assert api("PUT", "/policies/%2F/p", policy).status in statuses, key
        for path, body in (
            ("/queues/%2F/a", {"arguments": {"x-dead-letter-exchange": name}}),
            ("/queues/%2F/b", {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name}}),
            ("/exchanges/%2F/x", {"type": "direct", "arguments": {"alternate-exchange": name}}),
            ("/topic-permissions/%2F/guest", {"exchange": name, "write": "", "read": ""}),
            ("/cluster-name", {"name": name}),
        ):
            assert api("PUT", path, body).status in statuses, path


def test_headers_at_the_greatest_depth(node):
    """The firehose tracer and shovels move headers into other tables, where they could be nested too deeply to be read"""
    api, deep = Api(node), 1
    for _ in range(31):
        deep = {"k": deep}
    for queue in "source", "target", "copies":
        api.put(f"/queues/%2F/{queue}", {"durable": True})
    api.post("/bindings/%2F/e/amq.rabbitmq.trace/q/copies", {"routing_key": "publish.#"}, expect=201)
    api.put("/vhosts/%2F", {"tracing": True}, expect=204)
    publish_text(api, "source", **{"x-shovelled": deep})
    shovel = {"src-uri": "amqp://", "src-queue": "source", "dest-uri": "amqp://", "dest-queue": "target", "dest-add-forward-headers": True}
    api.put("/parameters/shovel/%2F/s", {"value": shovel})
    assert "x-shovelled" in take(api, "target")[0]["properties"]["headers"]["x-invalid-headers"]
    assert take(api, "copies")[0]["properties"]["headers"]["routed_queues"] == ["source"]


def test_stream_reference_that_is_not_text():
    """Listings show each such byte as a character of three bytes, which makes the reference too long for a command"""
    base, listeners = stream_settings()
    with kit.cluster(nodes=1, settings=listeners) as cluster:
        client, api, reference = stream_client.Client("127.0.0.1", base + 1), Api(cluster.nodes[0]), b"\xff" * 100
        create(client, "log")
        client.send(stream_client.STORE_OFFSET, struct.pack(">h100s", 100, reference) + stream_client.text("log") + struct.pack(">Q", 7))
        [listed] = kit.wait_for("the offset", lambda: api.get("/stream/%2F/log/tracking")["offsets"])
        for spelling in reference, listed:
            api.put(f"/stream/%2F/log/tracking/offsets/{quoted(spelling)}", {"offset": 0}, expect=400)
        assert api.get("/stream/%2F/log/tracking")["offsets"] == {listed: 7}


def empty_lists(arrays):
    """Returns an AMQP 1.0 array of arrays, each of which takes three bytes and has 255 empty lists."""
    return Encoded(struct.pack(">BIIB", 0xf0, 5 + 3 * arrays, arrays, 0xe0) + b"\x02\xff\x45" * arrays)


def test_arrays_that_expand_in_a_table():
    """As a field table, such an array is 427 times as large, so reading one stream entry could use up a node's memory"""
    base, listeners = stream_settings()
    value = {"k": empty_lists(17)}
    with kit.cluster(nodes=1, settings=listeners) as cluster:
        node, api, client = cluster.nodes[0], Api(cluster.nodes[0]), stream_client.Client("127.0.0.1", base + 1)
        entry = sections((APPLICATION_PROPERTIES, value))
        create(client, "log")
        client.declare(1, "log")
        client.publish(1, 1, [entry])
        [message] = kit.wait_for("the entry", lambda: api.post("/queues/%2F/log/peek").json["messages"])
        size = message["payload_bytes"]
        assert size == len(entry), "the entry is passed on as a body"
        with pytest.raises(amqp.Closed, match="decode"):
            amqp10_kit.Client(node.host, node.amqp_port).request("PUT", "/queues/q", {"arguments": value})
        api.put("/queues/%2F/q", {"durable": True})
        send(node, "/queues/q", [sections((VALUE, value))])
        assert receive(node, "q", 1)[0].endswith(sections((VALUE, value))), "a body is not converted, and has no such limit"


def test_replay_of_entries_that_expand():
    """The copies of one batch of 70 KB take 20 MB, so they need several commands. None is skipped or repeated."""
    base, listeners = stream_settings()
    with kit.cluster(nodes=1, settings=listeners) as cluster:
        api, client = Api(cluster.nodes[0]), stream_client.Client("127.0.0.1", base + 1)
        create(client, "log")
        client.declare(1, "log")
        client.publish(1, 1, [sections((APPLICATION_PROPERTIES, {"k": empty_lists(16)}))] * 1000)
        api.put("/queues/%2F/q", {"durable": True})
        request = {"action": "replay", "to": "q", "id": "once", "from": 0}
        while request["from"] is not None:
            request["from"] = api.post("/queues/%2F/log/actions", request).json["next"]
        kit.wait_for("the copies", lambda: api.get("/queues/%2F/q").get("messages") == 1000)


def test_get_is_bounded_in_bytes(node):
    api = Api(node)
    api.put("/queues/%2F/wide", {"durable": True})
    for number in range(100):
        publish_text(api, "wide", str(number), filler="x" * 100_000)
    first, rest = ([int(m["payload"]) for m in api.post("/queues/%2F/wide/get", {**GET, "count": 100}).json] for _ in range(2))
    assert (first, rest) == (list(range(84)), list(range(84, 100)))


def test_get_encodes_large_payloads_in_blocks(node):
    text = ("".join(map(chr, range(128))) + "€😀" * 101) * 500
    api = Api(node)
    fill(node, "blocks", [text.encode(), b"", text.encode() + b"\xff"])
    payloads = [m["payload"] for m in api.post("/queues/%2F/blocks/get", {**GET, "count": 3}).json]
    assert payloads == [text, "", base64.b64encode(text.encode() + b"\xff").decode()]


@pytest.mark.parametrize("kind", ["quorum", "stream"])
def test_unread_replies_to_get_share_a_limit(kind):
    with kit.cluster(nodes=1, settings={"cluster.groups": 1, "shards": 1, "vm_memory_high_watermark.absolute": "256MiB"}) as cluster:
        api, path = Api(cluster.nodes[0]), "/queues/%2F/q"
        request = GET | {"count": 16, "ackmode": "ack_requeue_true"} | ({"offset": 0} if kind == "stream" else {})
        api.put(path, {"durable": True, "arguments": {"x-queue-type": kind}})
        with kit.connected(cluster.nodes[0]) as connection:
            kit.publish(connection, "q", [bytes(1 << 20)] * 16)
        with contextlib.ExitStack() as stack:
            replies = []
            for _ in range(9):
                client = stack.enter_context(contextlib.closing(http.client.HTTPConnection(*api.address, timeout=kit.PATIENCE)))
                client.request("POST", f"/api{path}/get", json.dumps(request), {"Authorization": api.login})
                replies.append(client.getresponse())
            assert [reply.status for reply in replies] == [200] * 8 + [503]
            assert [m["payload_bytes"] for m in api.post(f"{path}/get", request | {"truncate": 10}).json] == [1 << 20] * 16
        kit.wait_for("free memory", lambda: api.post(f"{path}/get", request | {"count": 1}, expect=None).status == 200)


@pytest.mark.limit(600)     # The release may have to be built first.
@pytest.mark.long
def test_data_that_stopped_the_last_release():
    """Dead letters reach the target that they were waiting for, and later ones wait until the policy is corrected"""
    if not last_release.is_available():
        pytest.skip(f"the history of this checkout does not have {last_release.COMMIT}")

    def policy(exchange):
        route = {"dead-letter-exchange": exchange, "dead-letter-routing-key": "full", "dead-letter-strategy": "at-least-once"}
        return {"pattern": "^source$", "definition": {"max-length": 0, **route}}

    with places.running_cluster(nodes=1, binary=str(last_release.binary())) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.put("/queues/%2F/full", {"durable": True, "arguments": {"x-max-length": 1, "x-overflow": "reject-publish"}})
        api.put("/queues/%2F/source", {"durable": True})
        api.put("/policies/%2F/p", policy(""))
        for payload in "first", "second":
            publish_text(api, "source", payload)
        kit.wait_for("a waiting dead letter", lambda: api.get("/queues/%2F/source")["messages_dlx"] == 1)
        with contextlib.suppress(OSError):
            api.put("/policies/%2F/p", policy("x" * 300), expect=204)
        kit.wait_for_log(node, "s.size <= UINT8_MAX")
        assert node.process.wait_gone(kit.PATIENCE)

        cluster.binary = str(kit.binary())
        kit.start(cluster, node)
        publish_text(api, "source", "third")
        assert [take(api, "full")[0]["payload"] for _ in range(2)] == ["first", "second"]
        api.post("/definitions/%2F", api.get("/definitions/%2F"), expect=204)
        api.put("/policies/%2F/p", policy(""), expect=204)
        assert take(api, "full")[0]["payload"] == "third"
