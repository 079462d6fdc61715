"""Messages that the broker passes on by itself arrive once and in order: dead letters, moves, delayed and half messages."""

import signal

import faults
import kit
from http_api import Api
from queue_kit import dead_letters_to, declare_delayed_exchange, fill, ready, reject, wait_ready


def publish_in_sequence(connection, queue, headers_of=lambda number: {}, exchange=""):
    """Publishes five messages of one producer in ascending order."""
    for number, body in enumerate(kit.numbered(5)):
        headers = {"x-producer-id": "shop", "x-producer-sequence": number, **headers_of(number)}
        kit.publish(connection, queue, [body], exchange, headers=headers)


def test_a_retry_passes_the_deduplication_window():
    """A rejected message returns through a delay queue although its key is in the window; a client's duplicate is still dropped"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "jobs", arguments={**dead_letters_to("backoff"), "x-message-deduplication": True, "x-cache-size": 100})
        kit.declare(connection, "backoff", arguments={**dead_letters_to("jobs"), "x-message-ttl": 50})
        kit.publish(connection, "jobs", [b"job"], headers={"x-deduplication-header": "key"})
        for _ in range(2):
            reject(connection, "jobs", 1)
            wait_ready(connection, "jobs", 1)
        kit.publish(connection, "jobs", [b"duplicate"], headers={"x-deduplication-header": "key"})
        assert (kit.get(connection, "jobs").body, kit.get(connection, "jobs")) == (b"job", None), "what the queue holds"


def test_a_deleted_vhost_takes_its_delayed_and_half_messages():
    """They are freed with their vhost, and do not arrive in a new vhost of the same name"""
    with kit.cluster(nodes=1) as cluster:
        node, api = cluster.nodes[0], Api(cluster.nodes[0])

        def create_tenant():
            api.put("/vhosts/tenant")
            api("PUT", "/permissions/tenant/guest", {"configure": ".*", "write": ".*", "read": ".*"})
            return kit.connected(node, vhost="tenant")

        with create_tenant() as old:
            declare_delayed_exchange(old, "later", "mail")
            kit.publish(old, "mail", [b"half"], headers={"x-half-message": "t1"})
            for delay_ms in (3600000, 1000):
                kit.publish(old, "", [b"old"], "later", headers={"x-delay": delay_ms})
        api.delete("/vhosts/tenant")
        with create_tenant() as new:
            declare_delayed_exchange(new, "later", "mail")
            publisher = kit.Publisher(new)
            publisher.send("", b"", headers={"x-half-commit": "t1"})
            publisher.send("", b"new", "later", headers={"x-delay": 1000})  # It is due after the old vhost's message.
            publisher.settle()
            kit.wait_for("a message", lambda: ready(new, "mail"))
            assert kit.get(new, "mail").body == b"new", "the first message in the new vhost"
            kit.wait_for("the old messages are freed",
                         lambda: kit.metric(node, "warren_messages_postponed") + kit.metric(node, "warren_messages_half") == 0)
            assert kit.get(new, "mail") is None, "another message"


def test_a_move_keeps_the_order_when_the_target_is_sometimes_full():
    """move_messages into a short reject-publish queue that a consumer drains: every message arrives once and in order"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        bodies = kit.numbered(400)
        kit.declare(connection, "source")
        kit.declare(connection, "target", arguments={"x-max-length": 50, "x-overflow": "reject-publish"})
        kit.publish(connection, "source", bodies)
        Api(cluster.nodes[0]).post("/queues/%2F/source/actions", {"action": "move", "to": "target"})
        kit.wait_for("the target is full", lambda: ready(connection, "target") >= 50)
        assert kit.bodies_of(kit.consume(connection, "target", len(bodies), prefetch=10)) == bodies, "the order"
        assert (kit.get(connection, "source"), kit.get(connection, "target")) == (None, None), "what is left"


