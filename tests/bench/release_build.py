"""The fully optimised build, which the benchmarks measure. The programs that ha/cluster and the tests put in build/ are slower."""

import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
DIRECTORY = ROOT / "build" / "release"


def build() -> pathlib.Path:
    """Brings warrend and the load generators up to date, and returns their directory."""
    if not (DIRECTORY / "CMakeCache.txt").exists():
        subprocess.run(["cmake", "-S", ROOT, "-B", DIRECTORY, "-G", "Ninja"], check=True, stdout=sys.stderr)
    subprocess.run(["cmake", "--build", DIRECTORY, "--target", "warrend", "load-generators"], check=True, stdout=sys.stderr)
    return DIRECTORY


def select_binary(requested: str | None = None) -> str:
    """Returns the warrend to measure, and makes the test helpers use it: the requested one, $WARREN_BINARY or the release build."""
    os.environ["WARREN_BINARY"] = os.path.abspath(requested or os.environ.get("WARREN_BINARY") or build() / "warrend")
    return os.environ["WARREN_BINARY"]
