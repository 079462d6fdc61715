"""STOMP and Web STOMP on real nodes, frame by frame. test_stomp_clients.py uses client libraries."""

import base64
import contextlib
import os
import socket
import subprocess
import time

import kit
import stream_client
import witness_kit
from certificates import Authority
from http_api import Api
from ports import free_base_port, is_free
from stomp_client import Connection, encode
from stomp_kit import (BINARY, CLOSE, PING, PONG, TEXT, WebConnection, check_fails, frames_until_closed, logged_in, stomp_cluster,
                       websocket_frame)


def queues(node):
    return {queue["name"]: queue for queue in Api(node).get("/queues")}


def bodies(connection, count):
    return [connection.next().body for _ in range(count)]


def acknowledgements(node):
    client = logged_in(node)
    for body in kit.numbered(4):
        client.call("SEND", {"destination": "/queue/work"}, body)
    client.call("SEND", {"destination": "/queue/other"}, b"other")
    client.call("SUBSCRIBE", {"id": "a:b", "destination": "/queue/other", "ack": "client-individual"})
    client.call("NACK", {"id": client.next().headers["ack"]})
    assert client.next().headers["redelivered"] == "true", "after NACK"
    client.call("SUBSCRIBE", {"id": 1, "destination": "/queue/work", "ack": "client", "prefetch-count": 2})
    _, second = client.next(), client.next()
    assert client.poll(0.1) is None, "a message beyond the prefetch"
    client.call("ACK", {"id": second.headers["ack"]})
    third, _ = client.next(), client.next()
    client.call("UNSUBSCRIBE", {"id": 1})
    client.call("NACK", {"id": third.headers["ack"], "requeue": "false"})
    client.close()
    with kit.connected(node) as amqp:
        assert [kit.get(amqp, queue).body for queue in ("work", "other")] == [b"m3", b"other"], "the unacknowledged messages"

    client, subscription = logged_in(node), {"id": 1, "destination": "/queue/prefetched", "ack": "client"}
    for body in kit.numbered(2):
        client.call("SEND", {"destination": "/queue/prefetched"}, body)
    for header in "no-local", "x-filter":
        client.send("SUBSCRIBE", {**subscription, header: "true"})
        assert client.next().headers["message"] == "Invalid header", header
    client.call("SUBSCRIBE", subscription)
    bodies(client, 2)
    client.close()
    with contextlib.closing(logged_in(node)) as client:
        client.call("SUBSCRIBE", subscription)
        assert [client.next().headers["x-delivery-count"] for _ in range(2)] == ["1", "0"], "after DISCONNECT"


def topics(node):
    client, durable = logged_in(node), {"id": "app", "destination": "/topic/news.*", "durable": "true"}
    before = set(queues(node))
    client.call("SUBSCRIBE", durable)
    client.call("SUBSCRIBE", {"id": "passing", "destination": "/exchange/amq.topic/#"})
    client.close()
    assert set(queues(node)) - before == {"stomp-subscription-aaykUhGn_9g-dgt_nDYUJQ"}, "the queue, as RabbitMQ names it"
    client = logged_in(node)
    client.call("SEND", {"destination": "/topic/news.a%2Fb"}, b"missed")
    client.call("SUBSCRIBE", durable)
    assert client.next().headers["destination"] == "/topic/news.a%2Fb", "the destination"
    client.call("UNSUBSCRIBE", durable)
    assert set(queues(node)) == before, "the queues after UNSUBSCRIBE"
    for body in kit.numbered(3):
        client.call("SUBSCRIBE", {"id": 1, "destination": "/queue/user", "auto-delete": "true"})
        logged_in(node).call("SEND", {"destination": "/queue/user"}, body)
        assert client.next().body == body, "an auto-delete queue is declared again, and suits a sender"
        client.call("UNSUBSCRIBE", {"id": 1})


