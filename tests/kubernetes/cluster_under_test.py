"""A real Kubernetes cluster of one node, which has the image under test and that of the last release."""

import contextlib
import io
import json
import os
import pathlib
import re
import subprocess
import tarfile
import threading
import time

import comparing
import kit
import podman_kit
import worker
from control_plane import ControlPlane
from podman_kit import run

CHART = kit.places.ROOT / "ha" / "deploy" / "helm" / "warren"
ZONE_LABEL, ZONE = "topology.kubernetes.io/zone", "own"
RELEASED_TAG = podman_kit.last_release.LATEST
VOLUMES = 12        # for each test; a volume is never used again
TIMEOUT = 180
LOG_TAIL = 25


def shorten_names(path):
    """Removes podman's prefix from Warren's images in an archive, so that containerd names them as it does the chart's `warren:TAG`."""
    with tarfile.open(path) as archive:
        entry = archive.getmember("manifest.json")
        manifest = archive.extractfile(entry).read().replace(b'"localhost/warren:', b'"warren:')
    entry.size = len(manifest)
    with tarfile.open(path, "a") as archive:    # The later entry counts.
        archive.addfile(entry, io.BytesIO(manifest))


def build_released_image(engine):
    """Builds the image under test with the latest release's binary and tools. Returns that release's folder `ha`."""
    stage = engine.folder / "released"
    stage.mkdir()
    podman_kit.run("sh", "-c", 'git -C "$0" archive "$1" ha | tar x -C "$2" && cp "$3" "$2/warrend" && chmod -R a+rX "$2"',
                   podman_kit.ROOT, RELEASED_TAG, stage, podman_kit.last_release.binary(RELEASED_TAG))
    steps = (f"FROM {podman_kit.IMAGE}", "USER 0", "RUN rm -r /usr/share/warren/ha", "COPY --from=release /ha /usr/share/warren/ha",
             "COPY --from=release /warrend /usr/bin/", "USER 999")
    engine.build(f"localhost/warren:{RELEASED_TAG}", "\n".join(steps), f"--build-context=release={stage}")
    return stage / "ha"


