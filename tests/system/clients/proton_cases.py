"""Cases for Qpid Proton, which only Debian's Python has. Usage: proton_cases.py PORT CASE..."""

import contextlib
import os
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor

from proton import UNDESCRIBED, Array, Data, Delivery, Described, Endpoint, Message, Terminus, byte, symbol, timestamp, ulong
from proton.handlers import TransactionHandler
from proton.reactor import AtMostOnce, Container, Copy, DurableSubscription, Filter, LinkOption
from proton.utils import BlockingConnection, ConnectionClosed, LinkDetached

# No case uses TLS, but Proton would parse all of the system's authorities twice for each connection, which takes 0.3 s.
os.environ["SSL_CERT_FILE"] = os.devnull


def connect(user="guest", **options):
    return BlockingConnection(f"127.0.0.1:{sys.argv[1]}", timeout=60, user=user, password="guest", allowed_mechs="PLAIN", **options)


def equal(got, wanted):
    assert got == wanted, f"got {got!r}, expected {wanted!r}"


def refused(condition, action):
    try:
        action()
    except (LinkDetached, ConnectionClosed) as error:
        equal(error.condition, condition)
    else:
        raise AssertionError(f"expected {condition}")


class Apply(LinkOption):
    def __init__(self, change):
        self.apply = change


class Management:
    def __init__(self, connection):
        self.sender = connection.create_sender("/management", name="pair", options=AtMostOnce())
        self.receiver = connection.create_receiver("/management", name="pair", options=AtMostOnce())

    def call(self, method, path, body=None, status="200"):
        request = Message(id=uuid.uuid4(), subject=method, address=path, reply_to="$me", body=body)
        self.sender.send(request)
        response = self.receiver.receive()
        equal((response.correlation_id, response.properties), (request.id, {"http:response": "1.1"}))
        assert response.subject == status, f"{method} {path}: {response.subject} {response.body}"
        return response.body

    def queue(self, name, **arguments):
        self.call("PUT", f"/queues/{name}", {"arguments": {key.replace("_", "-"): value for key, value in arguments.items()}}, "201")
        return f"/queues/{name}"

    def count(self, address):
        return self.call("GET", address)["message_count"]


def send(connection, address, *bodies):
    sender = connection.create_sender(address, name=str(uuid.uuid4()))
    for body in bodies:
        sender.send(body if isinstance(body, Message) else Message(body=body, durable=True))
    sender.close()


def receiver_of(connection, address, options=None):
    return connection.create_receiver(address, name=str(uuid.uuid4()), credit=0, options=options)


def drain(connection, receiver, credit=100):
    """Returns the messages that are ready."""
    receiver.link.drain(credit)
    connection.wait(lambda: not receiver.link.draining() and not receiver.link.queued)
    return [receiver.fetcher.pop() for _ in range(receiver.fetcher.has_message)]


def bodies(messages):
    return [message.body for message in messages]


def settle(receiver, outcome, **fields):
    delivery = receiver.fetcher.unsettled.popleft()
    for name, value in fields.items():
        setattr(delivery.local, name, value)
    delivery.update(outcome)
    delivery.settle()


def case_messages(c, m):
    queue = m.queue("messages")
    sent = Message(id=ulong(7), subject="s", correlation_id=uuid.uuid4(), group_id="g", durable=True, body={"a": [1, 2.5, None]},
                   properties={"text": "é", "at": timestamp(5)}, annotations={symbol("x-mine"): "kept"})
    large = bytes(range(256)) * 12000
    send(c, queue, sent, large)
    small_frames = connect(max_frame_size=512)
    got, second = drain(small_frames, receiver_of(small_frames, queue, AtMostOnce()))
    for field in "id", "subject", "correlation_id", "group_id", "durable", "body", "properties":
        equal(getattr(got, field), getattr(sent, field))
    equal((got.annotations["x-mine"], got.annotations["x-routing-key"], got.first_acquirer), ("kept", "messages", True))
    assert second.body == large
    small_frames.close()
    equal(m.count(queue), 0)
    equal(c.conn.remote_properties["version"], "4.2.0")
    equal(Management(BlockingConnection(f"127.0.0.1:{sys.argv[1]}", timeout=60, allowed_mechs="ANONYMOUS")).count(queue), 0)


