"""What a service manager and a package manager do with a node: notify, watchdog, rotation of the log, the Debian package."""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

import pytest

import kit
import places
from ports import free_base_port

DEPLOY = places.ROOT / "ha" / "deploy"


@contextlib.contextmanager
def service_manager(folder):
    """The socket that systemd would listen on; gives a function that returns the next message."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind(str(folder / "notify"))

        def hear(word, timeout=kit.PATIENCE):
            end = time.monotonic() + timeout
            while (left := end - time.monotonic()) > 0:
                listener.settimeout(left)
                try:
                    message = listener.recv(4096).decode()
                except TimeoutError:
                    break
                if word in message.split("\n") or word in message:
                    return message
            raise AssertionError(f"the service manager never heard {word}")

        yield hear


@contextlib.contextmanager
def managed_node(folder, **environment):
    base = free_base_port()
    arguments = {"data_dir": folder / "data", "listeners.tcp.default": f"127.0.0.1:{base}", "management.tcp": f"127.0.0.1:{base + 10000}",
                 "log.file": folder / "warren.log"}
    command = [str(kit.binary()), *(word for key, value in arguments.items() for word in ("--set", f"{key}={value}"))]
    process = subprocess.Popen(command, env={**os.environ, "NOTIFY_SOCKET": str(folder / "notify"), **environment})
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.send_signal(signal.SIGCONT)
            process.kill()
        process.wait()


def test_service_manager_hears_the_truth():
    """notify: READY after the listeners, WATCHDOG while all loops answer, RELOADING on SIGHUP with a new log file, STOPPING at the end"""
    with tempfile.TemporaryDirectory() as name, service_manager(folder := pathlib.Path(name)) as hear:
        with managed_node(folder, WATCHDOG_USEC="400000") as process:
            hear("READY=1")
            hear("WATCHDOG=1")
            hear("WATCHDOG=1")
            log = folder / "warren.log"
            log.rename(folder / "warren.log.1")
            process.send_signal(signal.SIGHUP)
            hear("RELOADING=1")
            hear("READY=1")
            kit.wait_for("lines in the new file", lambda: log.exists() and "node reloaded" in log.read_text())
            process.terminate()
            hear("STOPPING=1")
            assert process.wait(60) == 0, "exit code"


def test_a_watchdog_sees_a_node_that_hangs():
    """A node whose loops do not answer says nothing to the watchdog"""
    with tempfile.TemporaryDirectory() as name, service_manager(folder := pathlib.Path(name)) as hear:
        with managed_node(folder, WATCHDOG_USEC="400000") as process:
            hear("WATCHDOG=1")
            process.send_signal(signal.SIGSTOP)
            time.sleep(0.5)
            with contextlib.suppress(AssertionError):
                while True:
                    hear("WATCHDOG=1", 0.01)   # what was on its way
            try:
                hear("WATCHDOG=1", 1.5)
            except AssertionError:
                pass
            else:
                raise AssertionError("the watchdog was told that a stopped node lives")
            process.send_signal(signal.SIGCONT)
            hear("WATCHDOG=1")


@pytest.mark.limit(240)
@pytest.mark.extended
def test_debian_package():
    """cpack builds a .deb; unpacked elsewhere its binary runs with its configuration; the unit is sound"""
    build = pathlib.Path(kit.binary()).resolve().parent
    if not (build / "CPackConfig.cmake").exists():
        raise kit.Skip("the binary under test was not built in a folder of cmake")
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        made = subprocess.run(["cpack", "-D", "WARREN_AS_BUILT=ON", "--config", str(build / "CPackConfig.cmake"), "-B", str(folder)],
                              capture_output=True, text=True, check=False)
        packages = list(folder.glob("*.deb"))
        assert made.returncode == 0 and len(packages) == 1, made.stdout + made.stderr
        facts = subprocess.run(["dpkg-deb", "--info", str(packages[0])], capture_output=True, text=True, check=True).stdout
        for word in ("Package: warren", "libuv1", "postinst", "conffiles"):
            assert word in facts, f"{word} is missing in {facts}"
        root = folder / "root"
        subprocess.run(["dpkg-deb", "--extract", str(packages[0]), str(root)], check=True)
        version = subprocess.run([str(root / "usr/bin/warrend"), "--version"], capture_output=True, text=True, check=True).stdout
        assert re.match(r"warrend \d+\.\d+\.\d+", version), f"it says {version!r}"
        release, commit = re.match(r"warrend (\S+) \(commit (\w+)", version).groups()
        wanted = re.escape(release) + ("" if commit == "unknown" else r"\+\d{14}\.[0-9a-f]{10,}")
        assert re.fullmatch(wanted, packages[0].name.split("_")[1]), f"{packages[0].name} has no version of its own"
        configuration = (root / "etc/warren/warren.conf").read_text()
        base = free_base_port()
        for word, other in (("/var/log/warren", folder), ("/var/lib/warren", folder / "data"), ("/run/warren", folder / "run"),
                            ("127.0.0.1:5672", f"127.0.0.1:{base}"), ("127.0.0.1:15672", f"127.0.0.1:{base + 10000}")):
            assert word in configuration, f"the configuration has no {word}"
            configuration = configuration.replace(word, str(other))
        (folder / "warren.conf").write_text(configuration)
        checked = subprocess.run([str(root / "usr/bin/warrend"), "--config", str(folder / "warren.conf"), "--check-config"], capture_output=True, text=True, check=False)
        assert checked.returncode == 0 and "warning" not in checked.stderr, checked.stdout + checked.stderr
        run_installed(root, folder)
        for place in ("usr/lib/systemd/system/warren.service", "usr/lib/sysusers.d/warren.conf", "etc/logrotate.d/warren", "usr/share/doc/warren/README.md", "usr/share/doc/warren/docs/operate/install.md"):
            assert (root / place).is_file(), f"the package has no {place}"
        verify_unit(root / "usr/lib/systemd/system/warren.service", root / "usr/bin/warrend", folder)


def run_installed(root, folder):
    """The node and the tool as they were unpacked, with the package's configuration; the tool goes by the node's socket."""
    environment = {key: value for key, value in os.environ.items() if not key.startswith("WARREN_")}
    with subprocess.Popen([root / "usr/bin/warrend", "--config", folder / "warren.conf"]) as process:
        try:
            def ctl(*words):
                return subprocess.run([root / "usr/bin/warrenctl", "--config", folder / "warren.conf", *words], env=environment,
                                      cwd=folder, capture_output=True, text=True, check=False)
            kit.wait_for("the node serves", lambda: ctl("await_startup", "-t", "1").returncode == 0, 60)
            kit.wait_for("the default user is there, and goes", lambda: ctl("delete_user", "guest").returncode == 0, 60)
            status = ctl("status")
            assert "Status of node" in status.stdout, f"without any user: {status.stdout}{status.stderr}"
            assert "successfully shut down" in ctl("shutdown").stdout, "shutdown"
            assert process.wait(60) == 0, "exit code"
        finally:
            process.kill()


def verify_unit(unit, binary, folder):
    if not shutil.which("systemd-analyze"):
        print("systemd-analyze is not here: the unit was not verified")
        return
    copy = folder / "warren.service"
    copy.write_text(unit.read_text().replace("/usr/bin/warrend", str(binary)))
    verdict = subprocess.run(["systemd-analyze", "verify", "--man=no", str(copy)], capture_output=True, text=True, check=False)
    complaints = [line for line in verdict.stderr.splitlines() if "warren.service" in line and "User" not in line]
    assert not complaints, "\n".join(complaints)


def test_cluster_files_name_what_exists():
    """Container, compose and Kubernetes files: every key that they set is known, every probe is served"""
    image = (DEPLOY / "image" / "packages").read_text().split()
    assert {"python3", "ca-certificates", "curl"} <= set(image), "the image lacks what warrenctl, HTTPS or its health check needs"
    known = subprocess.run([str(kit.binary()), "--print-keys"], capture_output=True, text=True, check=True).stdout
    for path in (DEPLOY / "compose.yaml", DEPLOY / "kubernetes" / "warren.yaml"):
        text = path.read_text()
        keys = set(re.findall(r"([a-z_]+(?:\.[a-z_0-9]+)+)=", text)) | {key for key in re.findall(r"--set[\", ]+([a-z_]+)=", text)}
        assert keys, f"no keys found in {path.name}"
        for key in keys:
            stem = re.sub(r"\.(\d+|default)$", ".", key)
            assert stem in known, f"{path.name} sets {key}, which warrend does not know"
    with kit.cluster(nodes=1) as cluster:
        probes = re.findall(r"path: (/health/\w+)", (DEPLOY / "kubernetes" / "warren.yaml").read_text())
        for probe in probes:
            status, _ = cluster.nodes[0].get(probe)
            assert status == 200, f"{probe} of a node that serves"


def test_deployments_wait_for_all_founders():
    """No shipped configuration lets two nodes that have lost their disks found a second cluster"""
    for name in ("warren.conf", "compose.yaml", "kubernetes/warren.yaml", "helm/warren/templates/_configuration.tpl",
                 "ansible/roles/warren/templates/membership.conf.j2"):
        assert re.search(r"cluster\.founders_timeout_ms ?= ?0\b", (DEPLOY / name).read_text()), f"{name} keeps the timeout"


def test_kubernetes_pods_are_restricted():
    """The StatefulSet's pods follow the rules of the restricted Pod Security Standard"""
    pod = (DEPLOY / "kubernetes" / "warren.yaml").read_text().partition("\n  template:\n")[2].partition("\n  volumeClaimTemplates:")[0]
    for_pod, containers, volumes = re.split(r"(?m)^      (?:containers|volumes):\n", pod)
    for rule in (r"runAsNonRoot: true", r"runAsUser: [1-9]", r"seccompProfile: \{type: RuntimeDefault\}"):
        assert re.search(rf"(?m)^      securityContext: .*{rule}", for_pod), f"the pod's securityContext lacks {rule}"
    for container in re.split(r"(?m)^        - ", containers)[1:]:
        assert "\n          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}\n" in container, \
            f"the container with {container.splitlines()[0]} may have or gain privileges"
    kinds = set(re.findall(r"(?m)^          (\w+):", volumes))
    allowed = {"configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "persistentVolumeClaim", "projected", "secret"}
    assert kinds and kinds <= allowed, f"the pod has volumes of the types {kinds}"
    forbidden = r"\b(?:host(?:[A-Z]\w+)?|privileged|procMount|sysctls|seLinuxOptions|appArmorProfile|initContainers):"
    assert re.findall(forbidden, pod) == [], "fields that the standard limits"


def test_haproxy_of_compose():
    """haproxy.cfg beside compose.yaml is what the command in it prints, and listens where the ports are published"""
    compose = (DEPLOY / "compose.yaml").read_text()
    command = re.search(r"# (ha/haproxy/generate .*) > ha/deploy/haproxy.cfg", compose)[1]
    printed = subprocess.run(shlex.split(command), cwd=places.ROOT, capture_output=True, text=True, check=True).stdout
    assert (DEPLOY / "haproxy.cfg").read_text() == printed, "haproxy.cfg"
    published = re.findall(r":(\d+):\d+\"", re.search(r"ports: \[(\".*haproxy|.*)\]", compose)[0])
    for port in published:
        assert f"bind *:{port}\n" in printed, f"nobody listens on {port}"


def test_a_start_that_may_succeed_later():
    """A name that does not resolve yet and a server that is not up end with 69: a service manager tries again, as long as it takes"""
    unit = (DEPLOY / "warren.service").read_text()
    assert "StartLimitIntervalSec=0" in unit and "RestartPreventExitStatus=78" in unit, "the unit gives up"
    if os.geteuid() != 0 or not shutil.which("unshare"):
        raise kit.Skip("a machine whose network is not up needs root and unshare")
    with tempfile.TemporaryDirectory() as folder:
        for settings in (["log.syslog=true", "log.syslog.host=logs.example"],
                         ["definitions.import_backend=https", "definitions.https.url=http://127.0.0.1:1/d.json"]):
            words = [word for setting in [f"data_dir={folder}/data", "listeners.tcp.1=127.0.0.1:1", *settings] for word in ("--set", setting)]
            result = subprocess.run(["unshare", "--net", str(kit.binary()), *words], capture_output=True, text=True, check=False)
            assert result.returncode == 69, f"exit code with {settings} ({result.stderr})"


JOURNAL = """
import socket, subprocess, sys
binary, folder, port = sys.argv[1:]
subprocess.run("mkdir -p /run/systemd && mount -t tmpfs none /run/systemd && mkdir /run/systemd/journal", shell=True, check=True)
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
    journal.bind("/run/systemd/journal/socket")
    journal.settimeout(30)
    node = subprocess.Popen([binary, "--set", f"data_dir={folder}", "--set", f"listeners.tcp.default=127.0.0.1:{port}",
                             "--set", "log.journald=true", "--set", "log.ra.level=none"])
    try:
        while b"serves_clients" not in (entry := journal.recv(4000)):
            pass
        print(entry.decode())
    finally:
        node.terminate()
        node.wait(30)
"""


def test_lines_reach_the_journal():
    """log.journald: systemd's journal (a socket of the same form, in a mount namespace) gets lines with level and fields"""
    if os.geteuid() != 0 or not shutil.which("unshare"):
        raise kit.Skip("a mount namespace needs root and unshare")
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run(["unshare", "-m", sys.executable, "-c", JOURNAL, str(kit.binary()), folder + "/data",
                               str(free_base_port())], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        fields = dict(line.partition("=")[::2] for line in done.stdout.splitlines() if line)
        assert (fields["MESSAGE"], fields["PRIORITY"], fields["WARREN_CATEGORY"], fields["WARREN_SHARD"]) == \
            ("node serves_clients", "6", "default", "0"), "an entry"
        assert done.stderr == "", "what went to standard error besides"


def test_containers_have_strict_permissions():
    """The deployments for containers turn strict permissions on"""
    for name in "compose.yaml", "kubernetes/warren.yaml", "helm/warren/templates/*":
        assert "WARREN_STRICT_PERMISSIONS" in "".join(path.read_text() for path in DEPLOY.glob(name)), name


def test_no_rolling_upgrade_from_before_1_2(tmp_path):
    """ha/deploy changes neither the package nor the files of a running node older than 1.2, and gives the upgrade path"""
    functions = (DEPLOY / "ansible/roles/warren/files/on_server.sh").read_text().partition("\nwhile [ $# -gt 0 ]")[0]
    for version, runs, refused in ("0.1.0", "true", True), ("1.1.0", "true", True), ("1.1.0", "false", False), ("1.2.0", "true", False):
        stubs = f"dry_run=yes; runs() {{ {runs}; }}; installed_version() {{ echo {version}; }}"
        for step in "install_package 1.3.0 warren.deb", "put 0640 warren.conf":
            done = subprocess.run(["sh", "-c", f"{functions}\n{stubs}\n{step}"], input="", cwd=tmp_path, capture_output=True, text=True)
            assert (done.returncode, "Upgrade to 1.2 first" in done.stderr, "would" in done.stdout) == (refused, refused, not refused), done


def test_comments_restart_nothing():
    """ha/deploy rewrites a file in which only comments differ, but restarts neither the node nor HAProxy for it"""
    functions = (DEPLOY / "ansible/roles/warren/files/on_server.sh").read_text().partition("\nwhile [ $# -gt 0 ]")[0]
    with tempfile.TemporaryDirectory() as folder:
        def step(command, text):
            stubs = "service=echo proxy_settings=haproxy.cfg; runs() { true; }; haproxy() { true; }; getent() { false; }; " \
                    "installed_version() { echo 1; }"
            return subprocess.run(["sh", "-c", f"{functions}\n{stubs}\n{command}"], input=text, cwd=folder, capture_output=True,
                                  text=True, check=True).stdout

        for command, name in ("put 0640 warren.conf", "warren.conf"), ("proxy", "haproxy.cfg"):
            step(command, "# old\nkey = 1\n")
            told = step(command, "# new\nkey = 1\n")
            assert "restart" not in told and "# new" in pathlib.Path(folder, name).read_text(), f"a new comment: {told}"
            assert "restart" in step(command, "# new\nkey = 2\n"), f"a new setting in {name} must restart the service"
        settings = pathlib.Path(folder, "warren.conf")
        os.utime(settings, (0, 0))
        step("put 0640 warren.conf", "# newer\nkey = 2\n")
        assert settings.stat().st_mtime == 0, "the modification time, which decides whether the node restarts"


def test_a_backup_has_the_data_or_fails():
    """save follows a linked data directory and refuses another data_dir; restore refuses a cut backup and mixes no files"""
    functions = (DEPLOY / "ansible/roles/warren/files/on_server.sh").read_text().partition("\nwhile [ $# -gt 0 ]")[0]
    with tempfile.TemporaryDirectory() as folder:
        def step(command):
            stubs = f"data={folder}/data settings={folder}/warren.conf membership={folder}/conf.d/membership.conf; " \
                    "warrend() { mkdir disk/aside-1; mv disk/wal* disk/aside-1; }"
            return subprocess.run(["bash", "-c", f"{functions}\n{stubs}\n{command}"], cwd=folder, capture_output=True, text=True,
                                  check=False)

        def refused(command, reason):
            done = step(command)
            assert done.returncode == 1 and reason in done.stderr, f"{command}: {done}"

        step('mkdir disk conf.d; ln -s disk data; echo "data_dir = $data" >warren.conf; touch "$membership"')
        refused("save $PWD/backup", "no node's data")
        done = step("touch disk/identity; seq 100000 >disk/wal1; truncate -s 50M disk/wal1; ln disk/wal1 disk/wal1-link; "
                    "save $PWD/backup; rm disk/identity; touch disk/wal2; restore $PWD/backup")
        assert done.returncode == 0, done.stderr
        assert sorted(os.listdir(f"{folder}/disk")) == ["aside-1", "identity", "wal1", "wal1-link"], "the restored files"
        restored = os.stat(f"{folder}/disk/wal1")
        assert restored.st_nlink == 2 and restored.st_blocks * 512 < restored.st_size // 2, "the restored hard links and holes"
        refused("truncate -s 100000 backup/warren.tar; has_copy $PWD/backup", "is incomplete")
        refused("echo 'data_dir = /elsewhere' >conf.d/settings.conf; save $PWD/other", "data_dir is /elsewhere")
