"""Builds Warren against a sysroot."""

import pathlib
import shutil

from .sysroot import Sysroot
from .tools import ROOT, run


def configure(sysroot: Sysroot, folder: pathlib.Path, *options: str, **variables: str) -> None:
    """Configures a build folder. One that was made for another sysroot is emptied first, because CMake would keep its findings."""
    toolchain, cache = sysroot.root / "toolchain.cmake", folder / "CMakeCache.txt"
    if cache.exists() and str(toolchain) not in cache.read_text():
        shutil.rmtree(folder)
    run("cmake", "-S", ROOT, "-B", folder, "-G", "Ninja", "--toolchain", toolchain, *options, variables=variables)


def optimised(sysroot: Sysroot, jobs: int) -> pathlib.Path:
    """Builds the fully optimised warrend and the manual's website, and returns the build folder."""
    folder = ROOT / "build" / f"release-{sysroot.architecture}"
    # Failed assertions name their source files, but must not name the build machine's folders.
    configure(sysroot, folder, "-DWARREN_TESTS=OFF", CFLAGS=f"-ffile-prefix-map={ROOT}/=")
    run("cmake", "--build", folder, "--target", "warrend", "-j", jobs, visibly=True)
    run(ROOT / "ha/manual", "--no-setup", folder / "manual")
    return folder
