"""Earlier releases and their data, and the Debian package of the program under test."""

import pathlib
import shutil
import subprocess
import sys
import tarfile

import pytest

import kit
import mqtt_state
import places
from cluster import Cluster
from cluster_node import Node

RELEASES = places.ROOT / "tests" / "releases"
sys.path.append(str(RELEASES))
import backup_contents
import last_release
import level16_contents
import transaction_contents

DEBIAN_RELEASES = ("bookworm", "trixie")


def binary_of(release: str) -> str:
    """Returns the warrend of an earlier release, or skips the test if the checkout lacks that release."""
    if not last_release.is_available(release):
        pytest.skip(f"the history of this checkout does not have {release}")
    return str(last_release.binary(release))


def unpack(name: str, folder: pathlib.Path) -> None:
    with tarfile.open(RELEASES / f"{name}.tar.xz") as kept:
        kept.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))    # Debian 12 has none


def check_with_mqtt(node: Node) -> None:
    backup_contents.check(node)
    mqtt_state.check_state(node, mqtt_state.FIRST_PACKET_ID)


def check_newer_contents(node: Node, name: str) -> None:
    """Checks what the tarball with this name has beyond the contents of 1.1.0. It may restart the node."""
    if "1.2.0" in name or "1.3.0" in name:
        transaction_contents.check(node)    # That opens the Kafka listener.
    if "1.3.0" in name:
        level16_contents.check(node, is_restored=name.startswith(("backup-", "archive-")))


def check_nothing_is_damaged(cluster: Cluster) -> None:
    """Each replica has applied other entries with the old version, and has files that it wrote."""
    for node in cluster.nodes:
        path = f"/api/nodes/{node.name}/scrub"

        def has_compared() -> bool:
            node.change("POST", path)
            kit.wait_for("the pass", lambda: not node.get_json(path)["scrub"]["request_running"], 60)
            return bool(node.get_json(path)["comparisons"])
        kit.wait_for("a comparison", has_compared)
        status = node.get_json(path)
        assert (status["mismatches"], status["scrub"]["found_files"]) == (0, 0), f"mismatches and damaged files of {node.name}"


def package(folder: pathlib.Path) -> pathlib.Path:
    """Makes the package of the program under test."""
    build = pathlib.Path(kit.binary()).resolve().parent
    if not (build / "CPackConfig.cmake").exists():
        raise kit.Skip("the binary under test was not built in a folder of cmake")
    subprocess.run(["cpack", "-D", "WARREN_AS_BUILT=ON", "--config", build / "CPackConfig.cmake", "-B", folder],
                   check=True, capture_output=True)
    return next(folder.glob("*.deb"))


def debian_source() -> str:
    """Where this machine has its Debian packages from."""
    targets = subprocess.run(["apt-get", "indextargets", "--format", "$(SITE)", "Created-By: Packages", "Label: Debian"],
                             capture_output=True, text=True, check=True).stdout.split()
    if not targets or not shutil.which("mmdebstrap"):
        raise kit.Skip("this needs mmdebstrap and a source of Debian packages")
    return targets[0]
