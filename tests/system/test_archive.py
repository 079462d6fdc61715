"""The continuous archive in real object stores, and restoring to a chosen moment."""

import gzip
import json
import os
import signal
import subprocess
import sys
import tarfile
import time

import pytest

import backup_kit
import kit
import mqtt_kit
import mqtt_state
import object_stores
import places
from archive_kit import check_restores, now, start_archive
from backup_kit import ctl
from ctl_kit import CONFIGURATION, DATA, UNAVAILABLE, USAGE
from disk_kit import damage, flip_bit, wal_links
from http_api import Api
from load_kit import CHAIN, ChainLoad, drain_chain
from object_stores import ACCESS_KEY, SECRET_KEY, URL, status, wait_archived
from program_kit import require_browser
from queue_kit import STREAM, check_queue, fill, messages
from release_kit import RELEASES, check_newer_contents
from standby_kit import pair, two_sites

sys.path.insert(0, str(RELEASES))
import backup_contents  # noqa: E402
import last_release  # noqa: E402


def check_purge_is_undone(program: str) -> None:
    with object_stores.running(program) as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node, bodies = made.nodes[0], kit.numbered(30)
        fill(node, "orders", bodies[:10])
        start_archive(store, node, "--retention", "36h")
        earlier = now()
        wait_archived(node)
        with kit.connected(node) as connection:
            kit.get(connection, "orders")
            kit.publish(connection, "orders", bodies[10:])
        Api(node).delete("/queues/%2F/orders/contents")
        wait_archived(node)
        offer = store.ctl(node, "restore", URL, "--queue", "orders", code=DATA).splitlines()[-1]
        assert "queue 'orders' in vhost '/' was purged" in offer
        assert "The moment used is 2" in check_restores(store, node, bodies[1:], *offer.split()[:2])
        check_restores(store, node, bodies[:10], "--at", earlier)
        assert store.json(node, "archive", "verify", URL)["batches"] > 0
        assert 0 <= kit.metric(node, "warren_archive_age_seconds") < 60
        shown = ctl(node, "archive", "status")
        assert "Retention: 36h" in shown and "  period " in shown
        exposed = json.dumps([Api(node).get(path) for path in ("/archive", "/definitions", "/global-parameters")])
        ctl(node, "support_bundle", made.dir / "bundle.tar.gz")
        exposed += gzip.decompress((made.dir / "bundle.tar.gz").read_bytes()).decode(errors="replace")
        backup_kit.back_up(node, made.dir / "backup")
        exposed += "".join(path.read_text("latin-1") for path in (made.dir / "backup").rglob("*") if path.is_file())
        ctl(node, "archive", "stop")
        assert status(node) == {"state": "off"}
        kit.wait_for("the audit entries", lambda: all(event in kit.read_log(node) for event in ("archive.started", "archive.stopped")))
        for secret in (ACCESS_KEY, SECRET_KEY, store.key_file.read_text().strip()):
            assert secret not in exposed + kit.read_log(node)


@pytest.mark.extended
def test_before_a_purge() -> None:
    """A queue comes back from MinIO as it was before a purge, and at an earlier time, while the cluster runs"""
    check_purge_is_undone("minio")


@pytest.mark.long
def test_seaweedfs() -> None:
    """The same with SeaweedFS"""
    check_purge_is_undone("weed")


@pytest.mark.long
def test_young_queue() -> None:
    """A queue comes back even if no cut lies between its declaration and its deletion"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node = made.nodes[0]
        start_archive(store, node)
        for count in (1, 2, 3):
            fill(node, "orders", kit.numbered(count))
            Api(node).delete("/queues/%2F/orders")
            wait_archived(node)
            check_restores(store, node, kit.numbered(count), "--before", "latest")


@pytest.mark.long
def test_doubtful_times() -> None:
    """An ambiguous time is refused, and a restore to a time at which the archive was stopped says so"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node = made.nodes[0]
        for text in ("2027-03-01 14.05", "2027-03-01-14-05", "2027-03-01+02:00"):
            assert "is not a time" in store.ctl(node, "restore", URL, "--at", text, code=USAGE)
        fill(node, "orders", [b"archived"])
        start_archive(store, node, "--retention", "14d")
        assert "d, h and s" in store.ctl(node, "archive", "start", URL, "--retention", "6m", code=USAGE)
        ctl(node, "archive", "stop")
        time.sleep(4)       # A short distance from the moment used is not mentioned.
        stopped = now().replace("+", " +").lower()
        start_archive(store, node)
        assert node.get_json("/api/archive")["retention_ms"] == 14 * 86_400_000
        fill(node, "orders", [b"later"])
        wait_archived(node)
        assert "was not archived" in check_restores(store, node, [b"archived"], "--at", stopped)