def replies_and_cancellation(node):
    client, server = logged_in(node), logged_in(node)
    server.call("SUBSCRIBE", {"id": 1, "destination": "/queue/service"})
    for body in kit.numbered(2):
        client.call("SEND", {"destination": "/queue/service", "reply-to": "/temp-queue/r"})
        server.call("SEND", {"destination": server.next().headers["reply-to"]}, body)
        reply = client.next()
        assert (reply.headers["subscription"], reply.body) == ("/temp-queue/r", body), "the reply"
    Api(node).delete("/queues/%2F/service")
    assert check_fails(server, "Server cancelled subscription").headers["subscription"] == "1", "the subscription"


def transactions(node):
    client, small = logged_in(node), {"destination": "/queue/small", "x-max-length": 2, "x-overflow": "reject-publish"}
    for name in "abc":
        client.call("BEGIN", {"transaction": name})
        client.send("SEND", {**small, "transaction": name, "receipt": name}, name.encode())
    client.call("SEND", small, b"direct")
    client.call("ABORT", {"transaction": "a"})
    for name in "bc":
        client.send("COMMIT", {"transaction": name, "receipt": "commit"})
    answers = [(frame.command, frame.headers["receipt-id"]) for frame in (client.next() for _ in range(4))]
    assert answers == [("RECEIPT", "b"), ("RECEIPT", "commit"), ("ERROR", "c"), ("ERROR", "commit")], "the answers"
    client.call("SUBSCRIBE", {"destination": "/queue/small"})
    assert bodies(client, 2) == [b"direct", b"b"], "the queue"


def sending_and_leaving(node):
    for number in range(5):
        with socket.create_connection(node.stomp) as hasty:
            hasty.sendall(b"CONNECT\r\n\r\n\0\r\nSEND\r\ndestination: /queue/hasty%d\r\n\r\nhello\0" % number)
        client = logged_in(node)
        client.call("SUBSCRIBE", {"destination": f"/queue/hasty{number}"})
        assert client.next().body == b"hello", "the message of a client that did not wait for any reply"


def test_messaging():
    """Acknowledgements, topics, replies and transactions work, and a client may leave right after its last frame"""
    with stomp_cluster() as cluster:
        for part in acknowledgements, topics, replies_and_cancellation, transactions, sending_and_leaving:
            part(cluster.nodes[0])


def commit_with_ack(client, queue, send, ack_first):
    """Takes a message from the queue, and acknowledges it in a transaction that also has a SEND."""
    client.call("SUBSCRIBE", {"destination": f"/queue/{queue}", "ack": "client"})
    frames = [("ACK", {"id": client.next().headers["ack"]}), ("SEND", send)]
    for command, headers in ("BEGIN", {}), *(frames if ack_first else reversed(frames)), ("COMMIT", {}):
        client.send(command, {**headers, "transaction": "t"})
    client.send("DISCONNECT", {})
    return [frame.headers.get("message") for frame in frames_until_closed(client)]


