"""The link that carries messages between RabbitMQ and Warren during a migration. These tests set its parameter themselves."""

import collections
import concurrent.futures
import contextlib
import functools
import http.server
import itertools
import json
import socket
import threading
import time
import types

import pytest

import backup_kit
import kit
import mqtt_kit
from migrate_kit import (BIND_WAIT_S, EVERYTHING, NOTICE_S, OWN, QUORUM, Api, Side, announce, declare, directions, new_subscriber_hears,
                         pair, path_of, ready, send, set_link, state_of, status, write_link)

PROPERTIES = {"content_type": "text/plain", "headers": {"list": [1, "two"], "table": {"a": True}}, "message_id": "7", "priority": 3,
              "user_id": "guest", "correlation_id": "c", "type": "t", "app_id": "a", "timestamp": 1234, "expiration": "600000"}
EXPIRES_MS = 15000
MOVING_SUBSCRIBERS = 48
BUSY_BIND_WAIT_S = 60   # for which a binding waits while RabbitMQ binds other proxies


def receive(connection):
    event = connection.poll(kit.PATIENCE * kit.busyness())
    assert event and event.name == "basic.deliver", event
    return event


def await_proxy(side, queue):
    path = path_of("queues", "/", f"{OWN}.queue.{queue}", "bindings")
    kit.wait_for("the proxy is bound", lambda: any(one["source"] for one in side.api.find(path) or []), NOTICE_S)


def bind_new(connection, queue, **options):
    kit.declare(connection, queue, **options)
    connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)


def await_listing(both, name, meanwhile=lambda: None):
    """Returns once the link knows what RabbitMQ has now. The listing that shows the first marker can have begun earlier."""
    def is_bridged(marker):
        meanwhile()
        return both.warren.api.find(path_of("queues", "/", f"{OWN}.queue.{marker}"))

    with both.rabbit.connected() as connection:
        for marker in (f"first after {name}", f"second after {name}"):
            bind_new(connection, marker, exclusive=True)
            kit.wait_for("the link has listed the marker", lambda: is_bridged(marker), NOTICE_S, 0.5)


def messages_follow_consumers(both):
    declare(both, "orders", QUORUM, "order.*")
    for source, target in directions(both) * 2:
        send(source, "orders", kit.numbered(1500), **PROPERTIES)
        with target.connected() as connection:
            events = kit.consume(connection, "orders", 1500)
        assert kit.bodies_of(events) == kit.numbered(1500)
        assert (events[0].fields["exchange"], events[0].fields["routing_key"]) == ("", "orders")
        events[0].properties["headers"].pop("x-delivery-count", None)
        assert events[0].properties == {**PROPERTIES, "delivery_mode": 2}


def routed_messages_keep_their_origin(both):
    """Nobody reads the queue on Warren at first, so the message goes to RabbitMQ and later returns."""
    rabbit, warren = both.rabbit, both.warren
    for queue in ("routed", "neighbour"):
        declare(both, queue, key="routed.*")
    headers = {"x-original-exchange": "of the application"}
    send(warren, "routed.eu", [b"one"], "amq.topic", headers=headers)
    event, = rabbit.take("neighbour", 1)
    assert event.fields["routing_key"] == "routed.eu" and event.properties["headers"] == {**headers, "x-migration-exchange": "amq.topic"}
    kit.wait_for("the message is on RabbitMQ", lambda: ready(rabbit, "routed") == 1)
    event, = warren.take("routed", 1)
    assert (event.fields["exchange"], event.fields["routing_key"], event.properties["headers"]) == ("amq.topic", "routed.eu", headers)


def polling_workers_get_their_messages(both):
    declare(both, "invoices")
    for source, worker in (*reversed(directions(both)), (both.warren, both.rabbit)):
        send(source, "invoices", kit.numbered(5))
        with worker.connected() as connection:
            bodies = [kit.wait_for("a message", lambda: kit.get(connection, "invoices"), NOTICE_S, 0.2).body for _ in range(5)]
        assert sorted(bodies) == kit.numbered(5)


def requests_get_replies(both):
    for number, (caller, server) in enumerate(directions(both)):
        requests = f"requests-{number}"
        declare(both, requests)
        with caller.connected() as calling, server.connected() as serving:
            serving.call(1, "basic.consume", queue=requests, no_ack=True)
            addresses = [calling.call(1, "queue.declare", queue="", exclusive=True).fields["queue"],
                         calling.call(1, "queue.declare", queue=f"named-{number}", auto_delete=True, durable=True).fields["queue"],
                         "amq.rabbitmq.reply-to"]
            for address in addresses:
                calling.call(1, "basic.consume", queue=address, no_ack=True)
                calling.publish(1, "", requests, b"request", reply_to=address, correlation_id=address)
                calling.flush()
                request = receive(serving)
                serving.publish(1, "", request.properties["reply_to"], b"reply", correlation_id=request.properties["correlation_id"])
                serving.flush()
                reply = receive(calling)
                assert reply.properties == {"correlation_id": address} and reply.fields["routing_key"].startswith(address)
            send(caller, requests, [b"request"], reply_to="exchange/key")
            assert receive(serving).properties["reply_to"] == "exchange/key"
        for address in addresses[:2]:
            kit.wait_for("the proxy is deleted", lambda: not server.api.find(path_of("queues", "/", f"{OWN}.queue.{address}")), NOTICE_S)


def replies_come_through_an_exchange(both):
    """The first request is sent at once, before any listing has the reply queue's binding.

    It waits only 4 s for a listing, so no other check may keep RabbitMQ busy meanwhile.
    """
    for number, (caller, server) in enumerate(directions(both)):
        declare(both, f"questions-{number}")
        with caller.connected() as calling, server.connected() as serving:
            serving.call(1, "basic.consume", queue=f"questions-{number}", no_ack=True)
            kit.wait_for("the link consumes", lambda: state_of(both, f"questions-{number}").get("to"), NOTICE_S)
            queue = calling.call(1, "queue.declare", queue="", exclusive=True).fields["queue"]
            calling.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key=queue)
            calling.call(1, "basic.consume", queue=queue, no_ack=True)
            send(caller, f"questions-{number}", [b"request"], reply_to=queue)
            send(server, receive(serving).properties["reply_to"], [b"reply"], "amq.topic")
            reply = receive(calling)
            assert (reply.body, reply.fields["routing_key"]) == (b"reply", queue)


def a_reply_follows_its_caller(both):
    """The caller moves to the server's broker while its request is being worked on."""
    for number, (caller, server) in enumerate(directions(both)):
        declare(both, f"slow-{number}")
        with server.connected() as serving:
            serving.call(1, "basic.consume", queue=f"slow-{number}", no_ack=True)
            for side in (caller, server):
                with side.connected() as calling:
                    kit.declare(calling, f"inbox-{number}", exclusive=True)
                    calling.call(1, "basic.consume", queue=f"inbox-{number}", no_ack=True)
                    if side is caller:
                        send(caller, f"slow-{number}", [b"request"], reply_to=f"inbox-{number}")
                        address = receive(serving).properties["reply_to"]
                    else:
                        send(server, address, [b"reply"])
                        assert receive(calling).fields["routing_key"] == f"inbox-{number}"