def case_described_bodies(c, m):
    sent = [Described(symbol("example:text"), "hello"), Described(ulong(1000), [1, Described(ulong(1), Described(ulong(2), None))])]
    for address in m.queue("described"), m.queue("described-stream", x_queue_type="stream"):
        receiver = receiver_of(c, address)
        receiver.link.flow(len(sent))
        m.count(address)
        send(c, address, *sent)
        equal([receiver.receive().body for _ in sent], sent)


def case_credit(c, m):
    queue = m.queue("credit")
    send(c, queue, *range(5))
    receiver = receiver_of(c, queue)
    equal(bodies(drain(c, receiver, 2)), [0, 1])
    equal(m.count(queue), 3)
    equal(bodies(drain(c, receiver)), [2, 3, 4])
    equal(drain(c, receiver), [])
    receiver.close()
    equal(bodies(drain(c, receiver_of(c, queue))), list(range(5)))


def case_outcomes(c, m):
    dead = m.queue("dead")
    queue = m.queue("outcomes", x_dead_letter_exchange="", x_dead_letter_routing_key="dead")
    send(c, queue, "accepted", "rejected", "released", "failed", "undeliverable")
    receiver = receiver_of(c, queue)
    equal(len(drain(c, receiver)), 5)
    for outcome in Delivery.ACCEPTED, Delivery.REJECTED, Delivery.RELEASED:
        settle(receiver, outcome)
    settle(receiver, Delivery.MODIFIED, failed=True, annotations={symbol("x-note"): "later"})
    settle(receiver, Delivery.MODIFIED, undeliverable=True)
    m.count(queue)      # Proton would send the next flow ahead of the dispositions.
    equal([(got.body, got.delivery_count, got.first_acquirer, got.annotations.get("x-note")) for got in drain(c, receiver)],
          [("released", 0, False, None), ("failed", 1, False, "later")])
    letters = receiver_of(c, dead)
    equal([letters.receive().body for _ in range(2)], ["rejected", "undeliverable"])

    full = c.create_sender(m.queue("full", x_max_length=1, x_overflow="reject-publish"))
    deliveries = [full.send(Message(body=n), error_states=[]) for n in range(3)]
    equal((deliveries[0].remote_state, deliveries[2].remote_state), (Delivery.ACCEPTED, Delivery.REJECTED))
    equal(deliveries[2].remote.condition.info, {"queue": "full", "reason": "maxlen"})
    equal(c.create_sender("/exchanges/amq.direct/nobody").send(Message(body=1), error_states=[]).remote_state, Delivery.RELEASED)


def case_addresses(c, m):
    topic = receiver_of(c, "/topic/old.*")
    send(c, "/topic/old.one", 1)
    send(c, "/exchange/amq.topic", Message(body=2, subject="old.two"))
    send(c, "/exchanges/amq.topic/old.th%2Free", 3)
    send(c, None, Message(body=4, address="/exchanges/amq.topic/old.four"))
    equal(bodies(drain(c, topic)), [1, 2, 3, 4])
    send(c, "plain", 1)
    send(c, "/queue/plain", 2)
    send(c, "/amq/queue/plain", 3)
    send(c, "/queue", Message(body=4, subject="plain"))
    equal(bodies(drain(c, receiver_of(c, "/queues/plain"))), [1, 2, 3, 4])
    for address, condition in (("/queues/missing", "amqp:not-found"), ("/exchanges/missing", "amqp:not-found"),
                               ("/queues/a/b", "amqp:invalid-field"), ("/queues/%zz", "amqp:invalid-field"),
                               ("/exchanges/amq.default/q", "amqp:invalid-field"), ("/other", "amqp:invalid-field")):
        refused(condition, lambda: c.create_sender(address))
    refused("amqp:invalid-field", lambda: receiver_of(c, "/exchanges/amq.topic/k"))
    anonymous = c.create_sender(None)
    for message, condition in ((Message(body=1), "amqp:invalid-field"),
                               (Message(address="plain", user_id=b"other"), "amqp:unauthorized-access")):
        equal(anonymous.send(message, error_states=[]).remote.condition.name, condition)
    refused("amqp:unauthorized-access", lambda: connect(virtual_host="vhost:missing").create_sender("plain"))
    for attach in c.create_sender, c.create_receiver:
        queue = m.queue("doomed")
        attach(queue)
        Management(connect()).call("DELETE", queue)
        refused("amqp:resource-deleted", lambda: c.wait(lambda: False))


