"""ha/drill with one sick node."""

import json
import os
import shutil

import pytest

import kit
from drill_cluster import can_part
from drill_sickness import FAULTS, FIGURE, PAUSE_LIMIT_MS, TARGETS
from program_kit import HA, drill_report, exits_with


def drill(tmp_path, faults, targets, hold, limit_ms):
    """Runs the faults one after the other on one cluster, and checks that each took effect."""
    if os.getuid() != 0 or not can_part() or not os.path.exists("/dev/loop-control") or not shutil.which("nft"):
        pytest.skip("needs root, network namespaces, loop devices and nftables")
    steps = [{"fault": fault, "target": target, "hold": hold} for fault in faults for target in targets]
    (tmp_path / "plan").write_text(json.dumps({"steps": steps, "queues": 1, "rate": 100, "promises": {FIGURE: limit_ms}}))
    report = drill_report("--plan", str(tmp_path / "plan"), "--direct")
    assert [len(fault["effects"]) for fault in report["faults"]] == [1] * len(steps), report["faults"]
    assert report[FIGURE] > 0


@pytest.mark.limit(240)
@pytest.mark.extended
def test_each_fault(tmp_path):
    """Each fault takes effect and loses nothing"""
    drill(tmp_path, FAULTS, ["leader"], hold=1, limit_ms=15000)     # Other tests run at the same time.


@pytest.mark.limit(240)
@pytest.mark.long
@pytest.mark.timed
@pytest.mark.parametrize("fault", FAULTS)
def test_others_continue(tmp_path, fault):
    """With a sick leader and with a sick follower, the other nodes' confirms pause for under 2 s"""
    drill(tmp_path, [fault], TARGETS, hold=10, limit_ms=1000 * kit.seconds(PAUSE_LIMIT_MS / 1000))


def test_refusals():
    """Options that do not fit a sick node are refused with the reason"""
    for arguments, reason in (("full-disk --dir none", "omit --dir"), ("starved-cpu --nodes 1", "three nodes"),
                              ("memory-alarm --target each", "leader or follower"), (f"none --promise {FIGURE}=1", "only the faults")):
        assert reason in exits_with(2, HA / "drill", "--binary", kit.binary(), "--fault", *arguments.split()).stderr