def an_only_destination_keeps_the_exchange(both):
    declare(both, "tasks")
    for side in (both.rabbit, both.warren):
        side.api.put("/api/exchanges/%2F/work", {"type": "direct", "durable": True})
        side.api.call("POST", "/api/bindings/%2F/e/work/q/tasks", {"routing_key": "tasks"})
    await_listing(both, "tasks")
    with both.rabbit.connected() as connection:
        connection.call(1, "basic.consume", queue="tasks", no_ack=True)
        kit.wait_for("the link consumes", lambda: state_of(both, "tasks").get("to"), NOTICE_S)
        send(both.warren, "tasks", [b"one"], "work")
        event = receive(connection)
        assert (event.fields["exchange"], event.fields["routing_key"], event.properties) == ("work", "tasks", {"delivery_mode": 2})


def subscribers_get_events(both):
    for number, (publisher, subscriber) in enumerate(directions(both)):
        declare(both, f"event{number}.taken")
        with subscriber.connected() as connection:
            queue = connection.call(1, "queue.declare", queue="", exclusive=True).fields["queue"]
            connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key=f"event{number}.*")
            connection.call(1, "basic.consume", queue=queue, no_ack=True)
            path = path_of("queues", "/", f"{OWN}.queue.{queue}", "bindings")
            await_proxy(publisher, queue)
            for side in (publisher, subscriber):
                send(side, f"event{number}.new", [side.name.encode()], "amq.topic")
                event = receive(connection)
                assert (event.body, event.fields["routing_key"]) == (side.name.encode(), f"event{number}.new")
            send(publisher, f"event{number}.taken", [b"for no queue of that name"], "amq.topic")
            assert receive(connection).body == b"for no queue of that name" and not ready(subscriber, f"event{number}.taken")
            connection.call(1, "queue.unbind", queue=queue, exchange="amq.topic", routing_key=f"event{number}.*")
            kit.wait_for("the proxy is unbound", lambda: not any(one["source"] for one in publisher.api.get(path)), NOTICE_S)


def new_subscribers_miss_nothing(both):
    """They get no message from before the link's last listing. The burst exceeds what the link holds of the history."""
    with both.warren.connected() as connection:
        announce(connection, "amq.topic", "first.seconds", [b"old"])
    await_listing(both, "the old message")
    listed_ms = status(both)["clock_ms"]
    kit.wait_for("the history has passed it", lambda: status(both)["bridged_ms"] > listed_ms, NOTICE_S)
    for publisher, subscriber in reversed(directions(both)):
        new_subscriber_hears(subscriber, publisher, "first.seconds", count=1500)
        new_subscriber_hears(subscriber, publisher, "novel", f"new on {subscriber.name}")


def new_subscribers_get_stored_mqtt_messages(both):
    """Warren stores a retained or QoS 2 message before it routes it."""
    with both.rabbit.connected() as connection, contextlib.closing(mqtt_kit.logged_in(both.cluster.nodes[0])) as device:
        queue = connection.call(1, "queue.declare", queue="", exclusive=True).fields["queue"]
        connection.call(1, "queue.bind", queue=queue, exchange="amq.topic", routing_key="stored")
        mqtt_kit.send(device, 1, "stored", b"retained", retain=True)
        mqtt_kit.send(device, 2, "stored", b"QoS 2", qos=2)
        connection.call(1, "basic.consume", queue=queue, no_ack=True)
        missing = {b"retained", b"QoS 2"}
        while missing:
            event = connection.poll(NOTICE_S * kit.busyness())
            assert event, missing
            missing.discard(event.body)


def new_bindings_count_where_the_queue_is_read(both):
    declare(both, "extended")
    with both.warren.connected() as connection:
        connection.call(1, "queue.bind", queue="extended", exchange="amq.direct", routing_key="added")
        connection.call(1, "basic.consume", queue="extended", no_ack=True)
        await_proxy(both.rabbit, "extended")
        send(both.rabbit, "added", [b"routed"], "amq.direct")
        assert receive(connection).body == b"routed"


def stuck_consumers_make_no_circle(both):
    """Both brokers have a consumer, and neither acknowledges. The idle one gets a share, and then nothing moves."""
    declare(both, "shared")
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(side.connected()) for side in (both.rabbit, both.warren)]
        for connection in connections:
            connection.call(1, "basic.qos", prefetch_count=1)
            connection.call(1, "basic.consume", queue="shared")
        kit.wait_for("the link sees both", lambda: state_of(both, "shared").get("readers") == "both", NOTICE_S)
        send(both.warren, "shared", kit.numbered(6))
        for connection in connections:
            receive(connection)
        kit.wait_for("the batch has moved", lambda: ready(both.rabbit, "shared") == 4)
        assert not connections[0].poll(4) and (ready(both.rabbit, "shared"), ready(both.warren, "shared")) == (4, 0)


def a_full_queue_holds_up_no_other(both):
    for name, (source, target) in zip(("full", "also full"), directions(both)):
        declare(both, name, {"x-max-length": 5, "x-overflow": "reject-publish"})
        declare(both, f"beside {name}")
        with target.connected() as stuck:
            stuck.call(1, "basic.qos", prefetch_count=1)
            stuck.call(1, "basic.consume", queue=name)
            for first in range(0, 12, 4):
                send(source, name, kit.numbered(12)[first:first + 4])
                kit.wait_for("the link has taken them", lambda: not ready(source, name))
            kit.wait_for("the status names the queue", lambda: "full" in state_of(both, name).get("problem", ""))
            send(source, f"beside {name}", kit.numbered(50))
            assert kit.bodies_of(target.take(f"beside {name}", 50)) == kit.numbered(50)
        assert sorted(kit.bodies_of(source.take(name, 12))) == sorted(kit.numbered(12))


