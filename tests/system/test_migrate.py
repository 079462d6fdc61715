"""The parts of warrenctl migrate that read RabbitMQ: its connections, its stream chunks and its limits."""

import http.server
import random
import re
import select
import struct
import threading
import unittest.mock
import zlib

import pytest

import kit
from certificates import Authority
from migrate_kit import Side, path_of

from ctl.cli.outcome import Failure
from ctl.client.api import Api
from ctl.migrate.migrate_brokers import Rabbit
from ctl.migrate.migrate_limits import stricter_settings
from ctl.migrate.migrate_stream_client import CHUNK_HEADER, parse_chunk
from ports import free_base_port


def test_client_certificate(tmp_path):
    """The command uses the TLS parameters of --amqp-url. A node of Warren stands in for RabbitMQ."""
    authority, port = Authority(tmp_path), free_base_port()
    server, client = authority.issue("server", names="DNS:localhost"), authority.issue("a+b")
    settings = {"cluster.groups": 1, "listeners.ssl.default": f"127.0.0.1:{port}", "ssl_options.cacertfile": str(authority.file),
                "ssl_options.certfile": str(server[0]), "ssl_options.keyfile": str(server[1]), "ssl_options.verify": "verify_peer",
                "ssl_options.fail_if_no_peer_cert": "true"}
    with kit.cluster(1, settings=settings):
        def check(query, host="localhost"):
            address = f"amqps://{host}:{port}?{query}"
            Rabbit(Api("http://127.0.0.1:1", "guest", "guest", kit.PATIENCE), None, [address], None).check_amqp()

        files = f"certfile={client[0]}&keyfile={client[1]}"
        check(f"cacertfile={authority.file}&{files}")
        check(f"cacertfile=/only/on/the/nodes&verify=verify_none&{files}")
        for name in ("localhost", "disable"):
            check(f"cacertfile={authority.file}&{files}&server_name_indication={name}", "127.0.0.1")
        for query in (f"{files}&password=secret", f"cacertfile={authority.file}", f"certfile={client[1]}",
                      f"cacertfile={authority.file}&{files}&server_name_indication=other", f"{files}&server_name_indication=disable"):
            with pytest.raises(Failure) as refused:
                check(query)
            assert "--amqp-url" in refused.value.text and "secret" not in refused.value.text