def test_a_source_is_not_empty_until_its_moved_messages_have_arrived():
    """Two deletes with if-empty take no message that is on its way between the queues; after a move the source is empty"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api, bodies = Api(cluster.nodes[0]), kit.numbered(600)
        kit.declare(connection, "source")
        kit.declare(connection, "full", arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        kit.declare(connection, "target")
        kit.publish(connection, "source", bodies)
        api.post("/queues/%2F/source/actions", {"action": "move", "to": "full"})
        api.delete("/queues/%2F/source?if-empty=true", expect=400)
        api.delete("/queues/%2F/full?if-empty=true")
        wait_ready(connection, "source", len(bodies))
        api.post("/queues/%2F/source/actions", {"action": "move", "to": "target"})
        api.delete("/queues/%2F/source?if-empty=true")
        assert kit.bodies_of(kit.consume(connection, "target", len(bodies))) == bodies, "the moved messages"


def queues_that_share_only_a_leader(cluster, connection):
    """Returns the API's objects of two queues whose only common node leads the first one."""
    cluster.wait_settled(60)
    for number in range(16):
        kit.declare(connection, f"q{number}")

    def find():
        queues = cluster.nodes[0].get_json("/api/queues")
        return next(((source, target) for source in queues for target in queues
                     if set(source["members"]) & set(target["members"]) == {source["leader"]}), None)
    return kit.wait_for("two queues that share one node", find)


def send_signal(nodes, number):
    for node in nodes:
        node.process.send(number)


def test_refused_dead_letters_survive_a_stale_leader():
    """A leader that is cut off from its followers still reaches a full target; the next leader delivers all that was refused"""
    bodies = kit.numbered(2000)
    with kit.cluster(nodes=5) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            facts = queues_that_share_only_a_leader(cluster, connection)
        source, target = (queue["name"] for queue in facts)
        leader = next(node for node in cluster.nodes if node.name == facts[0]["leader"])
        followers, target_side = ([node for node in kit.others(cluster, leader) if node.name in queue["members"]] for queue in facts)
        api = Api(leader)
        api.put("/policies/%2F/full", {"pattern": f"^{target}$", "definition": {"max-length": 10, "overflow": "reject-publish"}})
        api.put("/policies/%2F/source", {"pattern": f"^{source}$", "definition": {
            "overflow": "reject-publish", "dead-letter-strategy": "at-least-once", "dead-letter-exchange": "",
            "dead-letter-routing-key": target}})
        with kit.connected(leader) as connection:
            kit.publish(connection, source, bodies)
            reject(connection, source, 1)
            wait_ready(connection, target, 1)
            held = kit.consume(connection, source, len(bodies) - 1, ack=False)
            try:
                # The target's side pauses until the rejections are committed, so that it refuses them during the partition.
                send_signal(target_side, signal.SIGSTOP)
                connection.send(1, "basic.nack", delivery_tag=held[-1].fields["delivery_tag"], multiple=True, requeue=False)
                ready(connection, source)
                send_signal(followers, signal.SIGSTOP)
            finally:
                send_signal(target_side, signal.SIGCONT)
            try:
                # A listing without statistics needs no answer from the stopped nodes, unlike the queue's own path.
                listing = f"/queues/%2F?name=^{source}$&use_regex=true&page=1&disable_stats=true"
                kit.wait_for("the leader steps down", lambda: api.get(listing)["items"][0]["leader"] != leader.name)
            finally:
                kit.kill(leader, *followers)
        for node in followers:
            node.start()
        kit.wait_for("a new leader", lambda: kit.queue_facts(followers[0], source)["leader"] in [node.name for node in followers])
        kit.start(cluster, leader, *followers)
        api.delete("/policies/%2F/full")
        with kit.connected(leader) as connection:
            assert kit.bodies_of(kit.consume(connection, target, len(bodies))) == bodies, "the dead letters"
            assert kit.get(connection, target) is None, "one more dead letter"