def test_failed_transaction_keeps_input():
    """A transaction whose SEND is refused or invalid acknowledges nothing, and tells the client"""
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as amqp:
        kit.declare(amqp, "in")
        kit.declare(amqp, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.publish(amqp, "full", [b"first"])
        for destination, ack_first in ("/queue/full", False), ("/queue/full", True), ("/topic/a/b", True):
            kit.publish(amqp, "in", [b"job"])
            errors = commit_with_ack(logged_in(cluster.nodes[0]), "in", {"destination": destination}, ack_first)
            assert kit.get(amqp, "in"), f"the message was lost on its way to {destination}"
            assert errors[-1] == "Transaction rolled back", "the last frame"


def test_transaction_reuses_deduplication_key():
    """A transaction can replace a message with one that has the same deduplication key"""
    send = {"destination": "/queue/q", "x-deduplication-header": "key"}
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as amqp:
        kit.declare(amqp, "q", arguments={"x-message-deduplication": True})
        for ack_first in True, False:
            client = logged_in(cluster.nodes[0])
            client.call("SEND", send, b"original")
            commit_with_ack(client, "q", send, ack_first)
            assert [got and got.body for got in (kit.get(amqp, "q"), kit.get(amqp, "q"))] == [b"", None], "the queue"


def test_unread_deliveries():
    """A consumer with a backlog of unread deliveries can still send, and is disconnected when its heart-beats stop"""
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as amqp:
        kit.declare(amqp, "q")
        kit.declare(amqp, "out")
        kit.publish(amqp, "q", [bytes(12 << 20)])
        client = logged_in(cluster.nodes[0], web=True, heart_beat="2000,0")
        client.call("SUBSCRIBE", {"destination": "/queue/q", "ack": "client"})
        client.socket.recv(1, socket.MSG_PEEK)
        client.send("SEND", {"destination": "/queue/out"})
        kit.wait_for("the consumer's own message", lambda: kit.get(amqp, "out"))
        kit.wait_for("the requeued message", lambda: kit.declare(amqp, "q").fields["message_count"])


def test_disconnect_waits_for_slow_reader():
    """A client that is busy after DISCONNECT still gets its automatically acknowledged messages, and the receipt"""
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as amqp:
        clients = {count: logged_in(cluster.nodes[0]) for count in (100, 800)}      # The smaller backlog fits in the kernel.
        for count, client in clients.items():
            client.call("SUBSCRIBE", {"destination": f"/queue/q{count}"})
            kit.publish(amqp, f"q{count}", [body.ljust(10000) for body in kit.numbered(count)], window=20)
            client.send("DISCONNECT", {"receipt": "r"})
        time.sleep(6)       # Longer than the node waits for other closed connections.
        for count, client in clients.items():
            client.write(b"\n")
            *messages, last = frames_until_closed(client)
            while message := kit.get(amqp, f"q{count}"):
                messages.append(message)
            assert (len({one.body for one in messages}), last.command) == (count, "RECEIPT"), "the messages, and the last frame"
            assert len(messages) == count, "Some messages have arrived twice."


def test_consumer_gauge():
    """rabbitmq_global_consumers counts the consumers of the node's queues, including shovels and STOMP subscriptions"""
    shovel = {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"}
    with stomp_cluster() as cluster, contextlib.closing(logged_in(cluster.nodes[0])) as client:
        node = cluster.nodes[0]
        Api(node).put("/parameters/shovel/%2F/s", {"value": shovel})
        client.call("SUBSCRIBE", {"destination": "/queue/q"})
        kit.wait_for("both consumers", lambda: kit.metric(node, "rabbitmq_consumers") == 2)
        assert kit.metric(node, 'rabbitmq_global_consumers{protocol="amqp091"}') == 2, "the consumers"


def test_other_protocols():
    """Headers cross between STOMP, AMQP 0-9-1 and the stream protocol, and listings and metrics tell the protocols apart"""
    same = {"content-type": "a/b", "content-encoding": "gzip", "priority": 3, "correlation-id": "c", "expiration": "600000",
            "timestamp": 1700000000, "type": "t", "user-id": "guest", "app-id": "shop", "reply-to": "/queue/r"}
    properties = {**{name.replace("-", "_"): value for name, value in same.items()}, "message_id": "m", "delivery_mode": 2}
    headers = {**{name: str(value) for name, value in same.items()}, "amqp-message-id": "m", "persistent": "true", "a:\\": "ü\r\n"}
    port = free_base_port()
    with stomp_cluster(settings={"stream.listeners.tcp.1": f"127.0.0.1:{port}"}) as cluster, kit.connected(cluster.nodes[0]) as amqp:
        node, client = cluster.nodes[0], logged_in(cluster.nodes[0])
        client.call("SEND", {"destination": "/queue/q", **headers}, b"\0\xff")
        got = kit.get(amqp, "q")
        assert (got.properties.pop("headers")["a:\\"], got.properties, got.body) == ("ü\r\n", properties, b"\0\xff"), "over AMQP"
        table = {"a:\\": "ü\r\n", "count": 7, "nested": {"a": 1}, "nul": "\0", "content-length": "1", "ack": "forged"}
        kit.publish(amqp, "q", [bytes(3 << 20)], headers=table, **properties)
        client.call("SUBSCRIBE", {"destination": "/queue/q"})
        assert dict(list(client.next().headers.items())[3:]) == {**headers, "count": "7", "content-length": "3145728"}, "over STOMP"

        for colour in "red", "blue", "red":
            client.call("SEND", {"destination": "/queue/s", "x-queue-type": "stream", "x-stream-filter-value": colour, "size": "XL"})
        native = stream_client.Client("127.0.0.1", port)
        native.subscribe(1, "s", 0)
        assert b"\xa1\x04size\xa1\x02XL" in native.messages()[0].body, "the header is no application property"
        native.declare(1, "s")
        native.publish(1, 1, [b"\0\x53\x74\xc1\x0a\x02\xa1\x04size\xa1\x01S\0\x53\x75\xa0\x02hi"])
        for start, wanted in (({"x-stream-offset": "offset=2"}, ["2 XL", "3 S"]), ({"x-stream-offset": "timestamp=1"}, ["0 XL", "1 XL"]),
                              ({"x-stream-offset": "first", "x-stream-filter": "green,red"}, ["0 XL", "2 XL"])):
            with contextlib.closing(logged_in(node)) as reader:
                reader.call("SUBSCRIBE", {"destination": "/amq/queue/s", "ack": "client", "prefetch-count": 1, **start})
                for expected in wanted:
                    seen = reader.next().headers
                    assert f"{seen['x-stream-offset']} {seen['size']}" == expected, f"the stream from {start}"
                    reader.call("ACK", {"id": seen["ack"]})

        with contextlib.closing(logged_in(node, web=True)):
            assert {one["protocol"] for one in Api(node).get("/connections")} == {"AMQP 0-9-1", "stream", "STOMP 1.2", "Web STOMP 1.2"}, \
                "the connections"
        assert "Q_/queue/q" in [one["consumer_tag"] for one in Api(node).get("/consumers")], "the consumer is not listed"
        Api(node).get("/health/checks/protocol-listener/stomp,web-stomp")
        for name, wanted in ("messages_confirmed_total", [4, 1]), ("publishers", [1, 1]):
            assert [kit.metric(node, f'rabbitmq_global_{name}{{protocol="{one}"}}') for one in ("stomp", "amqp091")] == wanted, name


def test_unsubscribe_from_a_stream():
    """UNSUBSCRIBE frees a stream's unacknowledged deliveries, and a later ACK for one of them is no error"""
    with stomp_cluster() as cluster, contextlib.closing(logged_in(cluster.nodes[0])) as client:
        for _ in range(2):
            client.call("SEND", {"destination": "/queue/s", "x-queue-type": "stream"})
        client.call("SUBSCRIBE", {"destination": "/queue/s", "id": 1, "ack": "client", "prefetch-count": 2, "x-stream-offset": "first"})
        first, _ = client.next(), client.next()
        client.call("UNSUBSCRIBE", {"id": 1})
        client.call("ACK", {"id": first.headers["ack"]})
        assert [one["messages_unacknowledged"] for one in Api(cluster.nodes[0]).get("/channels")] == [0], "the deliveries"


def test_websocket():
    """The handshake, fragments, pings and message types follow RFC 6455, and invalid input ends only its own connection"""
    settings = {"web_stomp.allow_origins.1": "https://shop.example", "web_stomp.use_http_auth": "true"}
    with stomp_cluster(settings=settings) as cluster:
        node = cluster.nodes[0]
        basic = f"Authorization: Basic {base64.b64encode(b'guest:guest').decode()}\r\n"
        client = WebConnection(*node.web, path="/ws?a=b",
                               headers=f"Origin: https://shop.example\r\nSec-WebSocket-Protocol: v10.stomp, v12.stomp\r\n{basic}")
        assert "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" in client.response and "Protocol: v12.stomp" in client.response, client.response
        client.log_in("ignored", "ignored")
        for status, request in (("404", {"path": "/"}), ("403", {"headers": "Origin: https://other.example\r\n"}),
                                ("431", {"headers": f"Cookie: {'x' * 40000}\r\n"}), ("400", {"preface": b"CONNECT\n\n\0"})):
            assert WebConnection(*node.web, **request).response.split()[1] == status, "the status"
        for code, data in (1002, b"\x81\x01x"), (1007, websocket_frame(TEXT, b"\xff")), (1000, websocket_frame(CLOSE, b"\x03\xe8")):
            other = WebConnection(*node.web)
            other.socket.sendall(data)
            assert (frames_until_closed(other), other.received) == ([], [(CLOSE, code.to_bytes(2, "big"))]), "the end"

        client.call("SUBSCRIBE", {"destination": "/queue/q"})
        for body, opcode in (b"", TEXT), ("é".encode() * 200, TEXT), (b"\xff" * 500000, BINARY):
            frame = encode("SEND", {"destination": "/queue/q"}, body)
            client.socket.sendall(websocket_frame(opcode, frame[:9], final=False) + websocket_frame(PING, b"hi") +
                                  websocket_frame(0, frame[9:]))
            assert (client.next().body, client.received[-1][0], client.received[-2]) == (body, opcode, (PONG, b"hi")), "the echo"


def test_listener_settings():
    """The PROXY protocol, certificate logins, defaults, topic permissions and the connection limit take effect"""
    authority, port = Authority(os.environ["TMPDIR"]), free_base_port()
    certificate, key = authority.issue("server")
    settings = {"stomp.listeners.ssl.1": f"127.0.0.1:{port}", "ssl_options.certfile": certificate, "ssl_options.keyfile": key,
                "ssl_options.cacertfile": authority.file, "ssl_options.verify": "verify_peer", "ssl_cert_login_from": "common_name",
                "stomp.ssl_cert_login": "true", "stomp.implicit_connect": "true", "stomp.hide_server_info": "true",
                "stomp.proxy_protocol": "auto", "web_stomp.proxy_protocol": "true", "proxy_protocol.trusted.1": "127.0.0.1",
                "stomp.max_connections": 1, "web_stomp.ws_frame": "binary"}
    proxied = b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 61613\r\n"
    with stomp_cluster(settings=settings) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])
        api.put("/users/ann", {"password": "secret", "tags": ""})
        api.put("/permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": ".*"})
        api.put("/topic-permissions/%2F/ann", {"exchange": "amq.topic", "write": "^ann", "read": "^ann"})
        secure = Connection("127.0.0.1", port, authority.context(authority.issue("ann", "/CN=ann")))
        secure.call("SEND", {"destination": "/topic/ann"})
        web = WebConnection(*node.web, preface=proxied)
        assert "server" not in web.log_in("ann", "secret").headers and web.received[0][0] == BINARY, f"CONNECTED: {web.received}"
        assert {(one["user"], one["peer_host"], one["ssl"]) for one in api.get("/connections")} == \
            {("ann", "127.0.0.1", True), ("ann", "192.0.2.7", False)}, "the connections"
        for preface, reason in (b"", b"limit reached"), (proxied, b"Access refused for user 'guest'"):
            refused = Connection(*node.stomp)
            refused.write(preface + b"CONNECT\n\n\0")
            assert reason in check_fails(refused, "Bad CONNECT").body, f"the reason is not {reason}"
        for client, command in (secure, "SEND"), (web, "SUBSCRIBE"):
            client.send(command, {"destination": "/topic/bob"})
            check_fails(client, "access_refused")
        client = logged_in(node, user="ann", password="secret")
        api.delete("/users/ann")
        check_fails(client, "connection_forced")


