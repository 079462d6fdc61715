"""Stands in for the kubelets, the DNS server and the storage provisioner of a cluster.

It runs the pods that the real scheduler has placed, with their probes and hooks, and reports their status to the API server.
"""

import collections
import contextlib
import http.client
import shutil
import signal
import subprocess
import threading
import time
import traceback

import container
from control_plane import ApiError

INTERVAL = 0.3


class Kubelet:
    def __init__(self, api, network, folder):
        self.api, self.folder, self.programs = api, folder, folder / "programs"
        self.free_networks = collections.deque(zip(network.names, network.hosts))   # A new pod gets another address.
        self.pods = {}          # uid: Pod, including those that have ended
        self.held = set()       # the names of pods whose containers must not start
        self.faults = []        # what a test must not cause, such as a failed liveness probe
        self.hosts = ""
        self.volumes = {}       # the uid of a claim: its directory
        folder.mkdir()
        container.make_programs(self.programs)
        self.in_background(self._watch)

    def in_background(self, function):
        def guarded():
            try:
                function()
            except Exception:
                self.faults.append(traceback.format_exc())
        threading.Thread(target=guarded, daemon=True).start()

    def volume_of(self, claim):
        return self.folder / f"volume-{claim['metadata']['uid']}"

    def _watch(self):
        while True:
            self._provision()
            self._publish_names()
            listed = {pod["metadata"]["uid"]: pod for pod in self.api.items("/api/v1/pods") if pod["spec"].get("nodeName")}
            for uid, pod in listed.items():
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, pod)
                    self.in_background(self.pods[uid].run)
            for uid, pod in self.pods.items():
                pod.latest = listed.get(uid)
            time.sleep(INTERVAL)

    def _provision(self):
        """Creates a volume for each new claim, and deletes the data of each deleted claim."""
        claims = {claim["metadata"]["uid"]: claim for claim in self.api.items("/api/v1/persistentvolumeclaims")}
        for uid, claim in claims.items():
            if uid not in self.volumes:
                self.volumes[uid] = self.volume_of(claim)
                self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": {
                    "capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"],
                    "hostPath": {"path": str(self.volumes[uid])},
                    "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")}}})
        for uid in set(self.volumes) - set(claims):
            shutil.rmtree(self.volumes.pop(uid), ignore_errors=True)

    def _publish_names(self):
        """Gives a name to each ready endpoint of a headless service, as the cluster's DNS server does."""
        lines = ["127.0.0.1 localhost\n"]
        for endpoints in self.api.items("/apis/discovery.k8s.io/v1/endpointslices"):
            for endpoint in endpoints["endpoints"] or []:
                if "hostname" in endpoint and endpoint["conditions"]["ready"]:
                    name = f"{endpoint['hostname']}.{endpoints['metadata']['labels']['kubernetes.io/service-name']}"
                    lines.append(f"{endpoint['addresses'][0]} {name}.{endpoints['metadata']['namespace']}.svc.cluster.local {name}\n")
        self.hosts = "".join(lines)


class Pod:
    def __init__(self, kubelet, pod):
        self.kubelet, self.api, self.latest = kubelet, kubelet.api, pod
        self.name, self.namespace, self.uid = (pod["metadata"][key] for key in ("name", "namespace", "uid"))
        self.path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        self.network = kubelet.free_networks.popleft()
        self.address = self.network[1]
        self.container = container.Container(kubelet, pod, self.network[0])
        self.ready, self.ended, self.starts = False, False, 0
        self._hosts, self._probes = None, {}

    def log(self):
        return self.container.log.read_text(errors="replace")

    def is_running(self):
        return self.container.process is not None and self.container.process.poll() is None

    def run(self):
        self._report(False)
        while (pod := self.latest) and "deletionTimestamp" not in pod["metadata"]:
            if self.is_running():
                self._probe()
            else:
                self._restart()
            self._pause()
        if pod:
            self._terminate(time.monotonic() + pod["metadata"]["deletionGracePeriodSeconds"])
        while self.is_running():
            self.container.signal(signal.SIGKILL)
            self._pause()
        with contextlib.suppress(ApiError):     # A forced deletion has already removed the pod.
            self.api.call("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        self.kubelet.free_networks.append(self.network)
        self.ready, self.ended = False, True

    def _pause(self):
        if self._hosts != self.kubelet.hosts:
            self._hosts = self.kubelet.hosts
            self.container.set_hosts(self._hosts)
        time.sleep(INTERVAL)

    def _report(self, ready):
        conditions = [{"type": "Ready", "status": str(ready), "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}]
        with contextlib.suppress(ApiError):
            self.api.call("PATCH", f"{self.path}/status", {"metadata": {"uid": self.uid}, "status": {
                "phase": "Running", "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions}})
        self.ready = ready

    def _restart(self):
        if self.ready:
            self._report(False)
        if self.name in self.kubelet.held:
            return
        time.sleep(min(self.starts, 5))
        with contextlib.suppress(ApiError):
            self.container.start()
            self.starts += 1
            self._probes = {kind: {"due": 0.0, "failures": 0} for kind in ("startupProbe", "livenessProbe", "readinessProbe")}

    def _probe(self):
        for kind in ["startupProbe"] if "startupProbe" in self._probes else list(self._probes):
            probe, state = self.container.spec[kind], self._probes[kind]
            if time.monotonic() < state["due"]:
                continue
            passed = self._passes(probe)
            state.update(due=time.monotonic() + probe["periodSeconds"], failures=0 if passed else state["failures"] + 1)
            failed = state["failures"] == probe["failureThreshold"]
            if kind == "readinessProbe":
                if failed if self.ready else passed:
                    self._report(passed)
            elif failed:
                self.kubelet.faults.append(f"the {kind} of {self.name} failed")
            elif passed and kind == "startupProbe":
                del self._probes[kind]

    def _passes(self, probe):
        port, = (port["containerPort"] for port in self.container.spec["ports"] if port["name"] == probe["httpGet"]["port"])
        with contextlib.closing(http.client.HTTPConnection(self.address, port, timeout=probe["timeoutSeconds"])) as connection:
            try:
                connection.request("GET", probe["httpGet"]["path"])
                return connection.getresponse().status == 200
            except (OSError, http.client.HTTPException):
                return False

    def _terminate(self, deadline):
        """Runs the preStop hook, sends SIGTERM, and waits for the container, all within the grace period."""
        def wait(process):
            while process.poll() is None and self.latest and time.monotonic() < deadline:
                self._pause()

        self._report(False)
        if not self.is_running():
            return
        hook = self.container.execute(self.container.spec["lifecycle"]["preStop"]["exec"]["command"])
        wait(hook)
        if hook.poll() == 1 and b"Traceback" in (output := hook.stderr.read()):
            self.kubelet.faults.append(f"the preStop hook of {self.name} failed: {output.decode()}")
        self.container.signal(signal.SIGTERM)
        wait(self.container.process)
        with contextlib.suppress(subprocess.TimeoutExpired):
            hook.communicate(timeout=1)
