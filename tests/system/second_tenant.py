"""The second tenant of test_access.py: a vhost in which every kind of object exists, with a mark in each name, body and password.

It also has the names of the first tenant's objects, so that a request that ignores the vhost finds marked contents.
"""

import base64
import contextlib
import re
import socket

import amqp10_client
import kafka_requests
import kit
import mqtt_kit
import stomp_client
import stream_client
from access_table import DEFINITIONS
from auth_kit import PERMISSIONS
from http_api import Api

NAME, BODY, PASSWORD = "markedname", "markedbody", "markedpassword"
VHOST = USER = NAME


def marks_in(data, *marks):
    """Returns each mark that occurs, also at the start of base64, with its surroundings."""
    forms = [form for mark in marks for form in (mark.encode(), base64.b64encode(mark.encode()[:9]))]
    return [found[0] for form in forms if form in data for found in [re.search(b"(?s).{0,60}" + re.escape(form) + b".{0,40}", data)]]


@contextlib.contextmanager
def recording():
    """Yields all bytes that this process receives meanwhile, whichever client reads them."""
    received, recv, recv_into = bytearray(), socket.socket.recv, socket.socket.recv_into

    def record(self, *arguments):
        data = recv(self, *arguments)
        received.extend(data)
        return data

    def record_into(self, space, *arguments):
        size = recv_into(self, space, *arguments)
        received.extend(space[:size])
        return size

    socket.socket.recv, socket.socket.recv_into = record, record_into
    try:
        yield received
    finally:
        del socket.socket.recv, socket.socket.recv_into


def define(admin):
    remote = f"amqp://{USER}:{PASSWORD}@127.0.0.1:1"
    admin.put(f"/vhosts/{VHOST}", {"description": NAME})
    admin.put(f"/users/{USER}", {"password": PASSWORD, "tags": "administrator"})
    admin.put(f"/permissions/{VHOST}/{USER}", PERMISSIONS)
    admin.put(f"/topic-permissions/{VHOST}/{USER}", {"exchange": "amq.topic", "read": NAME, "write": NAME})
    admin.put(f"/user-limits/{USER}/max-channels", {"value": 99}, expect=204)
    admin.put(f"/vhost-limits/{VHOST}/max-queues", {"value": 99}, expect=204)
    admin.put("/global-parameters/mqtt_port_to_vhost_mapping", {"value": {"1": VHOST}})
    admin.post(f"/definitions/{VHOST}", DEFINITIONS, expect=204)
    for kind in "policies", "operator-policies":
        admin.put(f"/{kind}/{VHOST}/{NAME}", {"pattern": NAME, "apply-to": "queues", "definition": {"max-length": 99}})
    admin.put(f"/parameters/federation-upstream/{VHOST}/{NAME}", {"value": {"uri": remote}})
    for name in NAME, "none":
        admin.put(f"/parameters/shovel/{VHOST}/{name}",
                  {"value": {"src-uri": remote, "src-queue": NAME, "dest-uri": remote, "dest-queue": f"{NAME}-copy"}})
    admin.put(f"/policies/{VHOST}/federated", {"pattern": f"{NAME}-exchange", "definition": {"federation-upstream": NAME}})


def change_secrets(admin):
    """Causes the events that are about passwords. The user's comes last."""
    admin.put(f"/parameters/federation-upstream/{VHOST}/{NAME}", {"value": {"uri": f"amqp://{USER}:{PASSWORD}2@127.0.0.1:1"}}, expect=204)
    admin.put(f"/users/{USER}", {"password": PASSWORD + "2", "tags": "administrator"}, expect=204)


def use_amqp(node, stack):
    client = stack.enter_context(kit.connected(node, user=USER, password=PASSWORD, vhost=VHOST, name=NAME))
    client.call(1, "exchange.declare", exchange=f"{NAME}-exchange", type="direct")
    kit.declare(client, NAME)
    kit.declare(client, f"{NAME}-exclusive", exclusive=True)
    client.call(1, "queue.bind", queue=NAME, exchange=f"{NAME}-exchange", routing_key=NAME)
    for queue in NAME, "team.queue", "team.stream":
        kit.publish(client, queue, [BODY.encode()] * 3, headers={"content": BODY})
    kit.publish(client, "team.queue", [BODY.encode()], headers={"x-half-message": NAME})
    client.call(1, "basic.consume", "basic.consume-ok", queue=NAME, consumer_tag=NAME)
    stack.callback(amqp10_client.Receiver(node.host, node.amqp_port, f"/queues/{NAME}", USER, PASSWORD, VHOST).close)


def use_other_protocols(ports, stack):
    stream = stack.enter_context(contextlib.closing(stream_client.Client("127.0.0.1", ports["stream"], user=USER, password=PASSWORD,
                                                                         vhost=VHOST)))
    assert stream.create(f"{NAME}-stream") == stream_client.OK
    stream.declare(1, "team.stream", NAME)
    stream.publish(1, 1, [BODY.encode()])
    stream.subscribe(1, "team.stream", 0)
    stream.store_offset("team.stream", NAME, 1)

    stomp = stack.enter_context(contextlib.closing(stomp_client.Connection("127.0.0.1", ports["stomp"])))
    stomp.log_in(USER, PASSWORD, VHOST)
    stomp.call("SUBSCRIBE", {"id": NAME, "destination": f"/topic/{NAME}"})

    mqtt = stack.enter_context(contextlib.closing(mqtt_kit.Connection("127.0.0.1", ports["mqtt"])))
    mqtt.log_in(NAME, f"{VHOST}:{USER}", PASSWORD, session_expiry=600, will=mqtt_kit.will_for(NAME, BODY.encode()))
    mqtt.subscribe(f"{NAME}/#")
    for topic in NAME, "subscribed":
        mqtt.publish(topic, BODY.encode(), retain=True)

    kafka = stack.enter_context(kafka_requests.Connection(f"127.0.0.1:{ports['kafka']}"))
    assert not kafka.log_in(f"{VHOST}:{USER}", PASSWORD)
    assert not kafka.create(f"{NAME}-topic")
    kit.wait_for("the record is stored", lambda: not kafka.produce(f"{NAME}-topic", value=BODY.encode()))
    for group in f"{NAME}-group", "team.group":
        assert not kafka.commit(f"{NAME}-topic", group)
        kafka.join(group, f"{NAME}-topic", [0])
    assert not kafka.begin_producer(f"{NAME}-transaction")


@contextlib.contextmanager
def at_work(node, ports):
    """Creates the tenant, and keeps a client of each protocol connected."""
    define(Api(node))
    with contextlib.ExitStack() as stack:
        use_amqp(node, stack)
        use_other_protocols(ports, stack)
        Api(node, USER, PASSWORD + "-outdated")("GET", "/whoami", expect=401)
        yield