def test_kept_archives() -> None:
    """The archive of every release can be verified and restored"""
    paths = sorted(RELEASES.glob("archive-*.tar.xz"))
    assert paths, "there is no kept archive"
    for path in paths:
        with backup_kit.cluster(1, {**backup_contents.SETTINGS, **mqtt_kit.listeners()}) as target, tarfile.open(path) as packed:
            packed.extractall(target.dir)
            node, source = target.nodes[0], [target.dir / "archive", "--key-file", target.dir / "archive.key"]
            ctl(node, "archive", "verify", *source)
            ctl(node, "restore", *source, "--at", "latest")
            backup_kit.resume(node)
            assert status(node)["state"] == "inherited"
            assert kit.metric(node, "warren_archive_age_seconds") == float("inf")
            backup_contents.check(node)
            mqtt_kit.add_addresses(target)
            mqtt_state.check_state(node, mqtt_state.FIRST_PACKET_ID, is_fork=True)
            check_newer_contents(node, path.name)
            ctl(node, "restore", *source, "--at", "latest", "--queue", "short", "--to", "short.again")
            check_queue(node, "short.again", kit.numbered(9, "short ")[4:])


@pytest.mark.long
def test_whole_cluster() -> None:
    """A cluster is restored to before a purge while dead letters move, and cannot write to the original's prefix"""
    with object_stores.running() as store, backup_kit.cluster(3, {"cluster.groups": 4}) as source, \
            backup_kit.cluster(1, {"cluster.groups": 4}) as target:
        node, copy = source.nodes[1], target.nodes[0]
        start_archive(store, node)
        load = ChainLoad(node)
        load.start()
        kit.wait_for("messages at the end of the chain", lambda: kit.queue_facts(node, CHAIN[-1])["messages"] > 100)
        confirmed = len(load.publisher.confirmed)
        wait_archived(node)
        Api(node).delete(f"/queues/%2F/{CHAIN[-1]}/contents")
        load.stopping.set()
        load.join()
        wait_archived(node)
        store.ctl(copy, "restore", URL, "--before", "latest")
        backup_kit.resume(copy)
        numbers = drain_chain(copy)
        assert len(numbers) >= confirmed and numbers == list(range(len(numbers)))
        assert "this cluster was restored" in ctl(copy, "archive", "status")
        assert "another cluster" in store.ctl(copy, "archive", "start", URL, code=UNAVAILABLE)
        store.ctl(copy, "archive", "start", URL + "-2")
        wait_archived(copy)
        verified = store.json(node, "archive", "verify", URL)
        assert len(verified["periods"]) == 1 and verified["digests_compared"]


