"""A Kubernetes cluster for tests: the real control plane, six nodes in three zones, and pods that run as plain processes."""

import contextlib
import json
import subprocess

import comparing
import kit
from control_plane import ControlPlane
from kubelet import Kubelet
from namespaces import Namespaces

CHART = kit.places.ROOT / "ha" / "deploy" / "helm" / "warren"
ZONE_LABEL = "topology.kubernetes.io/zone"
ZONES = ("a", "a", "a", "a", "b", "c")      # The scheduler would not spread three pods over these by chance.
ADDRESSES = 12
TIMEOUT = 120
LOG_TAIL = 25


def run(*command, text=None):
    """Returns the command's output. Raises kit.Problem, with the error output, if the command fails."""
    done = subprocess.run([*map(str, command)], input=text, capture_output=True, text=True, timeout=TIMEOUT * kit.busyness(), check=False)
    if done.returncode:
        raise kit.Problem(f"{command[0]} exited with {done.returncode}: {done.stderr}{done.stdout}")
    return done.stdout


class SimulatedCluster:
    def __init__(self, folder):
        network = Namespaces(ADDRESSES)
        network.open()
        self.folder = folder
        self.api = ControlPlane(folder, f"{network.base}2")
        for number, zone in enumerate(ZONES):
            room = {"cpu": "8", "memory": "16Gi", "pods": "100"}
            self.api.call("POST", "/api/v1/nodes", {
                "metadata": {"name": f"node-{number}", "labels": {"kubernetes.io/hostname": f"node-{number}", ZONE_LABEL: zone}},
                "status": {"capacity": room, "allocatable": room, "conditions": [{"type": "Ready", "status": "True"}]}})
        self.kubelet = Kubelet(self.api, network, folder / "pods")

    @contextlib.contextmanager
    def namespace(self, name):
        """A namespace that enforces the restricted Pod Security profile. If the test fails, the logs of its pods are printed."""
        self.api.call("POST", "/api/v1/namespaces", {
            "metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        namespace = Namespace(self, name)
        try:
            yield namespace
            comparing.equal(self.kubelet.faults, [], "faults")
            cries = [line for pod in namespace.all_pods() for line in pod.log().splitlines() if any(cry in line for cry in kit.CRIES)]
            comparing.equal(cries, [], "failed assertions of the nodes")
        except Exception:
            for pod in namespace.all_pods():
                lines = [line for line in pod.log().splitlines() if " connection closed " not in line]
                print(f"-- {pod.name}{' (deleted)' if pod.ended else ''}", *lines[-LOG_TAIL:], sep="\n")
            print(*self.kubelet.faults, namespace.kubectl("get", "pods,pvc"), namespace.kubectl("events", "--types=Warning"), sep="\n")
            raise
        finally:
            namespace.kubectl("delete", "statefulsets", "--all")
            namespace.kubectl("delete", "pods", "--all", "--force", "--grace-period=0")
            kit.wait_for("the pods have ended", lambda: not namespace.pods())
            self.kubelet.faults.clear()
            self.kubelet.held.clear()


class Namespace:
    """What a test can do in its namespace. The release, and therefore the StatefulSet, is named warren."""

    def __init__(self, cluster, name):
        self.name, self.api, self.kubelet, self.folder = name, cluster.api, cluster.kubelet, cluster.folder

    def kubectl(self, *arguments, text=None):
        return run("kubectl", f"--namespace={self.name}", *arguments, text=text)

    def get(self, kind_and_name):
        return json.loads(self.kubectl("get", kind_and_name, "--output=json"))

    def helm(self, *arguments, text=None):
        return run("helm", f"--namespace={self.name}", *arguments, text=text)

    def deploy(self, values, *options):
        """Installs or upgrades the release with exactly these values, and returns at once."""
        return self.helm("upgrade", "--install", "warren", CHART, "--values=-", *options, text=json.dumps(values))

    def scale(self, count):
        self.kubectl("scale", "statefulset/warren", f"--replicas={count}")

    def all_pods(self):
        return [pod for pod in list(self.kubelet.pods.values()) if pod.namespace == self.name]

    def pods(self):
        return sorted((pod for pod in self.all_pods() if not pod.ended), key=lambda pod: pod.name)

    def servers(self):
        return [pod for pod in self.pods() if "-witness-" not in pod.name]

    def pod(self, ordinal):
        return kit.wait_for(f"pod {ordinal} exists", lambda: [pod for pod in self.pods() if pod.name == f"warren-{ordinal}"])[0]

    def execute(self, ordinal, *command):
        """Returns the output of a command in a pod, like `kubectl exec`."""
        process = self.pod(ordinal).container.execute(command)
        output, errors = process.communicate(timeout=TIMEOUT * kit.busyness())
        if process.returncode:
            raise kit.Problem(f"{command} exited with {process.returncode}: {errors.decode()}{output.decode()}")
        return output.decode()

    def wait_for_pods(self, count):
        """Waits until the StatefulSet has exactly `count` pods, which are ready and have its current template."""
        def rolled_out():
            self.api.check_running()
            comparing.equal(self.kubelet.faults, [], "faults")
            found = self.api.call("GET", f"/apis/apps/v1/namespaces/{self.name}/statefulsets/warren")
            status = found["status"]
            return (status.get("observedGeneration") == found["metadata"]["generation"]
                    and [status.get(key, 0) for key in ("replicas", "readyReplicas", "updatedReplicas")] == [count] * 3
                    and [pod.ready and pod.is_running() for pod in self.servers()] == [True] * count)
        kit.wait_for(f"{count} pods are ready", rolled_out, timeout=TIMEOUT, interval=0.3)