def test_clients_that_do_not_read():
    """Deliveries, errors and pongs stop for a client that does not read, and continue when it reads again"""
    count, body = 600, bytes(100000)
    with stomp_cluster() as cluster, kit.connected(cluster.nodes[0]) as amqp:
        node, idle = cluster.nodes[0], logged_in(cluster.nodes[0])
        for client, data in ((logged_in(node), b"X" * 1000 + b"\n\n\0"), (Connection(*node.stomp), b"SEND\n\n\0" * 100),
                             (WebConnection(*node.web), websocket_frame(PING, bytes(125)) * 8)):
            client.socket.settimeout(0.3)
            with contextlib.suppress(TimeoutError), contextlib.closing(client.socket):
                for _ in range(200):
                    client.socket.sendall(data * 1000)
                raise AssertionError(f"the node took unlimited input of {data[:20]}")
        idle.call("SUBSCRIBE", {"destination": "/queue/q"})
        kit.publish(amqp, "q", [body] * count, window=20)
        ready = kit.declare(amqp, "q").fields["message_count"]
        assert ready > count / 2, f"only {ready} of {count} messages stayed in the queue"
        assert all(idle.next().body == body for _ in range(count)), "a body differs"


def test_receipts_need_a_majority():
    """Without a majority, a SEND gets no receipt and heart-beats continue; the subscription then carries on"""
    with stomp_cluster(nodes=3, settings={"publish_timeout_ms": 60000, "cluster.node_timeout_ms": 60000}) as cluster:
        client = logged_in(cluster.nodes[0], heart_beat="0,1000")
        client.call("SUBSCRIBE", {"destination": "/queue/q"})
        kit.wait_for_saved_members(cluster)
        kit.kill(*cluster.nodes[1:])
        client.send("SEND", {"destination": "/queue/q", "receipt": "r"}, b"late")
        sent_at = time.monotonic()

        def has_heart_beat():
            assert client.poll(0.1) is None, "an answer"
            return client.heard_at > sent_at + 0.3

        kit.wait_for("a heart-beat", has_heart_beat)
        cluster.nodes[1].start()
        assert {client.next().command, client.next().command} == {"RECEIPT", "MESSAGE"}, "the frames after the recovery"


