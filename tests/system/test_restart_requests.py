"""Requests that meet a node while it stops or starts."""

import contextlib
import os
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import kit
from ctl_kit import on
from http_api import Api

REQUESTS = [("GET", "/queues/shop/orders", ""), ("GET", "/queues/shop/events", ""), ("GET", "/queues/shop/orders/bindings", ""),
            ("DELETE", "/queues/shop/orders/contents", ""), ("DELETE", "/queues/shop/events?if-empty=true", ""),
            ("POST", "/queues/shop/orders/get", '{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}'),
            ("POST", "/queues/shop/orders/peek", "{}"), ("POST", "/bindings/shop/e/amq.direct/q/orders", "{}"),
            ("GET", "/queues/quorum/shop/orders/status", ""), ("GET", "/stream/shop/events/tracking", ""),
            ("GET", "/consumers/shop", ""), ("GET", "/vhosts/shop", "")]


def settings():
    return {"management.socket": os.path.join(os.environ["TMPDIR"], "{node}.sock"), "shards": 2, "cluster.groups": 4}


def prepare(node):
    api = Api(node)
    api.put("/vhosts/shop")
    api.ensure("/permissions/shop/guest", {"configure": ".*", "write": ".*", "read": ".*"})
    api.put("/queues/shop/orders", {"durable": True})
    api.put("/queues/shop/events", {"durable": True, "arguments": {"x-queue-type": "stream"}})
    with kit.connected(node, vhost="shop") as connection:
        kit.publish(connection, "events", [b"kept"])


def ask_locally(node, method, path, body):
    """Returns the status of a request through the local socket, which needs no login."""
    with socket.socket(socket.AF_UNIX) as local:
        local.settimeout(kit.PATIENCE)
        local.connect(node.expand(settings()["management.socket"]))
        local.sendall(f"{method} /api{path} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        return local.makefile().read()[9:12]


def test_without_a_majority():
    """A node that has restarted alone does not claim that a queue or its vhost is missing, but still describes itself"""
    with kit.cluster(settings=settings()) as cluster:
        alone = cluster.nodes[0]
        kit.kill(alone)
        cluster.wait_ready(kit.READY_TIMEOUT, [2, 3])
        prepare(cluster.nodes[1])
        kit.kill(*cluster.nodes[1:])
        alone.start()
        kit.wait_for("the node answers", lambda: alone.health(check="live")[0] and ask_locally(alone, "GET", "/version", ""))
        with ThreadPoolExecutor(len(REQUESTS)) as pool:
            statuses = list(pool.map(lambda request: ask_locally(alone, *request), REQUESTS))
        assert dict(zip(REQUESTS, statuses)) == dict.fromkeys(REQUESTS, "503")
        assert "Virtual host count: unknown" in on(alone, "status")
        assert "End of server status report" in on(alone, "report")


@pytest.mark.parametrize("nodes", [1, 3])
def test_during_restarts(nodes):
    """Neither the API nor AMQP says that a queue is missing while single nodes or all of them restart"""
    done, denials, successes = threading.Event(), [], set()

    def over_amqp(node):
        try:
            with kit.connected(node, vhost="shop") as connection:
                connection.call(1, "queue.declare", queue="orders", passive=True)
                connection.call(1, "basic.consume", queue="orders")
        except kit.amqp.Closed as closed:
            return "404" if "NOT_FOUND" in closed.text or "not found" in closed.text else ""
        return "200"

    def repeat(ask, *request):
        while not done.wait(0.01):
            with contextlib.suppress(Exception):    # The node is down.
                status = str(ask(*request))
                if status == "404":
                    denials.append(request)
                elif status == "200":
                    successes.add(ask)

    def with_login(node, method, path, body):
        return Api(node)(method, path, body).status

    with kit.cluster(nodes=nodes, settings=settings()) as cluster, ThreadPoolExecutor(2 * len(REQUESTS) + 1) as pool:
        node = cluster.nodes[0]
        prepare(node)
        try:
            pool.submit(repeat, over_amqp, node)
            for request in REQUESTS:
                pool.submit(repeat, ask_locally, node, *request)
                pool.submit(repeat, with_login, node, *request)
            kit.restart(cluster, node)
            kit.kill_and_start(cluster, cluster.nodes[-1])
            kit.kill_and_start(cluster, *cluster.nodes)
            successes.clear()
            kit.wait_for("all kinds of request succeed again", lambda: len(successes) == 3)
        finally:
            done.set()
    assert not denials