def a_stalled_subscriber_drops_its_oldest_messages(both):
    """Its backlog would otherwise grow without a bound in its proxy on RabbitMQ. A look into the queue would make room in it."""
    with both.warren.connected() as connection:
        kit.declare(connection, "dropped", exclusive=True)
        bind_new(connection, "stalled", exclusive=True,
                 arguments={"x-max-length": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dropped"})
        await_proxy(both.rabbit, "stalled")
        send(both.rabbit, "stalled", kit.numbered(20), "amq.direct")
        assert kit.bodies_of(kit.consume(connection, "dropped", 15, timeout=NOTICE_S * kit.busyness())) == kit.numbered(15)
        assert kit.bodies_of(kit.consume(connection, "stalled", 5)) == kit.numbered(20)[15:]


def unread_queues_get_their_messages(both):
    """The second queue exists on both brokers, and only its binding is new."""
    declare(both, "parking")
    for queue in ("audit", "parking"):
        with both.warren.connected() as connection:
            bind_new(connection, queue)
        await_proxy(both.rabbit, queue)
        send(both.rabbit, queue, kit.numbered(20), "amq.direct")
        assert sorted(kit.bodies_of(both.warren.take(queue, 20))) == sorted(kit.numbered(20))


def routes_through_fanout_exchanges_are_bridged(both):
    """MassTransit binds the exchange of a message type to that of an endpoint, which leads to the queue."""
    for number, (publisher, subscriber) in enumerate(directions(both)):
        kind, endpoint = f"type-{number}", f"endpoint-{number}"
        for side in (publisher, subscriber):
            side.api.put(path_of("exchanges", "/", kind), {"type": "topic", "durable": True})
        with subscriber.connected() as connection:
            connection.call(1, "exchange.declare", exchange=endpoint, type="fanout", durable=True)
            kit.declare(connection, endpoint)
            connection.call(1, "queue.bind", queue=endpoint, exchange=endpoint)
            connection.call(1, "exchange.bind", destination=endpoint, source=kind, routing_key="order.*")
            await_proxy(publisher, endpoint)
            send(publisher, "order.new", [b"routed"], kind)
            event, = kit.consume(connection, endpoint, 1)
            assert (event.body, event.fields["routing_key"]) == (b"routed", "order.new")


def an_application_unbinds_when_it_moves(both):
    """It binds again on the other broker, which changes nothing there, and does not consume."""
    for number, (old, new) in enumerate(directions(both)):
        queue = f"rebound-{number}"
        declare(both, queue, key=queue)
        await_listing(both, queue)
        with old.connected() as connection:
            connection.call(1, "queue.unbind", queue=queue, exchange="amq.topic", routing_key=queue)
        await_listing(both, f"unbinding {queue}")
        await_proxy(old, queue)
        send(old, queue, [b"kept"], "amq.topic")
        assert kit.bodies_of(new.take(queue, 1)) == [b"kept"]


def an_application_moves_in_a_moment(both):
    """It deletes its queue, binding or exchange on RabbitMQ, and declares all in Warren, which may have had them. Or it deletes nothing."""
    def set_up(connection, name):
        connection.call(1, "exchange.declare", exchange=name, type="fanout", durable=True)
        kit.declare(connection, name)
        connection.call(1, "queue.bind", queue=name, exchange=name)

    def move(deleted, is_copied):
        """Returns the queue. Warren promises nothing if it has given up waiting for the link, as it can on a slow machine."""
        name = f"moving-{next(numbers)}"
        with both.rabbit.connected() as old:
            set_up(old, name)
            old.call(1, "basic.consume", queue=name)
            if is_copied:
                with both.warren.connected() as connection:
                    kit.declare(connection, name)
                both.warren.api.put(path_of("exchanges", "/", name), {"type": "fanout", "durable": True})
                both.warren.api.post(path_of("bindings", "/", "e", name, "q", name), {})
            await_listing(both, name)
            for method, fields in deleted:
                old.call(1, method, **dict.fromkeys(fields, name))
        with both.warren.connected() as new, both.rabbit.connected() as publisher:
            began = time.monotonic()
            set_up(new, name)
            if time.monotonic() - began >= BIND_WAIT_S:
                return None
            publisher.call(1, "exchange.declare", exchange=name, type="fanout", durable=True)
            announce(publisher, name, "", kit.numbered(5))
        return name

    numbers, queue = itertools.count(), ("queue.delete", ["queue"])
    for case in (([queue], True), ([queue], False), ([("queue.unbind", ["queue", "exchange"])], True),
                 ([queue, ("exchange.delete", ["exchange"])], True), ([], True)):
        moved = kit.wait_for("a binding gets its reply in time", functools.partial(move, *case), 120)
        assert kit.bodies_of(both.warren.take(moved, 5)) == kit.numbered(5), case


def an_auto_delete_queue_moves_by_a_rolling_deployment(both):
    """Its new consumer starts in Warren before the old one leaves RabbitMQ, and has a further binding. Then it moves back."""
    def subscribe(connection, queue, keys):
        """Warren promises nothing if it has given up waiting for the link, as it can on a slow machine."""
        began = time.monotonic()
        kit.declare(connection, queue, auto_delete=True)
        for key in keys:
            connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=key)
        connection.call(1, "basic.consume", queue=queue, consumer_tag=queue, no_ack=True)
        return time.monotonic() - began < BIND_WAIT_S

    def start_both():
        queue = f"rolling-{next(numbers)}"
        subscribe(old, queue, [queue])
        await_listing(both, queue)
        return subscribe(new, queue, [queue, f"new {queue}"]) and queue

    def hears(connection, publisher, key):
        missing = {f"{key} {next(numbers)}".encode() for _ in range(20)}
        with publisher.connected() as publishing:
            announce(publishing, "amq.direct", key, list(missing))
        while missing:
            event = connection.poll(NOTICE_S * kit.busyness())
            assert event, missing
            missing.discard(event.body)

    numbers = itertools.count()
    with both.rabbit.connected() as old, both.warren.connected() as new:
        queue = kit.wait_for("the bindings get their replies in time", start_both, 120)
        hears(new, both.rabbit, f"new {queue}")
        old.call(1, "basic.cancel", consumer_tag=queue)
        hears(new, both.rabbit, queue)
        kit.wait_for("RabbitMQ's queue is gone", lambda: not both.rabbit.api.find(path_of("queues", "/", queue)), NOTICE_S)
        hears(new, both.rabbit, queue)
        subscribe(old, queue, [queue])
        await_kept(both, queue)
        new.call(1, "basic.cancel", consumer_tag=queue)
        hears(old, both.warren, queue)
        old.call(1, "basic.cancel", consumer_tag=queue)
        await_deleted(both, queue)


def stall(connection, queue):
    """Declares an auto-delete queue, and starts a consumer that takes one message."""
    kit.declare(connection, queue, auto_delete=True)
    connection.call(1, "basic.qos", prefetch_count=1)
    connection.call(1, "basic.consume", queue=queue, consumer_tag=queue)


def await_kept(both, queue):
    kit.wait_for("Warren keeps its copy", lambda: state_of(both, queue).get("kept"), NOTICE_S)


def works_off(connection, bodies):
    missing = set(bodies)
    while missing:
        event = connection.poll(NOTICE_S * kit.busyness())
        assert event and event.name == "basic.deliver", (event, len(missing))
        missing.discard(event.body)
        connection.ack(1, event.fields["delivery_tag"])


def await_deleted(both, queue):
    kit.wait_for("neither broker has the queue",
                 lambda: not any(side.api.find(path_of("queues", "/", queue)) for side in (both.rabbit, both.warren)), NOTICE_S)


def a_backlog_outlives_a_consumer_in_warren(both):
    """RabbitMQ's consumer gets what the last one in Warren leaves of an auto-delete queue, wherever that was published."""
    bodies = kit.numbered(300)
    for queue, publisher in (("canary", both.rabbit), ("returning", both.warren)):
        with both.rabbit.connected() as staying:
            with both.warren.connected() as leaving, publisher.connected() as publishing:
                stall(staying, queue)
                stall(leaving, queue)
                await_kept(both, queue)
                announce(publishing, "", queue, bodies)
                kit.wait_for("Warren has a backlog", functools.partial(ready, both.warren, queue), NOTICE_S)
                assert publisher is both.warren or ready(both.warren, queue) < len(bodies) // 2
            works_off(staying, bodies)
    for queue in ("canary", "returning"):
        await_deleted(both, queue)


def a_successor_inherits_a_backlog(both):
    """The old consumer of a new auto-delete queue stops as soon as the other broker has answered the new one's basic.consume."""
    def subscribe(connection, queue, exchange, prefetch):
        """Returns whether the reply came before Warren could have stopped waiting for the link."""
        kit.declare(connection, queue, auto_delete=True)
        if exchange:
            connection.call(1, "queue.bind", queue=queue, exchange=exchange, routing_key=queue)
        connection.call(1, "basic.qos", prefetch_count=prefetch)
        began = time.monotonic()
        connection.call(1, "basic.consume", queue=queue)
        return time.monotonic() - began < BIND_WAIT_S

    def moves(source, target, exchange):
        queue = f"inherited-{next(numbers)}"
        with target.connected() as new:
            with source.connected() as old, source.connected() as publishing:
                subscribe(old, queue, exchange, 1)
                announce(publishing, exchange, queue, backlog)
                if not subscribe(new, queue, exchange, 500) and target is both.warren:
                    return None
            with source.connected() as publishing:
                announce(publishing, exchange, queue, later)
            works_off(new, backlog + later)
        return queue

    numbers, backlog, later = itertools.count(), kit.numbered(3000), [b"after the move"]
    for queue in [kit.wait_for("the consumer gets its reply in time", functools.partial(moves, source, target, exchange), 180)
                  for source, target in directions(both) for exchange in ("amq.direct", "")]:
        await_deleted(both, queue)


def a_backlog_of_large_messages_is_held(both):
    """The link remains a consumer of RabbitMQ's copy although it has no memory for the messages that it has taken, whether they wait
    for their batch or for room in Warren's copy."""
    bodies, limit = [body.ljust(40000) for body in kit.numbered(1200)], path_of("policies", "/", "crowded")
    both.warren.api.put(limit, {"pattern": "^crowded$", "definition": {"max-length": 1, "overflow": "reject-publish"}})

    def await_return(queue):
        kit.wait_for("the link has returned most messages", lambda: ready(both.rabbit, queue) > 1000, NOTICE_S)

    for queue in ("bulky", "crowded"):
        with both.warren.connected() as new:
            with both.rabbit.connected() as old, both.rabbit.connected() as publishing:
                stall(old, queue)
                stall(new, queue)
                await_held(both, queue)
                if queue == "crowded":
                    old.call(1, "basic.cancel", consumer_tag=queue)
                announce(publishing, "", queue, bodies)
                await_return(queue)
                assert state_of(both, queue).get("to") == "warren"
            if queue == "crowded":
                both.warren.api.delete(limit)
            works_off(new, bodies)
        await_deleted(both, queue)


def await_held(both, queue):
    kit.wait_for("the link holds the queue", lambda: state_of(both, queue).get("to") == "warren", NOTICE_S)


def a_cancelled_consumer_returns_its_messages(both):
    """It shuts down gracefully, and is still busy when the link has left another queue, whose consumer was cancelled later."""
    queues = busy, idle = "busy at its end", "idle at its end"
    with both.warren.connected() as new:
        with both.rabbit.connected() as old:
            for connection in (old, new):
                for queue in queues:
                    stall(connection, queue)
                    connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)
                if connection is old:
                    with both.rabbit.connected() as publishing:
                        announce(publishing, "amq.direct", busy, [b"prefetched"])
                    assert old.poll(NOTICE_S * kit.busyness()).body == b"prefetched"
            for queue in queues:
                await_held(both, queue)
                old.call(1, "basic.cancel", consumer_tag=queue)
            kit.wait_for("the link has left", lambda: not both.rabbit.api.find(path_of("queues", "/", idle)), NOTICE_S)
            for exchange in ("amq.direct", ""):
                with both.rabbit.connected() as publishing:
                    announce(publishing, exchange, busy, [b"through " + exchange.encode()])
            works_off(new, [b"through amq.direct", b"through "])
        works_off(new, [b"prefetched"])
        kit.wait_for("RabbitMQ's queue is gone", lambda: not both.rabbit.api.find(path_of("queues", "/", busy)), NOTICE_S)
    for queue in queues:
        await_deleted(both, queue)


