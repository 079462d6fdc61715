"""Debian 12's libraries and headers for one architecture, unpacked in the cache folder.

Releases are built against them, so that the result does not depend on the build machine's own libraries. The bundled libraries use no
symbol of glibc that is newer than 2.34, and Debian provides their security fixes. Nothing is installed on the machine.
"""

import dataclasses
import hashlib
import json
import os
import pathlib
import shutil

from . import apt
from .tools import ReleaseError, cache_folder, run, say

RELEASE = 12
SUITE = apt.SUITES[RELEASE]
PROCESSORS = {"amd64": "x86_64", "arm64": "aarch64"}    # by Debian's name of the architecture
PACKAGES = ("libc6-dev", "libuv1-dev", "libxxhash-dev", "libjansson-dev", "libmicrohttpd-dev", "libssl-dev", "libcurl4-openssl-dev",
            "libzstd-dev", "liblz4-dev", "libsnappy-dev", "libisal-dev",
            "libpcre2-dev", "zlib1g-dev", "libsystemd-dev", "libwslay-dev", "libcjose-dev", "libldap-dev", "libcmocka-dev",
            f"libraft-dev/{SUITE}-backports", f"libraft0/{SUITE}-backports",
            "base-files")   # It has the licence texts that the other packages refer to.
STATIC_LIBRARIES = ("libraft.a", "libldap.a")   # CMakeLists.txt links these into the program.
KEPT_FOLDERS = ("lib", "lib64", "usr")      # QEMU would show any other folder to its program instead of the machine's own.

# The compiler looks in the machine's own library folders before those of a sysroot, unless -B and -L name the latter.
# Without an emulator, CMake runs no program that it has built for a sysroot. `env` is the one for the machine's own architecture.
TOOLCHAIN = """set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR {processor})
set(CMAKE_C_COMPILER {triplet}-gcc)
set(CMAKE_SYSROOT "{root}")
set(CMAKE_CROSSCOMPILING_EMULATOR env {emulator})
set(CMAKE_C_FLAGS_INIT "-B{root}/usr/lib/{triplet}")
set(CMAKE_EXE_LINKER_FLAGS_INIT "-L{root}/usr/lib/{triplet} -Wl,-rpath-link={root}/lib/{triplet}:{root}/usr/lib/{triplet}")
set(CMAKE_SKIP_RPATH ON)
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(ENV{{PKG_CONFIG_SYSROOT_DIR}} "{root}")
set(ENV{{PKG_CONFIG_LIBDIR}} "{root}/usr/lib/{triplet}/pkgconfig:{root}/usr/share/pkgconfig")
"""


@dataclasses.dataclass
class Package:
    """One of the Debian packages in a sysroot."""
    name: str
    version: str
    source: str
    source_version: str
    files: list[str]    # relative to the sysroot


@dataclasses.dataclass
class Sysroot:
    architecture: str
    root: pathlib.Path
    packages: list[Package]

    @property
    def triplet(self) -> str:
        return f"{PROCESSORS[self.architecture]}-linux-gnu"

    @property
    def emulator(self) -> list[str]:
        """The words that go before a program of this architecture to run it on this machine."""
        if self.architecture == native_architecture():
            return []
        return [f"qemu-{PROCESSORS[self.architecture]}", "-L", str(self.root)]

    def library(self, name: str) -> pathlib.Path:
        """Returns the file of a library such as libssl.so.3."""
        for folder in ("lib", "usr/lib"):
            if (path := self.root / folder / self.triplet / name).exists():
                return path.resolve()
        raise ReleaseError(f"{name} is not in {self.root}; add its package to PACKAGES in ha/releasing/sysroot.py")

    def package_of(self, path: pathlib.Path) -> Package:
        """Returns the package that a file of the sysroot came from."""
        return next(package for package in self.packages if str(path.relative_to(self.root)) in package.files)

    def static_packages(self) -> list[Package]:
        """Returns the packages whose code is part of the program itself."""
        return [self.package_of(self.library(name)) for name in STATIC_LIBRARIES]

    def notice_of(self, package: Package) -> str:
        """Returns a package's copyright and licence notice."""
        return (self.root / "usr/share/doc" / package.name / "copyright").read_text(encoding="utf-8")


def native_architecture() -> str:
    """Returns Debian's name for this machine's architecture."""
    return run("dpkg", "--print-architecture").strip()


def prepare(architecture: str) -> Sysroot:
    """Returns a sysroot with the current versions of the packages. It downloads and unpacks them only if they have changed."""
    say(f"checking Debian {RELEASE}'s libraries for {architecture}")
    with apt.current_index(RELEASE, architecture) as available:
        files = available.download(PACKAGES)
        digest = hashlib.sha256(repr((TOOLCHAIN, [file.name for file in files])).encode()).hexdigest()[:12]
        sysroot = Sysroot(architecture, cache_folder().resolve() / f"sysroot-{architecture}-{digest}", [])
        index = sysroot.root / "packages.json"
        if not index.exists():
            unpack(sysroot, files)
            index.write_text(json.dumps([dataclasses.asdict(package) for package in sysroot.packages]))
        sysroot.packages = [Package(**fields) for fields in json.loads(index.read_text())]
    return sysroot


def unpack(sysroot: Sysroot, files: list[pathlib.Path]) -> None:
    say(f"unpacking {len(files)} packages into {sysroot.root}")
    shutil.rmtree(sysroot.root, ignore_errors=True)
    for file in files:
        names = run("dpkg-deb", "--vextract", file, sysroot.root).splitlines()
        name, version, source, source_version = run("dpkg-deb", "--show", "--showformat",
                                                    "${Package} ${Version} ${source:Package} ${source:Version}", file).split()
        sysroot.packages.append(Package(name, version, source, source_version, [line.removeprefix("./") for line in names]))
    for path in list(sysroot.root.iterdir()):
        if path.name not in KEPT_FOLDERS:
            shutil.rmtree(path)
    for path in list(sysroot.root.rglob("*")):
        if path.is_symlink() and (target := os.readlink(path)).startswith("/"):
            path.unlink()
            path.symlink_to(os.path.relpath(sysroot.root / target[1:], path.parent))
    (sysroot.root / "toolchain.cmake").write_text(TOOLCHAIN.format(
        processor=PROCESSORS[sysroot.architecture], triplet=sysroot.triplet, root=sysroot.root, emulator=" ".join(sysroot.emulator)))