def case_dynamic(c, m):
    other = connect()
    for capability, prefix in ("temporary-queue", "/queues/amq.dyn-"), ("rabbitmq:volatile-queue", "/queues/amq.rabbitmq.reply-to."):
        receiver = c.create_receiver(None, dynamic=True, options=Apply(lambda link: link.source.capabilities.put_symbol(capability)))
        address = receiver.link.remote_source.address
        assert address.startswith(prefix), address
        send(other, address, "reply")
        equal(receiver.receive().body, "reply")
        refused("amqp:resource-locked", lambda: receiver_of(other, address))
        receiver.close()
        m.call("GET", address, status="404")
    named = jms_client("ID:a/é-" + "n" * 300)
    sender = named.create_sender(None, options=Apply(lambda link: setattr(link.target, "dynamic", True)))
    address, m = sender.link.remote_target.address, Management(named)
    assert address.startswith(f"/queues/amq.dyn-ID_a___-{'n' * 56}-"), address
    sender.send(Message(body=1))
    equal(m.count(address), 1)
    sender.close()
    m.call("GET", address, status="404")


def case_management(c, m):
    queue = m.queue("a%2Fb", x_queue_type="quorum")
    described = m.call("PUT", queue, {"arguments": {"x-queue-type": "quorum"}})
    equal([described[key] for key in ("name", "type", "durable", "arguments")], ["a/b", "quorum", True, {"x-queue-type": "quorum"}])
    m.call("PUT", queue, {"auto_delete": True}, "409")
    m.call("PUT", "/queues/aged", {"arguments": {"x-max-age": "1h"}}, "409")
    own = m.call("PUT", "/queues/own", {"exclusive": True, "arguments": {"x-max-length": 5, "x-max-priority": byte(2)}}, "201")
    equal((own["durable"], type(own["arguments"]["x-max-length"]), type(own["arguments"]["x-max-priority"])), (True, int, byte))
    m.call("PUT", queue, {"colour": "red"}, "400")
    m.call("PUT", "/queues/amq.mine", {}, "403")
    m.call("PATCH", queue, status="400")
    m.call("PUT", "/exchanges/managed", {"type": "headers"}, "204")
    m.call("PUT", "/exchanges/managed", {"type": "topic"}, "409")
    for arguments in {}, {"kind": "x"}:
        m.call("POST", "/bindings", {"source": "managed", "destination_queue": "a/b", "binding_key": "k 1", "arguments": arguments}, "204")
    m.call("POST", "/bindings", {"source": "missing", "destination_queue": "a/b", "binding_key": ""}, "404")
    send(c, "/exchanges/managed", 1, 2)
    equal(m.call("DELETE", queue + "/messages"), {"message_count": 2})
    query = "/bindings?src=managed&dstq=a%2Fb&key=k+1"
    for left in 2, 1:
        bindings = m.call("GET", query)
        equal(len(bindings), left)
        m.call("DELETE", bindings[0]["location"], status="204")
    equal(m.call("GET", query), [])
    m.call("DELETE", "/exchanges/managed", status="204")
    equal(m.call("DELETE", queue), {"message_count": 0})
    m.call("PUT", "/auth/tokens", b"guest", "204")
    refused("amqp:unauthorized-access", lambda: m.call("PUT", "/auth/tokens", b"wrong"))


