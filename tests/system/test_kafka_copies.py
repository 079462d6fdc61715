"""A Kafka record with acks=all is acknowledged only if as many servers have it as min.insync.replicas demands."""

import contextlib
import signal

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer

import kafka_kit
import kit
import places
import witness_kit

TWO_COPIES = {"min.insync.replicas": "2"}


@contextlib.contextmanager
def two_servers():
    with places.prepared_cluster(3, False, "balance", kit.binary(), {"cluster.groups": "3"}) as cluster, kit.explained(cluster):
        cluster.set_witness(3)
        kafka_kit.serve(cluster)
        kit.start(cluster, *cluster.nodes, timeout=kit.READY_TIMEOUT * kit.busyness())
        witness_kit.wait_healthy(cluster)
        yield cluster


def send(producer, value):
    """Returns the error code, or None."""
    errors = []
    producer.produce("payments", value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(kafka_kit.TIMEOUT) == 0
    return errors[0] and errors[0].code()


def producer_for(node, acks):
    producer = Producer(kafka_kit.configuration(node.kafka, acks=acks, retries=0))
    producer.list_topics("payments", kafka_kit.TIMEOUT)
    return producer


def test_degraded_mode():
    """With one of two servers, acks=all is refused, even for a write that was under way, until the other one is back"""
    with two_servers() as cluster:
        address = cluster.nodes[0].kafka
        with pytest.raises(KafkaException, match="min.insync.replicas can be at most 2"):
            kafka_kit.create_topic(address, "payments", config={"min.insync.replicas": "3"})
        kafka_kit.create_topic(address, "payments", config=TWO_COPIES)
        witness_kit.wait_healthy(cluster)
        leader = kit.queue_facts(cluster.nodes[0], "payments-0")["leader"]
        stays, leaves = sorted(cluster.nodes[:2], key=lambda node: node.name != leader)
        producer = producer_for(stays, "all")
        assert send(producer, b"two copies") is None
        leaves.process.send(signal.SIGSTOP)
        assert send(producer, b"under way") is not None
        kit.kill(leaves)
        kit.wait_for("a refusal", lambda: send(producer, b"under way") == KafkaError.NOT_ENOUGH_REPLICAS)
        kit.wait_for("a write with acks=1", lambda: send(producer_for(stays, 1), b"one copy") is None)
        end, = kafka_kit.produce(stays.kafka, "payments", [b"one copy"], enable_idempotence=False, acks=1)
        assert send(producer, b"refused") == KafkaError.NOT_ENOUGH_REPLICAS
        kit.start(cluster, leaves)
        witness_kit.wait_healthy(cluster)
        assert kafka_kit.produce(stays.kafka, "payments", [b"two copies"]) == [end + 1]
