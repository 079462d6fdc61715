"""What RabbitMQ 4.3 and 4.4 have added: password hashes, keys and arguments. Also the timestamp interceptor."""

import base64
import concurrent.futures
import contextlib
import hashlib
import os
import subprocess
import time

import pika
import proton
import proton.utils
import pytest

import kit
import mqtt_codec
import mqtt_kit
import stomp_kit
from http_api import Api

PBKDF2 = "rabbit_password_hashing_pbkdf2_sha256"
INTERCEPTOR = "message_interceptors.incoming.set_header_timestamp.overwrite"


def pbkdf2(password, salt):
    return base64.b64encode(salt + hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 600_000)).decode()


def connect(node, user="guest", password="guest"):
    credentials = pika.PlainCredentials(user, password)
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.amqp_port, credentials=credentials, stack_timeout=120))


def logs_in(node, user, password):
    try:
        connect(node, user, password).close()
    except pika.exceptions.ProbableAuthenticationError:
        return False
    return True


def test_keys(tmp_path):
    """A new key is reported with the reason why it has no effect, or refused with what to do instead"""
    def check(line):
        (tmp_path / "conf").write_text(line + "\n")
        return subprocess.run([kit.binary(), "--check-config", "--config", tmp_path / "conf"], capture_output=True, text=True, check=False)

    for key in ("auth_http.max_get_query_size", "auth_http.pool_size", "channel_interceptor.priorities.mine", "channel_tx_message_max",
                "consumer_timeout_response", "http_dispatch.access_log_dir", "listeners.startup_delay",
                "management.credential_encryption_secret", "management.definitions.require_json_extension",
                "management.headers.referrer_policy", "management.polling_consumer.max_messages", "mqtt.max_topic_filters_per_packet",
                "mqtt.max_user_properties_per_packet", "policies.max_name_length", "runtime_parameters.global.max_value_size",
                "shovel.delete_after_duration_floor", "sole_connection.tick_interval", "stomp.max_frame_size_unauthenticated",
                "mqtt.max_subscriptions_per_session", "mqtt.max_topic_filter_levels", "mqtt.qos0_registry", "mqtt.qos0_relay_pool_size",
                "stomp.max_prefetch_count", "message_interceptors.outgoing.timestamp.enabled"):
        result = check(f"{key} = 1")
        assert result.returncode == 0 and f"{key} has no effect" in result.stderr, result.stderr
    for line, advice in (("listeners.tcp.1 = unix:/run/amqp.sock:0", "Unix sockets"), ("listeners.ssl.a = unix:amqp:0", "Unix sockets"),
                         ("management.listeners.tcp.1 = 15673", "management.tcp.ip"), ("prometheus.listeners.ssl.1 = 1", "prometheus.ssl"),
                         ("amqp_client.ssl_options.cacertfile = ca.pem", "URI"), ("amqp10_client.ssl_options.verify = verify_none", "URI"),
                         ("web_amqp.allow_origins = same_origin", "numbered key"), ("web_amqp.strict_origin_validation = true", "Origin")):
        result = check(line)
        assert result.returncode != 0 and advice in result.stderr, f"{line}: {result.stderr}"
    assert check("amqp_client.ssl_options.verify = verify_peer").returncode == 0


@pytest.mark.limit(180)
def test_pbkdf2():
    """Imported and new PBKDF2 hashes admit the right password only, survive an export, and do not hold up other clients"""
    with kit.cluster(nodes=1, settings={"password_hashing_module": PBKDF2, "shards": 1, "handshake_timeout": 120000}) as cluster:
        node, = cluster.nodes
        api = Api(node)
        user = {"name": "shop", "tags": [], "password_hash": pbkdf2("first", os.urandom(16)), "hashing_algorithm": PBKDF2}
        permission = {"user": "shop", "vhost": "/", "configure": "", "write": "", "read": ""}
        api.post("/definitions", {"rabbit_version": "4.4.2", "users": [user], "permissions": [permission]}, expect=204)
        exported = {found["name"]: found for found in api.get("/definitions")["users"]}
        assert {key: exported["shop"][key] for key in user} == user
        assert exported["guest"]["hashing_algorithm"] == PBKDF2
        with concurrent.futures.ThreadPoolExecutor(10) as pool, connect(node) as other:
            channel = other.channel()
            logins = [pool.submit(logs_in, node, "shop", password) for password in ["first"] * 8 + ["wrong", "First"]]
            started, longest = time.monotonic(), 0
            while not all(login.done() for login in logins):
                before = time.monotonic()
                channel.basic_qos(prefetch_count=1)
                longest = max(longest, time.monotonic() - before)
            assert [login.result() for login in logins] == [True] * 8 + [False] * 2
            kit.check_duration("a reply during the logins", longest, max(0.25, (time.monotonic() - started) / 4))
        api.put("/users/shop", {"password": "second", "tags": ""}, expect=204)
        assert not logs_in(node, "shop", "first"), "the cached result outlives the password"
        assert logs_in(node, "shop", "second")
        before = api.get("/definitions")["users"]
        assert not any("password_scram" in found for found in before), "SCRAM's credentials are faster to guess"
        api.post("/definitions", {"users": [{"name": "shop", "tags": [], "password": "second"}]}, expect=204)
        assert api.get("/definitions")["users"] == before, "the same password counts as a change"
        api.put("/users/shop", {"password_hash": "AAAA", "hashing_algorithm": PBKDF2, "tags": ""}, expect=400)
        made = api.post("/auth/hash_password", {"password": "third"}, expect=200).json["ok"]
        assert made == pbkdf2("third", base64.b64decode(made)[:16])
        api.post("/auth/hash_password", {}, expect=400)


