"""Shovels in rabbitmq.conf and advanced.config."""

import re

import kit
import places
from ctl_kit import Ctl
from http_api import Api
from link_kit import shovel_queues, wait_state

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