def a_successor_inherits_bindings(both):
    """Only the first copy has one of the bindings, as when a publisher has made it. The consumer moves to Warren and back."""
    def subscribe(connection, *keys):
        stall(connection, queue)
        for key in keys:
            connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=key)

    def hears_both_brokers(connection):
        for side in (both.rabbit, both.warren):
            bodies = [b"%d" % next(numbers)]
            with side.connected() as publishing:
                announce(publishing, "amq.direct", inherited, bodies)
            works_off(connection, bodies)

    queue, inherited, numbers = "heir", "bound by a publisher", itertools.count()
    with both.rabbit.connected() as returned:
        with both.warren.connected() as new:
            with both.rabbit.connected() as old:
                subscribe(old, inherited, queue)
                subscribe(new, queue)
                await_held(both, queue)
            kit.wait_for("RabbitMQ's queue is gone", lambda: not both.rabbit.api.find(path_of("queues", "/", queue)), NOTICE_S)
            hears_both_brokers(new)
            subscribe(returned, queue)
            await_kept(both, queue)
        kit.wait_for("only RabbitMQ has a reader", lambda: state_of(both, queue).get("readers") == "rabbitmq", NOTICE_S)
        await_listing(both, queue)
        hears_both_brokers(returned)
    await_deleted(both, queue)


def held_queues_share_no_channel(both):
    """RabbitMQ closes the channel if it refuses a consumer, and would then delete another queue that only the link holds."""
    def channels():
        numbers = [one["channel_details"]["number"] for one in both.rabbit.api.get("/api/consumers")
                   if one["queue"]["name"] in queues and one["consumer_tag"] not in queues and one["channel_details"]]
        return len(numbers) == len(queues) and set(numbers)

    queues = [f"held-{number}" for number in range(20)]
    with both.rabbit.connected() as old, both.warren.connected() as new:
        for connection, queue in itertools.product((old, new), queues):
            stall(connection, queue)
        assert len(kit.wait_for("the link holds all queues", channels, NOTICE_S)) == len(queues)
    for queue in queues:
        await_deleted(both, queue)


def leaving_a_queue_is_no_failure(both):
    """The link returns what it has taken if Warren's copy gets no consumer. A backoff would keep it from holding the queue again."""
    queue, bodies = "unread in Warren", kit.numbered(10)
    with both.rabbit.connected() as old, both.warren.connected() as new:
        stall(old, queue)
        stall(new, queue)
        await_kept(both, queue)
        new.call(1, "basic.cancel", consumer_tag=queue)
        kit.wait_for("only RabbitMQ has a reader", lambda: state_of(both, queue).get("readers") == "rabbitmq", NOTICE_S)
        with both.rabbit.connected() as publishing:
            announce(publishing, "", queue, bodies)
        kit.wait_for("the link has left", lambda: ready(both.rabbit, queue) == len(bodies) - 1, NOTICE_S)
        await_listing(both, queue)
        assert not state_of(both, queue).get("problem")
    await_deleted(both, queue)