def case_orderly_close(c, m):
    queue = m.queue("prefetched", x_delivery_limit=0)
    send(c, queue, 1, 2)
    for ends_session in True, False:
        client = connect()
        receiver = receiver_of(client, queue)
        equal(bodies(drain(client, receiver)), [1, 2])
        endpoint = receiver.link.session if ends_session else client.conn
        endpoint.close()
        client.wait(lambda: endpoint.state & Endpoint.REMOTE_CLOSED)
    equal(m.count(queue), 2)


def case_streams(c, m):
    stream = m.queue("stream", x_queue_type="stream")
    send(c, stream, *(Message(body=n, subject="odd" if n % 2 else "even", properties={"n": n},
                              annotations={symbol("x-stream-filter-value"): f"v{n % 3}"}) for n in range(6)))

    def read(offset="first", **filters):
        named = {"rabbitmq:stream-offset-spec": offset, **filters}
        options = Filter({symbol(name): Described(symbol(name), value) for name, value in named.items()})
        return drain(c, receiver_of(c, stream, options))

    equal([(got.body, got.annotations["x-stream-offset"]) for got in read()], [(n, n) for n in range(6)])
    equal(bodies(read(ulong(4))), [4, 5])
    equal(bodies(read(timestamp(1000))), list(range(6)))
    equal(read("next"), [])
    equal(bodies(read(**{"rabbitmq:stream-filter": ["v1", "v2"]})), [1, 2, 4, 5])
    equal(bodies(read(**{"amqp:properties-filter": {symbol("subject"): "odd"}})), [1, 3, 5])
    equal(bodies(read(**{"amqp:sql-filter": "n > 2 AND properties.subject = 'even'"})), [4])
    refused("amqp:invalid-field", lambda: read(**{"amqp:sql-filter": "n >"}))
    refused("amqp:invalid-field", lambda: read("sometime"))
    refused("amqp:not-implemented", lambda: read(**{"example:unknown-filter": "n"}))
    sql = Filter({symbol("sql"): Described(symbol("amqp:sql-filter"), "n > 2")})
    refused("amqp:not-implemented", lambda: receiver_of(c, m.queue("no-stream"), sql))
    send(c, stream, Message(body=6, annotations={symbol("x-stream-filter-value"): ""}), 7)
    equal(bodies(read(**{"rabbitmq:stream-filter": "v1"})), [1, 4])
    equal(bodies(read(**{"rabbitmq:stream-filter": "v1", "rabbitmq:stream-match-unfiltered": True})), [1, 4, 6, 7])


class Transaction(TransactionHandler):
    def __init__(self, connection):
        self.connection, self.state = connection, None
        self.proton = connection.container.declare_transaction(connection.conn, handler=self)
        connection.wait(lambda: self.state)

    def on_transaction_declared(self, event):
        self.state = "open"

    def on_transaction_committed(self, event):
        self.state = "committed"

    def on_transaction_aborted(self, event):
        self.state = "aborted"

    def on_transaction_commit_failed(self, event):
        self.state = "failed"

    def end(self, action):
        action()
        self.connection.wait(lambda: self.state != "open")
        return self.state


def case_transactions(c, m):
    source, target = m.queue("tx-source"), m.queue("tx-target", x_max_length=1, x_overflow="reject-publish")
    sender = c.create_sender(target)
    for body, commits, state, counts in ((1, False, "aborted", (1, 0)), (2, True, "committed", (0, 1)), (3, True, "failed", (1, 1))):
        if not m.count(source):
            send(c, source, body)
        receiver, transaction, before = receiver_of(c, source), Transaction(c), m.count(target)
        receiver.receive()
        transaction.proton.accept(receiver.fetcher.unsettled.popleft())
        delivery = transaction.proton.send(sender.link, Message(body=body))
        c.wait(lambda: delivery.settled)
        equal(m.count(target), before)
        equal(transaction.end(transaction.proton.commit if commits else transaction.proton.abort), state)
        receiver.close()
        equal((m.count(source), m.count(target)), counts)