def enable_plugin(node):
    """Returns the command's warnings."""
    command = [kit.HERE.parents[1] / "ha/bin/rabbitmq-plugins", "--url", f"http://guest:guest@{node.host}:{node.http_port}"]
    done = subprocess.run([*command, "enable", "rabbitmq_web_stomp"], capture_output=True, text=True)
    assert done.returncode == 0, f"the exit code ({done.stderr})"
    return done.stderr


def test_plugin_on_witness():
    """A playbook can enable the plugins on all nodes, including the witness"""
    with witness_kit.cluster(settings={"cluster.groups": 1}) as cluster:
        enable_plugin(cluster.nodes[2])
        assert Api(cluster.nodes[2]).get("/this-node/plugins")["enabled"] == ["rabbitmq_web_stomp"], "the plugins"


def test_upgrade_opens_no_port():
    """A node whose data predates STOMP does not start with its listeners until stomp.enabled is set once"""
    with stomp_cluster() as cluster:
        node, usual = cluster.nodes[0], cluster.settings
        kit.kill(node)
        (node.dir / "data" / "stomp").unlink()      # Older versions do not write this file.
        node.start()
        kit.wait_for("the refusal", lambda: "set stomp.enabled = true" in kit.read_log(node) and node.process.pid() is None)
        for value, listens in ("false", False), ("auto", True):
            cluster.settings = {**usual, "stomp.enabled": value}
            kit.start(cluster, node)
            assert [not is_free(port) for _, port in (node.stomp, node.web)] == [listens] * 2, f"the listeners with {value}"
            assert ("stomp.enabled = true" in enable_plugin(node)) == (not listens), "whether rabbitmq-plugins warns"
            kit.kill(node)