def test_change_after_an_idle_connection():
    """RabbitMQ closes an HTTP connection after 5 idle seconds, which a step can spend on Warren"""
    class Closing(http.server.BaseHTTPRequestHandler):
        def do_PUT(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    with http.server.HTTPServer(("127.0.0.1", 0), Closing) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        api = Api(f"http://127.0.0.1:{server.server_port}", "guest", "guest", kit.PATIENCE)
        try:
            for _ in range(2):
                assert api.exchange("PUT", "/api/vhosts/new", {})[0] == 204
                kit.wait_for("the server has closed the connection", lambda: select.select([api.connection.socket], [], [], 0)[0])
        finally:
            server.shutdown()


def test_down_queues_are_not_counted():
    """RabbitMQ 4 would take a minute to refuse each of them"""
    queues = [{"vhost": "/", "name": name, "type": kind, "state": state}
              for name, kind, state in (("down", "classic", "down"), ("up", "classic", "running"), ("electing", "quorum", "down"))]
    replies = {"/api/nodes": [{"running": True}, {"running": False}], "/api/vhosts": [], "/api/queues": queues}
    api = unittest.mock.Mock()
    api.get = api.find = lambda path: replies[path.partition("?")[0]]
    with unittest.mock.patch.object(Rabbit, "_count_in", return_value=[]) as count_in:
        Rabbit(api, None, [], None).count(("/", queue["name"]) for queue in queues)
    count_in.assert_called_once_with("/", ["up", "electing"])


def chunk_of(kind, records, entries, trailer=b"", bloom=b""):
    header = CHUNK_HEADER.pack(0x50, kind, 1, records, 1000, 1, 7, zlib.crc32(entries), len(entries), len(trailer), len(bloom))
    return header + bloom + entries + trailer


def mutated(generator, original):
    result = bytearray(original)
    for _ in range(generator.randint(1, 3)):
        at = generator.randint(0, len(result))
        new = generator.choice([b"", b"\x80", b"\0" * 4, b"\xff" * 4, generator.randbytes(1), generator.randbytes(9)])
        result[at:at + generator.choice([0, len(new), 1, len(result)])] = new
    return bytes(result)


@pytest.mark.limit(60)
def test_damaged_chunks():
    """The parser of RabbitMQ's stream chunks returns or names the damage, also if the checksum fits the damaged entries"""
    entries = struct.pack(">I3s", 3, b"one") + struct.pack(">BHII5s", 0x90, 3, 20, 5, b"batch")
    offset = struct.pack(">BB6sq", 1, 6, b"reader", 5)
    snapshot = struct.pack(">BB6sqq", 0, 6, b"writer", 1, 2) + offset
    samples = [(0, 4, entries, offset, b""), (0, 4, entries, offset, b"\xff" * 16),
               *((kind, 1, struct.pack(">I", len(body)) + body, b"", b"") for kind, body in ((1, offset), (2, snapshot)))]
    whole = [parse_chunk(chunk_of(*sample)) for sample in samples]
    assert [(chunk.messages, chunk.stored_offsets) for chunk in whole] == [(count, {"reader": 5}) for count in (4, 4, 0, 0)]
    generator, errors = random.Random(55), set()
    for _ in range(5000):
        kind, records, body, trailer, bloom = sample = generator.choice(samples)
        for frame in (mutated(generator, chunk_of(*sample)), chunk_of(kind, records, mutated(generator, body), trailer, bloom)):
            try:
                chunk = parse_chunk(frame)
            except ValueError as error:
                errors.add(re.sub(r"\d+", "N", str(error)))
            else:
                assert b"".join(entry for entry, _ in chunk.entries) in frame, frame
                assert not chunk.entries or chunk.messages == CHUNK_HEADER.unpack_from(frame)[3], frame
    assert errors == {"a chunk ends in the middle of a field", "an entry is longer than its chunk",
                      "the chunk at offset N has a wrong checksum", "the chunk at offset N has a wrong number of messages"}


def set_policy(side, name, definition, kind="policies"):
    """Python could not read the pattern."""
    side.api.put(path_of(kind, "/", name), {"pattern": rf"^\Q{name}\E\z", "apply-to": "queues", "definition": definition})


def test_stricter_settings():
    """A setting is stricter if it can discard a message that the other queue keeps or dead-letters"""
    def stricter(old, new, **queue):
        return stricter_settings(*({**queue, "effective_policy_definition": policy} for policy in (old, new)))

    for old, new, expected in ((None, 5, True), (-1, None, True), (30, None, True), (None, 20, False), (5, -1, False)):
        assert bool(stricter({"delivery-limit": old}, {"delivery-limit": new}, type="quorum", rabbitmq_defaults="4.2")) == expected
    on_rabbitmq = {"type": "quorum", "rabbitmq_defaults": "4.2", "is_on_rabbitmq": True}
    assert stricter_settings({"type": "quorum"}, on_rabbitmq) == []
    assert stricter_settings({"type": "quorum", "effective_policy_definition": {"delivery-limit": -1}}, on_rabbitmq) == ["delivery-limit"]
    assert stricter({}, {"message-ttl": 9, "expires": 9}, arguments={"x-message-ttl": 5}) == ["expires"]
    assert stricter({}, {"max-length": 1, "overflow": "reject-publish"}) == []
    assert stricter({"overflow": "reject-publish"}, {}, arguments={"x-max-length": 5}) == ["overflow"]
    assert stricter({"dead-letter-exchange": ""}, {}) == ["dead-letter-exchange"]
    assert stricter({"max-age": "2D"}, {}, type="stream", arguments={"x-max-age": "30h"}) == ["max-age"]
    assert stricter({"max-age": "30h"}, {"max-age": "2D"}, type="stream") == []


def test_policies_of_a_dry_run(node):
    """A dry run tells the policies that its queues would have, from the document and from the cluster"""
    warren = Side("Warren", f"http://127.0.0.1:{node.http_port}", node.amqp_port, 0)
    warren.fill("old", [])
    set_policy(warren, "new", {"expires": 5}, "operator-policies")
    reply = warren.api.post("/api/cluster/definitions/check?queue_policies=true", {
        "policies": [{"vhost": "/", "name": "all", "pattern": ".*", "definition": {"max-length": 1}}],
        "queues": [{"vhost": "/", "name": name} for name in ("old", "new")]})
    assert {one["name"]: one["effective_policy_definition"] for one in reply["queues"]} == {
        "old": {"max-length": 1}, "new": {"max-length": 1, "expires": 5}}
    assert not warren.api.get("/api/policies") and not warren.api.find("/api/queues/%2F/new")
