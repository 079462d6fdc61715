"""The tarball: the program, the tools, the manual, and every library except glibc and the C++ runtime."""

import pathlib
import shutil
import tempfile

from . import elf
from .sysroot import Package, Sysroot
from .tools import ReleaseError, run, write_tar

GLIBC = (2, 34)     # that of RHEL 9
# Snappy needs the C++ runtime, but Debian's build of that needs a newer glibc. Every system with dnf or apt has its own.
SYSTEM_LIBRARIES = ("libstdc++.so.6", "libgcc_s.so.1")
USUAL_PLACE = "/opt/warren"
OPENSSL_MODULES = ("ossl-modules/legacy.so",)   # An operator may activate it for private keys with old ciphers.
OPENSSL_CONFIGURATION = "# warrend reads this file instead of the machine's, which is meant for another build of OpenSSL.\n"
NOTICES = """This folder has the licence notices of the libraries in this tarball. /usr/share/common-licenses, which they refer to, is the
folder common-licenses here. The libraries are unchanged files of these packages of Debian 12. On Debian, the command
"apt-get source NAME=VERSION" downloads their source code.

"""


def make(sysroot: Sysroot, build: pathlib.Path, target: pathlib.Path) -> list[Package]:
    """Writes the tarball of the program in `build`, and returns the packages whose code it contains."""
    with tempfile.TemporaryDirectory() as scratch:
        top = install(build, pathlib.Path(scratch))
        program = top / "bin" / "warrend"
        libraries = add_libraries(sysroot, program, top / "lib" / "warren")
        for path in (program, *libraries):
            if (needed := elf.needed_glibc(path)) > GLIBC:
                raise ReleaseError(f"{path.name} needs glibc {needed[0]}.{needed[1]}, but the tarball must run with {GLIBC[0]}.{GLIBC[1]}")
        # Unlike RUNPATH, RPATH also applies to what the libraries need, so that these can stay as Debian has built them.
        run("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN/../lib/warren", program)
        packages = {package.name: package for package in [*sysroot.static_packages(), *map(sysroot.package_of, libraries)]}
        add_notices(sysroot, list(packages.values()), top / "share" / "doc" / "warren" / "libraries")
        write_tar(top, target.name.removesuffix(".tar.gz"), target)
    return list(packages.values())


def install(build: pathlib.Path, scratch: pathlib.Path) -> pathlib.Path:
    """Installs what the Debian package has, and returns the folder that corresponds to /usr."""
    run("cmake", "--install", build, "--prefix", "/usr", "--strip", variables={"DESTDIR": str(scratch)})
    top = scratch / "usr"
    (scratch / "etc").rename(top / "etc")
    unit = top / "lib/systemd/system/warren.service"
    unit.write_text(unit.read_text().replace("/usr/", f"{USUAL_PLACE}/"))
    for tool in (top / "share/warren/ha/bin").glob("rabbitmq*"):
        (top / "bin" / tool.name).symlink_to(f"../share/warren/ha/bin/{tool.name}")
    return top


def add_libraries(sysroot: Sysroot, program: pathlib.Path, folder: pathlib.Path) -> list[pathlib.Path]:
    """Copies what the program needs, directly or not, and the files that node/runtime/start/bundle.c expects. Returns the originals."""
    for name in ("modules", "sasl"):
        (folder / name).mkdir(parents=True)
    (folder / "openssl.cnf").write_text(OPENSSL_CONFIGURATION)
    copied = [sysroot.library(name) for name in OPENSSL_MODULES]
    for module in copied:
        shutil.copy(module, folder / "modules")
    pending = elf.needed_libraries(program)
    while pending:
        name = pending.pop()
        library = sysroot.library(name)
        if library not in copied and name not in SYSTEM_LIBRARIES and sysroot.package_of(library).source != "glibc":
            shutil.copy(library, folder / name)
            copied.append(library)
            pending += elf.needed_libraries(library)
    return copied


def add_notices(sysroot: Sysroot, packages: list[Package], folder: pathlib.Path) -> None:
    shutil.copytree(sysroot.root / "usr/share/common-licenses", folder / "common-licenses", symlinks=True)
    for package in packages:
        (folder / f"{package.name}.copyright").write_text(sysroot.notice_of(package), encoding="utf-8")
    lines = sorted(f"{package.name} {package.version}, source {package.source}={package.source_version}\n" for package in packages)
    (folder / "README").write_text(NOTICES + "".join(lines), encoding="utf-8")