class Cluster:
    def __init__(self, folder, built):
        self.folder, self.logs = folder, folder / "kept-logs"
        engine = podman_kit.Podman(folder, *built)
        self.released = build_released_image(engine)
        engine.build(worker.PAUSE_IMAGE, f'FROM {engine.base}\nUSER 65535\nCMD ["sleep", "infinity"]')
        version = re.search(r"appVersion: \"?([\w.]+)", (CHART / "Chart.yaml").read_text())[1]
        names = {f"localhost/warren:{tag}": podman_kit.IMAGE for tag in (version, "next")}
        names[f"localhost/warren:{RELEASED_TAG}"] = f"localhost/warren:{RELEASED_TAG}"
        for name, image in names.items():
            engine("tag", image, name)
        engine("save", "--multi-image-archive", f"--output={folder}/images.tar", worker.PAUSE_IMAGE, *names)
        shorten_names(folder / "images.tar")
        worker.prepare(folder)
        self.api = ControlPlane(folder, worker.ADDRESS)
        worker.start(self.api, engine.runtime, folder / "images.tar", {ZONE_LABEL: ZONE})
        self.api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"})
        self.logs.mkdir()
        threading.Thread(target=self._keep_logs, daemon=True).start()

    def _keep_logs(self):
        """The kubelet deletes the log of a container that has ended."""
        while True:
            with contextlib.suppress(OSError):
                for path in self.folder.glob("pod-logs/*/warren/*.log"):
                    kept = self.logs / f"{path.parents[1].name}_{int(path.stem):04}"
                    if not kept.exists():
                        os.link(path, kept)
            time.sleep(0.5)

    def _add_volume(self, name):
        """Like a new file system, the volume belongs to root and has lost+found."""
        (self.folder / "volumes" / name / "lost+found").mkdir(0o700, parents=True)
        self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
            "capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local",
            "local": {"path": str(self.folder / "volumes" / name)}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}}})

    @contextlib.contextmanager
    def namespace(self, name):
        """A namespace that enforces the restricted Pod Security profile. If the test fails, the logs of its pods are printed."""
        self.api.call("POST", "/api/v1/namespaces", {
            "metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        for number in range(VOLUMES):
            self._add_volume(f"{name}-{number}")
        namespace = Namespace(self, name)

        def logs():
            return {path.name: path.read_text(errors="replace").splitlines() for path in sorted(self.logs.glob(f"{name}_*"))}
        try:
            yield namespace
            events = [event["message"] for event in self.api.items(f"{namespace.path}/events")]
            comparing.equal([text for text in events if "will be restarted" in text], [], "containers that failed a probe")
            cries = [line for lines in logs().values() for line in lines if any(cry in line for cry in (*kit.CRIES, "Traceback"))]
            comparing.equal(cries, [], "failed assertions of the nodes")
        except Exception:
            for container, lines in logs().items():
                print(f"-- {container}", *[line for line in lines if " connection " not in line][-LOG_TAIL:], sep="\n")
            print(namespace.kubectl("get", "pods,pvc"), namespace.kubectl("events", "--types=Warning"), sep="\n")
            raise
        finally:
            namespace.kubectl("delete", "statefulsets", "--all")
            namespace.kubectl("delete", "pods", "--all", "--force", "--grace-period=0")
            namespace.release()
            for line in run("ctr", "--namespace=k8s.io", "containers", "list", "--quiet",
                            f'labels."io.kubernetes.pod.namespace"=={name}').split():
                kill(line)


def kill(container):
    with contextlib.suppress(kit.Problem):      # It has exited.
        run("ctr", "--namespace=k8s.io", "tasks", "kill", "--signal=SIGKILL", container)


class Pod:
    """A pod as it was when it was listed. Its methods look at the present."""

    def __init__(self, namespace, found):
        self.namespace, self.name, self.uid = namespace, found["metadata"]["name"], found["metadata"]["uid"]
        self.address, self.node = found["status"].get("podIP"), found["spec"].get("nodeName")
        status, = found["status"].get("containerStatuses") or [{}]
        self.ready, self.restarts = status.get("ready", False), status.get("restartCount", 0)
        self.container = status.get("containerID", "").removeprefix("containerd://")
        self.running = "running" in status.get("state", {})

    def __eq__(self, other):
        return self.uid == other.uid

    def __repr__(self):
        return f"{self.name} ({self.uid})"

    def has_ended(self):
        return self not in self.namespace.pods()

    def log(self):
        return "".join(path.read_text(errors="replace") for path in sorted(self.namespace.cluster.logs.glob(f"*_{self.uid}_*")))


class Namespace:
    """What a test can do in its namespace. The release, and therefore the StatefulSet, is named warren."""

    def __init__(self, cluster, name):
        self.cluster, self.name, self.api, self.folder = cluster, name, cluster.api, cluster.folder
        self.path = f"/api/v1/namespaces/{name}"
        self._locks = []

    def kubectl(self, *arguments, text=None):
        return run("kubectl", f"--namespace={self.name}", *arguments, text=text)

    def get(self, kind_and_name):
        return json.loads(self.kubectl("get", kind_and_name, "--output=json"))

    def helm(self, *arguments, text=None):
        return run("helm", f"--namespace={self.name}", *arguments, text=text)

    def deploy(self, values, *options, chart=CHART):
        """Installs or upgrades the release with exactly these values, and returns at once."""
        return self.helm("upgrade", "--install", "warren", chart, "--values=-", *options, text=json.dumps(values))

    def scale(self, count):
        self.kubectl("scale", "statefulset/warren", f"--replicas={count}")

    def service_address(self):
        return self.api.call("GET", f"{self.path}/services/warren")["spec"]["clusterIP"]

    def pods(self):
        return [Pod(self, found) for found in self.api.items(f"{self.path}/pods")]

    def servers(self):
        return [pod for pod in self.pods() if "-witness-" not in pod.name]

    def pod(self, ordinal):
        return kit.wait_for(f"pod {ordinal} exists", lambda: [pod for pod in self.pods() if pod.name == f"warren-{ordinal}"],
                            interval=0.5)[0]

    def execute(self, ordinal, *command):
        return self.kubectl("exec", f"warren-{ordinal}", "--", *command)

    def hold(self, ordinal):
        """Once the pod's node has exited, keeps it from starting until release(), by taking the lock of its data directory."""
        volume = self.api.call("GET", f"{self.path}/persistentvolumeclaims/data-warren-{ordinal}")["spec"]["volumeName"]
        lock = subprocess.Popen(["flock", "--no-fork", self.folder / "volumes" / volume, "sleep", "infinity"])
        self._locks.append(lock)
        kit.wait_for("flock waits", lambda: re.search(rf"FLOCK +\w+ +WRITE {lock.pid} ", pathlib.Path("/proc/locks").read_text()))

    def release(self):
        while self._locks:
            self._locks[-1].kill()
            self._locks.pop().wait()

    def wait_for_pods(self, count):
        """Waits until the StatefulSet has exactly `count` pods, which are ready and have its current template."""
        def rolled_out():
            self.api.check_running()
            found = self.api.call("GET", f"/apis/apps/v1/namespaces/{self.name}/statefulsets/warren")
            status = found["status"]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and [status.get(key, 0) for key in ("replicas", "readyReplicas", "updatedReplicas")] == [count] * 3
                    and [pod.ready for pod in self.servers()] == [True] * count)
        kit.wait_for(f"{count} pods are ready", rolled_out, timeout=TIMEOUT, interval=0.5)
