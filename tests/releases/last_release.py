"""Builds earlier releases from the history of this repository. All clones of a user share the result."""

import fcntl
import os
import pathlib
import subprocess
import tempfile

LATEST, LATEST_LEVEL = "97963559e", 15      # 1.2.0, from which a rolling upgrade starts
VERSION_1_0 = "d3352f2d"                    # It writes old data for the tests, and is refused as a peer.
COMMIT = "89d7b1b4"                         # Only long tests run it.
ROOT = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "warren"
# No optimisation, debug information or compiler cache: the result is built once.
OPTIONS = ["-DCMAKE_BUILD_TYPE=None", "-DCMAKE_C_FLAGS=-O0 -w -pipe", "-DWARREN_TESTS=OFF", "-DWARREN_LTO=OFF", "-DCCACHE=OFF"]


def succeeds(*command: str) -> bool:
    return subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode == 0


def path_of(commit: str) -> pathlib.Path:
    return CACHE / f"warrend-{commit}"


def is_cached(commit: str) -> bool:
    """A binary whose shared libraries have been replaced does not count."""
    return path_of(commit).exists() and succeeds(str(path_of(commit)), "--version")


def is_available(commit: str = COMMIT) -> bool:
    """Returns False in a shallow clone or a source archive, unless the binary is cached."""
    return is_cached(commit) or succeeds("git", "cat-file", "-e", commit)


def build(commit: str, target: pathlib.Path, options: list[str]) -> None:
    """Writes the `warrend` of a commit to `target`. The options are for CMake."""
    with tempfile.TemporaryDirectory(dir=target.parent) as folder:
        source = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "x"], cwd=folder, input=source, check=True)
        subprocess.run(["cmake", "-B", "build", "-G", "Ninja", *options], cwd=folder, check=True)
        subprocess.run(["cmake", "--build", "build", "--target", "warrend"], cwd=folder, check=True)
        pathlib.Path(folder, "build", "warrend").replace(target)


def binary(commit: str = COMMIT) -> pathlib.Path:
    """Returns the release's `warrend`, and builds it if necessary."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with path_of(commit).with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not is_cached(commit):
            build(commit, path_of(commit), OPTIONS)
    return path_of(commit)


if __name__ == "__main__":
    for release in filter(is_available, (LATEST, VERSION_1_0)):
        print(binary(release))
