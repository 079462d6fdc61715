"""What a restore from an archive downloads, in which order, how it continues, and what it shows meanwhile."""

import json
import os
import random
import shutil
import ssl
import struct
import subprocess
import sys
import threading

import pytest

import backup_kit
import certificates
import kit
import mock_store
import places
from archive_kit import check_restores, now, start_archive
from backup_kit import ctl
from ctl_kit import DATA, TEMPORARY
from http_api import Api
from mock_store import error
from object_stores import ACCESS_KEY, PREFIX, SECRET_KEY, URL, wait_archived
from queue_kit import check_queue, fill
from release_kit import last_release

sys.path.append(str(places.ROOT / "ha"))
from ctl.backup import archive_progress  # noqa: E402

GROUPS = {"cluster.groups": 3}
LARGE = 3 << 20     # bytes; more than a request may read ahead after small objects
FIRST_WINDOW = 8    # requests that a restore starts before it knows whether they succeed


def record_reads(store):
    """Returns a list that receives the names of the objects that are read from now on."""
    names = []
    store.rule = lambda request: names.append(request.target.partition(f"{PREFIX}/")[2]) if request.method == "GET" else None
    return names


def size_of(store, names, kind):
    return sum(len(store.objects[f"{PREFIX}/{name}"]) for name in names if kind in name)


def cached_objects(content):
    """Yields the objects in the file of a download cache."""
    header = struct.Struct("<QII")
    while content:
        end = header.size + header.unpack_from(content)[1]
        yield content[header.size:end]
        content = content[end:]


def test_only_the_own_group():
    """One queue is restored without the other groups' part of the base copy, and an unknown name without any part"""
    with mock_store.running() as store, backup_kit.cluster(1, GROUPS) as made:
        node, large = made.nodes[0], [random.randbytes(LARGE)]
        for name, bodies in (("before", large), ("orders", kit.numbered(5)), ("after", large)):
            fill(node, name, bodies)
        start_archive(store, node)
        first = now()
        wait_archived(node)
        Api(node).delete("/queues/%2F/orders")
        fill(node, "takes its place", [b"other"])
        fill(node, "orders", [b"declared again"])
        fill(node, "young", [b"young"])
        wait_archived(node)
        ctl(node, "archive", "stop")
        names = record_reads(store)
        check_restores(store, node, kit.numbered(5), "--at", first)
        check_restores(store, node, kit.numbered(5), "--before", time_of_deletion(store, node))
        assert 0 < size_of(store, names, "/base-") < LARGE
        check_restores(store, node, [b"declared again"])
        store.ctl(node, "restore", URL, "--queue", "young", "--to", "young.again", "--at", "latest")
        check_queue(node, "young.again", [b"young"])
        names.clear()
        assert "has no queue 'ordres'" in store.ctl(node, "restore", URL, "--queue", "ordres", "--at", "latest", code=DATA)
        listing = max(name for name in store.objects if "/base-" in name)
        assert [name[-15:] for name in names if "/base-" in name] == [listing[-15:], "base-0000000000"]
        assert size_of(store, names, "/base-") < LARGE / 10
        ctl(node, "add_vhost", "shop")
        assert "one in vhost '/'" in store.ctl(node, "restore", URL, "-p", "shop", "--queue", "orders", "--at", "latest", code=DATA)


def ask_store(program, store, *requests):
    """Sends pairs of a request and its bytes to `warrend --object-store`. Returns the last result, and the bytes that follow it."""
    destination = {"url": URL, "endpoint": store.endpoint, "key_file": str(store.key_file), "access_key_id": ACCESS_KEY,
                   "secret_access_key": SECRET_KEY}
    given = b"".join(json.dumps({**request, "size": len(content)}).encode() + b"\n" + content
                     for request, content in ((destination, b""), *requests))
    printed = subprocess.run([program, "--object-store"], input=given, stdout=subprocess.PIPE, check=True).stdout
    while printed:
        line, _, printed = printed.partition(b"\n")
        reply = json.loads(line)
        assert "error" not in reply, reply
        content, printed = printed[:reply.get("size", 0)], printed[reply.get("size", 0):]
    return reply["result"], content


