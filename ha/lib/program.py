"""The warrend that scripts start, and what its --set options say."""

import os
import pathlib
import shutil
import subprocess

from cluster_node import Problem

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
DEFAULT_BINARY = ROOT / "build" / "warrend"


def settings_of(pairs):
    """What --set KEY=VALUE options say, as a dictionary."""
    settings = {}
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals:
            raise Problem(f"invalid --set '{pair}'; expected KEY=VALUE")
        settings[key.strip()] = value.strip()
    return settings


def program(asked, say):
    """Path of the warrend that was asked for; when none was, the installed one, or build/warrend, built first."""
    if asked:
        return os.path.abspath(asked)
    if not (ROOT / "CMakeLists.txt").exists():      # installed, not cloned
        found = shutil.which("warrend")
        if not found:
            raise Problem("warrend is not in PATH; specify its path with --binary")
        return found
    build_node(say)
    return DEFAULT_BINARY


def knows_key(binary: str, key: str) -> bool:
    """Returns whether this version of warrend has a configuration key."""
    return key in subprocess.run([binary, "--print-keys"], capture_output=True, text=True, check=False).stdout


def build_node(say):
    """Configures and builds build/warrend; quick when nothing changed."""
    build = ROOT / "build"
    if not (build / "CMakeCache.txt").exists():
        say("configuring the build")
        run_visibly(["cmake", "-S", str(ROOT), "-B", str(build), "-G", "Ninja", "-DCMAKE_BUILD_TYPE=Quick"], build.parent)
    say("building build/warrend")
    jobs = str(min(os.cpu_count() or 1, 4) + 1)
    run_visibly(["cmake", "--build", str(build), "--target", "warrend", "-j", jobs], ROOT)


def run_visibly(argv, directory):
    result = subprocess.run(argv, cwd=directory, check=False)
    if result.returncode != 0:
        raise Problem(f"the build command failed: {' '.join(argv)}")
