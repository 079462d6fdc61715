"""The container of a pod, as plain processes.

It has a read-only root directory with the programs of Warren's image, the volumes, user and environment that the pod specifies,
and its own network, mount and process namespaces. It uses the machine's libraries and Python instead of the image's.
"""

import base64
import os
import pathlib
import re
import shlex
import shutil
import subprocess

import control_plane
import kit

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def image_environment():
    return dict(re.findall(r"(?m)^ENV (\w+)=(.*)$", (kit.places.ROOT / "ha/deploy/Containerfile").read_text()))


def make_programs(folder):
    """Fills `folder` with the content of the image's /usr/bin."""
    folder.mkdir()
    for program in ("/bin/sh", "/usr/bin/env", "/usr/bin/python3"):
        shutil.copy(program, folder)
    shutil.copy(kit.binary(), folder / "warrend")
    for tool in (kit.places.ROOT / "ha" / "bin").iterdir():
        (folder / tool.name).symlink_to(f"/usr/share/warren/ha/bin/{tool.name}")


class Container:
    def __init__(self, kubelet, pod, netns):
        self.kubelet, self.api, self.pod, self.netns = kubelet, kubelet.api, pod, netns
        self.spec, = pod["spec"]["containers"]
        self.base = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        self.folder = kubelet.folder / pod["metadata"]["uid"]
        self.root, self.log = self.folder / "root", self.folder / "log"
        self.security = {**pod["spec"]["securityContext"], **self.spec["securityContext"]}
        self.user, self.group = self.security["runAsUser"], self.security["fsGroup"]
        self.process, self.environment = None, {}
        for path in ("etc", "proc", "var", "run"):
            (self.root / path).mkdir(parents=True)
        (self.root / "bin").symlink_to("usr/bin")
        (self.root / "var/run").symlink_to("../run")
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n")
        self.log.touch()
        os.chown(self.log, self.user, self.group)

    def set_hosts(self, text):
        (self.root / "etc/hosts.new").write_text(text)
        (self.root / "etc/hosts.new").replace(self.root / "etc/hosts")

    def start(self):
        """Raises ApiError if a Secret or another source of a volume is missing."""
        self.environment = self._environment()
        mounts = {f"/{path}": f"/{path}" for path in ("lib", "lib64", "usr/lib", "usr/lib64", "dev") if os.path.isdir(f"/{path}")}
        mounts.update({"/usr/bin": self.kubelet.programs, "/usr/share/warren/ha": kit.places.ROOT / "ha"})
        read_only = set(mounts) - {"/dev"}
        volumes = {volume["name"]: volume for volume in self.pod["spec"]["volumes"]}
        for mount in self.spec["volumeMounts"]:
            mounts[mount["mountPath"]] = self._volume(volumes[mount["name"]])
            if mount.get("readOnly"):
                read_only.add(mount["mountPath"])
        script = [["mount", "--bind", self.root, self.root], ["mount", "-t", "proc", "none", self.root / "proc"]]
        for target, source in mounts.items():
            (self.root / target[1:]).mkdir(parents=True, exist_ok=True)
            script.append(["mount", "--bind", *(["-o", "ro"] if target in read_only else []), source, self.root / target[1:]])
        script.append(["mount", "-o", "remount,ro,bind", self.root])
        command = [self._expand(word, self.environment) for word in self.spec["command"] + self.spec.get("args", [])]
        script.append(["exec", "chroot", f"--userspec={self.user}:{self.group}", self.root, *command])
        self.process = self._run(["ip", "netns", "exec", self.netns, "unshare", "--mount", "--pid", "--fork", "--kill-child",
                                  "sh", "-ec", "\n".join(shlex.join(map(str, line)) for line in script)])

    def _run(self, command, output=None):
        with open(self.log, "ab") as log:
            return subprocess.Popen(command, env=self.environment, stdin=subprocess.DEVNULL, stdout=output or log, stderr=output or log)

    def first_process(self):
        """Returns the ID of the container's first process, or None if it does not run."""
        try:
            return int(pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())
        except (AttributeError, OSError, ValueError):
            return None

    def execute(self, command, output=subprocess.PIPE):
        """Starts a command in the running container, as `kubectl exec` and hooks do."""
        return self._run(["nsenter", f"--target={self.first_process()}", "--mount", "--net", "--pid", "--root", "--wd",
                          f"--setuid={self.user}", f"--setgid={self.group}", *command], output)

    def signal(self, number):
        try:
            os.kill(self.first_process(), number)
        except (TypeError, ProcessLookupError):     # It has exited.
            pass

    @staticmethod
    def _expand(text, variables):
        """Expands $(NAME) and $$ as Kubernetes does."""
        return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)

    def _field(self, path):
        if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
            return self.pod["metadata"]["labels"].get(label[1], "")
        section, name = path.split(".")
        return self.pod[section][name]

    def _secret(self, name):
        return {key: base64.b64decode(text) for key, text in self.api.call("GET", f"{self.base}/secrets/{name}")["data"].items()}

    def _environment(self):
        variables = {"PATH": PATH, "HOSTNAME": self.pod["metadata"]["name"], **image_environment(),
                     "KUBERNETES_SERVICE_HOST": self.api.address, "KUBERNETES_SERVICE_PORT": str(control_plane.PORT)}
        for entry in self.spec["env"]:
            source = entry.get("valueFrom", {})
            if "fieldRef" in source:
                variables[entry["name"]] = self._field(source["fieldRef"]["fieldPath"])
            elif source:
                variables[entry["name"]] = self._secret(source["secretKeyRef"]["name"])[source["secretKeyRef"]["key"]].decode()
            else:
                variables[entry["name"]] = self._expand(entry["value"], variables)
        return variables

    def _files(self, source):
        """Returns {path: content} for one source of a projected volume."""
        (kind, details), = source.items()
        if kind == "serviceAccountToken":
            path = f"{self.base}/serviceaccounts/{self.pod['spec']['serviceAccountName']}/token"
            return {details["path"]: self.api.call("POST", path, {"spec": {}})["status"]["token"].encode()}
        if kind == "downwardAPI":
            return {item["path"]: self._field(item["fieldRef"]["fieldPath"]).encode() for item in details["items"]}
        if kind == "configMap":
            data = {key: text.encode() for key, text in self.api.call("GET", f"{self.base}/configmaps/{details['name']}")["data"].items()}
        else:
            data = self._secret(details.get("name") or details["secretName"])
        return {item["path"]: data[item["key"]] for item in details["items"]} if "items" in details else data

    def _volume(self, volume):
        """Returns the directory of a volume."""
        folder = self.folder / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            folder = self.kubelet.volume_of(self.api.call("GET", f"{self.base}/persistentvolumeclaims/{claim['claimName']}"))
        folder.mkdir(exist_ok=True)
        os.chown(folder, 0, self.group)
        folder.chmod(0o2775)
        sources = [{"secret": volume["secret"]}] if "secret" in volume else volume.get("projected", {}).get("sources", [])
        for source in sources:
            for path, content in self._files(source).items():
                (folder / path).parent.mkdir(exist_ok=True)
                (folder / path).write_bytes(content)
                (folder / path).chmod((volume.get("secret") or volume["projected"])["defaultMode"])
                os.chown(folder / path, 0, self.group)
        return folder
