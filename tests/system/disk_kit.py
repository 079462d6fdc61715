"""Damages a node's files, gives it a small disk, and waits for checkpoints and repairs."""

import contextlib
import hashlib
import pathlib
import shutil
import struct
import subprocess

import kit
from cluster_kit import log_count
from queue_kit import STREAM, messages
from resource_kit import MIB

SMALL_SEGMENTS = {"cluster.groups": 1, "checkpoint.log_bytes": "256KiB", "wal.cache_size": "1MiB", "wal.file_size": "4MiB",
                  "raft.election_timeout_ms": 2000}  # The tests rely on who leads, also on a busy machine.
SMALL_WAL = {"wal.file_size": "2MiB", "wal.cache_size": "1MiB", "checkpoint.log_bytes": "512KiB", "cluster.groups": 1}
DISK_FREE_LIMIT = 8 * MIB
WAL_FILE = MIB
SMALL_BUDGET = {"disk_free_limit.absolute": DISK_FREE_LIMIT, "wal.file_size": WAL_FILE, "wal.size": 8 * MIB, "checkpoint.log_bytes": MIB,
                "cluster.groups": 2, "shards": 1}
WRITE_ONCE_SETTINGS = {"cluster.groups": 1, "shards": 1, "wal.file_size": "8MiB", "wal.size": "32MiB", "checkpoint.log_bytes": "8MiB"}
FILES = {"queue": "groups/*/*.seg", "stream": "groups/*/run-*.data"}
LOGS = "shard-*/log/*.wal"
WAL_LINKS = "groups/*/*.????????-????????????????"
SECTOR = 512
PAGE_INDEX_SIZE = 1024 * 16
LONG_QUEUE = 9000  # Its later pages exist only as indexes on disk.


def fill_segments(cluster, kind, bodies, in_segments=True):
    """Returns when every node has the messages of a queue in segments."""
    with kit.connected(cluster.nodes[0]) as connection:
        kit.declare(connection, kind, arguments=STREAM if kind == "stream" else {})
        kit.declare(connection, "traffic")
        kit.publish(connection, kind, bodies, window=1 if kind == "stream" else len(bodies))  # One batch for each message.
        for node in cluster.nodes:
            kit.wait_for(f"{node.name} has all messages", lambda: kit.has_all(node, kind))
        if kind == "stream" or not in_segments:  # A stream's files are written without a checkpoint.
            return
        checkpoint(cluster, connection)


def checkpoint(cluster, connection):
    """Returns when every node has completed a checkpoint of the queue `traffic` that began after the call."""
    wanted, seen = [kit.metric(node, "warren_checkpoints_total") + 2 for node in cluster.nodes], set()

    def has_checkpoints():
        if len(cluster.nodes) > 1:
            return all(kit.metric(node, "warren_checkpoints_total") >= count for node, count in zip(cluster.nodes, wanted))
        # The metric of a single node also counts the checkpoints of its definitions.
        seen.add(frozenset(path.read_bytes()[:16] for path in cluster.nodes[0].dir.glob("data/groups/[1-9]*/manifest")))
        return len(seen) > 3
    kit.wait_for("checkpoints", lambda: has_checkpoints() or pass_through(connection, 20) or has_checkpoints())


def pass_through(connection, count):
    """Publishes to the queue "traffic" and purges it, which advances the write-ahead log by 20 kB for each message."""
    kit.publish(connection, "traffic", messages(count, prefix=b"traffic"))
    connection.call(1, "queue.purge", queue="traffic")


def containing(node, pattern, text):
    """Returns the files that contain `text`. `pattern` is relative to the data directory, like FILES and LOGS."""
    found = []
    for path in (node.dir / "data").glob(pattern):
        try:
            if text in path.read_bytes():
                found.append(path)
        except FileNotFoundError:  # A checkpoint has deleted it.
            pass
    return found


def wal_links(node):
    return list((node.dir / "data").glob(WAL_LINKS))