def case_unroutable_in_transactions(c, m):
    requester = c.create_receiver(None, dynamic=True)
    reply_to, anonymous = requester.link.remote_source.address, c.create_sender(None)
    requester.close()
    events = c.create_sender("/exchanges/amq.fanout", options=capabilities("topic"))
    for sender, to, state in ((anonymous, reply_to, "committed"), (events, None, "committed"),
                              (anonymous, "/queues/missing", "failed"), (anonymous, "/exchanges/amq.fanout", "failed")):
        transaction = Transaction(c)
        delivery = transaction.proton.send(sender.link, Message(address=to, body=1))
        c.wait(lambda: delivery.settled)
        equal((to, transaction.end(transaction.proton.commit)), (to, state))


def jms_client(client_id, **options):
    container = Container()
    container.container_id = client_id
    return connect(container=container, **options)


def capabilities(*names, dynamic=False):
    def change(link):
        terminus = link.source if link.is_receiver else link.target
        terminus.capabilities.put_object(Array(UNDESCRIBED, Data.SYMBOL, *map(symbol, names)))
        terminus.dynamic = dynamic
    return Apply(change)


def subscribe(connection, topic, name, *kinds, durable=True, properties=None):
    """Attaches as Qpid JMS does for a named subscription."""
    options = [capabilities("topic", *kinds), Copy(), Apply(lambda link: setattr(link, "properties", properties))]
    return connection.create_receiver(topic, name=name, credit=0, options=[*options, DurableSubscription()] if durable else options)


def look_up(connection, name):
    options = Apply(lambda link: setattr(link.source, "type", Terminus.UNSPECIFIED))
    receiver = connection.create_receiver(None, name=name, credit=0, options=options)
    connection.wait(lambda: receiver.link.remote_source.address)    # A refusal raises LinkDetached.
    return receiver


def case_jms_destinations(c, m):
    assert "SHARED-SUBS" in c.conn.remote_offered_capabilities
    c.create_sender("jms-queue", options=capabilities("queue")).send(Message(body=1, durable=True))
    equal(m.call("GET", "/queues/jms-queue")["durable"], True)
    c.create_sender("plain-queue")     # Without the capability, a restart must not delete its messages either.
    equal(m.call("GET", "/queues/plain-queue")["durable"], True)
    message = Message(body=1, address="jms-anonymous", annotations={symbol("x-opt-jms-dest"): byte(0)})
    refusal = connect("subscriber").create_sender(None).send(message, error_states=[]).remote.condition
    equal(refusal.name, "amqp:unauthorized-access")
    m.call("GET", "/queues/jms-anonymous", status="404")
    send(c, None, message, message)
    equal([m.call("GET", "/queues/jms-anonymous")[key] for key in ("durable", "message_count")], [True, 2])
    no_local = Filter({symbol("no-local"): Described(ulong(0x468C00000003), "NoLocalFilter{}")})
    refused("amqp:not-implemented", lambda: receiver_of(c, "jms-queue", no_local))
    equal(m.count("/queues/jms-queue"), 1)

    creator = c.create_sender(None, name="creator", options=capabilities("temporary-topic", dynamic=True))
    for topic, capability, kind in ("jms-topic", "topic", 1), (creator.link.remote_target.address, "temporary-topic", 3):
        sender = c.create_sender(topic, options=capabilities(capability))
        sender.send(Message(body="unheard"))
        subscribers = [receiver_of(c, topic, capabilities(capability)) for _ in range(2)]
        sender.send(Message(body=1))
        send(c, None, Message(body=2, address=topic, annotations={symbol("x-opt-jms-dest"): byte(kind)}))
        equal([bodies(drain(c, subscriber)) for subscriber in subscribers], [[1, 2], [1, 2]])

    source = c.create_receiver(None, dynamic=True, options=DurableSubscription()).link.remote_source
    equal((source.durability, source.expiry_policy), (Terminus.NONDURABLE, Terminus.EXPIRE_WITH_LINK))