def the_outbox_follows_a_moved_queue(both):
    """A full queue holds up the outbox until RabbitMQ has deleted the auto-delete queue for which the later messages are."""
    queue, bodies = "overtaken", kit.numbered(10)

    def subscribe(connection):
        stall(connection, queue)
        connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)

    with both.warren.connected() as new, both.rabbit.connected() as blocking:
        kit.declare(blocking, "blocker", exclusive=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        with both.rabbit.connected() as old:
            subscribe(old)
            for name, sent in (("blocker", kit.numbered(1100)), (queue, bodies)):
                with both.warren.connected() as publishing:
                    announce(publishing, "", name, sent)
            subscribe(new)
        kit.wait_for("RabbitMQ's queue is gone", lambda: not both.rabbit.api.find(path_of("queues", "/", queue)), NOTICE_S)
        assert ready(both.warren, f"{OWN}.outbox") >= len(bodies)
        blocking.call(1, "queue.delete", queue="blocker")
        works_off(new, bodies)
    await_deleted(both, queue)


def a_backlog_without_a_successor_is_deleted(both):
    with both.warren.connected() as connection, both.warren.connected() as publishing:
        stall(connection, "abandoned")
        announce(publishing, "", "abandoned", kit.numbered(10))
    await_deleted(both, "abandoned")


def a_publisher_declares_an_auto_delete_queue(both):
    """Its consumer on the other broker gets the messages. RabbitMQ's copy stays, and one that the link keeps ends with the migration."""
    bodies = kit.numbered(10)
    with both.rabbit.connected() as on_rabbitmq, both.warren.connected() as in_warren:
        for consuming, publisher in ((in_warren, both.rabbit), (on_rabbitmq, both.warren)):
            queue = f"declared on {publisher.name}"
            stall(consuming, queue)
            with publisher.connected() as publishing:
                kit.declare(publishing, queue, auto_delete=True)
                announce(publishing, "", queue, bodies)
            works_off(consuming, bodies)
        both.warren.api.delete(path_of("vhosts", OWN))
        kit.wait_for("Warren's copy is gone", lambda: not both.warren.api.find(path_of("queues", "/", queue)), NOTICE_S)
        assert ready(both.rabbit, f"declared on {both.rabbit.name}") == 0


def new_queues_of_rabbitmq_get_messages_by_name(both):
    """Messages for no queue hold up no others, and none reaches a queue of the link."""
    def send_by_name(queue, bodies, **properties):
        with both.warren.connected() as connection:
            announce(connection, "", queue, bodies, **properties)

    with both.rabbit.connected() as server, both.warren.connected() as caller:
        private = f"{OWN}.private"
        kit.declare(server, private, exclusive=True)
        for queue in (private, "nobody's", f"{OWN}.outbox"):
            send_by_name(queue, [b"lost"])
        send_by_name("nobody's", [b"lost"], headers={"CC": [private]})
        for queue in ("job", "own job"):
            kit.declare(server, queue, exclusive=queue != "job")
            send_by_name(queue, kit.numbered(20), message_id=queue)
            events = kit.consume(server, queue, 20, timeout=NOTICE_S * kit.busyness())
            assert kit.bodies_of(events) == kit.numbered(20)
            assert (events[0].fields["exchange"], events[0].fields["routing_key"], events[0].properties["message_id"]) == ("", queue, queue)
        assert not kit.get(server, private)
        caller.publish(1, "", "nobody's", b"returned", mandatory=True)
        caller.flush()
        assert caller.poll(kit.PATIENCE * kit.busyness()).name == "basic.return"
        kit.declare(server, "service", exclusive=True)
        server.call(1, "basic.consume", queue="service", no_ack=True)
        caller.call(1, "basic.consume", queue="amq.rabbitmq.reply-to", no_ack=True)
        caller.publish(1, "", "service", b"request", reply_to="amq.rabbitmq.reply-to")
        caller.flush()
        send(both.rabbit, receive(server).properties["reply_to"], [b"reply"])
        assert receive(caller).body == b"reply"


def a_full_queue_dead_letters_no_moved_message(both):
    declare(both, "refused")
    declare(both, "strict", {"x-max-length": 2, "x-overflow": "reject-publish-dlx", "x-dead-letter-exchange": "",
                             "x-dead-letter-routing-key": "refused"})
    await_listing(both, "strict")
    send(both.rabbit, "strict", kit.numbered(2))
    send(both.warren, "strict", kit.numbered(4)[2:])
    with both.rabbit.connected() as connection:
        connection.call(1, "basic.qos", prefetch_count=1)
        connection.call(1, "basic.consume", queue="strict")
        kit.wait_for("the status names the queue", lambda: "full" in state_of(both, "strict").get("problem", ""), NOTICE_S)
        for body in kit.numbered(4):
            event = receive(connection)
            assert event.body == body
            connection.send(1, "basic.ack", delivery_tag=event.fields["delivery_tag"])
    assert not ready(both.rabbit, "refused")


def a_full_queue_refuses_the_other_brokers_publishers(both):
    for number, (publisher, subscriber) in enumerate(directions(both)):
        queue = f"refusing-{number}"
        with subscriber.connected() as connection, publisher.connected() as publishing:
            bind_new(connection, queue, exclusive=True, arguments={"x-max-length": 5, "x-overflow": "reject-publish"})
            await_proxy(publisher, queue)
            publishing.call(1, "confirm.select")
            for body in kit.numbered(2100):     # more than the queue, its proxy and the link hold
                publishing.publish(1, "amq.direct", queue, body)
            publishing.flush()
            while (event := publishing.poll(kit.PATIENCE * kit.busyness())) and event.name == "basic.ack":
                pass
            assert event and event.name == "basic.nack"


def a_pause_loses_nothing(both):
    """Each queue gets a backlog of several times its length, and a message whose TTL runs out in its proxy."""
    def declare_all(side, connection):
        for kind in ("exclusive", "lasting"):
            bind_new(connection, f"{kind} on {side.name}", exclusive=kind == "exclusive", arguments={"x-max-length": 20})
        bind_new(connection, f"later on {side.name}", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "due"})

    declare(both, "due")
    with both.rabbit.connected() as on_rabbitmq, both.warren.connected() as on_warren:
        owners = {both.rabbit: on_rabbitmq, both.warren: on_warren}
        for side, connection in owners.items():
            declare_all(side, connection)
        for publisher, owner in directions(both):
            for kind in ("exclusive", "lasting", "later"):
                await_proxy(publisher, f"{kind} on {owner.name}")
        both.warren.api.delete(path_of("parameters", "migration-link", OWN, "link"))
        kit.wait_for("the link has stopped", lambda: not status(both))
        # The link cannot count RabbitMQ's exclusive queue, whose test would depend on the consumer's speed.
        limited = [(both.rabbit, both.warren, "exclusive"), (both.rabbit, both.warren, "lasting"), (both.warren, both.rabbit, "lasting")]
        for publisher, owner, kind in limited:
            send(publisher, f"{kind} on {owner.name}", kit.numbered(100), "amq.direct")
        for publisher, owner in directions(both):
            send(publisher, f"later on {owner.name}", [b"late"], "amq.direct", expiration="1")
            kit.wait_for("the message is dead-lettered", lambda: ready(publisher, "due"))
        for _, owner, kind in limited:
            owners[owner].call(1, "basic.qos", prefetch_count=1)
            owners[owner].call(1, "basic.consume", queue=f"{kind} on {owner.name}")
        write_link(both)
        received = {(owner, f"{kind} on {owner.name}"): [] for _, owner, kind in limited}

        def has_all():
            for side, connection in owners.items():
                while event := connection.poll(0.01):
                    received[side, event.fields["routing_key"]].append(event.body)
                    connection.send(1, "basic.ack", delivery_tag=event.fields["delivery_tag"])
            return all(bodies[-1:] == kit.numbered(100)[-1:] for bodies in received.values())

        kit.wait_for("the last messages have arrived", has_all, NOTICE_S)
        assert all(bodies == kit.numbered(100) for bodies in received.values()), received