@pytest.mark.parametrize("overwrite", ["false", "true"])
def test_timestamps(overwrite):
    """The interceptor stamps the messages of every protocol, and keeps a publisher's times unless it may overwrite them"""
    with stomp_kit.stomp_cluster(settings={**mqtt_kit.listeners(), INTERCEPTOR: overwrite}) as cluster:
        mqtt_kit.add_addresses(cluster)
        node, = cluster.nodes
        channel = connect(node).channel()
        channel.queue_declare("q", durable=True)
        channel.queue_bind("q", "amq.topic", "q")
        channel.confirm_delivery()

        def is_now(milliseconds):
            return abs(milliseconds / 1000 - time.time()) < 120

        def check_stamped(body):
            _, properties, got = kit.wait_for("the message", lambda: (found := channel.basic_get("q", auto_ack=True))[0] and found)
            assert got == body and is_now(properties.headers["timestamp_in_ms"])
            assert properties.timestamp == properties.headers["timestamp_in_ms"] // 1000
            return properties.headers

        for body in b"", b"large" * 1_000_000:
            channel.basic_publish("", "q", body)
            check_stamped(body)
        channel.basic_publish("", "q", b"delayed", pika.BasicProperties(headers={"x-opt-delivery-delay": 1, "own": 1}))
        assert check_stamped(b"delayed")["own"] == 1
        channel.basic_publish("", "q", b"blind", pika.BasicProperties(headers={"BCC": ["nobody"]}))
        assert "BCC" not in check_stamped(b"blind")
        with contextlib.closing(mqtt_kit.logged_in(node)) as client:
            mqtt_kit.send(client, 1, "q", b"mqtt")
            client.wait_for(mqtt_codec.PUBACK, 1)
            check_stamped(b"mqtt")
        with contextlib.closing(stomp_kit.logged_in(node)) as client:
            client.send("SEND", {"destination": "/amq/queue/q"}, b"stomp")
            check_stamped(b"stomp")
        Api(node).post("/exchanges/%2F/amq.default/publish",
                       {"routing_key": "q", "payload": "http", "payload_encoding": "string", "properties": {}})
        check_stamped(b"http")
        with contextlib.closing(proton.utils.BlockingConnection(f"amqp://guest:guest@127.0.0.1:{node.amqp_port}", timeout=kit.PATIENCE,
                                                                allow_insecure_mechs=True)) as client:
            sender, received_time = client.create_sender("/queues/q"), proton.symbol("x-opt-rabbitmq-received-time")
            sender.send(proton.Message(b"1.0", inferred=True))
            check_stamped(b"1.0")
            sender.send(proton.Message(b"1.0", inferred=True, annotations={received_time: proton.timestamp(5)}))
            receiver = client.create_receiver("/queues/q")
            assert is_now(receiver.receive().annotations[received_time])
            receiver.accept()

        channel.basic_publish("", "q", b"dated", pika.BasicProperties(timestamp=7, headers={"timestamp_in_ms": 7001}))
        if overwrite == "true":
            check_stamped(b"dated")
        else:
            _, properties, _ = channel.basic_get("q")
            assert (properties.timestamp, properties.headers["timestamp_in_ms"]) == (7, 7001)


def test_arguments():
    """x-name-prefix names a generated queue, and a stream that is to begin at another offset is refused"""
    with kit.cluster(nodes=1) as cluster, connect(cluster.nodes[0]) as connection:
        def declare(name, arguments):
            return connection.channel().queue_declare(name, durable=True, arguments=arguments).method.queue

        for prefix, start in (("replies", "replies-"), ("p" * 64, "p" * 64 + "-"), ("a\r\nb", "ab-"), ("", "amq.gen-"), (7, "amq.gen-")):
            assert declare("", {"x-name-prefix": prefix})[:-22] == start
        assert declare("named", {"x-name-prefix": "replies"}) == "named"
        declare("zero", {"x-queue-type": "stream", "x-stream-initial-offset": 0})
        for name, arguments, words in (("", {"x-name-prefix": "p" * 65}, "64-byte limit"),
                                       ("", {"x-name-prefix": "amq.rabbitmq.reply-to.x"}, "reserved prefix"),
                                       ("late", {"x-queue-type": "stream", "x-stream-initial-offset": 5}, "begins at offset 0")):
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=words):
                declare(name, arguments)
        api = Api(cluster.nodes[0])
        api.put("/stream/super-streams/%2F/late", {"partitions": 1, "arguments": {"stream-initial-offset": 5}}, expect=400)
        api.put("/stream/super-streams/%2F/fine", {"partitions": 1, "arguments": {"stream-initial-offset": 0}}, expect=204)
        connection.channel().basic_publish("", "named", b"")
        _, properties, _ = next(connection.channel().consume("named"))
        assert (properties.timestamp, properties.headers) == (None, None), "a message is stamped without the interceptor"