def case_durable_subscriptions(c, m):
    queue, first = "/queues/durable-subscription:ann:news", jms_client("ann")
    first.create_receiver("/topic/news", name="news", options=DurableSubscription())
    refused("amqp:resource-locked", lambda: subscribe(jms_client("ann"), "news", "news"))
    refused("amqp:precondition-failed", lambda: subscribe(jms_client("ann"), "sport", "news"))
    refused("amqp:resource-locked", lambda: look_up(jms_client("ann"), "news"))
    refused("amqp:not-found", lambda: look_up(jms_client("bob"), "news"))
    first.close()
    send(c, "/topic/news", 1, 2)

    slow = jms_client("ann")
    receiver = subscribe(slow, "news", "news", properties={symbol("rabbitmq:consumer-timeout"): 100})
    receiver.link.flow(2)
    refused("amqp:resource-limit-exceeded", lambda: slow.wait(lambda: False))
    receiver.link.close()   # This only answers the broker's detach.
    equal(Management(slow).count(queue), 2)

    again = jms_client("ann")
    receiver = subscribe(again, "news", "news")
    refused("amqp:resource-locked", lambda: subscribe(jms_client("ann"), "news", "news"))
    equal(bodies(drain(again, receiver)), [1, 2])
    receiver.link.detach()
    equal(Management(again).count(queue), 2)

    moved = jms_client("ann")
    receiver = subscribe(moved, "sport", "news")
    equal(c.create_sender("/topic/news").send(Message(body=3), error_states=[]).remote_state, Delivery.RELEASED)
    send(c, "/topic/sport", 4)
    equal(bodies(drain(moved, receiver)), [4])
    moved.close()
    found = look_up(jms_client("ann"), "news")
    equal(found.link.remote_source.address, "/exchanges/amq.topic/sport")
    found.close()
    m.call("GET", queue, status="404")
    refused("amqp:invalid-field", lambda: subscribe(c, "news", "n" * 255))


def case_shared_subscriptions(c, m):
    ann, bob = jms_client("ann"), jms_client("bob")
    members = [(client, subscribe(client, "jobs", name, "shared", "global")) for client, name in ((ann, "w|global"), (bob, "w|global2"))]
    own = subscribe(ann, "jobs", "w|volatile1", "shared", durable=False)
    send(c, "/topic/jobs", 1, 2)
    equal([bodies(drain(client, member, 1)) for client, member in members], [[1], [2]])
    equal(bodies(drain(ann, own)), [1, 2])
    lookup = look_up(c, "w|global").link
    lookup.close()
    with contextlib.suppress(LinkDetached):
        c.wait(lambda: lookup.state & Endpoint.REMOTE_CLOSED)
    equal(lookup.remote_condition.name, "amqp:precondition-failed")
    ann.close()
    bob.close()
    equal(m.count("/queues/durable-subscription:w"), 2)
    look_up(connect(), "w|global").close()
    m.call("GET", "/queues/durable-subscription:w", status="404")

    def come_and_go(_):
        client = connect()
        for n in range(40):
            subscribe(client, "jobs", f"v|global-volatile{n}", "shared", "global", durable=False).close()

    with ThreadPoolExecutor() as pool:
        list(pool.map(come_and_go, range(2)))
    last = subscribe(c, "jobs", "v|global-volatile1", "shared", "global", durable=False)
    send(c, "/topic/jobs", 3)
    equal(bodies(drain(c, last)), [3])


def case_subscription_permissions(c, m):
    for client_id in "mine", "theirs":
        client = jms_client(client_id)
        subscribe(client, "guarded", "s")
        client.close()
    send(c, "/topic/guarded", 1)
    for client_id, action in (("theirs", lambda client: subscribe(client, "guarded", "s")), ("theirs", lambda client: look_up(client, "s")),
                              ("mine", lambda client: subscribe(client, "other", "s"))):
        refused("amqp:unauthorized-access", lambda: action(jms_client(client_id, user="subscriber")))
    client = jms_client("mine", user="subscriber")
    link = subscribe(client, "guarded", "s").link
    link.close()
    with contextlib.suppress(LinkDetached):
        client.wait(lambda: link.state & Endpoint.REMOTE_CLOSED)
    equal(link.remote_condition.name, "amqp:unauthorized-access")
    equal([m.count(f"/queues/durable-subscription:{client_id}:s") for client_id in ("mine", "theirs")], [1, 1])


if __name__ == "__main__":
    for case in sys.argv[2:]:
        main = connect()
        globals()[f"case_{case}"](main, Management(main))
