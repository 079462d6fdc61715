"""Shovels in rabbitmq.conf and advanced.config."""

import re

import kit
import places
from ctl_kit import Ctl
from http_api import Api
from link_kit import keys_bound, publish_direct, shovel, shovel_queues, wait_state

PAGES = {"ini": "docs/operate/links.md", "erlang": "node/sites/links/shovel/README.md"}
BOTH_FORMS = """
[{rabbitmq_shovel, [{shovels, [
  {'from.exchange', [
    {source, [{protocol, amqp091}, {uris, ["amqp:///absent", "amqp://"]},
              {declarations, [{'exchange.declare', [{exchange, <<"in">>}, {type, <<"fanout">>}, durable]},
                              {'queue.declare', [{arguments, [{<<"x-message-ttl">>, long, 60000}]}]},
                              {'queue.bind', [{exchange, <<"in">>}, {queue, <<>>}]}]},
              {queue, <<>>}, {prefetch_count, 10}]},
    {destination, [{protocol, amqp091}, {uris, ["amqp://"]},
                   {declarations, [{'exchange.declare', [{exchange, <<"middle">>}, durable]},
                                   {'queue.declare', [{queue, <<"middle">>}, durable]},
                                   {'queue.bind', [{exchange, <<"middle">>}, {queue, <<"middle">>}, {routing_key, <<"k">>}]}]},
                   {publish_properties, [{app_id, <<"first">>}]}, {add_forward_headers, true},
                   {publish_fields, [{exchange, <<"middle">>}, {routing_key, <<"k">>}]}]},
    {ack_mode, on_confirm}, {reconnect_delay, 0.5}]},
  {older, [
    {sources, [{broker, "amqp://"}, {declarations, [{'queue.declare', [{queue, <<"middle">>}, durable]}]}]},
    {destinations, [{brokers, ["amqp://"]}, {declarations, [{'queue.declare', [{queue, <<"out">>}, durable]}]}]},
    {queue, <<"middle">>}, {publish_fields, [{exchange, <<>>}, {routing_key, <<"out">>}]}, add_timestamp_header]}]}]}].
"""


def example(language: str) -> str:
    found = re.search(rf"```{language}\n(.*?)```", (places.ROOT / PAGES[language]).read_text(encoding="utf-8"), re.DOTALL)
    assert found
    return found[1]


def test_examples_of_the_manual() -> None:
    """Both examples move messages, with this node in place of the other site"""
    with places.prepared_cluster(nodes=1, binary=kit.binary()) as made, kit.explained(made):
        node = made.nodes[0]
        (node.dir / "conf.d").mkdir(parents=True)
        for path, language in (("conf.d/shovels.conf", "ini"), ("advanced.config", "erlang")):
            (node.dir / path).write_text(re.sub(r"north\d", f"{node.host}:{node.amqp_port}", example(language)))
        kit.start(made, node)
        Ctl(node.http_port)("start_links")
        for source, destination in (("orders", "orders.copy"), ("receipts", "ledger")):
            wait_state(Api(node), source, "running")
            with kit.connected(node) as connection:
                kit.publish(connection, source, [b"moved"])
                assert kit.bodies_of(kit.consume(connection, destination, 1)) == [b"moved"], destination


def test_ending_by_itself() -> None:
    """A shovel from an exchange keeps its backlog through a restart, and its queue is deleted for good when it has ended"""
    ends = {"counted": {"src-delete-after": 2, "dest-uri": "amqp:///far"}, "timed": {"src-delete-after-duration": 1, "dest-uri": "amqp://"}}
    settings = {f"shovel.{name}.{key}": value for name, own in ends.items() for key, value in {
        "src-uri": "amqp://", "src-exchange": "amq.direct", "src-exchange-key": name, "dest-queue": "out", **own}.items()}
    with kit.cluster(nodes=1, settings=settings) as made:
        node = made.nodes[0]
        api = Api(node)

        def wait_for_end(name: str) -> None:
            kit.wait_for(f"the end of {name}", lambda: "delete-after" in str(shovel(api, name).get("reason")))
            kit.wait_for("its queue to be deleted", lambda: not any(name in queue for queue in shovel_queues(node)))

        wait_for_end("timed")
        kit.wait_for("the binding", lambda: keys_bound(node) == ["counted"])
        for body in b"one", b"two", b"beyond the count":
            publish_direct(node, "counted", body)
        kit.restart(made, node)
        api.put("/vhosts/far")
        wait_for_end("counted")
        kit.restart(made, node)
        for name in ends:
            wait_for_end(name)
        got = api.post("/queues/far/out/get", {"count": 9, "ackmode": "ack_requeue_false", "encoding": "auto"}).json
        assert [one["payload"] for one in got] == ["one", "two"]


def test_on_some_nodes() -> None:
    """Shovels of both forms run once, on a node that has them; the queue is deleted when no node has its shovel any more"""
    with places.prepared_cluster(binary=kit.binary(), settings={"cluster.groups": 2}) as made, kit.explained(made):
        plain, *configured = made.nodes
        for node in configured:
            node.dir.mkdir(parents=True, exist_ok=True)
            (node.dir / "advanced.config").write_text(BOTH_FORMS)
        kit.start(made, *made.nodes)
        api = Api(plain)

        def running_on() -> list[str]:
            shovels = api.get("/shovels")
            return [one["node"] for one in shovels] if [one["state"] for one in shovels] == ["running"] * 2 else []

        assert plain.name not in kit.wait_for("both shovels, once each", running_on), "a node without the file runs one"
        for node in configured:
            with kit.connected(plain) as connection:
                kit.publish(connection, "", [node.name.encode()], exchange="in")
                message = kit.consume(connection, "out", 1)[0]
            assert (message.body, message.properties["app_id"]) == (node.name.encode(), "first"), "the message"
            assert {"x-shovelled", "x-shovelled-timestamp"} <= set(message.properties["headers"]), "the headers"
            assert len(shovel_queues(plain)) == 1, "queues"
            kit.terminate(node)
            (node.dir / "advanced.config").unlink()
            kit.start(made, node)
        kit.wait_for("the queue to be deleted", lambda: not shovel_queues(plain))