def test_a_shovel_within_a_vhost_is_a_move():
    """A local shovel brings messages back to a queue that has seen their producer sequences and keys"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "failed")
        kit.declare(connection, "work",
                    arguments={**dead_letters_to("failed"), "x-message-deduplication": True, "x-cache-size": 100})
        publish_in_sequence(connection, "work", lambda number: {"x-deduplication-header": number})
        reject(connection, "work", 5)
        wait_ready(connection, "failed", 5)
        shovel = {"src-uri": "amqp://", "src-queue": "failed", "dest-uri": "amqp://", "dest-queue": "work"}
        Api(cluster.nodes[0]).put("/parameters/shovel/%2F/retry", {"value": shovel})
        wait_ready(connection, "work", 5)

        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", arguments={"x-delayed-type": "fanout"})
        connection.call(1, "queue.bind", queue="work", exchange="later")
        kit.declare(connection, "parked")
        publish_in_sequence(connection, "parked", lambda number: {"x-deduplication-header": number, "x-delay": 1})
        shovel = {"src-uri": "amqp://", "src-queue": "parked", "dest-uri": "amqp://", "dest-exchange": "later"}
        Api(cluster.nodes[0]).put("/parameters/shovel/%2F/delay", {"value": shovel})
        wait_ready(connection, "work", 10)


def test_a_transaction_replaces_a_key():
    """A transaction that acks a message and publishes its deduplication key again leaves the new message"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        key = {"x-deduplication-header": "refresh"}
        kit.declare(connection, "work", arguments={"x-message-deduplication": True})
        kit.publish(connection, "work", [b"old"], headers=key)
        with kit.connected(cluster.nodes[0]) as worker:
            worker.call(1, "tx.select")
            worker.send(1, "basic.ack", delivery_tag=kit.get(worker, "work", no_ack=False).fields["delivery_tag"])
            worker.publish(1, "", "work", b"new", headers=key)
            worker.call(1, "tx.commit")
        assert kit.bodies_of(kit.consume(connection, "work", 1)) == [b"new"], "the queue after the commit"


def test_a_transaction_replaces_a_key_after_a_delay():
    """The new message may be due before the ack is applied; other delayed duplicates are still dropped"""
    def publish_with_an_ack(worker, body, key, delay_ms):
        worker.ack(1, kit.get(worker, "other", no_ack=False).fields["delivery_tag"])
        worker.publish(1, "later", "work", body, headers={"x-deduplication-header": key, "x-delay": delay_ms})
        worker.call(1, "tx.commit")

    with kit.cluster(nodes=1) as cluster:
        node, = cluster.nodes
        with kit.connected(node) as connection, kit.connected(node) as worker:
            kit.declare(connection, "work", arguments={"x-message-deduplication": True})
            kit.declare(connection, "other")
            connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", durable=True,
                            arguments={"x-delayed-type": "direct"})
            connection.call(1, "queue.bind", queue="work", exchange="later", routing_key="work")
            kit.publish(connection, "other", kit.numbered(2))
            for key in "held", "ready":
                kit.publish(connection, "work", [key.encode()], headers={"x-deduplication-header": key})
            kit.get(worker, "work", no_ack=False)   # It stands for a message whose ack is still on its way.
            worker.call(1, "tx.select")
            kit.publish(connection, "work", [b"no transaction"], "later", mandatory=False,
                        headers={"x-deduplication-header": "held", "x-delay": 1})
            publish_with_an_ack(worker, b"duplicate", "ready", 1)
            publish_with_an_ack(worker, b"new", "held", 1)
            kit.wait_for("a delayed message arrives", lambda: ready(connection, "work") > 1)
            assert kit.bodies_of(kit.consume(connection, "work", 2)) == [b"ready", b"new"]


def test_a_full_target_delays_no_other_move():
    """While thousands of dead letters wait for a full queue, messages of the same source move to another queue"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.declare(connection, "source", arguments=dead_letters_to("full"))
        kit.declare(connection, "parked")
        kit.publish(connection, "source", kit.numbered(2500), expiration="0")
        kit.publish(connection, "source", kit.numbered(5))
        Api(cluster.nodes[0]).post("/queues/%2F/source/actions", {"action": "move", "to": "parked"})
        wait_ready(connection, "parked", 5)


def test_a_forwarded_fanout_is_written_once():
    """A delayed message for 200 queues of one group takes the disk space of a few copies"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        def written():
            with open(f"/proc/{cluster.nodes[0].process.pid()}/io") as counters:
                return next(int(line.split()[1]) for line in counters if line.startswith("wchar"))

        for number in range(200):
            declare_delayed_exchange(connection, "later", f"q{number}")
        before = written()
        kit.publish(connection, "", [bytes(1 << 20)], "later", headers={"x-delay": 1})
        for number in range(200):
            wait_ready(connection, f"q{number}", 1)
        assert written() - before < 100 << 20, f"{written() - before} bytes were written"


