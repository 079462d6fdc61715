"""Alert rules that were written for RabbitMQ find their metrics and labels, and fire on real faults.

The names are those that the Kubernetes operator's rules, Grafana's mixin and Awesome Prometheus Alerts read.
"""

import contextlib
import json
import os
import pathlib
import re
import resource
import shutil
import socket
import subprocess
import urllib.parse
import urllib.request

import pytest

import kit
from ports import free_base_port
from queue_kit import fill
from resource_kit import set_watermark

DETAILED = "/metrics/detailed?family=queue_coarse_metrics&family=queue_metrics"
IDENTITY = {"rabbitmq_identity_info": "rabbitmq_node rabbitmq_cluster rabbitmq_endpoint",
            "rabbitmq_build_info": "rabbitmq_version erlang_version"}
OF_NODE = """alarms_file_descriptor_limit alarms_free_disk_space_watermark alarms_memory_used_watermark connections
connections_closed_total connections_opened_total disk_space_available_bytes disk_space_available_limit_bytes process_max_fds
process_open_fds process_resident_memory_bytes resident_memory_limit_bytes unreachable_cluster_peers_count""".split()
OF_QUEUE = ("queue_consumers", "queue_messages", "queue_messages_ready", "queue_messages_unacked")
UNROUTABLE = ("messages_unroutable_dropped_total", "messages_unroutable_returned_total")
EVERYWHERE = {**IDENTITY, "erlang_vm_dist_node_state": "peer", **{f"rabbitmq_{name}": "" for name in OF_NODE},
              **{f"rabbitmq_global_{name}": "protocol" for name in UNROUTABLE}}

# The labels that each endpoint must give to each metric.
METRICS = {
    "/metrics": {**EVERYWHERE, **{f"rabbitmq_{name}": "" for name in OF_QUEUE}, **{f"rabbitmq_channel_{name}": "" for name in UNROUTABLE}},
    "/metrics/per-object": {**EVERYWHERE, **{f"rabbitmq_{name}": "vhost queue" for name in OF_QUEUE}},
    DETAILED: {**IDENTITY, **{f"rabbitmq_detailed_{name}": "vhost queue" for name in OF_QUEUE}},
}

IN_CLUSTER = 'and on (instance) rabbitmq_identity_info{rabbitmq_cluster="shop"}'
RULES = {
    "no consumer": f"rabbitmq_detailed_queue_messages > 0 and rabbitmq_detailed_queue_consumers == 0 {IN_CLUSTER}",
    "unroutable": f"delta(rabbitmq_channel_messages_unroutable_dropped_total[10m]) > 0 {IN_CLUSTER}",
    "memory high": "rabbitmq_process_resident_memory_bytes > 0.9 * rabbitmq_resident_memory_limit_bytes",
    "memory alarm": f"rabbitmq_alarms_memory_used_watermark == 1 {IN_CLUSTER}",
    "disk alarm": f"rabbitmq_alarms_free_disk_space_watermark == 1 {IN_CLUSTER}",
    "descriptors high": "rabbitmq_process_open_fds > 0.9 * rabbitmq_process_max_fds",
    "descriptor alarm": f"rabbitmq_alarms_file_descriptor_limit == 1 {IN_CLUSTER}",
    "peer link down": "erlang_vm_dist_node_state != 3",
    "peer unreachable": "rabbitmq_unreachable_cluster_peers_count == 1",
}
DESCRIPTOR_LIMIT = 256