def a_ttl_of_zero_loses_nothing(both):
    """Such a message never waits, so the link has to consume before it comes. It makes way for an exclusive consumer."""
    declare(both, "now or never", {"x-message-ttl": 0})
    for source, target in reversed(directions(both)):
        with target.connected() as connection:
            kit.wait_for("the link has left the queue", lambda: "to" not in state_of(both, "now or never"), NOTICE_S)
            connection.call(1, "basic.consume", queue="now or never", no_ack=True, exclusive=True)
            kit.wait_for("the link consumes", lambda: source.api.get(path_of("queues", "/", "now or never")).get("consumers") and
                         state_of(both, "now or never").get("to") == target.name.lower(), NOTICE_S)
            send(source, "now or never", [b"now"])
            assert receive(connection).body == b"now"


def delayed_messages_stay(both):
    declare(both, "witness")
    for queue in ("delay", "witness"):
        send(both.warren, queue, [b"one"])
    kit.wait_for("the other queue's message has moved", lambda: ready(both.rabbit, "witness"))
    assert ready(both.warren, "delay") == 1


def outlive_an_unused_queue(both, number):
    """Its user only declares it, until a queue that nobody uses has expired on both brokers in spite of its publishers."""
    user, other = directions(both)[number]
    used, unused, arguments = f"used-{number}", f"unused-{number}", {"x-expires": EXPIRES_MS}

    def declare_both():
        for queue in (used, unused):
            declare(both, queue, arguments)

    declare_both()
    await_listing(both, used, declare_both)     # On a slow machine, the pause between two listings can exceed the expiry.
    send(other, used, [b"kept"])
    with user.connected() as connection, other.connected() as publisher:
        def has_expired():
            kit.declare(connection, used, arguments=arguments)
            publisher.publish(1, "", unused, b"unwanted")
            publisher.flush()
            return not any(side.api.find(path_of("queues", "/", unused)) for side in (user, other))

        kit.wait_for("the unused queue has expired", has_expired, 3 * NOTICE_S, 1)
        assert kit.bodies_of(kit.consume(connection, used, 1, timeout=NOTICE_S)) == [b"kept"]


def a_queue_declared_on_rabbitmq_lives(both):
    outlive_an_unused_queue(both, 0)


def a_queue_declared_in_warren_lives(both):
    outlive_an_unused_queue(both, 1)


def everyday(version, **definition):
    with pair(version, settings=mqtt_kit.listeners()) as both:
        mqtt_kit.add_addresses(both.cluster)
        declare(both, "earlier")
        declare(both, "delay", {"x-message-ttl": 600000, "x-dead-letter-exchange": ""})
        with both.rabbit.connected() as connection:
            kit.get(connection, "delay")    # An operator has looked at it once.
            kit.wait_for("the statistics have that", lambda: both.rabbit.api.get("/api/queues/%2F/delay").get("message_stats"), NOTICE_S)
        send(both.warren, "earlier", [b"from before the link"])
        set_link(both, **definition)
        checks = (messages_follow_consumers, routed_messages_keep_their_origin, polling_workers_get_their_messages, requests_get_replies,
                  a_reply_follows_its_caller, an_only_destination_keeps_the_exchange,
                  subscribers_get_events, new_bindings_count_where_the_queue_is_read, stuck_consumers_make_no_circle,
                  a_full_queue_holds_up_no_other, a_stalled_subscriber_drops_its_oldest_messages, a_ttl_of_zero_loses_nothing,
                  delayed_messages_stay, a_queue_declared_on_rabbitmq_lives, a_queue_declared_in_warren_lives,
                  unread_queues_get_their_messages, a_full_queue_refuses_the_other_brokers_publishers,
                  routes_through_fanout_exchanges_are_bridged, an_application_unbinds_when_it_moves,
                  a_full_queue_dead_letters_no_moved_message, new_subscribers_miss_nothing, new_subscribers_get_stored_mqtt_messages,
                  new_queues_of_rabbitmq_get_messages_by_name)
        with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
            futures = [pool.submit(check, both) for check in checks]
        print(*(f"{check.__name__}: {future.exception()!r}" for check, future in zip(checks, futures)), status(both), sep="\n")
        for future in futures:
            future.result()
        assert ready(both.warren, "earlier") == 1
        assert len([one for one in both.rabbit.api.get("/api/connections") if "migration" in str(one.get("client_properties"))]) <= 4
        replies_come_through_an_exchange(both)
        an_application_moves_in_a_moment(both)
        an_auto_delete_queue_moves_by_a_rolling_deployment(both)
        a_pause_loses_nothing(both)
        set_link(both, drain="to-rabbitmq")
        for queue in ("earlier", "delay"):
            kit.wait_for(f"{queue} is drained", lambda: ready(both.rabbit, queue) == 1 and not ready(both.warren, queue))


class Listings(http.server.BaseHTTPRequestHandler):
    """A management API with `server.queues` and nothing else."""

    def do_GET(self):
        body = self.server.queues if self.path.startswith("/api/queues/") else b"[]"
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        with contextlib.suppress(OSError):
            self.wfile.write(body)

    def log_message(self, *_):
        pass


def test_listings_fit_the_memory():
    """A small node takes a listing of 5,000 queues, and reports one that is too long for its memory"""
    def listing(count):
        return json.dumps([{"name": f"queue-{number}", "type": "quorum", "arguments": {"x-queue-type": "quorum", "note": "x" * 200}}
                           for number in range(count)]).encode()

    with kit.cluster(1, settings={"cluster.groups": 4, "vm_memory_high_watermark.absolute": "128MiB"}) as cluster, \
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), Listings) as server:
        node, server.queues = cluster.nodes[0], listing(5000)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            both = types.SimpleNamespace(warren=Side("Warren", f"http://127.0.0.1:{node.http_port}", node.amqp_port, 0),
                                         rabbit=Side("mock", f"http://127.0.0.1:{server.server_port}", node.amqp_port, 0))
            set_link(both)
            assert status(both)["has_listing"]
            server.queues = json.dumps([{"name": f"queue-{number}"} for number in range(40000)]).encode()
            kit.wait_for("the status has the reason", lambda: "more than the" in status(both).get("listing_error", ""), NOTICE_S)
            server.queues = listing(40000)
            kit.wait_for("the status has the reason", lambda: "exceed the" in status(both).get("listing_error", ""), NOTICE_S)
        finally:
            server.shutdown()


