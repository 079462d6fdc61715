"""Power failures for real nodes: each has its data on its own ext4 image, and a cut keeps only what the image has received.

The kernel's unwritten pages and its uncommitted journal are lost. A volatile cache in the disk itself is not simulated.
"""

import contextlib
import ctypes
import os
import pathlib
import shutil
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

import kit
import places
from cluster import Cluster
from cluster_node import Node

CLONE_NEWNS = 0x20000
IMAGE_BYTES = 2 << 30   # The image is sparse.
MOUNT_OPTIONS = "loop,commit=3600,noauto_da_alloc,noinit_itable"    # The file system does as little unasked as it can.
CANARY = b"never synced"


class Disk:
    """The image that holds a node's data directory."""

    def __init__(self, node: Node) -> None:
        self.image, self.folder = node.dir / "disk.img", node.dir / "data"

    def create(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        self.image.touch()
        os.truncate(self.image, IMAGE_BYTES)
        subprocess.run(["mkfs.ext4", "-q", "-E", "lazy_journal_init=1,nodiscard", self.image], check=True)

    def mount(self) -> None:
        subprocess.run(["mount", "-o", MOUNT_OPTIONS, self.image, self.folder], check=True)

    def unmount(self) -> None:
        subprocess.run(["umount", "--lazy", self.folder], check=True)

    def writes(self) -> tuple[str, str]:
        """Returns the number of sectors that the device has written, and that of its requests in progress."""
        device = self.folder.stat().st_dev
        fields = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        return fields[6], fields[8]

    def copy_at_rest(self, copy: pathlib.Path) -> bool:
        """Returns false if the kernel has written to the image meanwhile, so that the copy shows no single moment."""
        before = self.writes()
        (self.folder / "canary").unlink(missing_ok=True)
        (self.folder / "canary").write_bytes(CANARY + before[0].encode())
        subprocess.run(["cp", "--sparse=auto", self.image, copy], check=True)
        return before[1] == "0" and self.writes() == before

    def lose_unsynced_data(self) -> None:
        copy, canary = self.image.with_suffix(".cut"), self.folder / "canary"
        kit.wait_for("a copy of the image", lambda: self.copy_at_rest(copy))
        unsynced = canary.read_bytes()
        self.unmount()
        copy.replace(self.image)
        self.mount()
        assert not canary.exists() or canary.read_bytes() != unsynced, "the cut has kept data that was never synced"


def cut(*nodes: Node) -> None:
    """Cuts the power of all these nodes at once. They can then be started again."""
    kit.kill(*nodes)
    for node in nodes:
        Disk(node).lose_unsynced_data()


@contextlib.contextmanager
def cluster(nodes: int, settings: dict[str, Any], prepare: Callable[[Cluster], None] = lambda _: None) -> Iterator[Cluster]:
    """As kit.cluster(), and calls `prepare` before the start.

    It moves the test to its own mount namespace, so that no mount or loop device outlives the test.
    """
    if not shutil.which("mkfs.ext4") or not os.access("/dev/loop-control", os.W_OK) or ctypes.CDLL(None).unshare(CLONE_NEWNS):
        raise kit.Skip("a power failure needs root, loop devices and mkfs.ext4")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    with places.prepared_cluster(nodes, binary=kit.binary(), settings=settings) as made, contextlib.ExitStack() as mounts:
        for disk in map(Disk, made.nodes):
            disk.create()
            disk.mount()
            mounts.callback(disk.unmount)
        mounts.callback(made.stop)
        prepare(made)
        with kit.explained(made):
            kit.start(made, *made.nodes, timeout=kit.READY_TIMEOUT * kit.busyness())
            yield made