def test_metrics_and_labels():
    """Every metric that the public rules read has samples on its endpoint, with the labels that they select or join by"""
    with kit.cluster(settings={"shards": 1, "cluster.groups": 1}) as cluster:
        fill(cluster.nodes[0], "q", [b"one"])
        for path, wanted in METRICS.items():
            text = cluster.leader("q").get(path)[1].decode()
            found = {name: set(re.findall(r'(\w+)="', labels)) for name, labels in re.findall(r"^(\w+)(.*)$", text, re.MULTILINE)}
            assert [name for name, labels in wanted.items() if name not in found or not found[name].issuperset(labels.split())] == [], path
        for kind in ("classic", "quorum", "stream"):
            with kit.connected(cluster.nodes[0]) as connection:
                kit.declare(connection, kind, arguments={"x-queue-type": kind})
            line = f'rabbitmq_detailed_queue_info{{vhost="/",queue="{kind}",queue_type="rabbit_{kind}_queue",membership="leader"}} 1\n'
            kit.wait_for(line, lambda kind=kind, line=line: line in cluster.leader(kind).get(DETAILED)[1].decode())
        text = cluster.nodes[0].get("/metrics")[1].decode()
        version = re.search(r'warren_build_info\{version="(.*?)"', text)[1]
        assert f'rabbitmq_version="3.13.7+warren.{version}"' in text, "nodes of two versions would look alike"
        assert re.findall(r'dist_node_state\{peer="(.*)"\} 3', text) == [node.name for node in cluster.nodes[1:]]


@contextlib.contextmanager
def prometheus(targets):
    """Scrapes as the operator's ServiceMonitor does, and yields a function that evaluates an expression."""
    folder, port = pathlib.Path(os.environ["TMPDIR"]), free_base_port()
    jobs = [{"job_name": "totals", "static_configs": [{"targets": targets}]},
            {"job_name": "queues", "static_configs": [{"targets": targets}], "metrics_path": "/metrics/detailed",
             "params": {"family": ["queue_coarse_metrics", "queue_metrics"]}}]
    (folder / "prometheus.yml").write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def query(expression):
        with opener.open(f"http://127.0.0.1:{port}/api/v1/query?{urllib.parse.urlencode({'query': expression})}") as reply:
            return json.load(reply)["data"]["result"]

    with subprocess.Popen(["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/data",
                           f"--web.listen-address=127.0.0.1:{port}", "--log.level=error"]) as server:
        try:
            kit.wait_for("a scrape of each target", lambda: len(query("up == 1")) == 2 * len(targets), 60, 0.5)
            yield query
        finally:
            server.kill()


@pytest.mark.skipif(not shutil.which("prometheus"), reason="needs the package prometheus")
def test_faults_fire():
    """No rule fires on a healthy cluster, and each fires on its fault"""
    base = free_base_port()
    settings = {"cluster_name": "shop", "shards": 1, "cluster.groups": 1, "prometheus.tcp.port": f"{base // 10}{{node}}"}
    with kit.cluster(settings=settings) as cluster, prometheus([f"127.0.0.1:{base + number}" for number in (1, 2, 3)]) as query:
        def expect(*names):
            kit.wait_for(f"the alerts {names}", lambda: all(query(RULES[name]) for name in names), 30, 0.3)

        first, second, third = cluster.nodes
        kit.wait_for("no alert", lambda: not any(query(rule) for rule in RULES.values()))
        fill(first, "q", [b"one"])
        with kit.connected(first) as connection:
            kit.publish(connection, "nowhere", [b"lost"], mandatory=False)
        expect("no consumer", "unroutable")
        with contextlib.ExitStack() as idle:
            resource.prlimit(first.process.pid(), resource.RLIMIT_NOFILE, (DESCRIPTOR_LIMIT, DESCRIPTOR_LIMIT))
            for _ in range(DESCRIPTOR_LIMIT):
                idle.enter_context(socket.create_connection(("127.0.0.1", first.amqp_port), kit.PATIENCE))
            expect("descriptors high", "descriptor alarm")
            assert first.get("/api/health/checks/below-node-connection-limit")[0] == 503, "the node refuses clients"
        set_watermark(third, 1)
        third.change("PUT", "/api/this-node/limits", body={"disk_free_limit": {"absolute": 1 << 50}})
        expect("memory high", "memory alarm", "disk alarm")
        kit.kill(third)
        expect("peer link down", "peer unreachable")
        assert kit.metric(second, "rabbitmq_unreachable_cluster_peers_count") == 1
