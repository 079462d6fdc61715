"""Every kind of state that the broker stores for MQTT, and the check that it has survived."""

from mqtt_kit import PERSISTENT, Packet, codec, logged_in

FIRST_PACKET_ID = 1     # which leave_state() returns on a new cluster


def leave_state(node):
    """Leaves a retained message, a session with queued messages, and a QoS 2 exchange that is unfinished in each direction."""
    subscriber, publisher = logged_in(node, "subscriber", **PERSISTENT), logged_in(node, "publisher", **PERSISTENT)
    subscriber.subscribe("live/#", 2, subscription_ids=[7])
    publisher.publish("kept/a", b"retained", retain=True, user_properties=[("unit", "K")])
    publisher.publish("live/received", b"", qos=2)
    received = subscriber.wait_for(codec.PUBLISH)
    subscriber.acknowledge(codec.PUBREC, received.id)
    subscriber.wait_for(codec.PUBREL)
    subscriber.close()
    publisher.publish("live/queued", b"")
    publisher.write(codec.publish(codec.V5, Packet(codec.PUBLISH, 99, topic="live/unreleased", qos=2)))
    publisher.wait_for(codec.PUBREC)
    publisher.close()
    return received.id


def check_subscribing(node):
    """Checks a packet with several filters and its retained messages, without changing the state."""
    client = logged_in(node, session_expiry=1)
    filters = [codec.string(text) for text in ("kept/#", "none", "+/a")]
    client.write(codec.packet(codec.SUBSCRIBE, b"\0\1\0" + b"".join(text + b"\1" for text in filters)))
    assert list(client.wait_for(codec.SUBACK).codes) == [1, 1, 1], "SUBACK"
    assert [client.receive().payload for _ in range(2)] == [b"retained"] * 2, "the retained messages"
    client.write(codec.packet(codec.UNSUBSCRIBE, b"\0\2\0" + b"".join(filters)))
    assert list(client.wait_for(codec.UNSUBACK).codes) == [0, 0, 0], "UNSUBACK"
    client.close()


def check_state(node, unreleased_id, is_fork=False):
    subscriber, publisher = logged_in(node, "subscriber", **PERSISTENT), logged_in(node, "publisher", **PERSISTENT)
    assert [one.connack.session_present for one in (subscriber, publisher)] == [True, True], "Session Present"
    subscriber.wait_for(codec.PUBREL, unreleased_id)
    subscriber.acknowledge(codec.PUBCOMP, unreleased_id)
    if is_fork:    # Since the cut, the subscriber may have got further IDs, and the publisher may have released 99.
        subscriber.wait_for(codec.PUBREL, unreleased_id + 1)
    else:
        publisher.write(codec.publish(codec.V5, Packet(codec.PUBLISH, 99, topic="live/unreleased", qos=2, dup=True)))
        publisher.wait_for(codec.PUBREC)
        publisher.acknowledge(codec.PUBREL, 99)
    publisher.write(codec.publish(codec.V5, Packet(codec.PUBLISH, 99, topic="live/new", qos=2)))
    publisher.wait_for(codec.PUBREC)
    assert [(one.topic, one.qos, one.properties["subscription_ids"]) for one in (subscriber.receive() for _ in range(3))] == \
        [("live/queued", 1, [7]), ("live/unreleased", 2, [7]), ("live/new", 2, [7])], "the session's messages"
    subscriber.subscribe("kept/#")
    kept = subscriber.receive()
    assert (kept.topic, kept.payload, kept.retain, kept.properties["user_properties"]) == ("kept/a", b"retained", True, [("unit", "K")]), \
        "the retained message"