@pytest.mark.long
def test_mistakes_and_new_secrets() -> None:
    """Each mistake has its own error and leaves the archive running, and its files can be replaced"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node, file = made.nodes[0], store.dir / "credentials"
        file.write_text(good := f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n")
        start_archive(store, node, "--credentials-file", file, "--retention", "30d")
        for reason, words, environment in (("wrong key", [URL, "--key-file", store.new_key("other")], {}),
                                           (f"on node {node.name}: key file", [URL, "--key-file", store.dir / "none"], {}),
                                           ("wrong credentials", [URL], {"AWS_SECRET_ACCESS_KEY": "mistyped"}),
                                           ("session token", [URL], {"AWS_SESSION_TOKEN": "token"}),
                                           ("cannot reach", [URL], {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{store.port + 9}"}),
                                           ("bucket does not exist", ["s3://absent/warren"], {}),
                                           ("s3://BUCKET/PREFIX", [URL + "/../other"], {})):
            assert reason in store.ctl(node, "archive", "start", *words, code=UNAVAILABLE, **environment)
            assert status(node)["credentials_file"] == str(file)
        assert "wrong key" in store.ctl(node, "archive", "verify", URL, "--key-file", store.dir / "other", code=CONFIGURATION)
        file.write_text(good.replace(SECRET_KEY, "expired"))
        fill(node, "orders", kit.numbered(5))
        kit.wait_for("the error", lambda: "wrong credentials" in (status(node)["error"] or ""))
        store.key_file.write_text((store.dir / "other").read_text() + store.key_file.read_text())
        file.write_text(good)
        wait_archived(node)
        check_restores(store, node, kit.numbered(5))
        ctl(node, "archive", "stop")
        assert "Retention: 30d" in store.ctl(node, "archive", "start", URL)


@pytest.mark.long
def test_every_node_needs_the_key() -> None:
    """A start is refused while another node lacks the key file, or has another key"""
    with object_stores.running() as store, backup_kit.cluster(2, backup_kit.BACKUP_SETTINGS) as made:
        kit.terminate(*made.nodes)
        for node in made.nodes:
            os.chdir(node.dir)      # One path then names another file on each node.
            node.start()
        made.wait_ready(kit.READY_TIMEOUT)
        first, second = made.nodes
        words = ["archive", "start", URL, "--key-file", "/proc/self/cwd/key"]
        (first.dir / "key").write_text("1a" * 32)
        assert f"on node {second.name}: key file" in store.ctl(first, *words, code=UNAVAILABLE)
        (second.dir / "key").write_text("2b" * 32)
        assert "different keys" in store.ctl(first, *words, code=UNAVAILABLE)
        assert not store.names()


@pytest.mark.long
def test_damaged_objects() -> None:
    """A missing, truncated, swapped or altered object is named, and nothing is restored from it"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node = made.nodes[0]
        start_archive(store, node)
        for body in kit.numbered(3):
            fill(node, "orders", [body])
            wait_archived(node)
        ctl(node, "archive", "stop")
        other = store.object("GET", store.names("/log-")[-1])
        for name in (store.names("/log-")[-2], store.names("/base-")[0]):
            good = store.object("GET", name)
            for bad in (b"", good[:-1], other, good[:60] + bytes([good[60] ^ 1]) + good[61:]):
                store.object("PUT" if bad else "DELETE", name, bad)
                for words in (["archive", "verify", URL], ["restore", URL, "--at", "latest", "--queue", "orders", "--to", "none"]):
                    assert f"{name} is {'damaged' if bad else 'missing'}" in store.ctl(node, *words, code=DATA)
            store.object("PUT", name, good)
        check_restores(store, node, kit.numbered(3))


