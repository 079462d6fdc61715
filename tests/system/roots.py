"""Servers for tests of deployments: fresh Debian systems in roots, namespaces and control groups of their own.

Each starts as a machine does, with systemd as its first process, and takes ssh. All stand on one base, over which each server
has a layer of its own.
"""

import contextlib
import fcntl
import hashlib
import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Iterator

import kit
from namespaces import Namespaces
from proxy_pair import Switch

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "warren" / "servers"
CACHE_SECONDS = 7 * 24 * 3600
CONTROL_GROUPS = pathlib.Path("/sys/fs/cgroup")
OPERATOR = "olga"  # may become root without a password
KEYS = "etc/ssh/keys"  # who has one of these is let in, as root or as the operator

# Becomes the first process of a server: its end takes all others along.
BOOT = """
set -e
folder=$1 root=$1/root
mount -t overlay overlay -o "lowerdir=$2,upperdir=$folder/upper,workdir=$folder/work" "$root"
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
if [ -d /sys/fs/cgroup/systemd ]; then
    mount -t tmpfs tmpfs "$root/sys/fs/cgroup"
    mkdir "$root/sys/fs/cgroup/systemd"
    mount -t cgroup -o none,name=systemd cgroup "$root/sys/fs/cgroup/systemd"
else
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
fi
mount -t tmpfs tmpfs "$root/dev"
for device in null zero full random urandom tty; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t tmpfs tmpfs "$root/run"
cd "$root"
mkdir -p old
pivot_root . old
umount -l old
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd
"""


def make_base(folder: pathlib.Path, release: str, mirror: str, package: pathlib.Path) -> pathlib.Path:
    """A Debian with ssh, and with everything that the package needs but the package itself: servers here have no network.

    It is kept for a week, unless this file or the package's dependencies or scripts change."""
    recipe = hashlib.sha256(pathlib.Path(__file__).read_bytes())
    for words in ("--field", package, "Architecture", "Depends"), ("--info", package, "postinst", "prerm", "postrm"):
        recipe.update(subprocess.check_output(["dpkg-deb", *words]))
    base, archive = folder / "base", CACHE / f"{release}-{recipe.hexdigest()[:12]}.tar"
    CACHE.mkdir(mode=0o700, parents=True, exist_ok=True)
    base.mkdir()
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for kept in CACHE.glob("*.tar"):
            if kept.stat().st_mtime < time.time() - CACHE_SECONDS:
                kept.unlink()
        if not archive.exists():
            bootstrap(CACHE / "partial.tar", release, mirror, package)
            (CACHE / "partial.tar").replace(archive)
        subprocess.run(["tar", "--extract", "--numeric-owner", "--exclude=./dev/*", "--file", archive], cwd=base, check=True)
    return base


def bootstrap(archive: pathlib.Path, release: str, mirror: str, package: pathlib.Path) -> None:
    """Installs the system of make_base() into a tar file."""
    bring = f"apt-get install -y --no-install-recommends /{package.name} && dpkg --purge warren && rm /{package.name}"
    hooks = [
        f"copy-in {package} /",
        f"chroot \"$1\" sh -c '{bring}'",
        "echo server > \"$1/etc/hostname\"",
        "echo 127.0.1.1 server >> \"$1/etc/hosts\"",  # sudo asks for it
        f"chroot \"$1\" useradd --create-home {OPERATOR}",
        f"echo '{OPERATOR} ALL=(ALL) NOPASSWD: ALL' > \"$1/etc/sudoers.d/{OPERATOR}\"",
        f"echo AuthorizedKeysFile /{KEYS} > \"$1/etc/ssh/sshd_config.d/keys.conf\""]
    command = ["mmdebstrap", "--variant=apt", "--include=dbus,haproxy,keepalived,openssh-server,python3,socat,sudo,systemd-sysv",
               *(f"--customize-hook={hook}" for hook in hooks), release, str(archive), mirror]
    made = subprocess.run(command, capture_output=True, text=True, check=False)
    assert made.returncode == 0, made.stderr[-3000:]


class Server:
    def __init__(self, folder: pathlib.Path, base: pathlib.Path, netns: str, host: str) -> None:
        self.folder, self.base, self.netns, self.host = folder, base, netns, host
        self.process: subprocess.Popen[bytes] | None = None
        hierarchy = CONTROL_GROUPS / "systemd"
        self.group = (hierarchy if hierarchy.is_dir() else CONTROL_GROUPS) / f"warren-{os.getpid()}-{netns}"

    def boot(self, key: str) -> None:
        """As a machine starts; a disk that is there stays as it is."""
        for name in ("upper/etc/ssh", "work", "root"):
            (self.folder / name).mkdir(parents=True, exist_ok=True)
        (self.folder / "upper" / KEYS).write_text(key)
        self.group.mkdir()
        with open(self.folder / "console.log", "ab") as log:
            self.process = subprocess.Popen(
                ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(self.group), "ip", "netns", "exec", self.netns,
                 "unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child", "sh", "-c", BOOT, "sh",
                 str(self.folder), str(self.base)], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def power_off(self) -> None:
        """Everything on it ends at once."""
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None
            kit.wait_for(f"the end of all processes of {self.host}", self.is_empty)

    def is_empty(self) -> bool:
        """Removes its control groups, from the innermost one up."""
        for folder, _, _ in os.walk(self.group, topdown=False):
            try:
                os.rmdir(folder)
            except OSError:  # a process in it is ending
                return False
        return True

    def lose_disk(self) -> None:
        self.power_off()
        shutil.rmtree(self.folder / "upper")
        shutil.rmtree(self.folder / "work")


class Rack:
    """Some servers on one switch, and how to log into them."""

    def __init__(self, folder: pathlib.Path, base: pathlib.Path, network: Namespaces) -> None:
        self.folder, self.key = folder, folder / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(self.key)], check=True)
        self.switch = Switch(network)
        self.servers = [Server(folder / f"server-{at}", base, netns, self.switch.attach(at, netns))
                        for at, netns in enumerate(network.names, 1)]
        known = (base / "etc/ssh/ssh_host_ed25519_key.pub").read_text()
        (folder / "known").write_text("".join(f"{server.host} {known}" for server in self.servers))
        self.ssh_options = f"-F none -o UserKnownHostsFile={folder}/known -o IdentitiesOnly=yes"

    def boot(self, server: Server) -> None:
        server.boot(self.key.with_suffix(".pub").read_text())
        kit.wait_for(f"{server.host} takes ssh", lambda: self.run(server, "true").returncode == 0)

    def run(self, server: Server, command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["ssh", *self.ssh_options.split(), "-i", str(self.key), f"root@{server.host}", command],
                              capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL)


@contextlib.contextmanager
def rack(folder: pathlib.Path, base: pathlib.Path, count: int) -> Iterator[Rack]:
    """Servers that run, until the end of the test."""
    folder.mkdir()
    network = Namespaces(count)
    network.open()
    made = Rack(folder, base, network)
    try:
        for server in made.servers:
            made.boot(server)
        yield made
    finally:
        for server in made.servers:
            server.power_off()
        network.close()


def needs() -> None:
    """Skips the test on a machine that cannot do this."""
    missing = [name for name in ("mmdebstrap", "unshare", "ip", "ssh") if not shutil.which(name)]
    if os.geteuid() != 0 or missing:
        raise kit.Skip(f"this needs root{''.join(f', {name}' for name in missing)}")
    if not os.access(CONTROL_GROUPS, os.W_OK):
        raise kit.Skip("this needs control groups of its own")
