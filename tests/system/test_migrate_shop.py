"""A whole application moves from RabbitMQ to Warren while it is working. shop.py has its services."""

import contextlib
import itertools
import os
import random

import pytest

import kit
import shop
from migrate_kit import new_subscriber_hears, pair

SEED = int(os.environ.get("WARREN_SEED", "72"))
CATCH_UP_S = 90


class Move:
    def __init__(self, both, folder):
        self.both, self.random, self.offers = both, random.Random(SEED), itertools.count()
        self.services, self.senders = shop.services(folder)
        self.addresses = {both.rabbit: [("127.0.0.1", both.rabbit.amqp_port)],
                          both.warren: [(node.host, node.amqp_port) for node in both.cluster.nodes]}
        self.sides = dict.fromkeys(self.services, both.rabbit)
        for service in self.services.values():
            service.start(self.addresses[both.rabbit])

    def close(self):
        for service in self.services.values():
            service.kill()

    def shuffled(self, side):
        names = [name for name in self.services if self.sides[name] is side]
        self.random.shuffle(names)
        return names

    def move(self, name, side):
        print(f"{name} moves to {side.name}", flush=True)
        self.services[name].stop()
        self.sides[name] = side
        self.services[name].start(self.addresses[side])

    def assert_delivered(self, receivers):
        """Everything that was confirmed until now must arrive."""
        owed = {name: set(self.services[self.senders[name]].numbers) for name in receivers}
        for name, numbers in owed.items():
            def missing():
                return sorted(numbers - set(self.services[name].numbers))
            try:
                kit.wait_for(f"{name} has everything", lambda: not missing(), CATCH_UP_S, 0.2)
            except AssertionError:
                raise AssertionError(f"seed {SEED}: {name} lacks {len(missing())} messages, first {missing()[:5]}") from None

    def assert_working(self):
        """A stream's readers get only what is published to RabbitMQ or to their own broker, as the manual says."""
        cut_off = {"analytics"} if self.sides["analytics"] is self.both.rabbit else set()
        before = {name: len(service.numbers) for name, service in self.services.items() if name not in cut_off}
        self.assert_delivered(self.senders.keys() - cut_off)
        for name, count in before.items():
            kit.wait_for(f"{name} makes progress (seed {SEED})", lambda: len(self.services[name].numbers) > count, CATCH_UP_S, 0.2)

    def assert_new_subscribers_hear(self):
        """A temporary subscriber binds on each broker, and at once expects the other broker's events."""
        rabbit, warren = self.both.rabbit, self.both.warren
        kit.wait_for("the link runs", lambda: [(link["state"], link["has_listing"]) for link in
                                               warren.api.get("/api/shovels/warren-migration")] == [("running", True)], CATCH_UP_S, 0.2)
        for subscriber, publisher in ((rabbit, warren), (warren, rabbit)):
            new_subscriber_hears(subscriber, publisher, f"offer.{next(self.offers)}", "shop")

    def kill_link_node(self):
        name = self.both.warren.api.get("/api/shovels/warren-migration")[0]["node"]
        victim, = (node for node in self.both.cluster.nodes if node.get_json("/api/overview")["node"] == name)
        kit.kill(victim)
        kit.start(self.both.cluster, victim)

    def kill_rabbitmq(self):
        self.both.node.stop()
        self.both.node.start()

    @contextlib.contextmanager
    def following(self):
        self.both.migrate("start", *self.both.source)
        with self.both.spawn("start", "--follow") as follower:
            try:
                yield
            finally:
                follower.kill()


def migrate_shop(version, folder):
    with pair(version, nodes=3) as both:
        rabbit, warren = both.rabbit, both.warren
        with rabbit.connected() as connection:
            shop.declare(connection)
        with contextlib.closing(Move(both, folder)) as run:
            run.assert_working()
            with run.following():
                for name in run.shuffled(rabbit)[:len(run.services) // 2]:
                    run.move(name, warren)
                    run.assert_working()
                    run.assert_new_subscribers_hear()
                assert "run this command again" in both.migrate("rollback")
            for name in run.shuffled(warren):
                run.move(name, rabbit)
            run.assert_working()
            both.await_no_clients(warren)
            assert "no message is left" in both.migrate("rollback")
            both.assert_no_migration()
            run.assert_delivered(run.senders)

            warren.api.delete("/api/queues/%2F/clicks")     # A new migration copies the stream from its start.
            with run.following():
                names = run.shuffled(rabbit)
                kills = dict(zip(run.random.sample(names[3:-3], 2), (run.kill_link_node, run.kill_rabbitmq)))
                for name in names:
                    run.move(name, warren)
                    kills.get(name, lambda: None)()
                    run.assert_working()
                    run.assert_new_subscribers_hear()
                both.await_no_clients(rabbit)
                assert "no message is left" in both.migrate("finish")
            both.assert_no_migration()
            both.node.stop()
            run.assert_working()
            run.services["price client"].stop()
            for name in run.senders:
                numbers = run.services[name].numbers
                print(f"{name}: {len(numbers)} messages, {sum(numbers.values()) - len(numbers)} duplicates")
            assert not [one for kind in ("queues", "exchanges") for one in warren.api.get(f"/api/{kind}") if "migration" in one["name"]]


@pytest.mark.long
@pytest.mark.heavy
@pytest.mark.limit(1500)
def test_services_move_in_any_order(tmp_path):
    """Fifteen services move in a seeded order, with a rollback and a kill on each side. No confirmed message or reply is missing"""
    migrate_shop("4.2", tmp_path)
