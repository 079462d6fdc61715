"""Waits for the cluster in a namespace, and crashes and places its pods."""

import base64
import json
import urllib.request

import kit
import worker
from cluster_under_test import TIMEOUT, ZONE, ZONE_LABEL, kill

SMALL = "shards = 1\ncluster.groups = 4\nwal.file_size = 4MiB\n"
LOGIN = ("user", "secret")


def small(count, **values):
    return {"replicaCount": count, "extraConfiguration": SMALL, "auth": {"password": LOGIN[1]}, **values}


def fetch(url, user="", password=""):
    credentials = base64.b64encode(f"{user}:{password}".encode()).decode()
    with urllib.request.urlopen(urllib.request.Request(url, headers={"Authorization": f"Basic {credentials}"} if user else {}),
                                timeout=kit.PATIENCE) as response:
        return response.read().decode()


def wait_for_cluster(namespace, count, login=LOGIN, prefix=""):
    """Waits until `count` pods are the only members, and each queue has its replicas. Returns the members by pod name.

    It asks every pod, because CoreDNS can hide two new pods from each other for as long as it caches a negative reply.
    """
    namespace.wait_for_pods(count)

    def settled(pod):
        reply = json.loads(fetch(f"http://{pod.address}:15672{prefix}/api/cluster/members", *login))
        found = sorted((member["name"], member["state"], member["running"]) for member in reply["members"])
        assert len(found) == len({name for name, _, _ in found}), f"a name is there twice: {found}"
        if found != [(f"warren@warren-{ordinal}", "member", True) for ordinal in range(count)] or not reply["settled"]:
            raise kit.Problem(str(reply))
        return {member["name"].partition("@")[2]: member for member in reply["members"]}
    return kit.wait_for(f"the cluster has settled with {count} members",
                        lambda: [settled(namespace.pod(ordinal)) for ordinal in range(count)][0], timeout=TIMEOUT, interval=0.5)


def lose_volume(namespace, ordinal):
    """Kills a pod without its hook and deletes its volume. Returns when the StatefulSet has replaced the pod."""
    old = crash(namespace, ordinal)
    namespace.kubectl("delete", "pvc", f"data-{old.name}", "--wait=false")
    namespace.kubectl("delete", "pod", old.name)
    namespace.release()
    kit.wait_for("a new pod runs", lambda: namespace.pod(ordinal).running, timeout=TIMEOUT, interval=0.5)


def crash(namespace, ordinal):
    """Kills a pod's node, which stays down until namespace.release(). Returns the pod."""
    pod = namespace.pod(ordinal)
    namespace.hold(ordinal)
    kill(pod.container)
    kit.wait_for("the kubelet has noticed", lambda: not namespace.pod(ordinal).ready, interval=0.5)
    return pod


def placement(namespace, values):
    """Returns the zones in which the scheduler puts the pods, by name. The nodes have no kubelet, so nothing runs."""
    zones = {f"{namespace.name}-{number}": zone for number, zone in enumerate("aaaabc")}    # Chance would not spread pods over these.
    capacity = {"cpu": "8", "memory": "16Gi", "pods": "100"}
    namespace.kubectl("cordon", worker.NAME)
    namespace.kubectl("label", "node", worker.NAME, f"{ZONE_LABEL}-")
    try:
        for name, zone in zones.items():
            namespace.api.call("POST", "/api/v1/nodes", {
                "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, ZONE_LABEL: zone}},
                "status": {"capacity": capacity, "allocatable": capacity, "conditions": [{"type": "Ready", "status": "True"}]}})
        namespace.deploy(values)
        count = values["replicaCount"] + ("witness" in values)
        kit.wait_for("the pods are placed", lambda: sum(bool(pod.node) for pod in namespace.pods()) == count, timeout=TIMEOUT, interval=0.5)
        return {pod.name: zones[pod.node] for pod in namespace.pods()}
    finally:
        namespace.kubectl("delete", "nodes", "--ignore-not-found", *zones)
        namespace.kubectl("label", "node", worker.NAME, f"{ZONE_LABEL}={ZONE}")
        namespace.kubectl("uncordon", worker.NAME)