def linked_bytes(node, links=None):
    """Returns the space of the files that segments have borrowed from, or of those with these links, without their holes."""
    space = {}
    for path in links or wal_links(node):
        with contextlib.suppress(FileNotFoundError):
            status = path.stat()
            space[status.st_ino] = status.st_blocks * 512
    return sum(space.values())


def contents_of(folder):
    """Returns a digest of each file, so that a test can show that nothing was changed."""
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in folder.rglob("*") if path.is_file()}


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)
        file.seek(offset)
        file.write(bytes([byte[0] ^ 0x10]))


def flip_lowest_bit(path: pathlib.Path, offset: int) -> None:
    data = bytearray(path.read_bytes())
    data[offset] ^= 1
    path.write_bytes(data)


def damage(node, pattern, text):
    """Flips one bit of `text` in the files that contain it, and returns their names."""
    paths = kit.wait_for(f"{node.name} has stored {text}", lambda: containing(node, pattern, text))
    for path in paths:
        flip_bit(path, path.read_bytes().index(text))
    return [path.name for path in paths]


def overwrite_mark(node, mark, suffixes=(".seg", ".data")):
    """Changes the first byte of `mark` in the segments that contain it already."""
    files = [path for path in node.dir.rglob("*") if path.suffix in suffixes and mark in path.read_bytes()]
    assert files, f"no segment has {mark}"
    for path in files:
        with open(path, "r+b") as file:
            file.seek(file.read().index(mark))
            file.write(b"?")


def zero(node, text, size=SECTOR):
    """Overwrites the write-ahead log with zeros, starting at `text`."""
    path, = containing(node, LOGS, text)
    with open(path, "r+b") as file:
        file.seek(path.read_bytes().index(text))
        file.write(bytes(size))


def damage_page_indexes(node):
    """Returns the file and the offset of each index."""
    damaged = []
    for path in (node.dir / "data").glob(FILES["queue"]):
        with contextlib.suppress(FileNotFoundError):    # A checkpoint has deleted it.
            data, at = path.read_bytes(), 16
            while at < len(data):
                size, = struct.unpack_from("<I", data, at)
                if size == PAGE_INDEX_SIZE:
                    flip_bit(path, at + 100)
                    damaged.append((path, at + 12))
                at += 12 + size
    assert damaged, "the node has no page index on disk"
    return damaged


def damaged_files(node):
    return kit.metric(node, "warren_damaged_files")


def wait_until_repaired(node, event="file_patched"):
    kit.wait_for(f"{node.name} logs {event}", lambda: log_count(node, event), 60)
    kit.wait_for(f"{node.name} has no damaged file", lambda: damaged_files(node) == 0, 60)


def integrity(node):
    """Returns the state of the node's scrubbing."""
    return node.get_json(f"/api/nodes/{node.name}/scrub", timeout=kit.PATIENCE)


@contextlib.contextmanager
def small_disk(node, size):
    """A file system of its own for a node that does not run; its data moves there."""
    data, kept = node.dir / "data", node.dir / "data.kept"
    data.rename(kept)
    data.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "warren-test", str(data)], capture_output=True,
                      check=False).returncode != 0:
        raise kit.Skip("a small disk needs root and mount")
    try:
        shutil.copytree(kept, data, dirs_exist_ok=True)
        yield
    finally:
        node.process.stop(10)
        subprocess.run(["umount", str(data)], check=False)


@contextlib.contextmanager
def small_disks(cluster, sizes):
    """Restarts the nodes that are the keys of `sizes`, each on a file system of its size."""
    with contextlib.ExitStack() as stack:
        kit.terminate(*sizes)
        for node, size in sizes.items():
            stack.enter_context(small_disk(node, size))
        kit.start(cluster, *sizes)
        yield


def occupy(node):
    """Somebody else takes what is left of the disk."""
    with contextlib.suppress(OSError), open(node.dir / "data" / "somebody_else", "wb", buffering=0) as file:
        while file.write(bytes(4096)):
            pass