def clients_work_without_rabbitmq(warren):
    """A binding gets its reply, a mandatory message is returned although the history has it, and no policy applies to the history."""
    history = path_of("queues", "/", f"{OWN}.history")
    warren.api.put("/api/policies/%2F/all", {"pattern": ".*", "definition": {"dead-letter-exchange": "amq.fanout"}})
    kit.wait_for("the link has a history", lambda: warren.api.find(history) and
                 warren.api.find(path_of("queues", "/", f"{OWN}.outbox")))
    with warren.connected() as connection:
        bind_new(connection, "bound")
        connection.publish(1, "amq.direct", "nowhere", b"unroutable", mandatory=True)
        connection.flush()
        assert connection.poll(kit.PATIENCE * kit.busyness()).name == "basic.return"
    kit.wait_for("the history has the message", lambda: warren.api.get(history)["messages"] == 1)
    assert not warren.api.get(history).get("policy")
    with warren.connected() as connection:
        announce(connection, "", "on RabbitMQ", [b"waiting"])
    outbox = path_of("queues", "/", f"{OWN}.outbox")
    kit.wait_for("the outbox has the message", lambda: warren.api.get(outbox)["messages"] == 1)
    assert not warren.api.get(outbox).get("policy")


def a_new_auto_delete_queue_ends_without_rabbitmq(warren):
    """It would keep filling, and a service can leave one with each restart."""
    with warren.connected() as connection:
        bind_new(connection, "of one process", auto_delete=True)
        connection.call(1, "basic.consume", queue="of one process")
    kit.wait_for("the queue is gone", lambda: not warren.api.find(path_of("queues", "/", "of one process")), NOTICE_S)


def the_outbox_takes_no_message_for_a_duplicate(warren):
    """A producer can send one number to several queues."""
    before = ready(warren, f"{OWN}.outbox")
    for queue in ("first", "second"):
        with warren.connected() as connection:
            announce(connection, "", queue, [b"event"], headers={"x-producer-id": "importer", "x-producer-sequence": 1})
    assert ready(warren, f"{OWN}.outbox") == before + 2


def the_outbox_takes_a_burst(warren):
    """Warren takes messages faster than RabbitMQ does, and a publisher without confirms would not hear of a rejection."""
    before, batch, batches = ready(warren, f"{OWN}.outbox"), [b""] * 10000, 11
    for _ in range(batches):
        with warren.connected() as connection:
            announce(connection, "", "on RabbitMQ", batch)
    assert ready(warren, f"{OWN}.outbox") == before + batches * len(batch)


def only_administrators_use_the_links_queues(warren):
    warren.api.put("/api/users/device", {"password": "secret", "tags": "policymaker"})
    warren.api.put(path_of("permissions", "/", "device"), EVERYTHING)
    warren.api.put(path_of("queues", "/", f"{OWN}.queue.private"), {"durable": True})
    for queue in (f"{OWN}.history", f"{OWN}.outbox", f"{OWN}.queue.private"):
        for method in ("basic.consume", "basic.get"):
            with warren.connected(user="device", password="secret") as device, pytest.raises(kit.amqp.ChannelClosed, match="read access"):
                device.call(1, method, queue=queue)
        for method, fields, permission in (("queue.bind", {"exchange": "amq.fanout"}, "write"), ("queue.delete", {}, "configure")):
            with warren.connected(user="device", password="secret") as device, \
                    pytest.raises(kit.amqp.ChannelClosed, match=f"{permission} access"):
                device.call(1, method, queue=queue, **fields)
        with warren.connected() as connection:
            connection.call(1, "basic.consume", queue=queue)
    with warren.connected(user="device", password="secret") as device:
        device.call(1, "queue.declare", queue=f"{OWN}.queue.private", durable=True)     # A STOMP server does so when it replies.
        with pytest.raises(kit.amqp.ChannelClosed, match="configure access"):
            device.call(1, "queue.declare", queue=f"{OWN}.queue.new", durable=True)
    api, policy = Api(warren.url, "device", "secret", kit.PATIENCE), path_of("policies", "/", "dead letters")
    api.put(policy, {"pattern": ".*", "apply-to": "queues", "definition": {"dead-letter-exchange": "amq.fanout"}})
    assert not warren.api.get(path_of("queues", "/", f"{OWN}.history")).get("policy")
    api.delete(policy)


@contextlib.contextmanager
def link_without_rabbitmq():
    with kit.cluster(1, settings={"cluster.groups": 4}) as cluster, socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        node, port = cluster.nodes[0], refusing.getsockname()[1]
        both = types.SimpleNamespace(warren=Side("Warren", f"http://127.0.0.1:{node.http_port}", node.amqp_port, 0),
                                     rabbit=Side("down", f"http://127.0.0.1:{port}", port, 0))
        write_link(both)
        kit.wait_for("the link has started", lambda: status(both).get("listing_error"))
        yield both


@pytest.mark.extended
def test_every_new_binding_waits():
    """Each binding of a series waits for a link that never reports it as bridged, and then gets its reply anyway"""
    with link_without_rabbitmq() as both:
        both.warren.api.put(path_of("permissions", OWN, "guest"), EVERYTHING)
        kit.wait_for("the link has saved its progress",
                     lambda: any(one["name"].startswith("bridged") for one in both.warren.api.get("/api/parameters/migration-state")))
        write_link(both, vhost=OWN)     # Its progress in the first vhost stays as it is.
        kit.wait_for("the link has left the vhost", lambda: status(both).get("migrated_vhost") == OWN)
        with both.warren.connected() as connection:
            kit.declare(connection, "many")
            for number in range(4):
                began = time.monotonic()
                connection.call(1, "queue.bind", queue="many", exchange="amq.topic", routing_key=str(number))
                assert time.monotonic() - began > BIND_WAIT_S, number


def subscribers_move_at_once(count, latency_s, expected):
    """The other broker is a Warren behind a slow network. Each subscriber is bound, or has the `expected` outcome."""
    def subscribe(queue):
        with both.warren.connected() as connection:
            kit.declare(connection, queue, exclusive=True)
            try:
                connection.call(1, "queue.bind", queue=queue, exchange="amq.direct", routing_key=queue,
                                timeout=BUSY_BIND_WAIT_S + 2 * kit.PATIENCE)
            except kit.amqp.ChannelClosed as error:
                return "refused" if "migration link is too busy" in str(error) else str(error)
            return "bound" if is_bound(queue) else "not bound"

    def is_bound(queue):
        return any(one["routing_key"] == queue for one in both.rabbit.api.get("/api/exchanges/%2F/amq.direct/bindings/source"))

    def move_all():
        """The link also gives up if it gets no answer for some seconds, as it can on a slow machine."""
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            outcomes = collections.Counter(pool.map(subscribe, [f"subscriber-{next(numbers)}" for _ in range(count)]))
        print(outcomes)
        return expected in outcomes and outcomes.keys() <= {expected, "bound"}

    with kit.cluster(1, settings={"cluster.groups": 4}) as own, kit.cluster(1, settings={"cluster.groups": 4}) as other:
        node, peer, numbers = own.nodes[0], other.nodes[0], itertools.count()
        network = backup_kit.Relay(types.SimpleNamespace(host=peer.host, http_port=peer.amqp_port), latency_s=latency_s)
        both = types.SimpleNamespace(warren=Side("Warren", f"http://127.0.0.1:{node.http_port}", node.amqp_port, 0),
                                     rabbit=Side("peer", f"http://127.0.0.1:{peer.http_port}", network.port, 0))
        set_link(both)
        kit.wait_for("no reply comes before its proxy", move_all, 2 * BUSY_BIND_WAIT_S)