def test_base_copy_is_a_backup(tmp_path):
    """A base copy has the layout of a backup in a store, so the download of a backup turns it into a valid folder"""
    with mock_store.running() as store, backup_kit.cluster(1, GROUPS) as made:
        node, bodies = made.nodes[0], [random.randbytes(LARGE) for _ in range(7)]
        fill(node, "orders", bodies)
        with kit.connected(node) as connection:
            kit.declare(connection, "events", arguments={"x-queue-type": "stream"})
            kit.publish(connection, "events", kit.numbered(3))
        start_archive(store, node)
        name = max(name for name in list(store.objects) if "/base-" in name).removeprefix(f"{PREFIX}/")
        _, listing = ask_store(kit.binary(), store, ({"action": "get", "name": name}, b""))
        assert ask_store(kit.binary(), store, ({"action": "download", "folder": str(tmp_path)}, listing))[0] == []
        (tmp_path / "backup.json").write_text(json.dumps(json.loads(listing)["index"]))
        assert "Messages: 10" in ctl(node, "backup", "verify", tmp_path)
        ctl(node, "restore", tmp_path, "--queue", "orders", "--to", "again")
        check_queue(node, "again", bodies)


@pytest.mark.long
@pytest.mark.limit(900)
def test_during_an_upgrade(tmp_path):
    """The last release reads a base copy that an upgraded node takes beside it, and nodes of both versions give the same export"""
    if not last_release.is_available(last_release.LATEST):
        pytest.skip(f"the history of this checkout does not have {last_release.LATEST}")
    program = last_release.binary(last_release.LATEST)
    with mock_store.running() as store, places.running_cluster(haproxy=False, binary=program, settings=GROUPS) as made:
        new, old, made.binary = made.nodes[0], made.nodes[1], str(kit.binary())
        bodies = [b"small", random.randbytes(5 << 20)]
        fill(old, "orders", bodies)
        kit.terminate(new)
        kit.start(made, new)
        kit.wait_for_preferred_leaders(made)
        start_archive(store, new)
        assert "archive" in kit.read_log(new) and any(name.endswith("/base-0000000001") for name in list(store.objects))
        ask_store(program, store, ({"action": "verify", "folder": str(tmp_path / "replayed")}, b""))
        exports = []
        for node in old, new:
            ctl(node, "export_messages", tmp_path / f"export-{node.number}")
            exports.append(list(map(json.loads, (tmp_path / f"export-{node.number}").read_text().splitlines()[1:])))
        assert exports[0] == exports[1] and exports[0][-1]["messages"] == 2
        check_restores(store, new, bodies)


def time_of_deletion(store, node):
    return store.ctl(node, "restore", URL, "--queue", "orders", "--to", "none", code=DATA).splitlines()[-1].split()[1]


def test_parallel_reads():
    """Batches are requested before the earlier ones have arrived, and again if they fail or are unexpectedly large"""
    with mock_store.running() as store, backup_kit.cluster(1, GROUPS) as made:
        node, bodies = made.nodes[0], [b"first", b"second", random.randbytes(LARGE), b"last"]
        start_archive(store, node)
        for body in bodies:
            fill(node, "orders", [body])
            wait_archived(node)
        ctl(node, "archive", "stop")
        overtaken, waits, refusals = threading.Event(), [], [error(503, "SlowDown"), error(200, "InternalError")]

        def rule(request):
            if request.target.endswith("/log-0000000003"):
                overtaken.set()
            elif request.target.endswith("/log-0000000001"):
                waits.append(overtaken.wait(kit.PATIENCE))
            elif request.target.endswith("/log-0000000002") and refusals:
                return refusals.pop()
            return None
        store.rule = rule
        check_restores(store, node, bodies)
        assert waits and all(waits) and not refusals