def test_delayed_messages_outlive_a_transient_exchange():
    """A restart removes a non-durable delayed exchange; its messages arrive through the one that the client declares again"""
    def declare(connection):
        connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message", arguments={"x-delayed-type": "fanout"})
        connection.call(1, "queue.bind", queue="due", exchange="later")

    with kit.cluster(nodes=1) as cluster:
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "due")
            declare(connection)
            kit.publish(connection, "", kit.numbered(5), "later", headers={"x-delay": 10000})   # longer than the restart
        kit.restart(cluster, *cluster.nodes)
        with kit.connected(cluster.nodes[0]) as connection:
            declare(connection)
            assert kit.bodies_of(kit.consume(connection, "due", 5)) == kit.numbered(5), "the delayed messages"


def test_due_messages_wait_for_a_transient_exchange():
    """Messages that become due after a restart wait until their non-durable exchange is declared and bound again"""
    def declare(exchange, durable=False):
        connection.call(1, "exchange.declare", exchange=exchange, type="x-delayed-message", durable=durable,
                        arguments={"x-delayed-type": "fanout"})

    with faults.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            for name in "missing", "unbound", "timer":
                kit.declare(connection, name)
                declare(name, durable=name == "timer")
                connection.call(1, "queue.bind", queue=name, exchange=name)
                kit.publish(connection, "", [b"due"], name, headers={"x-delay": 45_000})
        kit.terminate(node)
        faults.of(node).shift_clock(45)
        kit.start(cluster, node)
        with kit.connected(node) as connection:
            declare("unbound")
            kit.wait_for("the last message is due", lambda: ready(connection, "timer") == 1, 90)
            for name in "missing", "unbound":
                declare(name)
                connection.call(1, "queue.bind", queue=name, exchange=name)
                wait_ready(connection, name, 1)


def test_a_new_transient_exchange_knows_no_producer():
    """After a non-durable delayed exchange is deleted and declared again, a producer may begin with sequence 0"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, "due")
        for count in (5, 10):
            connection.call(1, "exchange.declare", exchange="later", type="x-delayed-message",
                            arguments={"x-delayed-type": "fanout"})
            connection.call(1, "queue.bind", queue="due", exchange="later")
            publish_in_sequence(connection, "", lambda number: {"x-delay": 1}, "later")
            wait_ready(connection, "due", count)
            connection.call(1, "exchange.delete", exchange="later")


def test_the_window_of_a_transient_exchange_survives_a_restart():
    """A non-durable deduplicating exchange that is declared again after a restart still knows its keys"""
    def publish(keys):
        with kit.connected(cluster.nodes[0]) as connection:
            kit.declare(connection, "work")
            connection.call(1, "exchange.declare", exchange="once", type="x-message-deduplication", arguments={"x-cache-size": 10})
            connection.call(1, "queue.bind", queue="work", exchange="once")
            for key in keys:
                kit.publish(connection, "", [b"job"], "once", headers={"x-deduplication-header": key})
            return ready(connection, "work")

    with kit.cluster(nodes=1) as cluster:
        publish([1, 2])
        kit.restart(cluster, *cluster.nodes)
        assert publish([1, 2, 3]) == 3, "messages in the queue"


def test_a_history_is_no_route_for_dead_letters():
    """At-least-once dead letters are parked although their x-recent-history exchange would keep the last few"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        connection.call(1, "exchange.declare", exchange="recent", type="x-recent-history", durable=True,
                        arguments={"x-recent-history-length": 2})
        fill(connection, "work", kit.numbered(5), arguments={**dead_letters_to(""), "x-dead-letter-exchange": "recent"})
        reject(connection, "work", 5)
        kit.wait_for("the parked dead letters", lambda: kit.metric(cluster.nodes[0], "warren_messages_parked") == 5)
        kit.declare(connection, "failed")
        connection.call(1, "queue.bind", queue="failed", exchange="recent")
        assert sorted(kit.bodies_of(kit.consume(connection, "failed", 5))) == kit.numbered(5), "the dead letters"