@pytest.mark.long
@pytest.mark.parametrize("suffix", ["seg", "data", pytest.param("data.*-*", id="borrowed"), "index"])
def test_damaged_source(suffix: str) -> None:
    """A base copy of a damaged file begins no period with its Raft group"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node = made.nodes[0]
        with kit.connected(node) as connection:
            kit.declare(connection, "orders", arguments={} if suffix == "seg" else STREAM)
            filler = [bytes(700_000)] * 5

            def has_borrowed():
                kit.publish(connection, "orders", filler)
                return wal_links(node)

            if suffix == "data.*-*":
                kit.wait_for("the stream borrows from the write-ahead log", has_borrowed, interval=0.5)
                kit.publish(connection, "orders", [body + bytes(100_000) for body in messages(20)])     # It borrows no small body.
            else:
                kit.publish(connection, "orders", messages(20) + filler if suffix == "data" else filler + messages(20))
        store.ctl(node, "archive", "start", URL + "-intact")
        wait_archived(node)
        if suffix == "index":
            flip_bit(next(node.dir.rglob("run-*.index")), 70)
        else:
            damage(node, f"groups/*/*.{suffix}", b"message 00007")
        Api(node).put("/archive", {"url": URL, "endpoint": store.endpoint, "key_file": str(store.key_file),
                                   "access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY}, expect=200)
        kit.wait_for("the base copy ends", lambda: status(node)["state"] in ("running", "failing"))
        assert all(period["lost_groups"] for period in status(node)["periods"])
        kit.wait_for("the reason", lambda: "has a damaged file of Raft group" in kit.read_log(node))


@pytest.mark.long
@pytest.mark.limit(240)
def test_nodes_killed_during_uploads() -> None:
    """Each node in turn is killed while the store hangs, and the archive continues without a gap"""
    with object_stores.running() as store, backup_kit.cluster(3, backup_kit.BACKUP_SETTINGS) as made:
        start_archive(store, made.nodes[0])
        for node in made.nodes:
            store.process.send_signal(signal.SIGSTOP)
            fill(node, "orders", kit.numbered(50))
            kit.wait_for("an upload hangs", lambda: status(node)["age_ms"] > 3000)
            kit.kill(node)
            store.process.send_signal(signal.SIGCONT)
            wait_archived(kit.others(made, node)[0])
            kit.start(made, node)
        check_restores(store, node, kit.numbered(50) * 3)
        store.ctl(node, "archive", "verify", URL)
        assert not store.json(node, "archive", "status", URL)["gaps"]


@pytest.mark.long
@pytest.mark.limit(240)
def test_store_is_away() -> None:
    """A store that hangs for longer than the log is kept delays neither publishers nor a stop, and leaves a gap"""
    with object_stores.running() as store, \
            backup_kit.cluster(1, {**backup_kit.BACKUP_SETTINGS, "standby.wal_size": "1MiB", "wal.size": "4MiB"}) as made:
        node = made.nodes[0]
        fill(node, "orders", [b"before"])
        start_archive(store, node)
        store.process.send_signal(signal.SIGSTOP)
        for _ in range(20):
            fill(node, "bulk", [bytes(1 << 20)] * 10)
            Api(node).delete("/queues/%2F/bulk/contents")
        fill(node, "orders", [b"during"])
        in_gap = now()
        kit.terminate(node, timeout=15)
        kit.start(made, node)
        store.process.send_signal(signal.SIGCONT)
        wait_archived(node)
        assert status(node)["gaps"][0]["reason"] in ctl(node, "archive", "status")
        assert "has nothing between" in check_restores(store, node, [b"before"], "--at", in_gap)
        check_restores(store, node, [b"before", b"during"])


@pytest.mark.long
@pytest.mark.limit(240)
def test_retention() -> None:
    """Old base copies are deleted, and the rest still restores all messages"""
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        node, bodies = made.nodes[0], []
        start_archive(store, node, "--retention", "4s")
        first = store.names("/base-")[0]

        def has_expired() -> bool:
            bodies.append(b"%d" % len(bodies))
            fill(node, "orders", bodies[-1:])
            return first not in store.names()
        kit.wait_for("the first base copy is deleted", has_expired, timeout=90, interval=1)
        wait_archived(node)
        ctl(node, "archive", "stop")
        check_restores(store, node, bodies)


def test_switchover() -> None:
    """The archive goes on through a switchover and back, without a gap or a new base copy"""
    with object_stores.running() as store, two_sites() as (a, b):
        pair(a, b)
        start_archive(store, a.first)
        begin, bodies = now(), [b"at a", b"at b", b"at a again"]
        for body, old, new in zip(bodies, (a, b), (b, a), strict=False):
            fill(old.first, "orders", [body])
            old.ctl("standby", "switchover")
            new.wait_healthy()
        fill(a.first, "orders", bodies[2:])
        wait_archived(a.first)
        assert status(b.first)["state"] == "inactive"
        assert [period["base_copies"] for period in status(a.first)["periods"]] == [1]
        check_restores(store, a.first, bodies)
        with kit.connected(a.first) as connection:
            kit.declare(connection, "again")
        store.ctl(a.first, "restore", URL, "--queue", "orders", "--from", begin, "--until", "latest", "--to", "again")
        check_queue(a.first, "again", bodies)
        store.ctl(a.first, "archive", "verify", URL)


@pytest.mark.long
@pytest.mark.limit(900)
def test_rolling_upgrade() -> None:
    """An archive continues through a rolling upgrade and a rolling restart"""
    if not last_release.is_available(last_release.LATEST):
        pytest.skip(f"the history of this checkout does not have {last_release.LATEST}")
    old = last_release.binary(last_release.LATEST)
    with object_stores.running() as store, places.running_cluster(haproxy=False, binary=old, settings=backup_kit.BACKUP_SETTINGS) as made:
        first, made.binary = made.nodes[0], str(kit.binary())
        start_archive(store, first)
        for step, node in enumerate(made.nodes * 2):
            fill(node, "orders", [b"%d" % step])
            kit.terminate(node)
            kit.start(made, node)
        wait_archived(first)
        check_restores(store, first, [b"%d" % step for step in range(6)])
        assert not store.json(first, "archive", "status", URL)["gaps"]


@pytest.mark.long
def test_page() -> None:
    """The overview shows the archive's age, and the banner says why it cannot be written"""
    require_browser()
    with object_stores.running() as store, backup_kit.cluster(1, backup_kit.BACKUP_SETTINGS) as made:
        start_archive(store, made.nodes[0])
        store.kill()
        fill(made.nodes[0], "orders", [b"late"])
        subprocess.run(["/usr/bin/python3", kit.HERE / "clients" / "page_archive.py", f"http://127.0.0.1:{made.nodes[0].http_port}", URL],
                       check=True)