@pytest.mark.long
def test_parallel_reads_with_ca_folder(tmp_path):
    """Batches are also requested in parallel if the store's CA is only in the system's CA folder, and not in its CA file"""
    if os.geteuid() != 0 or not shutil.which("unshare"):
        raise kit.Skip("a CA folder of our own needs root and unshare")
    authority, folder, warrend = certificates.Authority(tmp_path), tmp_path / "certs", tmp_path / "warrend"
    folder.mkdir()
    shutil.copy(authority.file, folder)
    certificates.openssl("rehash", folder)
    shutil.copy(certificates.Authority(tmp_path, "other").file, folder / "ca-certificates.crt")
    warrend.write_text(f"#!/bin/sh\nexec unshare --mount sh -c 'mount --bind {folder} /etc/ssl/certs && exec \"$@\"' "
                       f'sh {kit.binary()} "$@"\n')
    warrend.chmod(0o755)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("store"))
    with mock_store.running() as store, mock_store.serving(store.answer, context=context) as endpoint, \
            backup_kit.cluster(1, GROUPS) as made:
        node, bodies = made.nodes[0], [b"%d" % number for number in range(FIRST_WINDOW + 6)]
        start_archive(store, node)
        for body in bodies:
            fill(node, "orders", [body])
            wait_archived(node)
        ctl(node, "archive", "stop")
        *_, earlier, last = sorted(name for name in store.objects if "/log-" in name)[:len(bodies)]
        overtaken, waits = threading.Event(), []

        def rule(request):
            if request.target.endswith(last):
                overtaken.set()
            elif request.target.endswith(earlier):
                waits.append(overtaken.wait(kit.PATIENCE))
        store.rule = rule
        store.environment.update(AWS_ENDPOINT_URL=endpoint, AWS_CA_BUNDLE="", SSL_CERT_FILE="", WARREN_BINARY=str(warrend))
        check_restores(store, node, bodies)
        assert waits and all(waits)


def test_continued_restore(tmp_path):
    """A restore that has failed continues from its encrypted downloads, replaces a truncated or damaged one, and then deletes them"""
    with mock_store.running() as store, backup_kit.cluster(1, GROUPS) as made:
        node, bodies = made.nodes[0], [b"secret %d" % number for number in range(4)]
        fill(node, "orders", bodies[:2])
        start_archive(store, node)
        fill(node, "orders", bodies[2:])
        wait_archived(node)
        ctl(node, "archive", "stop")
        moment = ("--at", "latest", "--work-dir", tmp_path)
        restore = (node, "restore", URL, "--queue", "orders", "--to", "none", *moment)
        store.rule = lambda request: error(400, "InvalidArgument")
        assert "The next attempt continues" not in store.ctl(*restore, code=TEMPORARY)
        assert not list(tmp_path.iterdir())
        store.rule = lambda request: error(400, "InvalidArgument") if request.target.endswith("/base-0000000001") else None
        piece, = (content for name, content in store.objects.items() if name.endswith("/base-0000000000"))
        for fault in ("truncated", "damaged", None):
            assert "The next attempt continues" in store.ctl(*restore, code=TEMPORARY)
            kept, = tmp_path.glob("*/*")
            content = bytearray(kept.read_bytes())
            last_byte = content.index(piece) + len(piece) - 1
            if fault == "truncated":
                del content[last_byte:]
            elif fault == "damaged":
                assert all(record in store.objects.values() for record in cached_objects(content))
                content[last_byte] ^= 1
            kept.write_bytes(content)
        names = record_reads(store)
        check_restores(store, node, bodies, *moment)
        assert [name[-15:] for name in names if "/base-" in name] == ["base-0000000001"]
        assert not list(tmp_path.iterdir())


def test_remaining_time(monkeypatch):
    """The remaining time follows from the speed of the current step"""
    clock = [100.0]
    monkeypatch.setattr(archive_progress.time, "monotonic", lambda: clock[0])
    progress = archive_progress.ReplayProgress(URL, silent=True)
    clock[0] += 500
    progress.note("batches", 1, 4001)
    assert progress.text == "changes, 1 of 4001 objects, 0 %"
    clock[0] += 10
    progress.note("batches", 1001, 4001)
    assert progress.text == "changes, 1001 of 4001 objects, 25 %, about 30 seconds left"