def test_waiting_dead_letters_keep_their_strategy():
    """Dead letters that wait for a full target reach it, although a new policy names another target and at-most-once"""
    with kit.cluster(nodes=1, settings={"cluster.groups": 1}) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])

        def send_dead_letters_to(queue, strategy, status):
            api.put("/policies/%2F/work", {"pattern": "^work$", "definition": {
                "dead-letter-exchange": "", "dead-letter-routing-key": queue, "dead-letter-strategy": strategy}}, status)

        send_dead_letters_to("full", "at-least-once", 201)
        kit.declare(connection, "full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        kit.declare(connection, "other")
        fill(connection, "work", kit.numbered(5), arguments={"x-message-ttl": 1})
        kit.wait_for("four dead letters wait", lambda: api.get("/queues/%2F/work").get("messages_dlx") == 4)
        # A group routes its dead letters in order, so this one arrives after the others were routed.
        fill(connection, "marker", [b"marker"], arguments={"x-message-ttl": 1, **dead_letters_to("other")})
        wait_ready(connection, "other", 1)
        send_dead_letters_to("other", "at-most-once", 204)

        def follows_new_policy():
            kit.publish(connection, "work", [b"later"])
            return ready(connection, "other") > 1

        kit.wait_for("the new policy is in force", follows_new_policy)
        for body in kit.numbered(5):
            wait_ready(connection, "full", 1)
            assert kit.get(connection, "full").body == body, "the next dead letter"


def test_a_second_attempt_is_no_cycle():
    """A dead letter that is moved or replayed to the start of a chain of dead-letter queues passes through the chain again"""
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        api.put("/policies/%2F/replayable", {"pattern": "^parked$", "definition": {"replay-age": "1h"}})
        kit.declare(connection, "parked")
        kit.declare(connection, "backoff", arguments={**dead_letters_to("parked"), "x-message-ttl": 1})
        fill(connection, "work", [b"job"], arguments={**dead_letters_to("backoff"), "x-message-ttl": 1})
        wait_ready(connection, "parked", 1)
        api.post("/queues/%2F/parked/actions", {"action": "replay", "to": "work", "id": "again"})
        wait_ready(connection, "parked", 2)
        api.post("/queues/%2F/parked/actions", {"action": "move", "to": "work"})
        kit.wait_for("both messages are parked again", lambda: kit.queue_facts(cluster.nodes[0], "parked")["ledger"]["accepted"] == 4)


def test_a_move_ends_although_its_messages_return():
    """A move takes each message once, even if the target dead-letters it straight back to the source"""
    count = 5000  # More than a move keeps in flight, so the first messages return before the last ones leave.
    with kit.cluster(nodes=1) as cluster, kit.connected(cluster.nodes[0]) as connection:
        api = Api(cluster.nodes[0])
        kit.declare(connection, "parked", arguments={"x-max-priority": 3})
        kit.declare(connection, "work", arguments={**dead_letters_to("parked"), "x-message-ttl": 0})
        for priority in (0, 2):
            kit.publish(connection, "parked", kit.numbered(count), priority=priority)
        request, moved = {"action": "move", "to": "work"}, 0
        while request.get("from", "") is not None and moved <= 2 * count:
            reply = api.post("/queues/%2F/parked/actions", request).json
            request["from"], moved = reply["next"], moved + reply["moved"]
        assert moved == 2 * count, "moved messages"
        wait_ready(connection, "parked", 2 * count)


def test_an_unroutable_sequence_is_stored_after_a_higher_one():
    """A queue, a stream and a delayed exchange store a message once that was unroutable at first, also after a restart"""
    def send(connection, number):
        publisher = kit.Publisher(connection)
        publisher.send("", b"%d" % number, "amq.fanout", headers={"x-producer-id": "shop", "x-producer-sequence": number, "x-delay": 1})
        publisher.settle()

    with kit.cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "queue")
            kit.declare(connection, "stream", arguments={"x-queue-type": "stream"})
            declare_delayed_exchange(connection, "later", "due")
            for number, verb in enumerate(("unbind", "bind", "unbind", "bind")):
                for queue in ("queue", "stream"):
                    connection.call(1, f"queue.{verb}", queue=queue, exchange="amq.fanout")
                connection.call(1, f"exchange.{verb}", destination="later", source="amq.fanout")
                send(connection, number)
        kit.restart(cluster, node)
        with kit.connected(node) as connection:
            for number in [*range(4), *range(5)]:
                send(connection, number)
            for queue in ("queue", "due"):
                assert sorted(kit.bodies_of(kit.consume(connection, queue, 5))) == [b"%d" % number for number in range(5)]
            kit.wait_for("the stream's messages", lambda: Api(node).get("/queues/%2F/stream")["messages"] == 5)