@pytest.mark.extended
def test_many_subscribers_move_at_once():
    """Their replies wait for the proxies as long as the other broker keeps answering, which takes over 5 s on this slow network"""
    subscribers_move_at_once(MOVING_SUBSCRIBERS, 0.2, "bound")


@pytest.mark.long
@pytest.mark.limit(600)
def test_too_many_subscribers_are_refused():
    """A binding whose proxy is still waiting for its turn after a minute gets an error"""
    subscribers_move_at_once(4 * MOVING_SUBSCRIBERS, 0.8, "refused")


@pytest.mark.long
@pytest.mark.limit(900)
def test_rolling_moves_with_4_2():
    """An auto-delete queue moves without a loss, and new queues get their messages by name, while the link has nothing else to do"""
    with pair("4.2") as both:
        set_link(both)
        new_queues_of_rabbitmq_get_messages_by_name(both)
        an_auto_delete_queue_moves_by_a_rolling_deployment(both)
        a_backlog_outlives_a_consumer_in_warren(both)
        a_successor_inherits_a_backlog(both)
        a_backlog_of_large_messages_is_held(both)
        a_cancelled_consumer_returns_its_messages(both)
        a_successor_inherits_bindings(both)
        held_queues_share_no_channel(both)
        leaving_a_queue_is_no_failure(both)
        the_outbox_follows_a_moved_queue(both)
        a_backlog_without_a_successor_is_deleted(both)
        a_publisher_declares_an_auto_delete_queue(both)


def a_backlog_keeps_its_order(both, queue, bodies):
    """The consumer takes one message at a time, so it makes room while the link is publishing."""
    with both.rabbit.connected() as connection:
        connection.call(1, "basic.qos", prefetch_count=1)
        connection.call(1, "basic.consume", queue=queue)
        for body in bodies:
            event = connection.poll(NOTICE_S * kit.busyness())
            assert event and event.body == body, (queue, body[:10], event and event.body[:10])
            connection.send(1, "basic.ack", delivery_tag=event.fields["delivery_tag"])
            connection.flush()


@pytest.mark.extended
@pytest.mark.limit(300)
def test_full_queues_keep_the_order():
    """A backlog arrives in order in a queue of RabbitMQ that rejects publishes, whichever limit it has and whichever way leads to it"""
    small = kit.numbered(600)
    mixed = [body.ljust(10 if at % 2 else 3000) for at, body in enumerate(small)]     # A small one fits where a large one does not.
    rejecting = {"x-overflow": "reject-publish"}
    by_bytes = {**rejecting, "x-max-length-bytes": 10000}
    pairs = {"short": ({**rejecting, "x-max-length": 3}, small), "counted": ({**rejecting, "x-max-length": 150}, small),
             "quorum": ({**rejecting, **QUORUM, "x-max-length": 3}, small[:200]), "bytes": (by_bytes, mixed[:200]),
             "counted bytes": ({**rejecting, "x-max-length-bytes": 300000}, mixed),
             "dead-lettering": ({**by_bytes, "x-overflow": "reject-publish-dlx"}, mixed[:40])}
    backlogs = {queue: bodies for queue, (_, bodies) in pairs.items()} | {"proxy": mixed[:200], "outbox": mixed[:200]}
    with pair() as both, both.rabbit.connected() as on_rabbitmq, both.warren.connected() as in_warren:
        for queue, (arguments, bodies) in pairs.items():
            kit.declare(on_rabbitmq, queue, arguments=arguments)
            both.warren.fill(queue, bodies)
        bind_new(on_rabbitmq, "proxy", arguments=by_bytes)
        kit.declare(on_rabbitmq, "outbox", arguments=by_bytes)
        set_link(both)
        await_proxy(both.warren, "proxy")
        send(both.warren, "proxy", backlogs["proxy"], "amq.direct")
        announce(in_warren, "", "outbox", backlogs["outbox"])
        with concurrent.futures.ThreadPoolExecutor(len(backlogs)) as pool:
            futures = [pool.submit(a_backlog_keeps_its_order, both, queue, bodies) for queue, bodies in backlogs.items()]
        assert not [future.exception() for future in futures if future.exception()]


@pytest.mark.extended
@pytest.mark.limit(300)
def test_keeps_up_with_a_rejecting_queue():
    """A publisher keeps a backlog for a queue that the link cannot count. One message per round trip would take over ten minutes."""
    backlog, bodies = 300, kit.numbered(6000)
    with pair() as both, both.rabbit.connected() as consumer, both.warren.connected() as publisher:
        address = types.SimpleNamespace(host="127.0.0.1", http_port=both.rabbit.amqp_port)
        network = backup_kit.Relay(address, latency_s=0.05)
        bind_new(consumer, "busy", exclusive=True, arguments={"x-overflow": "reject-publish", "x-max-length": len(bodies)})
        consumer.call(1, "basic.consume", queue="busy", no_ack=True)
        set_link(types.SimpleNamespace(warren=both.warren, rabbit=Side("distant", both.rabbit.url, network.port, 0)))
        await_proxy(both.warren, "busy")
        send(both.warren, "busy", bodies[:backlog], "amq.direct")
        missing, unsent = set(bodies), iter(bodies[backlog:])
        while missing:
            missing.discard(receive(consumer).body)
            if body := next(unsent, None):
                publisher.publish(1, "amq.direct", "busy", body)
                publisher.flush()


@pytest.mark.extended
def test_expiring_queue_outlives_an_outage():
    """A link that cannot reach RabbitMQ keeps Warren's copy of an expiring queue, which may be in use there, and stops no client"""
    with link_without_rabbitmq() as both:
        clients_work_without_rabbitmq(both.warren)
        a_new_auto_delete_queue_ends_without_rabbitmq(both.warren)
        the_outbox_takes_no_message_for_a_duplicate(both.warren)
        the_outbox_takes_a_burst(both.warren)
        only_administrators_use_the_links_queues(both.warren)
        for vhost, expires_ms in (("/", EXPIRES_MS), (OWN, EXPIRES_MS + 2000)):
            both.warren.api.put(path_of("permissions", vhost, "guest"), EVERYTHING)
            both.warren.api.put(path_of("queues", vhost, "idle"), {"durable": True, "arguments": {"x-expires": expires_ms}})
        kit.wait_for("the queue without a link has expired", lambda: not both.warren.api.find(path_of("queues", OWN, "idle")), NOTICE_S, 1)
        assert both.warren.api.find(path_of("queues", "/", "idle"))


@pytest.mark.extended
@pytest.mark.limit(600)
def test_everyday_with_3_10():
    """Consumers, polling workers, callers and subscribers get their messages from the other broker, and none circles"""
    everyday("3.10")


@pytest.mark.long
@pytest.mark.limit(600)
def test_everyday_with_4_2():
    """The same with RabbitMQ 4.2, and with the proxies that a cluster gets"""
    everyday("4.2", **{"quorum-proxies": True})
