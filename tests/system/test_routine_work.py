"""An upgrade, a rotation of the secret and two switchovers in a row, under load and with an archive."""

import contextlib
import itertools
import os
import threading

import pytest

import kit
import object_stores
from archive_kit import now, start_archive
from ctl_kit import DATA
from object_stores import URL, wait_archived
from queue_kit import ready
from release_kit import binary_of, last_release
from rolling_kit import begin_rotation, end_rotation, rolling, wait_for_verdict
from standby_kit import bring_up, pair, prepared_site, wait_caught_up


class Orders:
    """A publisher and a consumer of the queue `orders`, which try one node after another. No number is sent twice."""

    def __init__(self, nodes):
        self.nodes, self.numbers, self.confirmed, self.consumed = nodes, itertools.count(), [], set()
        self.publishing, self.consuming = threading.Event(), threading.Event()

    def publish(self, connection):
        books = kit.Publisher(connection)
        while not self.publishing.wait(0.02):
            books.send("orders", b"%d" % next(self.numbers))
            books.settle(0, kit.PATIENCE)
            self.confirmed += books.confirmed
            books.confirmed.clear()

    def consume(self, connection):
        connection.call(1, "basic.consume", queue="orders")
        while not self.consuming.is_set():
            if (event := connection.poll(0.1)) and event.name == "basic.deliver":
                self.consumed.add(event.body)
                connection.ack(1, event.fields["delivery_tag"])

    def reconnect(self, work, stopping):
        nodes = itertools.cycle(self.nodes)
        while not stopping.wait(0.05):
            with contextlib.suppress(*kit.LOSSES), kit.connected(next(nodes)) as connection:
                work(connection)

    def wait_for_progress(self):
        wanted = len(self.confirmed) + 20
        kit.wait_for("further confirms", lambda: len(self.confirmed) > wanted, 2 * kit.PATIENCE)

    @contextlib.contextmanager
    def running(self):
        with contextlib.ExitStack() as stack:
            for work, stopping in (self.consume, self.consuming), (self.publish, self.publishing):
                thread = threading.Thread(target=self.reconnect, args=(work, stopping))
                thread.start()
                stack.callback(thread.join)
                stack.callback(stopping.set)
            self.wait_for_progress()
            yield
            self.publishing.set()
            kit.wait_for("the consumer has every confirmed message", lambda: self.consumed >= set(self.confirmed))


def rotate_secret(site):
    begin_rotation(site.made)
    rolling(site.made)
    wait_for_verdict(site.first, 0, "The old secret can be removed")
    end_rotation(site.made)
    rolling(site.made)
    wait_for_verdict(site.first, DATA, "No node has an old secret")


@pytest.mark.long
@pytest.mark.limit(900)
def test_upgrade_rotate_switch_and_restore():
    """A restore of the whole period has each confirmed or delivered message once, and in order"""
    with object_stores.running() as store, prepared_site(3) as a, prepared_site(3) as b:
        a.made.binary = b.made.binary = binary_of(last_release.LATEST)
        bring_up(a, b)
        pair(a, b)
        with kit.connected(a.first) as connection:
            kit.declare(connection, "orders")
        start_archive(store, a.first)
        began, orders = now(), Orders(a.nodes + b.nodes)
        with orders.running():
            assert rolling(b.made).count("until the standby has caught up") == 3
            assert "the standby must have been upgraded first" in rolling(a.made, "--accept-changes")
            for site in b, a:
                kit.wait_for("the new feature level",
                             lambda: site.first.get_json("/api/cluster/members")["level"] > last_release.LATEST_LEVEL)
                rotate_secret(site)
                orders.wait_for_progress()
            for primary, standby in (a, b), (b, a):
                wait_caught_up(primary, standby)
                primary.ctl("standby", "switchover")
                standby.wait_healthy()
                orders.wait_for_progress()
                wait_archived(standby.first)
        wait_archived(a.first)
        os.environ["XDG_STATE_HOME"] = str(a.made.dir)
        store.ctl(a.first, "restore", URL, "--queue", "orders", "--from", began, "--until", "latest", "--to", "again")
        with kit.connected(a.first) as connection:
            restored = kit.bodies_of(kit.consume(connection, "again", ready(connection, "again")))
            left = kit.bodies_of(kit.consume(connection, "orders", ready(connection, "orders")))
        print(f"{next(orders.numbers)} sent, {len(orders.confirmed)} confirmed, {len(orders.consumed)} consumed, {len(restored)} restored")
        assert sorted(restored) == sorted(orders.consumed.union(left)), "the archive and the queue have had different messages"
        confirmed = set(orders.confirmed)
        assert [body for body in restored if body in confirmed] == orders.confirmed, "the confirmed messages, in order"
        store.ctl(a.first, "archive", "verify", URL)
